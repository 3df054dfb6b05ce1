#!/usr/bin/env bash
# train.sh BINARY PROFILE: runs everyday loads on a server that was built with -Cprofile-generate, first alone and then as a cluster
# of three, and writes the profile for -Cprofile-use. The compiler makes code small and slow that does not run here.
set -euo pipefail
binary=$(realpath "${1:?usage: train.sh BINARY PROFILE}")
profile=$(realpath -m "${2:?usage: train.sh BINARY PROFILE}")
port=${TRAIN_PORT:-7640}
work=$(mktemp -d)
trap 'jobs -p | xargs -r kill; wait; rm -rf "$work"' EXIT
cd "$work"
export LLVM_PROFILE_FILE=$work/%p.profraw

# start NUMBER FLAG...: starts a node with so little memory that it also reads from tables.
start() {
  local first=$((port + 3 * $1))
  "$binary" server --data "n$1" --name "n$1" --memory 128M --shards 2 --request-time 30000 "${@:2}" \
    --listen "127.0.0.1:$first" --admin "127.0.0.1:$((first + 1))" --peer "127.0.0.1:$((first + 2))" 2>"n$1.log" &
  for _ in {1..600}; do
    sleep 0.5
    kill -0 $! || break
    if "$binary" health --admin "http://127.0.0.1:$((first + 1))" >/dev/null 2>&1; then return; fi
  done
  cat "n$1.log" >&2
  exit 1
}

# send DATABASE COUNT WORD...: sends a command so often in pipelines, and a tenth as often without.
send() {
  local flags=(-h 127.0.0.1 -p "$port" --dbnum "$1" -r $(($2 / 2)) -q)
  redis-benchmark "${flags[@]}" -n "$2" -c 10 -P 16 "${@:3}" >/dev/null
  redis-benchmark "${flags[@]}" -n $(($2 / 10)) "${@:3}" >/dev/null
}

# load COUNT: of each command on strings. Other commands come a tenth as often.
load() {
  local n=__rand_int__ value database command words
  value=$(head -c 75 "$binary" | base64 -w0)
  for database in 0 1; do
    send $database "$1" SET key:$n "$value"
    send $database "$1" GET key:$n
    for command in "SET ends:$n $value PX 500" "MGET key:$n key:$n" "DEL key:$n"; do
      read -ra words <<<"$command"
      send $database $(($1 / 10)) "${words[@]}"
    done
  done
  for command in "INCR count:$n" "HSET hash $n $value" "HGET hash $n" "HSET hash:$n a 1 b 2" "HGETALL hash:$n" "SADD set $n" "SPOP set" \
    "LPUSH list $value" "LRANGE list 0 9" "RPOP list" "ZADD board $n $n" "ZINCRBY board $n $n" "ZRANK board $n" "ZREVRANGE board 0 9" \
    "ZPOPMIN board" "XADD stream * field $value" "PUBLISH channel $value" "EVAL return(redis.call('incr',KEYS[1])) 1 {tag}$n"; do
    read -ra words <<<"$command"
    send 1 $(($1 / 10)) "${words[@]}"
  done
}

start 0 --bootstrap --mode available
load 400000
start 1 --join "127.0.0.1:$((port + 2))"
start 2 --join "127.0.0.1:$((port + 2))"
for _ in {1..600}; do
  [[ $("$binary" status --json --admin "http://127.0.0.1:$((port + 1))") =~ \"moving\":\ ?0 ]] && break
  sleep 0.5
done
load 100000

# A node writes its counts when it ends.
for node in $(jobs -p); do kill "$node" && wait "$node"; done
"$(rustc --print target-libdir)/../bin/llvm-profdata" merge -o "$profile" ./*.profraw
