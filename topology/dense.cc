#include "topology/dense.h"

#include <Spectra/GenEigsSolver.h>
#include <Spectra/SymEigsSolver.h>
#include <Eigen/Cholesky>
#include <Eigen/Eigenvalues>
#include <Eigen/LU>
#include <Eigen/QR>
#include <cmath>
#include <utility>

namespace starling::topology {

SymmetricEigen symmetric_eigen(const DenseMatrix& a) {
  const Eigen::SelfAdjointEigenSolver<DenseMatrix> solver(a);
  return {solver.eigenvalues(), solver.eigenvectors()};
}

Column symmetric_eigenvalues(const DenseMatrix& a) {
  return Eigen::SelfAdjointEigenSolver<DenseMatrix>(a, Eigen::EigenvaluesOnly).eigenvalues();
}

Column tridiagonal_eigenvalues(const Column& diagonal, const Column& off_diagonal) {
  Eigen::SelfAdjointEigenSolver<DenseMatrix> solver;
  solver.computeFromTridiagonal(diagonal, off_diagonal, Eigen::EigenvaluesOnly);
  return solver.eigenvalues();
}

SymmetricEigen tridiagonal_eigen(const Column& diagonal, const Column& off_diagonal) {
  Eigen::SelfAdjointEigenSolver<DenseMatrix> solver;
  solver.computeFromTridiagonal(diagonal, off_diagonal);
  return {solver.eigenvalues(), solver.eigenvectors()};
}

ComplexPair largest_eigenpair(const DenseMatrix& a) {
  const Eigen::EigenSolver<DenseMatrix> solver(a);
  Eigen::Index at = 0;
  solver.eigenvalues().cwiseAbs().maxCoeff(&at);
  return {solver.eigenvalues()(at), solver.eigenvectors().col(at)};
}

double largest_singular_value(const DenseMatrix& a) {
  // The square loses no accuracy at this end, and Eigen's BDCSVD doubles the compile time.
  const DenseMatrix square = a.transpose() * a;
  return std::sqrt(symmetric_eigenvalues(square)(a.cols() - 1));
}

Column solve(const DenseMatrix& a, const Column& b) { return a.partialPivLu().solve(b); }

std::optional<DenseMatrix> positive_inverse(const DenseMatrix& a) {
  const Eigen::LLT<DenseMatrix> factor(a);
  if (factor.info() != Eigen::Success) return std::nullopt;
  return factor.solve(DenseMatrix::Identity(a.rows(), a.cols()));
}

std::optional<Column> positive_solve(const DenseMatrix& a, const Column& b) {
  const Eigen::LLT<DenseMatrix> factor(a);
  if (factor.info() != Eigen::Success) return std::nullopt;
  return factor.solve(b);
}

std::function<Column(const Column& b)> positive_solver(const DenseMatrix& a) {
  return
      [factor = Eigen::LLT<DenseMatrix>(a)](const Column& b) -> Column { return factor.solve(b); };
}

DenseMatrix orthonormal(const DenseMatrix& a) {
  const Eigen::HouseholderQR<DenseMatrix> qr(a);
  return qr.householderQ() * DenseMatrix::Identity(a.rows(), a.cols());
}

namespace {

// A matrix as Spectra wants it.
struct MatrixFree {
  using Scalar = double;
  const Product& product;
  Eigen::Index size;

  Eigen::Index rows() const { return size; }
  Eigen::Index cols() const { return size; }
  void perform_op(const double* x, double* y) const { product(x, y); }
};

}  // namespace

std::optional<SymmetricPair> largest_symmetric_pair(const Product& product, const Column& start,
                                                    Eigen::Index basis, Eigen::Index restarts,
                                                    double tolerance) {
  MatrixFree matrix{product, start.size()};
  Spectra::SymEigsSolver<MatrixFree> solver(matrix, 1, basis);
  solver.init(start.data());
  if (solver.compute(Spectra::SortRule::LargestAlge, restarts, tolerance) < 1) return std::nullopt;
  return SymmetricPair{solver.eigenvalues()(0), solver.eigenvectors(1).col(0)};
}

std::optional<ComplexPair> largest_pair(const Product& product, const Column& start,
                                        Eigen::Index basis, Eigen::Index restarts,
                                        double tolerance) {
  MatrixFree matrix{product, start.size()};
  constexpr Eigen::Index kPairs = 2;  // so that a complex pair stays together
  Spectra::GenEigsSolver<MatrixFree> solver(matrix, kPairs, basis);
  solver.init(start.data());
  if (solver.compute(Spectra::SortRule::LargestMagn, restarts, tolerance) < 1) return std::nullopt;
  return ComplexPair{solver.eigenvalues()(0), solver.eigenvectors(1).col(0)};
}

}  // namespace starling::topology
