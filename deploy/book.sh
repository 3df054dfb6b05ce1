#!/usr/bin/env bash
# book.sh OUT: builds the manual as a web site, with mdBook. Links that leave `docs` lead to SOURCE_URL, the repository's files on the web.
set -euo pipefail
out=$(realpath -m "${1:?usage: book.sh OUT}")
cd "$(dirname "$0")/.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

cp -R docs "$work/src"
if [ -n "${SOURCE_URL:-}" ]; then
  find "$work/src" -name '*.md' -exec sed -i "s|](\.\./\.\./|]($SOURCE_URL/|g" {} +
fi
cat >"$work/book.toml" <<'END'
[book]
title = "Kvorum"
[build]
create-missing = false
END
mdbook build "$work"
# mdBook makes the first page its index too, where that page's relative links would lead nowhere.
echo '<!doctype html><meta http-equiv="refresh" content="0; url=start/demo.html"><title>Kvorum</title>' >"$work/book/index.html"
mkdir -p "$out"
cp -R "$work/book/." "$out"
