#!/usr/bin/env bash
# pack-npm.sh BINARY LICENSES OUT: packs a binary of this machine's architecture for npm, and `kvorum-server`, which finds it.
set -euo pipefail
umask 022
binary=$(realpath "${1:?usage: pack-npm.sh BINARY LICENSES OUT}")
licences=$(realpath "${2:?usage: pack-npm.sh BINARY LICENSES OUT}")
out=$(realpath -m "${3:?usage: pack-npm.sh BINARY LICENSES OUT}")
cd "$(dirname "$0")/.."
version=$("$binary" --version | cut -d' ' -f2)
arch=$(node --print process.arch)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# pack FOLDER FIELD=VALUE...: npm's trusted publishing wants a package to name the repository that the workflow runs in.
pack() {
  (cd "$work/$1" && npm pkg set "version=$version" "${@:2}" ${REPOSITORY:+repository.type=git "repository.url=git+${REPOSITORY%.git}.git"} &&
    npm pack --silent --pack-destination "$out")
}
mkdir -p "$out"
rm -f "$out"/kvorum-server-*.tgz

install -D "$binary" "$work/binary/kvorum"
cp "$licences" "$work/binary/LICENSES"
echo '{ "preferUnplugged": true, "license": "MIT OR Apache-2.0" }' >"$work/binary/package.json"
pack binary "name=kvorum-server-linux-$arch" "description=The binary of kvorum-server for Linux on $arch" 'os[0]=linux' "cpu[0]=$arch"

cp -R native-server/npm "$work/launcher"
cp LICENSE-MIT LICENSE-APACHE "$work/launcher"
cp -R docs "$work/launcher"
pack launcher optionalDependencies.kvorum-server-linux-{x64,arm64}="$version"
