#pragma once

#include <Eigen/Core>
#include <complex>
#include <functional>
#include <optional>

#include "modules.h"

namespace starling::topology {

// Dense linear algebra. The decompositions of Eigen and the solvers of Spectra take long to
// compile, so only dense.cc instantiates them.

using Column = Eigen::VectorXd;
using DenseMatrix = Eigen::MatrixXd;

// Eigenvalues of a symmetric matrix, ascending, with unit eigenvectors in the columns of `vectors`.
struct SymmetricEigen {
  Column values;
  DenseMatrix vectors;
};
SymmetricEigen symmetric_eigen(const DenseMatrix& a);
Column symmetric_eigenvalues(const DenseMatrix& a);
Column tridiagonal_eigenvalues(const Column& diagonal, const Column& off_diagonal);
SymmetricEigen tridiagonal_eigen(const Column& diagonal, const Column& off_diagonal);

// The eigenpair of largest modulus of any square matrix.
struct ComplexPair {
  std::complex<double> value;
  Eigen::VectorXcd vector;
};
ComplexPair largest_eigenpair(const DenseMatrix& a);

// |A|_2.
double largest_singular_value(const DenseMatrix& a);

// x with A x = b.
Column solve(const DenseMatrix& a, const Column& b);

// By Cholesky factorization; empty when A is not positive definite. Only the lower half of A is
// read.
std::optional<DenseMatrix> positive_inverse(const DenseMatrix& a);
std::optional<Column> positive_solve(const DenseMatrix& a, const Column& b);

// Factorizes a positive definite A once. The result returns x with A x = b for each b.
std::function<Column(const Column& b)> positive_solver(const DenseMatrix& a);

// An orthonormal basis of the column space, by Householder's QR decomposition.
DenseMatrix orthonormal(const DenseMatrix& a);

// y = A x for n values, where A is known only by its products.
using Product = std::function<void(const double* x, double* y)>;

// The eigenpair of largest value of a symmetric A by restarted Lanczos.
// Errors    empty when it does not converge in `restarts` restarts.
struct SymmetricPair {
  double value;
  Column vector;
};
std::optional<SymmetricPair> largest_symmetric_pair(const Product& product, const Column& start,
                                                    Eigen::Index basis, Eigen::Index restarts,
                                                    double tolerance);
// The eigenpair of largest modulus of any A by restarted Arnoldi. Errors: as above.
std::optional<ComplexPair> largest_pair(const Product& product, const Column& start,
                                        Eigen::Index basis, Eigen::Index restarts,
                                        double tolerance);

}  // namespace starling::topology
