#include "node/config/proxy.h"

#include <string>

#include "node/files/file.h"

namespace starling::config {

std::optional<Proxy> proxy_of(const LocalSettings& local) {
  constexpr std::string_view kScheme = "http://";
  constexpr std::uint64_t kMaxPasswordBytes = 4096;
  const std::string file_key = "local.proxy_password_file";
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
  std::string text = read_text_file(local.proxy_password_file, file_key, kMaxPasswordBytes);
  if (constexpr std::string_view kByteOrderMark = "\xEF\xBB\xBF"; text.starts_with(kByteOrderMark))
    text.erase(0, kByteOrderMark.size());
  const std::string password = text.substr(0, text.find_first_of("\r\n"));
  if (password.empty()) throw ConfigError(file_key + ": its first line must be the password");
  proxy.login += ":" + password;
  return proxy;
}

}  // namespace starling::config
