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
      image: rust:1-bookworm
      options: --privileged --init --shm-size 2g
    steps:
      # With the history, from which the tests of an upgrade build the last released server.
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
      - uses: actions/setup-node@v6
        with:
          node-version: 20
      # For Helm, Kubernetes' API server, actionlint and Redis 7.4.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: make test-long
      - if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: steps
          path: target/steps
