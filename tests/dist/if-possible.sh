#!/usr/bin/env bash
# if-possible.sh COMMAND...: runs the checks of the packages as one test, or skips it on a machine that cannot run them.
set -euo pipefail

skip() {
  echo "SKIPPED: the packages are not checked, because $1"
  echo "0 passed, 0 failed, 1 skipped"
  exit 0
}
command -v apt-get >/dev/null || skip "this is no Debian or Ubuntu"
as_root=()
[ "$(id -u)" = 0 ] || as_root=(sudo --non-interactive)
"${as_root[@]}" true 2>/dev/null || skip "that takes root, or sudo without a password"
"${as_root[@]}" unshare --net --mount-proc --pid --fork true 2>/dev/null || skip "this machine allows no namespaces"
"$@"
echo "1 passed, 0 failed"
