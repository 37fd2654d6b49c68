#include "node/config/site_lines.h"

#include <algorithm>
#include <set>

#include "node/config/options.h"
#include "node/files/file.h"
#include "node/transport/hex_key.h"
#include "topology/text.h"

namespace starling::config {

namespace {

constexpr std::string_view kSiteMark = "starling-site-1";

// Editors and mail programs add these.
std::string with_plain_blanks(std::string_view rest) {
  constexpr std::string_view kBlanks[] = {"\xEF\xBB\xBF", "\xC2\xA0", "\t"};
  std::string text;
  while (!rest.empty()) {
    const auto* const blank =
        std::ranges::find_if(kBlanks, [&](std::string_view one) { return rest.starts_with(one); });
    const bool is_blank = blank != std::end(kBlanks);
    text += is_blank || rest.starts_with("\r\n") ? ' ' : rest[0] == '\r' ? '\n' : rest[0];
    rest.remove_prefix(is_blank ? blank->size() : 1);
  }
  return text;
}

}  // namespace

std::string site_line(std::uint32_t id, const std::string& listen, const std::string& public_key) {
  return std::string(kSiteMark) + " " + std::to_string(id) + " " + (listen.empty() ? "-" : listen) +
         " " + hex_of_key(public_key);
}

std::vector<RawNode> read_site_lines(const std::string& path) {
  const std::string text = with_plain_blanks(read_text_file(path, "--sites", 1 << 20));
  if (text.find('\0') != std::string::npos)
    throw ConfigError(path + ": this is not UTF-8; save the file as UTF-8");
  std::vector<RawNode> nodes;
  std::set<std::vector<std::string_view>> seen;
  std::set<std::string_view> ids;
  std::string_view rest = text;
  for (int number = 1; !rest.empty(); ++number) {
    const std::string_view line = next_line(rest);
    const auto words = split_words(line.substr(0, line.find('#')));
    if (words.empty() || !seen.insert(words).second) continue;
    RawNode& node = nodes.emplace_back();
    node.place = path + ":" + std::to_string(number);
    if (words.size() != 4 || words[0] != kSiteMark)
      throw ConfigError(node.place + ": expected a line as `starling keygen --id` prints it: " +
                        std::string(kSiteMark) + " ID ADDRESS KEY");
    ids.insert(words[1]);
    node.entries.push_back(
        {"node.id", {RawValue::Type::untyped, std::string(words[1])}, node.place, ""});
    if (words[2] != "-") node.addresses.emplace_back(words[2]);
    if (node.public_keys.emplace_back(key_of_hex(words[3])).empty())
      throw ConfigError(node.place +
                        ": the key must have 64 hexadecimal digits; was the line cut?");
  }
  for (std::size_t id = 0; id < std::max<std::size_t>(ids.size(), 2); ++id)
    if (!ids.contains(std::to_string(id)))
      throw ConfigError(path + ": the line of site " + std::to_string(id) +
                        " is missing; the ids count from 0");
  return nodes;
}

}  // namespace starling::config
