name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-latest
    container: debian:12
    timeout-minutes: 120
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends bzip2 ca-certificates git
      - uses: actions/checkout@v5
      - uses: mamba-org/setup-micromamba@v3  # for the compiler of the wheel, and nvcc
        with:
          init-shell: none
          micromamba-binary-path: /usr/local/bin/micromamba
      - name: The tag names the version
        run: grep -F "project(starling VERSION ${GITHUB_REF_NAME#v} " CMakeLists.txt
      - run: git config --global --add safe.directory "$PWD"
      # The module runs with older drivers than one of CUDA 13. It looks for cuBLAS in this folder.
      - name: Install CUDA 12
        run: >
          micromamba create --yes --prefix /usr/local/cuda --override-channels --channel conda-forge
          cuda-version=12.9 cuda-nvcc-impl cuda-cudart-static libcublas-dev
      - run: tools/package
      - name: The CUDA module has its packages
        run: ls build/packages/starling-cuda_*.deb build/packages/starling-cuda-*.tar.gz
      - uses: actions/upload-artifact@v6
        with:
          name: packages
          path: build/packages
          if-no-files-found: error

  try:
    needs: build
    runs-on: ubuntu-latest
    container: debian:12
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v7
        with:
          name: packages
          path: packages
      - run: tools/try-packages packages

  try-oldest-python:
    needs: build
    runs-on: ubuntu-latest
    container: ubuntu:22.04
    timeout-minutes: 20
    steps:
      - uses: actions/download-artifact@v7
        with:
          name: packages
          path: packages
      - run: |
          apt-get update
          DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends python3-venv
          python3 -m venv env
          env/bin/pip install packages/*.whl
          env/bin/starling demo
          tar xzf packages/starling-cuda-*.tar.gz -C "$(env/bin/python -m starling --prefix)"
          env/bin/starling --version | grep -F /libstarling_cuda.so

  attach:
    needs: [try, try-oldest-python]
    runs-on: ubuntu-latest
    permissions:
      contents: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
    steps:
      - uses: actions/download-artifact@v7
        with:
          name: packages
          path: packages
      - run: |
          gh release view "$GITHUB_REF_NAME" ||
            gh release create "$GITHUB_REF_NAME" --verify-tag --notes "See CHANGELOG.md."
          gh release upload "$GITHUB_REF_NAME" packages/* --clobber
