#!/usr/bin/env bash
# empty-root.sh BINARY: runs a node as the image does, without privileges, in a root folder that has no libraries, /proc, /dev
# or /etc.
set -euo pipefail
. "$(dirname "$0")/checks.sh"
isolate "$@"
root=$(mktemp -d)
trap 'kill -KILL "${node:-}" 2>/dev/null && wait; rm -rf "$root"' EXIT
install "$1" "$root/kvorum"
echo secret >"$root/password"
chown -R 65532 "$root"

export KVORUM_CERTS=/certs KVORUM_PASSWORD_FILE=/password REDISCLI_AUTH=secret
kvorum=(chroot --userspec 65532:65532 "$root" /kvorum)
redis() { redis-cli -p 7379 --tls --cacert "$root/certs/ca.crt" "$@"; }
fetch() { curl -fsS --compressed --cacert "$root/certs/ca.crt" -u default:secret "https://127.0.0.1:7380/$1"; }
start() {
  "${kvorum[@]}" server --data /data --name n1 --bootstrap --listen 0.0.0.0:7379 --log warn &
  node=$!
  eventually "${kvorum[@]}" health
}
stop() {
  kill "$node"
  wait "$node" || fail "the node ended with status $?"
}

"${kvorum[@]}" cert ca >/dev/null
"${kvorum[@]}" cert node n1 >/dev/null
start
prints OK redis set greeting hello
# Lua is C code, and its errors are long jumps: both depend on the C library.
prints 1.50 redis -n 1 eval 'pcall(error); return string.format("%.2f", 1.5)' 1 key
prints '*kvorum_ready 1*' fetch metrics
script=$(fetch '' | grep -m1 -oP 'src="(\./)?\K[^"]+\.js') || fail "the binary contains no page"
prints '?*' fetch "$script"
stop
start
prints hello "${kvorum[@]}" get greeting
stop
echo "ok: in an empty root it makes certificates, serves TLS, scripts and the page, and keeps its data"
