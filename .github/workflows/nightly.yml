# Runs `make test-long` each night, with new seeds: CONTRIBUTING.md.
name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  test-long:
    runs-on: ubuntu-latest
    timeout-minutes: 180
    # The tests are written for Debian's Redis and Chromium. They mount disks and make network namespaces, which takes privileges.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init --shm-size 2g
    env:
      # A fresh checkout makes cargo compile Kvorum's own crates again, so only the dependencies are worth keeping.
      CARGO_INCREMENTAL: 0
    steps:
      # With the history, from which the tests of an upgrade build the last released server.
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      - uses: actions/setup-node@v7
        with:
          node-version: 26
          cache: npm
          cache-dependency-path: "**/package-lock.json"
      # For Helm, Kubernetes' API server, actionlint and Redis 7.4.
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
          key: cargo-test-long-${{ runner.arch }}-${{ steps.rust.outputs.version }}-${{ hashFiles('Cargo.lock', 'Cargo.toml', 'Makefile') }}
      # No restore-keys: need.sh leaves a tool alone that is there, whatever its version is.
      - uses: actions/cache@v6
        with:
          path: .tools
          key: tools-test-long-bookworm-${{ runner.arch }}-${{ hashFiles('tests/tools/need.sh', 'tests/clients/queues/requirements*.txt') }}
      - run: make test-long
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: steps
          path: target/steps
