// The functions of cuBLAS that cuda/device.cc calls. Products add in the precision of their
// factors. They never round the factors for tensor cores, which cuBLAS is free to do or not.

#if __has_include(<cublas_v2.h>)  // tools/lint also reads this file without CUDA

#include <cublas_v2.h>

#include <Eigen/Core>
#include <algorithm>
#include <cmath>

#include "tests/cuda/stand_in/gpu.h"

using namespace starling::stand_in;

struct cublasContext {
  cudaStream_t stream = nullptr;
};

namespace {

template <class Real>
using Matrix = Eigen::Matrix<Real, Eigen::Dynamic, Eigen::Dynamic>;

// A column-major matrix on the device. The size is that after the operation.
template <class Real>
struct DeviceMatrix {
  const Real* first;
  int64_t rows, columns, leading;
  cublasOperation_t operation = CUBLAS_OP_N;

  int64_t stored_rows() const { return operation == CUBLAS_OP_N ? rows : columns; }
  int64_t stored_columns() const { return operation == CUBLAS_OP_N ? columns : rows; }
  bool valid() const {
    return rows >= 0 && columns >= 0 && leading >= std::max<int64_t>(1, stored_rows());
  }

  Eigen::Map<Matrix<Real>, 0, Eigen::OuterStride<>> stored() const {
    Real* values = nullptr;
    if (rows > 0 && columns > 0) {
      const auto span = static_cast<std::size_t>((stored_columns() - 1) * leading + stored_rows());
      values = reinterpret_cast<Real*>(gpu().memory.bytes(address_of(first), span * sizeof(Real)));
    }
    return {values, stored_rows(), stored_columns(), Eigen::OuterStride<>(leading)};
  }
  Matrix<Real> read() const {
    if (operation == CUBLAS_OP_N) return stored();
    return stored().transpose();
  }
};

// C = alpha A B + beta C. With beta = 0, it does not read C.
template <class Real>
cublasStatus_t gemm(cublasHandle_t handle, Real alpha, DeviceMatrix<Real> a, DeviceMatrix<Real> b,
                    Real beta, DeviceMatrix<Real> c) {
  if (!a.valid() || !b.valid() || !c.valid()) return CUBLAS_STATUS_INVALID_VALUE;
  const std::lock_guard lock(gpu().mutex);
  ++counter("products");
  counter("visited values") +=
      static_cast<std::uint64_t>(a.rows * a.columns + b.rows * b.columns + c.rows * c.columns);
  gpu().stream(handle->stream).queue([=] {
    Matrix<Real> result = a.read() * b.read();
    result *= alpha;
    if (beta != 0) result += beta * c.stored();
    c.stored() = result;
  });
  return CUBLAS_STATUS_SUCCESS;
}

// A vector is a transposed row, so its increment is the leading dimension.
template <class Real>
cublasStatus_t gemv(cublasHandle_t handle, cublasOperation_t operation, int64_t m, int64_t n,
                    Real alpha, const Real* a, int64_t lda, const Real* x, int64_t incx, Real beta,
                    Real* y, int64_t incy) {
  require(incy == 1, "gemv with gaps in its result");
  if (m == 0 || n == 0) return CUBLAS_STATUS_SUCCESS;  // BLAS leaves y as it is
  if (operation != CUBLAS_OP_N) std::swap(m, n);
  return gemm<Real>(handle, alpha, {a, m, n, lda, operation}, {x, n, 1, incx, CUBLAS_OP_T}, beta,
                    {y, m, 1, m});
}

void count_rounding(cublasComputeType_t type) {
  const std::lock_guard lock(gpu().mutex);
  if (type == CUBLAS_COMPUTE_32F_FAST_TF32)
    ++counter("products that allow tf32");
  else if (type == CUBLAS_COMPUTE_32F_FAST_16BF)
    ++counter("products that allow bf16");
  else
    require(type == CUBLAS_COMPUTE_32F, "cublasGemmEx with an unknown compute type");
}

}  // namespace

cublasStatus_t cublasCreate(cublasHandle_t* handle) {
  *handle = new cublasContext;
  return CUBLAS_STATUS_SUCCESS;
}

cublasStatus_t cublasDestroy(cublasHandle_t handle) {
  delete handle;
  return CUBLAS_STATUS_SUCCESS;
}

cublasStatus_t cublasSetStream(cublasHandle_t handle, cudaStream_t stream) {
  handle->stream = stream;
  return CUBLAS_STATUS_SUCCESS;
}

cublasStatus_t cublasSetWorkspace(cublasHandle_t handle, void* workspace, size_t size) {
  require(handle->stream != nullptr, "a workspace before cublasSetStream, which would reset it");
  const std::lock_guard lock(gpu().mutex);
  gpu().memory.bytes(address_of(workspace), size);
  return address_of(workspace) % 256 == 0 ? CUBLAS_STATUS_SUCCESS : CUBLAS_STATUS_INVALID_VALUE;
}

const char* cublasGetStatusString(cublasStatus_t status) {
  return status == CUBLAS_STATUS_INVALID_VALUE ? "invalid value" : "unknown status";
}

cublasStatus_t cublasGemmEx_64(cublasHandle_t handle, cublasOperation_t op_a,
                               cublasOperation_t op_b, int64_t m, int64_t n, int64_t k,
                               const void* alpha, const void* a, cudaDataType a_type, int64_t lda,
                               const void* b, cudaDataType b_type, int64_t ldb, const void* beta,
                               void* c, cudaDataType c_type, int64_t ldc,
                               cublasComputeType_t compute_type, cublasGemmAlgo_t) {
  require(a_type == CUDA_R_32F && b_type == CUDA_R_32F && c_type == CUDA_R_32F,
          "cublasGemmEx with other values than floats");
  count_rounding(compute_type);
  const auto floats = [](const void* values) { return static_cast<const float*>(values); };
  return gemm<float>(handle, *floats(alpha), {floats(a), m, k, lda, op_a},
                     {floats(b), k, n, ldb, op_b}, *floats(beta), {floats(c), m, n, ldc});
}

cublasStatus_t cublasDgemm_64(cublasHandle_t handle, cublasOperation_t op_a, cublasOperation_t op_b,
                              int64_t m, int64_t n, int64_t k, const double* alpha, const double* a,
                              int64_t lda, const double* b, int64_t ldb, const double* beta,
                              double* c, int64_t ldc) {
  return gemm<double>(handle, *alpha, {a, m, k, lda, op_a}, {b, k, n, ldb, op_b}, *beta,
                      {c, m, n, ldc});
}

// One triangle of C = alpha A B^T + beta C. The caller guarantees that the product is symmetric, so
// cuBLAS is free to compute either half of it.
cublasStatus_t cublasDsyrkx_64(cublasHandle_t handle, cublasFillMode_t fill,
                               cublasOperation_t operation, int64_t n, int64_t k,
                               const double* alpha, const double* a, int64_t lda, const double* b,
                               int64_t ldb, const double* beta, double* c, int64_t ldc) {
  constexpr double kAsymmetry = 1e-12;  // of the sum of absolute products: only rounding
  const DeviceMatrix<double> left{a, n, k, lda, operation}, right{b, n, k, ldb, operation},
      result{c, n, n, ldc};
  if (!left.valid() || !right.valid() || !result.valid() ||
      (fill != CUBLAS_FILL_MODE_UPPER && fill != CUBLAS_FILL_MODE_LOWER))
    return CUBLAS_STATUS_INVALID_VALUE;
  const std::lock_guard lock(gpu().mutex);
  ++counter("products");
  gpu().stream(handle->stream).queue([=, factor = *alpha, kept = *beta] {
    const Matrix<double> x = left.read(), y = right.read().transpose();
    const Matrix<double> product = x * y, size = Matrix<double>(x.cwiseAbs()) * y.cwiseAbs().eval();
    auto stored = result.stored();
    for (int64_t j = 0; j < n; ++j)
      for (int64_t i = 0; i <= j; ++i) {
        const bool asymmetric = std::abs(product(i, j) - product(j, i)) > kAsymmetry * size(i, j);
        require(!asymmetric, "syrkx of a product that is not symmetric");
        double& entry = fill == CUBLAS_FILL_MODE_UPPER ? stored(i, j) : stored(j, i);
        entry = factor * product(i, j) + (kept == 0 ? 0 : kept * entry);
      }
  });
  return CUBLAS_STATUS_SUCCESS;
}

cublasStatus_t cublasSgemv_64(cublasHandle_t handle, cublasOperation_t operation, int64_t m,
                              int64_t n, const float* alpha, const float* a, int64_t lda,
                              const float* x, int64_t incx, const float* beta, float* y,
                              int64_t incy) {
  return gemv(handle, operation, m, n, *alpha, a, lda, x, incx, *beta, y, incy);
}

cublasStatus_t cublasDgemv_64(cublasHandle_t handle, cublasOperation_t operation, int64_t m,
                              int64_t n, const double* alpha, const double* a, int64_t lda,
                              const double* x, int64_t incx, const double* beta, double* y,
                              int64_t incy) {
  return gemv(handle, operation, m, n, *alpha, a, lda, x, incx, *beta, y, incy);
}

#endif
