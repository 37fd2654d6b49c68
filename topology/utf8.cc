#include "topology/utf8.h"

#include <array>
#include <cstdint>

namespace starling::topology {
namespace {

// The characters 0x80 to 0x9F of Windows-1252. The other ones have the same number in Unicode.
constexpr std::array<std::uint16_t, 32> kWindows1252 = {
    0x20AC, 0x0081, 0x201A, 0x0192, 0x201E, 0x2026, 0x2020, 0x2021, 0x02C6, 0x2030, 0x0160,
    0x2039, 0x0152, 0x008D, 0x017D, 0x008F, 0x0090, 0x2018, 0x2019, 0x201C, 0x201D, 0x2022,
    0x2013, 0x2014, 0x02DC, 0x2122, 0x0161, 0x203A, 0x0153, 0x009D, 0x017E, 0x0178};

// Pairs of a letter, and the same letter with this accent.
struct Accent {
  char16_t mark;
  std::u16string_view pairs;
};
constexpr Accent kAccents[] = {
    {u'\u0300', u"AÀEÈIÌOÒUÙaàeèiìoòuùЕЀИЍеѐиѝ"},
    {u'\u0301',
     u"AÁEÉIÍOÓUÚYÝaáeéiíoóuúyýCĆcćLĹlĺNŃnńRŔrŕSŚsśZŹzźΑΆΕΈΗΉΙΊΟΌΥΎΩΏϊΐαάεέηήιίϋΰοόυύωώГЃКЌгѓкќ"},
    {u'\u0302', u"AÂEÊIÎOÔUÛaâeêiîoôuûCĈcĉGĜgĝHĤhĥJĴjĵSŜsŝWŴwŵYŶyŷ"},
    {u'\u0303', u"AÃNÑOÕaãnñoõIĨiĩUŨuũ"},
    {u'\u0304', u"AĀaāEĒeēIĪiīOŌoōUŪuū"},
    {u'\u0306', u"AĂaăEĔeĕGĞgğIĬiĭOŎoŏUŬuŭУЎИЙийуў"},
    {u'\u0307', u"CĊcċEĖeėGĠgġIİZŻzż"},
    {u'\u0308', u"AÄEËIÏOÖUÜaäeëiïoöuüyÿYŸΙΪΥΫιϊυϋЕЁІЇеёії"},
    {u'\u030A', u"AÅaåUŮuů"},
    {u'\u030B', u"OŐoőUŰuű"},
    {u'\u030C', u"CČcčDĎdďEĚeěLĽlľNŇnňRŘrřSŠsšTŤtťZŽzž"},
    {u'\u0326', u"SȘsșTȚtț"},
    {u'\u0327', u"CÇcçGĢgģKĶkķLĻlļNŅnņRŖrŗSŞsşTŢtţ"},
    {u'\u0328', u"AĄaąEĘeęIĮiįUŲuų"},
};

std::string utf8_of(char16_t code) {
  std::string text;
  append_utf8(text, code);
  return text;
}

}  // namespace

bool is_utf8(std::string_view text) {
  std::size_t following = 0;
  unsigned before = 0;
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    const bool continues = (byte & 0xC0) == 0x80;
    if (continues != (following > 0)) return false;
    // These pairs begin a surrogate, a character that has a shorter form, or none at all.
    if ((before == 0xE0 && byte < 0xA0) || (before == 0xED && byte >= 0xA0) ||
        (before == 0xF0 && byte < 0x90) || (before == 0xF4 && byte >= 0x90))
      return false;
    before = byte;
    if (continues)
      --following;
    else if (byte >= 0xC2 && byte < 0xF5)
      following = byte < 0xE0 ? 1 : byte < 0xF0 ? 2 : 3;
    else if (byte >= 0x80)
      return false;
  }
  return following == 0;
}

void append_utf8(std::string& text, std::uint32_t code) {
  constexpr std::uint32_t kLead[] = {0, 0xC0, 0xE0, 0xF0};
  int more = (code >= 0x80) + (code >= 0x800) + (code >= 0x10000);
  text += static_cast<char>(kLead[more] | code >> 6 * more);
  while (more-- > 0) text += static_cast<char>(0x80 | (code >> 6 * more & 0x3F));
}

std::string to_utf8(std::string_view text) {
  if (is_utf8(text)) return std::string(text);
  std::string result;
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    append_utf8(result, byte >= 0x80 && byte < 0xA0 ? kWindows1252[byte - 0x80u] : byte);
  }
  return result;
}

std::string composed(std::string_view text) {
  std::string result(text);
  if (text.find('\xCC') == std::string_view::npos) return result;  // the first byte of each accent
  result.clear();
  for (const char c : text) {
    result += c;
    for (const auto& [mark, pairs] : kAccents)
      for (std::size_t k = 0; k < pairs.size() && result.ends_with(utf8_of(mark)); k += 2)
        if (const std::string apart = utf8_of(pairs[k]) + utf8_of(mark); result.ends_with(apart))
          result.replace(result.size() - apart.size(), apart.size(), utf8_of(pairs[k + 1]));
  }
  return result;
}

}  // namespace starling::topology
