name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    name: ${{ matrix.name }}
    runs-on: ubuntu-latest
    container:
      image: debian:12
      options: --privileged  # some tests create network namespaces
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: release
            command: .ci/run
          - name: debug
            command: tools/test debug
          - name: asan-ubsan
            command: tools/test asan-ubsan
          - name: clang
            command: tools/install-deps --fuzz && CXX=clang++-22 tools/test release
    steps:
      # The version of a cache includes its compressor, so zstd must be there before the restore.
      - run: |
          apt-get update
          apt-get install -y --no-install-recommends bzip2 ca-certificates git zstd
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0  # tools/lint compares with a release
      - uses: mamba-org/setup-micromamba@v3  # for GCC, CMake and a new Python
        with:
          init-shell: none
          micromamba-binary-path: /usr/local/bin/micromamba
      - uses: actions/cache@v5
        with:
          path: ~/.cache/ccache
          key: ccache-${{ matrix.name }}-${{ github.sha }}
          restore-keys: ccache-${{ matrix.name }}-
      - run: git config --global --add safe.directory "$PWD"
      - run: ${{ matrix.command }}
