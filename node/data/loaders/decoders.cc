#include "node/data/loaders/decoders.h"

#include <bzlib.h>
#include <lzma.h>
#include <zlib.h>
#include <zstd.h>

#include <new>

namespace starling::data {
namespace {

using namespace std::string_view_literals;

// The window of `zstd --long=31`, and more than `xz` ever asks for.
constexpr int kLargestWindowBits = 31;

// Three of the libraries have streams with the same members.
template <class Stream, class Call>
auto advance(Stream& stream, std::span<char>& in, std::span<char>& out, Call call) {
  stream.next_in = reinterpret_cast<decltype(stream.next_out)>(in.data());
  stream.avail_in = static_cast<decltype(stream.avail_in)>(in.size());
  stream.next_out = reinterpret_cast<decltype(stream.next_out)>(out.data());
  stream.avail_out = static_cast<decltype(stream.avail_out)>(out.size());
  const auto code = call();
  in = in.last(stream.avail_in);
  out = out.last(stream.avail_out);
  return code;
}

class GzipDecoder final : public Decoder {
 public:
  GzipDecoder() : Decoder("gzip") {
    constexpr int kGzipHeader = 16;
    if (inflateInit2(&stream_, MAX_WBITS + kGzipHeader) != Z_OK) throw std::bad_alloc();
  }
  ~GzipDecoder() override { inflateEnd(&stream_); }
  Step unpack(std::span<char>& in, std::span<char>& out) override {
    const int code = advance(stream_, in, out, [&] { return inflate(&stream_, Z_NO_FLUSH); });
    if (code == Z_OK || code == Z_BUF_ERROR) return {};
    if (code == Z_STREAM_END) return {true, ""};
    return {false, stream_.msg ? stream_.msg : zError(code)};
  }

 private:
  z_stream stream_{};
};

class Bzip2Decoder final : public Decoder {
 public:
  Bzip2Decoder() : Decoder("bzip2") {
    if (BZ2_bzDecompressInit(&stream_, 0, 0) != BZ_OK) throw std::bad_alloc();
  }
  ~Bzip2Decoder() override { BZ2_bzDecompressEnd(&stream_); }
  Step unpack(std::span<char>& in, std::span<char>& out) override {
    const int code = advance(stream_, in, out, [&] { return BZ2_bzDecompress(&stream_); });
    if (code == BZ_MEM_ERROR) throw std::bad_alloc();
    return {code == BZ_STREAM_END, code < 0 ? "its data or checksum is wrong" : ""};
  }

 private:
  bz_stream stream_{};
};

class XzDecoder final : public Decoder {
 public:
  XzDecoder() : Decoder("xz") {
    if (lzma_stream_decoder(&stream_, std::uint64_t{1} << kLargestWindowBits, 0) != LZMA_OK)
      throw std::bad_alloc();
  }
  ~XzDecoder() override { lzma_end(&stream_); }
  Step unpack(std::span<char>& in, std::span<char>& out) override {
    const lzma_ret code = advance(stream_, in, out, [&] { return lzma_code(&stream_, LZMA_RUN); });
    if (code == LZMA_MEM_ERROR) throw std::bad_alloc();
    if (code == LZMA_OK || code == LZMA_BUF_ERROR) return {};
    if (code == LZMA_STREAM_END) return {true, ""};
    return {false, code == LZMA_MEMLIMIT_ERROR ? "it asks for more than 2 GiB of memory"
                                               : "its data or checksum is wrong"};
  }

 private:
  lzma_stream stream_{};
};

class ZstdDecoder final : public Decoder {
 public:
  ZstdDecoder() : Decoder("zstd"), stream_(ZSTD_createDCtx()) {
    if (!stream_) throw std::bad_alloc();
    ZSTD_DCtx_setParameter(stream_, ZSTD_d_windowLogMax, kLargestWindowBits);
  }
  ~ZstdDecoder() override { ZSTD_freeDCtx(stream_); }
  Step unpack(std::span<char>& in, std::span<char>& out) override {
    ZSTD_inBuffer from{in.data(), in.size(), 0};
    ZSTD_outBuffer to{out.data(), out.size(), 0};
    const std::size_t code = ZSTD_decompressStream(stream_, &to, &from);
    in = in.subspan(from.pos);
    out = out.subspan(to.pos);
    return {code == 0, ZSTD_isError(code) ? ZSTD_getErrorName(code) : ""};
  }

 private:
  ZSTD_DCtx* stream_;
};

// pzstd begins with a frame that a reader skips.
bool is_zstd(std::string_view start) {
  return start.starts_with("\x28\xB5\x2F\xFD") ||
         (start.size() >= 4 && (start[0] & 0xF0) == 0x50 && start.substr(1, 3) == "\x2A\x4D\x18");
}

}  // namespace

std::unique_ptr<Decoder> Decoder::of(std::string_view start) {
  if (start.starts_with("\x1F\x8B")) return std::make_unique<GzipDecoder>();
  if (start.starts_with("BZh")) return std::make_unique<Bzip2Decoder>();
  if (start.starts_with("\3757zXZ"sv)) return std::make_unique<XzDecoder>();
  if (is_zstd(start)) return std::make_unique<ZstdDecoder>();
  return nullptr;
}

}  // namespace starling::data
