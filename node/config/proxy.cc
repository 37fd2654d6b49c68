#include "node/config/proxy.h"

#include <charconv>
#include <filesystem>
#include <string>

#include "node/files/file.h"

namespace starling::config {

namespace {

constexpr const char* kPasswordKey = "local.proxy_password_file";

std::string password_in(const std::string& file) {
  constexpr std::uint64_t kMaxPasswordBytes = 4096;
  std::string text = read_text_file(file, kPasswordKey, kMaxPasswordBytes);
  if (constexpr std::string_view kByteOrderMark = "\xEF\xBB\xBF"; text.starts_with(kByteOrderMark))
    text.erase(0, kByteOrderMark.size());
  // Each wrong guess counts against the account.
  if (text.find('\0') != text.npos)
    throw ConfigError(std::string(kPasswordKey) + ": this is not UTF-8; save the file as UTF-8");
  text.resize(std::min(text.find_first_of("\r\n"), text.size()));
  if (text.empty())
    throw ConfigError(std::string(kPasswordKey) + ": its first line must be the password");
  return text;
}

// CORP%5Cbob is CORP\bob. A percent sign without two hexadecimal digits stands for itself.
// Source    RFC 3986, section 2.1; RFC 7617, section 2.
std::string decoded_user(std::string_view rest) {
  constexpr std::size_t kEscapeSize = 3;
  std::string user;
  while (!rest.empty()) {
    unsigned char byte = 0;
    const bool is_escape = rest[0] == '%' && rest.size() >= kEscapeSize &&
                           std::from_chars(&rest[1], rest.data() + kEscapeSize, byte, 16).ptr ==
                               rest.data() + kEscapeSize;
    if (is_escape && (byte == ':' || byte < ' '))
      throw ConfigError("local.proxy: a user cannot contain a colon or a control character");
    user += is_escape ? static_cast<char>(byte) : rest[0];
    rest.remove_prefix(is_escape ? kEscapeSize : 1);
  }
  return user;
}

}  // namespace

std::optional<Proxy> proxy_of(const LocalSettings& local) {
  constexpr std::string_view kScheme = "http://";
  const std::string file_key = kPasswordKey;
  const bool has_password = !local.proxy_password_file.empty();
  if (local.proxy.empty() && !has_password) return std::nullopt;
  std::string place = local.proxy.substr(local.proxy.starts_with(kScheme) ? kScheme.size() : 0);
  const bool has_other_scheme = place.find("://") != place.npos;
  Proxy proxy;
  if (const std::size_t at = place.rfind('@'); at != place.npos) {
    proxy.login = place.substr(0, at);
    place.erase(0, at + 1);
  }
  if (!has_other_scheme && proxy.login.find(':') != proxy.login.npos)
    throw ConfigError(
        "local.proxy has a password, which the run folder would store; write "
        "http://USER@HOST:PORT, and put the password into " +
        file_key);
  const auto address = host_port_in(std::string(kScheme) + place);
  if (!address || has_other_scheme)
    throw ConfigError("local.proxy: expected http://HOST:PORT or http://USER@HOST:PORT");
  proxy.address = *address;
  if (has_password == proxy.login.empty())
    throw ConfigError(has_password ? file_key + " needs a user: local.proxy = http://USER@HOST:PORT"
                                   : file_key + " is missing: local.proxy names a user");
  if (!has_password) return proxy;
  proxy.read_login = [user = decoded_user(proxy.login),
                      file = std::filesystem::absolute(local.proxy_password_file).string()] {
    return user + ":" + password_in(file);
  };
  proxy.login = proxy.read_login();
  return proxy;
}

}  // namespace starling::config
