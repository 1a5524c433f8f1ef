# Runs the steps of `npm run nightly` side by side. A failure prints the seed that repeats it.
name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  explore:
    runs-on: ubuntu-latest
    timeout-minutes: 350
    strategy:
      fail-fast: false
      matrix:
        step:
          [
            core,
            whole,
            fuzz,
            generated,
            released,
            variants,
            suites,
            memory,
            browser,
            deno,
            node,
            programs,
            platforms,
            mutants,
          ]
    container:
      image: node:22-bookworm
      options: --privileged --init # tests create network namespaces and mount file systems
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: git config --global --add safe.directory '*'
      - run: .ci/run nightly ${{ matrix.step }}
