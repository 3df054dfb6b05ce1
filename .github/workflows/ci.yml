# Runs `make ci` on each push and pull request. For a tag `v…`, publish.yml calls it before it publishes.
name: ci
on:
  push:
    branches: ["**"]
    tags-ignore: ["v*"]
  pull_request:
  workflow_call:
permissions:
  contents: read
jobs:
  ci:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    # A skipped test fails `make ci`. So it needs Debian 12's Redis, and a root that may mount disks and make
    # network namespaces.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init --shm-size 2g
    env:
      # A fresh checkout makes cargo compile Kvorum's own crates again, so only the dependencies are worth keeping.
      CARGO_INCREMENTAL: 0
    steps:
      # A released server is built from the history.
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      - uses: actions/setup-node@v7
        with:
          node-version: 26
          cache: npm
          cache-dependency-path: "**/package-lock.json"
      # The tests get Helm and actionlint with it.
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - id: rust
        run: echo "version=$(rustc --version | tr -d '()' | tr ' ' -)" >>"$GITHUB_OUTPUT"
      # No restore-keys: cargo never removes what an older compiler or lock file has left.
      - uses: actions/cache@v6
        with:
          path: |
            /usr/local/cargo/registry
            target/*
            !target/nextest
            !target/npm
            !target/packages
            !target/steps
            !target/tmp
          key: cargo-ci-${{ runner.arch }}-${{ steps.rust.outputs.version }}-${{ hashFiles('Cargo.lock', 'Cargo.toml', 'Makefile') }}
      # No restore-keys: need.sh leaves a tool alone that is there, whatever its version is.
      - uses: actions/cache@v6
        with:
          path: .tools
          key: tools-ci-bookworm-${{ runner.arch }}-${{ hashFiles('tests/tools/need.sh', 'tests/clients/queues/requirements*.txt') }}
      - run: make ci
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: steps
          path: target/steps
