name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  build:
    name: build (${{ matrix.machine }})
    runs-on: ubuntu-latest
    container:
      image: debian:12
      options: --privileged  # mmdebstrap unpacks the libraries for Arm
    timeout-minutes: 120
    strategy:
      matrix:
        machine: [x86_64, aarch64]
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends bzip2 ca-certificates git
      - uses: actions/checkout@v5
      - uses: mamba-org/setup-micromamba@v3  # for the compilers of the wheels, and nvcc
        with:
          init-shell: none
          micromamba-binary-path: /usr/local/bin/micromamba
      - name: The tag names the version
        run: grep -F "project(starling VERSION ${GITHUB_REF_NAME#v} " CMakeLists.txt
      - run: git config --global --add safe.directory "$PWD"
      - name: Point the links of the page on PyPI at this tag
        run: |
          page=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY
          sed -E -e "s|(!\[[^]]*\]\()([^):]+\))|\1$page/raw/$GITHUB_REF_NAME/\2|g" \
            -e "s|\]\(([^):]+\))|]($page/blob/$GITHUB_REF_NAME/\1|g" README.md >PYPI.md
          sed -i 's/^readme = .*/readme = "PYPI.md"/' pyproject.toml
      # The .deb and the archive of the module run with older drivers than its wheel, which has
      # CUDA 13. They look for cuBLAS in this folder.
      - name: Install CUDA 12
        if: matrix.machine == 'x86_64'
        run: >
          micromamba create --yes --prefix /usr/local/cuda --override-channels --channel conda-forge
          cuda-version=12.9 cuda-nvcc-impl cuda-cudart-static libcublas-dev
      - if: matrix.machine == 'x86_64'
        run: |
          tools/package
          cd build/packages
          ls starling-cuda_*.deb starling-cuda-*.tar.gz starling_gossip_cuda-*.whl
      - if: matrix.machine == 'aarch64'
        run: tools/package --aarch64
      - uses: actions/upload-artifact@v6
        with:
          name: packages-${{ matrix.machine }}
          path: build/packages
          if-no-files-found: error

  try:
    name: try (${{ matrix.image }} on ${{ matrix.runner }})
    needs: build
    runs-on: ${{ matrix.runner }}
    container: ${{ matrix.image }}
    timeout-minutes: 60
    strategy:
      matrix:
        include:
          - {runner: ubuntu-latest, image: "debian:12", options: ""}
          - {runner: ubuntu-latest, image: "ubuntu:22.04", options: --wheel}  # the oldest Python
          - {runner: ubuntu-latest, image: "python:3.14-slim", options: --wheel}  # few libraries
          - {runner: ubuntu-24.04-arm, image: "ubuntu:22.04", options: --wheel}
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v7
        with:
          pattern: packages-*
          merge-multiple: true
          path: packages
      - if: matrix.options == ''
        run: apt-get update && apt-get install -y --no-install-recommends bzip2 ca-certificates
      - if: matrix.options == ''
        uses: mamba-org/setup-micromamba@v3  # for the compiler of the sdist
        with:
          init-shell: none
          micromamba-binary-path: /usr/local/bin/micromamba
      - run: tools/try-packages ${{ matrix.options }} packages

  # PyPI trusts this file and these environments, so no token is stored (CONTRIBUTING.md).
  publish:
    needs: try
    runs-on: ubuntu-latest
    strategy:
      max-parallel: 1
      matrix:
        project: [starling_gossip_cuda, starling_gossip]  # the second one names the first
    environment: ${{ matrix.project }}
    permissions:
      id-token: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          pattern: packages-*
          merge-multiple: true
          path: packages
      - run: mkdir dist && cp packages/${{ matrix.project }}-* dist
      - uses: pypa/gh-action-pypi-publish@release/v1
        with:
          skip-existing: true  # so that a second attempt completes the first

  attach:
    needs: try
    runs-on: ubuntu-latest
    permissions:
      contents: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
    steps:
      - uses: actions/download-artifact@v7
        with:
          pattern: packages-*
          merge-multiple: true
          path: packages
      - run: |
          gh release view "$GITHUB_REF_NAME" ||
            gh release create "$GITHUB_REF_NAME" --verify-tag --notes "See CHANGELOG.md."
          gh release upload "$GITHUB_REF_NAME" packages/* --clobber
