#!/usr/bin/env bash
# publish.sh [--dry-run] WHAT...: uploads, in order, each tarball to npm and each named crate of this workspace to crates.io.
# It passes over a version that the registry has, so it can be run again after a failure.
set -euo pipefail
cargo=${CARGO:-cargo}
dry_run=
if [ "${1:-}" = --dry-run ]; then
  dry_run=$1
  shift
fi
: "${1:?usage: publish.sh [--dry-run] WHAT...}"

# field TARBALL NAME: a field of its package.json.
field() {
  tar -xOzf "$1" package/package.json | node --print 'JSON.parse(fs.readFileSync(0, "utf8"))[process.argv[1]]' "$2"
}

publish_tarball() {
  local name version tag=latest
  name=$(field "$1" name)
  version=$(field "$1" version)
  # `npm install` must not pick a prerelease, and npm 11 refuses one without a tag.
  if [[ ${version%%+*} == *-* ]]; then tag=next; fi
  if [ -n "$(npm view --prefer-online "$name@$version" version 2>/dev/null)" ]; then
    echo "$name $version is published already"
  else
    npm publish ${dry_run:+"$dry_run"} --access public --tag "$tag" "$(realpath "$1")"
  fi
}

publish_crate() {
  local id version
  id=$("$cargo" pkgid --locked -p "$1")
  version=${id##*[#@]}
  if "$cargo" info --registry crates-io "$1@$version" >/dev/null 2>&1; then
    echo "$1 $version is published already"
  else
    "$cargo" publish ${dry_run:+"$dry_run"} --locked -p "$1"
  fi
}

for what in "$@"; do
  case $what in
    *.tgz) publish_tarball "$what" ;;
    *) publish_crate "$what" ;;
  esac
done
