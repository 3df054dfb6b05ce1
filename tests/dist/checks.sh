# shellcheck shell=bash
# What the tests of the packages share: their own namespaces, and assertions.

# Starts the calling script again as root, with a network, mounts and processes of its own. They all end with it.
isolate() {
  if [ $$ != 1 ]; then
    local sudo=()
    [ "$(id -u)" = 0 ] || sudo=(sudo)
    exec "${sudo[@]}" env -i PATH="$PATH:/usr/sbin" unshare --net --mount-proc --pid --kill-child "$0" "$@"
  fi
  ip link set lo up
}

fail() {
  echo "FAILED: $*" >&2
  exit 1
}

# prints PATTERN COMMAND...: the command succeeds, and its output matches the glob.
prints() {
  local output
  output=$("${@:2}") || fail "${*:2}: status $?: $output"
  # shellcheck disable=SC2053
  [[ $output == $1 ]] || fail "${*:2}: expected '$1', got '$output'"
}

# eventually COMMAND...: the command succeeds within a minute.
eventually() {
  local output deadline=$((SECONDS + 60))
  until output=$("$@" 2>&1); do
    [ $SECONDS -lt $deadline ] || fail "$*: $output"
    sleep 0.2
  done
}
