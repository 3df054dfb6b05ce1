#!/usr/bin/env bash
# Measures what users run, and writes docs/bench.md. ONLY=targets, servers or engines writes that part of RESULTS.md instead.
# ALL=1 does all of that, with every installed peer, every stage and all keys.
#
# It needs a built server (`make build`) and the peers; `make bench` takes care of them. Run nothing else
# meanwhile. The figures show how much of the machine other processes used, but latencies are then worth little.
set -euo pipefail
cd "$(dirname "$0")"
export KVORUM_BIN="${KVORUM_BIN:-$(cd ../.. && pwd)/target/release/kvorum}"
# The harnesses are workspaces of their own, and so are their target folders.
unset CARGO_TARGET_DIR

case "${ONLY:-}" in
  '' | targets | servers | engines) ;;
  *) echo "ONLY is targets, servers or engines, not \`$ONLY\`" >&2; exit 2 ;;
esac

(cd server-peers/kvload && cargo build --release --locked --quiet)
if [ -z "${ONLY:-}" ]; then
  server-peers/targets/targets.py page
  [ "${ALL:-}" = 1 ] || exit 0
fi
if [ "${ONLY:-targets}" = targets ]; then
  server-peers/targets/targets.py run
  server-peers/targets/targets.py write
  [ -z "${ONLY:-}" ] || exit 0
fi

# Valkey's matches take it from where need.sh puts it, if the PATH has none.
PATH="$PATH:$(cd ../.. && realpath -m "${PEERS_ENV:-.tools/peers}")/bin"
rocksdb=$(dirname "$(find /usr/lib -name librocksdb.so -print -quit)")
(cd lsm-peers/system-rocksdb && ROCKSDB_LIB_DIR=$rocksdb ROCKSDB_INCLUDE_DIR=/usr/include cargo build --release --locked --quiet)

# Runs the engines, and keeps the table and the command under a name.
run_engines() {
  local to=lsm-peers/data/$1
  shift
  lsm-peers/system-rocksdb/target/release/lsm-peers-system-rocksdb --dir lsm-peers/data "$@" >"$to.new"
  mv "$to.new" "$to.md"
  echo "lsm-peers $*" >"$to.command"
}

mkdir -p lsm-peers/data
if [ "${ALL:-}" = 1 ]; then
  export PEERS_ALL=1
  command -v valkey-server >/dev/null || echo "valkey-server is not here: its rows are left out" >&2
  engines=(--engines rocksdb,fjall,kvorum,redb --rounds 3)
else
  engines=(--engines rocksdb,fjall,kvorum --groups random,sync --keys 1000000 --reads 200000 --cap-secs 2 --rounds 3)
fi
if [ "${ONLY:-}" != engines ]; then
  rm -f server-peers/results/*.json
  server-peers/peers.py run
fi
if [ "${ONLY:-}" != servers ]; then
  run_engines table "${engines[@]}"
  # One round: bytes written do not depend on the load of the machine.
  run_engines written --engines rocksdb,kvorum --groups fill --keys 10000000
fi
python3 report.py RESULTS.md
python3 summary.py
