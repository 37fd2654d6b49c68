#!/usr/bin/env bash
# licenses.sh BUILD DIR: writes the license texts of the libraries that the programs in BUILD load
# or contain. The wheel and the archive pass these libraries on. The texts come from Debian.
set -euo pipefail
build=$1 out=$2
headers=(boost/version.hpp eigen3/Eigen/Core nlohmann/json.hpp Random123/philox.h spdlog/spdlog.h
  Spectra/SymEigsSolver.h toml++/toml.h xxhash.h zmq.hpp)
mapfile -t libraries < <(ldd "$build/bin/starling-node" "$build/lib/libstarling_web.so" |
  awk '$2 == "=>" && $1 !~ /^lib(c|m|dl|rt|pthread|resolv)\.so/ {print $1}' | sort -u)

mkdir -p "$out"
if ! owners=$(dpkg-query --search "${libraries[@]/#/*-linux-gnu*/}" "${headers[@]/#//usr/include/}")
then
  echo "some libraries are not from Debian: add their licenses before you pass the package on" >&2
fi
for package in $(cut -d: -f1 <<<"$owners" | sort -u); do
  cp "/usr/share/doc/$package/copyright" "$out/$package.txt"
done
# The texts refer to these instead of repeating them.
if [ -d /usr/share/common-licenses ]; then cp -rL /usr/share/common-licenses "$out"; fi
