#!/usr/bin/env bash
# Writes docs/reference/benchmarks.md. ALL=1 also writes RESULTS.md: the special loads, and the storage engine beside others.
#
# It needs a built server (`make build`) and the peers; `make bench` takes care of them. Run nothing else meanwhile.
set -euo pipefail
cd "$(dirname "$0")"
export KVORUM_BIN="${KVORUM_BIN:-$(cd ../.. && pwd)/target/release/kvorum}"
# The programs here are workspaces of their own, and so are their target folders.
unset CARGO_TARGET_DIR

(cd server-peers/kvload && cargo build --release --locked --quiet)
server-peers/bench.py page
server-peers/bench.py ring --write
if [ "${ALL:-}" = 1 ]; then
  rocksdb=$(dirname "$(find /usr/lib -name librocksdb.so -print -quit)")
  (cd lsm-peers/system-rocksdb && ROCKSDB_LIB_DIR=$rocksdb ROCKSDB_INCLUDE_DIR=/usr/include cargo build --release --locked --quiet)
  server-peers/bench.py run
  server-peers/bench.py engines
else
  server-peers/bench.py run ranges
fi
server-peers/bench.py write
