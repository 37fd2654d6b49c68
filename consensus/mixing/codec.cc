#include "consensus/mixing/codec.h"

#include "consensus/mixing/codec_formats.h"
#include "consensus/mixing/sparse_format.h"
#include "topology/text.h"

namespace starling::mixing {

namespace {

using namespace formats;

// Each gamma is measured. That of the theorem in [KoloskovaStichJaggi2019] is safe for every
// vector, but 10,000 times smaller than necessary.
const CodecEntry kCodecs[] = {
    {.name = "float32",
     .summary = "32 bits for each value",
     .source = "IEEE 754",
     .delta = [](const Codec&) { return 1 - 0x1p-48; },
     .gamma = [](const Codec&) { return 1.0; },
     .bytes = Float32::bytes,
     .encode = Float32::encode,
     .decode = Float32::decode},
    {.name = "bfloat16",
     .summary = "16 bits for each value, 8 of them significant",
     .source = "Kalamkar et al. 2019",
     .delta = [](const Codec&) { return 1 - 0x1p-16; },
     .gamma = [](const Codec&) { return 1.0; },
     .bytes = Bfloat16::bytes,
     .encode = Bfloat16::encode,
     .decode = Bfloat16::decode},
    {.name = "dither",
     .summary = "2^bits + 1 levels up to the largest of 256 values, chosen at random",
     .source = "Liu, Li, Wang, Tang & Yan 2021",
     .delta = dither_delta,
     .gamma = [](const Codec& codec) { return codec.bits > 1 ? 1.0 : 0.5; },
     .bytes = Dither::bytes,
     .encode = Dither::encode,
     .decode = Dither::decode,
     .unbiased = true},
    {.name = "qsgd",
     .summary = "2^bits + 1 levels up to the norm of 256 values, chosen at random",
     .source = "Alistarh, Grubic, Li, Tomioka & Vojnovic 2017",
     .delta = [](const Codec& codec) { return 1 / (1 + qsgd_error(codec)); },
     .gamma = [](const Codec& codec) { return std::min(1.0, 0.5 / qsgd_error(codec)); },
     .bytes = Qsgd::bytes,
     .encode = Qsgd::encode,
     .decode = Qsgd::decode,
     .unbiased = true},
    {.name = "sign",
     .summary = "one bit for each value, and the mean magnitude of 256 values",
     .source = "Karimireddy, Rebjock, Stich & Jaggi 2019",
     .delta = [](const Codec&) { return 1.0 / kBlock; },
     .gamma = [](const Codec&) { return 0.3; },
     .bytes = Sign::bytes,
     .encode = Sign::encode,
     .decode = Sign::decode,
     .precise = false},
    {.name = "top_k",
     .summary = "the share `keep` of the values, those of largest magnitude",
     .source = "Koloskova, Stich & Jaggi 2019",
     .delta = [](const Codec& codec) { return codec.keep * (1 - 0x1p-16); },
     .gamma = [](const Codec& codec) { return codec.keep; },
     .bytes = TopK::bytes,
     .encode = TopK::encode,
     .decode = TopK::decode,
     .precise = false},
    {.name = "random_k",
     .summary = "the share `keep` of the values, chosen at random",
     .source = "Koloskova, Stich & Jaggi 2019",
     .delta = [](const Codec& codec) { return codec.keep * (1 - 0x1p-16); },
     .gamma = [](const Codec& codec) { return 0.9 * codec.keep; },
     .bytes = RandomK::bytes,
     .encode = RandomK::encode,
     .decode = RandomK::decode,
     .precise = false},
    {.name = "truncate",
     .summary = "the nearest of 2^bits + 1 levels up to the largest of 256 values",
     .source = "fixed-point numbers with a common scale",
     .delta = [](const Codec& codec) { return 1 / (1 + std::ldexp(kBlock - 1, -2 * codec.bits)); },
     .gamma = [](const Codec& codec) { return codec.bits > 1 ? 0.5 : 0.2; },
     .bytes = Truncation::bytes,
     .encode = Truncation::encode,
     .decode = Truncation::decode,
     .precise = false},
    {.name = "projection",
     .summary = "random_k after a random rotation, so every value counts in every step",
     .source = "Ailon & Chazelle 2006",
     .delta = [](const Codec& codec) { return codec.keep * (1 - 0x1p-16); },
     .gamma = [](const Codec& codec) { return codec.keep / 2; },
     .bytes = Projection::bytes,
     .encode = Projection::encode,
     .decode = Projection::decode,
     .precise = false},
    {.name = "low_rank",
     .summary = "the values as a square matrix of low rank, in `keep` times as many numbers",
     .source = "Vogels, Karimireddy & Jaggi 2019",
     .delta = [](const Codec& codec) { return codec.keep / 2; },
     .gamma = [](const Codec& codec) { return codec.keep; },
     .bytes = LowRank::bytes,
     .encode = LowRank::encode,
     .decode = LowRank::decode,
     .precise = false},
    {.name = "sparse",
     .summary = "the largest share `keep` of 4,096 values, each in `bits` bits",
     .source = "Sarfi, Therien, Lidin & Belilovsky 2025",
     .delta = [](const Codec&) { return 1.0 / Sparse::kValues; },
     .gamma = [](const Codec& codec) { return codec.keep; },
     .bytes = Sparse::bytes,
     .encode = Sparse::encode,
     .decode = Sparse::decode,
     .decode_kept = Sparse::decode_kept,
     .precise = false},
};

}  // namespace

std::span<const CodecEntry> all_codecs() { return kCodecs; }

const CodecEntry* find_codec(std::string_view name) { return find_named(kCodecs, name); }

Codec make_codec(const CompressionSettings& settings, std::uint64_t seed) {
  Codec codec{find_codec(settings.codec), settings.bits, settings.keep, settings.gamma, seed};
  if (codec && codec.gamma == 0) codec.gamma = codec.entry->gamma(codec);
  return codec;
}

void Encoded::begin(const Codec& with, const Chunks& cut, std::uint64_t in_round) {
  codec = with;
  chunks = cut;
  round = in_round;
  const std::uint32_t last = chunks.count() - 1;
  bytes.resize(last * with.entry->bytes(with, chunks.length) +
               with.entry->bytes(with, chunks.size(last)));
}

std::span<const std::byte> Encoded::chunk(std::uint32_t c) const {
  return std::span(bytes).subspan(c * codec.entry->bytes(codec, chunks.length),
                                  codec.entry->bytes(codec, chunks.size(c)));
}

RandomStream Encoded::draws(std::uint32_t c) const {
  return {codec.seed, Purpose::codec, c, static_cast<std::uint32_t>(round)};
}

template <class Real>
void Encoded::write(std::uint32_t c, Real* v) {
  const std::vector<float> values(v, v + chunks.size(c));
  RandomStream draw = draws(c);
  std::byte* out = bytes.data() + (chunk(c).data() - bytes.data());
  codec.entry->encode(codec, values, draw, out);
  read(c, out, v);
}

template <class Real>
void Encoded::read(std::uint32_t c, const std::byte* in, Real* v) const {
  std::vector<float> values(chunks.size(c));
  RandomStream draw = draws(c);
  codec.entry->decode(codec, in, draw, values);
  std::copy(values.begin(), values.end(), v);
}

template void Encoded::write(std::uint32_t, float*);
template void Encoded::write(std::uint32_t, double*);
template void Encoded::read(std::uint32_t, const std::byte*, float*) const;
template void Encoded::read(std::uint32_t, const std::byte*, double*) const;

}  // namespace starling::mixing
