# shellcheck shell=sh
set -eu
port=${SOURCE_PORT:-6390} pid='' has_keys='' has_failed='' last_part=''
copy=$(mktemp -d)
trap 'stop; rm -rf "$copy"' EXIT
trap 'how_to_go_on; exit 130' HUP INT TERM

start() {
  server=${SOURCE_SERVER:-$1}
  chmod -R u+w "$copy"
  : >"$copy/log"
  password=$(od -An -N16 -tx1 /dev/urandom | tr -d ' \n')
  echo "$password" >"$copy/password"
  echo "requirepass $password" >"$copy/settings"
  "$server" "$copy/settings" --bind 127.0.0.1 --port "$port" --dir "$copy" --save '' --databases 1024 \
    --auto-aof-rewrite-percentage 0 "$2" "$3" >>"$copy/log" 2>&1 &
  pid=$!
  until grep -q 'Ready to accept connections' "$copy/log"; do
    if ! kill -0 "$pid" 2>/dev/null; then
      pid=''
      tail -n 20 "$copy/log" >&2
      echo "the move is INCOMPLETE: $server has not started. SOURCE_SERVER names another program, SOURCE_PORT another port" >&2
      exit 1
    fi
    sleep 0.1
  done
  grep -i -e 'truncat' -e 'critical' "$copy/log" >&2 || true
  offset=$(sed -n 's/.*Truncating the AOF.* at offset \([0-9]*\).*/\1/p' "$copy/log")
  [ -z "$offset" ] || check_cut
}

cut_lines() {
  tail -c "+$((offset + 1))" "$last_part" | tr -d '\r' | grep -av '^#TS:'
}

# A crash leaves half a command or transaction at the end. A server cuts an AOF likewise at a damaged length, with all behind it.
check_cut() {
  echo "the server has not loaded the last $(($(wc -c <"$last_part") - offset)) bytes of the AOF" >&2
  sign='\*[0-9][0-9]*'
  if cut_lines | head -n 3 | grep -aqix MULTI; then sign=EXEC; fi
  if cut_lines | sed 1d | grep -aqix "$sign"; then
    echo "the move is INCOMPLETE: those bytes hold further commands, so the AOF is damaged behind byte $offset of $last_part." \
      'Mend a copy of it there, or cut one with redis-check-aof --fix to do without those commands' >&2
    exit 1
  fi
}

stop() {
  [ -z "$pid" ] || { kill -9 "$pid" && wait "$pid"; } 2>/dev/null || true
  pid=''
  rm -rf "${copy:?}"/*
}

each_database() {
  info=$(REDISCLI_AUTH=$password "${server%server}cli" -h 127.0.0.1 -p "$port" info keyspace)
  for database in $(echo "$info" | sed -n 's/^db\([0-9]*\):.*/\1/p'); do
    has_keys=yes
    import_database "$database" "$@" || has_failed=yes
  done
}

how_to_go_on() {
  echo 'Only this script starts its server. So give a flag such as --resume or --overwrite to the command that has printed' \
    'the script, and run the new one. With --resume it goes on, and deletes no key' >&2
}

finish() {
  [ -n "$has_keys" ] || { echo "nothing was moved: $server has found no keys in the files" >&2; exit 1; }
  [ -z "$has_failed" ] || { echo 'the move is INCOMPLETE: see the errors above' >&2; how_to_go_on; exit 1; }
  echo 'each database of the files is verified' >&2
}
