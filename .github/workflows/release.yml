# Tests every change, compiles the executable on each platform, and runs the release files on each system.
# A tag v* runs the release check instead of the tests, and creates a draft release.
name: Test and release

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: ${{ github.ref_type == 'tag' && 120 || 30 }}
    container:
      image: node:26-bookworm
      options: --privileged --init # tests create network namespaces and mount file systems
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # the upgrade test builds earlier releases
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: git config --global --add safe.directory '*'
      - run: .ci/run ${{ github.ref_type == 'tag' && 'release' || '' }}

  compile: # the compiler cannot cross-compile
    strategy:
      fail-fast: false
      matrix:
        include:
          - { platform: linux-x64, runner: ubuntu-latest }
          - { platform: linux-arm64, runner: ubuntu-24.04-arm }
          - { platform: linux-x64-musl, runner: ubuntu-latest }
          - { platform: linux-arm64-musl, runner: ubuntu-24.04-arm }
          - { platform: darwin-arm64, runner: macos-latest }
          - { platform: darwin-x64, runner: macos-15-intel }
          - { platform: windows-x64, runner: windows-latest } # the job windows runs this download
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - if: ${{ !endsWith(matrix.platform, '-musl') }}
        run: npm run release -- --only host
        shell: bash
      - if: ${{ !endsWith(matrix.platform, '-musl') && runner.os != 'Windows' }}
        run: PROA_RELEASE=dist/release node scripts/quick_start.mjs
      - if: endsWith(matrix.platform, '-musl') # not a job container, because actions do not run on Alpine for arm64
        run: |
          docker run --rm --init --volume "$PWD:/proa" --workdir /proa node:26-alpine sh -ec '
            apk add curl git
            git config --global --add safe.directory /proa
            npm ci --ignore-scripts # Deno has no build for musl
            npm run release -- --only host
            PROA_RELEASE=dist/release node scripts/quick_start.mjs'
      - uses: actions/upload-artifact@v7
        with:
          name: download-${{ matrix.platform }}
          path: dist/release/proa-*-${{ matrix.platform }}.*
          if-no-files-found: error

  build:
    needs: compile
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - name: Check that the tag matches the version
        if: github.ref_type == 'tag'
        run: test "$GITHUB_REF_NAME" = "v$(node -p 'require("./package.json").version')"
      - uses: actions/download-artifact@v8
        with:
          pattern: download-*
          merge-multiple: true
          path: ${{ runner.temp }}/downloads
      - run: npm run release -- --with "$RUNNER_TEMP/downloads"
      - run: npm pack --pack-destination dist/release
      - run: sha256sum proa-*.tgz >>SHA256SUMS && sha256sum --check SHA256SUMS
        working-directory: dist/release
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: dist/release

  platforms: # runs the files that publish attaches
    needs: build
    runs-on: ubuntu-latest
    timeout-minutes: 45
    container:
      image: node:26-bookworm
      options: --privileged --init # the emulator is registered in a private namespace
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # the list of steps reads the newest release
      - uses: actions/download-artifact@v8
        with:
          name: release
          path: dist/release
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: git config --global --add safe.directory '*'
      - run: PROA_RELEASE=dist/release .ci/run release platforms

  unix: # the README's commands in a clone, and the installation of the release
    needs: build
    strategy:
      fail-fast: false
      matrix:
        runner: [macos-latest, macos-15-intel, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - run: node scripts/quick_start.mjs
      - uses: actions/download-artifact@v8
        with:
          name: release
          path: ${{ runner.temp }}/release
      - run: sh "$RUNNER_TEMP/release/install.sh" --dir "$RUNNER_TEMP/bin"
      - if: runner.os == 'macOS'
        run: npm test

  windows: # the quick start of the installation page, with the release
    needs: build
    strategy:
      fail-fast: false
      matrix:
        shell: [powershell, pwsh] # Windows PowerShell 5.1, and PowerShell 7
    runs-on: windows-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - uses: actions/download-artifact@v8
        with:
          name: release
          path: dist/release
      - run: node ../../scripts/quick_start.mjs ${{ matrix.shell }}
        shell: cmd # PowerShell 7 would pass its module path on to 5.1
        working-directory: dist/release

  publish:
    if: github.ref_type == 'tag'
    needs: [test, build, platforms, unix, windows]
    runs-on: ubuntu-latest
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
      - run: gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --draft --notes "See CHANGELOG.md." ./*
        env:
          GH_TOKEN: ${{ github.token }}
