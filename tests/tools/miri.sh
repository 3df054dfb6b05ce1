#!/usr/bin/env bash
# Runs the core's small tests under Miri. Says so and ends well where there is no nightly toolchain.
set -euo pipefail
cd "$(dirname "$0")/../.."
skip() {
  echo "=== MIRI WAS SKIPPED: $1 ===" >&2
  exit 0
}
rustup toolchain list | grep -q nightly || skip "there is no nightly toolchain"
if ! rustup +nightly component list --installed 2>/dev/null | grep -q miri; then
  rustup +nightly component add miri rust-src || skip "it cannot be installed"
fi
# The codecs and the memory disk: everything that reads bytes from outside, on an interpreter that sees every slip.
MIRIFLAGS=-Zmiri-disable-isolation cargo +nightly miri test -p kvorum-core --target-dir target-miri --lib -- \
  base:: version::codec version::cell::tests::contexts message::frame ring::slot data::store::key data::store::tree::
