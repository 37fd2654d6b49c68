// Compares the speed of the kernels with the peak of the device. The peak of bytes per second comes
// from a copy on the device, that of operations per second from a large cuBLAS product.
//
//   roofline [N]      measures device N; exits with 77 if it does not exist
//
// The first line describes the device. Each further line has, between tabs: name, unit, rate, share
// of the peak, microseconds (median, minimum, maximum), samples.

#include <cuda_runtime.h>

#include <algorithm>
#include <boost/program_options.hpp>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <string>
#include <vector>

#include "cuda/images.h"
#include "cuda/kernels.h"
#include "cuda/model.h"
#include "cuda/staging.h"

namespace starling::cuda {
namespace {

constexpr int kSkipped = 77, kWarmUp = 3, kRepeats = 20;

struct Sample {
  double median, least, most;  // seconds
};

// Measures each repetition with its own pair of events.
Sample measure(Device& device, const std::function<void()>& body) {
  const auto stream = static_cast<cudaStream_t>(device.stream());
  cudaEvent_t begin, end;
  check(cudaEventCreate(&begin), "cudaEventCreate");
  check(cudaEventCreate(&end), "cudaEventCreate");
  std::vector<double> seconds;
  for (int k = 0; k < kWarmUp + kRepeats; ++k) {
    check(cudaEventRecord(begin, stream), "cudaEventRecord");
    body();
    check(cudaEventRecord(end, stream), "cudaEventRecord");
    check(cudaEventSynchronize(end), "a measured kernel");
    float milliseconds = 0;
    check(cudaEventElapsedTime(&milliseconds, begin, end), "cudaEventElapsedTime");
    if (k >= kWarmUp) seconds.push_back(milliseconds / 1e3);
  }
  cudaEventDestroy(begin);
  cudaEventDestroy(end);
  std::sort(seconds.begin(), seconds.end());
  return {seconds[kRepeats / 2], seconds.front(), seconds.back()};
}

class Bench {
 public:
  explicit Bench(Device& device) : device_(device) {}

  // `amount` counts bytes or floating-point operations. The first run with peak = 0 sets the peak.
  void run(const std::string& name, const char* unit, double amount,
           const std::function<void()>& body, double& peak) {
    const Sample time = measure(device_, body);
    const double rate = amount / time.median / 1e9;
    if (peak == 0) peak = rate;
    std::printf("%s\t%s\t%.6g\t%.4f\t%.3f\t%.3f\t%.3f\t%d\n", name.c_str(), unit, rate, rate / peak,
                1e6 * time.median, 1e6 * time.least, 1e6 * time.most, kRepeats);
  }

  template <class Real>
  void updates(const char* precision, double& peak) {
    constexpr std::size_t kSize = std::size_t{1} << 26;
    std::vector<std::unique_ptr<Buffer<Real>>> vectors;
    for (int k = 0; k < 5; ++k) {
      vectors.push_back(std::make_unique<Buffer<Real>>(device_));
      device_.clear(vectors.back()->reserve(kSize), kSize * sizeof(Real));
    }
    VectorUpdate<Real> u{};
    u.from = u.to = vectors[0]->data();
    u.gradient = vectors[1]->data();
    u.scale = 1;
    u.bound = std::numeric_limits<Real>::infinity();
    for (std::size_t s = 0; s < 3; ++s) u.states[s] = vectors[2 + s]->data();
    u.factors = {Real(0.1), Real(0.9), Real(0.9), Real(0.99), Real(1e-8), Real(0.1), Real(0.1)};
    u.size = kSize;
    const std::pair<const char*, int> kinds[] = {
        {"sgd", 0}, {"momentum", 1}, {"adam", 2}, {"amsgrad", 3}};
    for (const auto& [kind, states] : kinds)
      run(
          std::string("update ") + kind + ", " + precision, "GB/s",
          static_cast<double>(kSize * sizeof(Real)) * (3 + 2 * states),
          [&, kind = kind] { update(device_.stream(), kind, u); }, peak);
  }

  // A x and A^T r for sparse rows with 64 nonzeros each, in random columns.
  template <class Real>
  void sparse(const char* precision, double& peak) {
    constexpr std::size_t kRows = 1 << 20, kColumns = 1 << 16, kEach = 64;
    std::vector<std::uint64_t> begin(kRows + 1);
    std::vector<std::uint32_t> column(kRows * kEach);
    std::vector<double> value(kRows * kEach, 1), label(kRows, 0);
    std::uint64_t state = 1;
    for (std::size_t row = 0; row <= kRows; ++row) begin[row] = row * kEach;
    for (std::size_t row = 0; row < kRows; ++row) {
      for (std::size_t k = 0; k < kEach; ++k) {
        state = state * 6364136223846793005u + 1442695040888963407u;
        column[row * kEach + k] =
            static_cast<std::uint32_t>(k * (kColumns / kEach) + (state >> 33) % (kColumns / kEach));
      }
    }
    starling_data data{};
    data.rows = kRows;
    data.columns = kColumns;
    data.row_begin = begin.data();
    data.column = column.data();
    data.value = value.data();
    data.label = label.data();
    ResidentRows<Real> rows(device_, data);
    const BatchView all = {kRows, nullptr};
    Buffer<Real> x(device_), r(device_), partial(device_), gradient(device_);
    device_.clear(x.reserve(kColumns), kColumns * sizeof(Real));
    device_.clear(r.reserve(kRows), kRows * sizeof(Real));
    partial.reserve(rows.view().segments);
    gradient.reserve(kColumns);
    // Counts the matrix only, because the vectors stay in the cache.
    const double bytes = static_cast<double>(kRows * kEach * (sizeof(Real) + sizeof column[0]));
    run(
        std::string("sparse A x, ") + precision, "GB/s", bytes,
        [&] { row_products(device_.stream(), rows.view(), all, 1, x.data(), r.data()); }, peak);
    run(
        std::string("sparse A^T r, ") + precision, "GB/s", bytes,
        [&] {
          column_products(device_.stream(), rows.view(), 1, r.data(), {Real(0), x.data(), nullptr},
                          partial.data(), gradient.data());
        },
        peak);
  }

  // The work of a cnn besides its products, for 1024 images of 32 x 32 pixels and 16 channels.
  template <class Real>
  void images(const char* precision, double& peak) {
    constexpr std::size_t kCount = 1024, kChannels = 16;
    const Image image{32, 32, kChannels};
    const Patches patches{image, 3};
    const std::size_t values = kCount * image.values(), seen = 9 * values;
    const std::size_t pixels = values / kChannels;
    Buffer<Real> from(device_), to(device_), numbers(device_);
    Buffer<double> partial(device_);
    draw(from, values);
    device_.clear(to.reserve(seen), seen * sizeof(Real));
    device_.clear(numbers.reserve(7 * kChannels), 7 * kChannels * sizeof(Real));
    Real* const n = numbers.data();
    partial.reserve(channel_partials(pixels, kChannels));
    const auto each = [&](const char* name, std::size_t touched,
                          const std::function<void()>& body) {
      run(std::string(name) + ", " + precision, "GB/s", static_cast<double>(touched * sizeof(Real)),
          body, peak);
    };
    const Stream stream = device_.stream();
    each("cnn patches of 3 x 3", values + seen,
         [&] { take_patches(stream, patches, kCount, from.data(), to.data()); });
    each("cnn slopes from patches", values + seen,
         [&] { add_patches(stream, patches, kCount, to.data(), from.data()); });
    each("cnn pool of 2 x 2", values + values / 4, [&] {
      pool(stream, PoolKind::max, Squares{image, 2}, kCount, from.data(), to.data());
    });
    const Normalization<Real> by{pixels,
                                 kChannels,
                                 Real(1e-5),
                                 n,
                                 n + kChannels,
                                 n + 2 * kChannels,
                                 n + 3 * kChannels,
                                 n + 4 * kChannels,
                                 n + 5 * kChannels,
                                 n + 6 * kChannels,
                                 partial.data()};
    each("cnn normalization", 4 * values, [&] { normalize(stream, by, from.data(), to.data()); });
  }

  template <class Real>
  void dense(const char* precision, double& bandwidth) {
    constexpr std::size_t kRows = 1 << 17, kColumns = 1 << 10, kSide = 8192;
    Buffer<Real> a(device_), b(device_), c(device_);
    draw(a, std::max(kRows * kColumns, kSide * kSide));
    draw(b, kSide * kSide);
    c.reserve(kSide * kSide);
    const double bytes = static_cast<double>(kRows * kColumns * sizeof(Real));
    run(
        std::string("dense A x, ") + precision, "GB/s", bytes,
        [&] { device_.multiply(Transpose::yes, kColumns, kRows, a.data(), b.data(), c.data()); },
        bandwidth);
    run(
        std::string("dense A^T r, ") + precision, "GB/s", bytes,
        [&] { device_.multiply(Transpose::no, kColumns, kRows, a.data(), b.data(), c.data()); },
        bandwidth);
    double peak = 0;
    const auto product = [&](const std::string& name, std::size_t rows, std::size_t columns,
                             std::size_t inner) {
      run(
          name + ", " + precision, "GFLOP/s", 2.0 * static_cast<double>(rows * columns * inner),
          [&] {
            device_.multiply(Transpose::no, Transpose::no, rows, columns, inner, a.data(), rows,
                             b.data(), inner, Real(0), c.data(), rows);
          },
          peak);
    };
    product("cuBLAS product, 8192 a side", kSide, kSide, kSide);
    product("mlp layer 784 to 256, 4096 rows", 256, 4096, 784);
    product("mlp layer 1024 to 1024, 4096 rows", 1024, 4096, 1024);
    product("cnn convolution, 16 to 32, 256 images", 32, 256 * 1024, 9 * 16);
  }

  double copies() {
    constexpr std::size_t kBytes = std::size_t{1} << 30;
    Buffer<unsigned char> from(device_), to(device_);
    device_.clear(from.reserve(kBytes), kBytes);
    to.reserve(kBytes);
    double bandwidth = 0;
    run(
        "device copy", "GB/s", 2.0 * kBytes,
        [&] {
          check(cudaMemcpyAsync(to.data(), from.data(), kBytes, cudaMemcpyDeviceToDevice,
                                static_cast<cudaStream_t>(device_.stream())),
                "a device copy");
        },
        bandwidth);
    return bandwidth;
  }

  // The peak is a bare copy to pinned memory and back.
  void staging() {
    constexpr std::size_t kBytes = std::size_t{1} << 28;
    const auto stream = static_cast<cudaStream_t>(device_.stream());
    Buffer<unsigned char> x(device_);
    device_.clear(x.reserve(kBytes), kBytes);
    PinnedValues stage;
    void* const pinned = stage.download(x.data(), kBytes, stream);
    double bus = 0;
    run(
        "bus, to the host and back", "GB/s", 2.0 * kBytes,
        [&] {
          check(cudaMemcpyAsync(pinned, x.data(), kBytes, cudaMemcpyDeviceToHost, stream),
                "a copy");
          check(cudaMemcpyAsync(x.data(), pinned, kBytes, cudaMemcpyHostToDevice, stream),
                "a copy");
        },
        bus);
    for (const std::size_t mebibytes : {std::size_t{1}, kBytes >> 20})
      run(
          "staging of " + std::to_string(mebibytes) + " MiB", "GB/s",
          2.0 * static_cast<double>(mebibytes << 20),
          [&] {
            stage.download(x.data(), mebibytes << 20, stream);
            stage.upload(x.data(), stream);
          },
          bus);
  }

 private:
  // Fills the buffer with noise. Products of zeros need less power and would be too fast.
  template <class Real>
  void draw(Buffer<Real>& buffer, std::size_t size) {
    std::vector<Real> noise(std::size_t{1} << 20);
    std::uint64_t state = 1;
    for (Real& entry : noise) {
      state = state * 6364136223846793005u + 1442695040888963407u;
      entry = static_cast<Real>(static_cast<double>(state >> 11) * 0x1p-53 - 0.5);
    }
    Real* const to = buffer.reserve(size);
    for (std::size_t at = 0; at < size; at += noise.size())
      device_.upload(to + at, noise.data(), std::min(noise.size(), size - at) * sizeof(Real));
  }

  Device& device_;
};

int run(int index) {
  std::string why;
  const std::uint32_t count = device_count(why);
  if (count == 0 || static_cast<std::uint32_t>(index) >= count) {
    std::fprintf(stderr, "SKIPPED: no device cuda:%d: %s\n", index,
                 count == 0 ? why.c_str() : ("there are " + std::to_string(count)).c_str());
    return kSkipped;
  }
  cudaDeviceProp about;
  check(cudaGetDeviceProperties(&about, index), "cudaGetDeviceProperties");
  std::printf("device\t%s\tsm_%d%d\t%zu bytes\tCUDA %d.%d\n", about.name, about.major, about.minor,
              about.totalGlobalMem, CUDART_VERSION / 1000, CUDART_VERSION % 1000 / 10);
  Device device(index);
  Bench bench(device);
  double bandwidth = bench.copies();
  bench.updates<float>("float32", bandwidth);
  bench.updates<double>("float64", bandwidth);
  bench.sparse<float>("float32", bandwidth);
  bench.sparse<double>("float64", bandwidth);
  bench.images<float>("float32", bandwidth);
  bench.images<double>("float64", bandwidth);
  bench.dense<float>("float32", bandwidth);
  bench.dense<double>("float64", bandwidth);
  bench.staging();
  return 0;
}

}  // namespace
}  // namespace starling::cuda

int main(int argc, char** argv) try {
  namespace po = boost::program_options;
  int device = 0;
  po::options_description options;
  options.add_options()("device", po::value(&device));
  po::positional_options_description positional;
  positional.add("device", 1);
  po::variables_map given;
  po::store(po::command_line_parser(argc, argv).options(options).positional(positional).run(),
            given);
  po::notify(given);
  return starling::cuda::run(device);
} catch (const boost::program_options::error&) {
  std::fprintf(stderr, "usage: roofline [N]\n");
  return 2;
} catch (const std::exception& error) {
  std::fprintf(stderr, "roofline: %s\n", error.what());
  return 1;
}
