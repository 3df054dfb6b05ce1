#!/usr/bin/env bash
# Builds the server of a released commit from this repository's history, with the everyday profile and without its page.
#
# usage: released.sh COMMIT      The binary is target/released/COMMIT/kvorum. If that is there, nothing is built.
set -euo pipefail
cd "$(dirname "$0")/../.."

commit=${1:?usage: released.sh COMMIT}
folder=$PWD/target/released/$commit
[ ! -x "$folder/kvorum" ] || exit 0

if ! git cat-file -e "$commit^{commit}"; then
  echo "the released commit $commit is not in this checkout, and the tests of an upgrade build its server from the history." >&2
  echo "In a shallow clone run 'git fetch --unshallow'. A copy without .git needs a clone in its place." >&2
  exit 1
fi
rm -rf "$folder/source"
mkdir -p "$folder/source"
git archive "$commit" | tar -x -C "$folder/source"
(cd "$folder/source" && "${CARGO:-cargo}" build --locked -p kvorum-server --bin kvorum --target-dir "$folder/build")
mv "$folder/build/debug/kvorum" "$folder/kvorum"
rm -rf "$folder/source" "$folder/build"
