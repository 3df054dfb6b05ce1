#!/usr/bin/env bash
# Lints and type-checks the Python, shell and JavaScript files that exempt.txt does not list. `make lint` runs it.
# The page has an eslint and a type check of its own.
set -euo pipefail
cd "$(dirname "$0")/../.."

python=() shell=() javascript=() package=()
while IFS= read -r -d '' file; do
  [ -f "$file" ] || continue
  kind=$file
  # A script without an extension is what its first line says.
  if [[ ${file##*/} != *.* ]]; then
    line=$(head -c 200 "$file" | tr -d '\0\r' | sed -n 1p)
    [[ $line =~ ^#!.*[/\ ](python|node|(ba|da|k)?sh)[0-9.]*([[:space:]]|$) ]] && kind="#!${BASH_REMATCH[1]}"
  fi
  case "$kind" in
    *.py | '#!python') python+=("$file") ;;
    *.sh | *.bash | '#!'*sh) shell+=("$file") ;;
    web/*) ;;
    *.js | *.mjs | *.cjs | '#!node') javascript+=("$file") ;;
  esac
  case "$file" in
    wasm/npm/test/*) ;;
    wasm/npm/*.js | wasm/npm/*.mjs | wasm/npm/*.cjs | wasm/npm/*.ts | native-server/npm/*.[jt]s) package+=("$file") ;;
  esac
done < <(git ls-files -z --cached --others --exclude-standard | grep -zvxFf tests/lint/exempt.txt)

failed=0
# check COUNT NAME COMMAND…: runs the command if it has files, and goes on if it fails.
check() {
  local count=$1 name=$2 verdict=ok
  shift 2
  [ "$count" = 0 ] || "$@" || { verdict=FAILED failed=1; }
  echo "$name: $count files, $verdict"
}
# The `+` is for the bash of macOS, where an empty array counts as unset.
check ${#python[@]} ruff .tools/venv/bin/ruff check --quiet --config tests/lint/ruff.toml ${python[@]+"${python[@]}"}
check ${#python[@]} mypy .tools/venv/bin/mypy --strict --no-error-summary --scripts-are-modules --follow-imports silent \
  --ignore-missing-imports --allow-untyped-calls --cache-dir target/lint/mypy ${python[@]+"${python[@]}"}
check ${#shell[@]} shellcheck shellcheck --external-sources --source-path SCRIPTDIR ${shell[@]+"${shell[@]}"}
check ${#javascript[@]} eslint tests/lint/node_modules/.bin/eslint --max-warnings 0 --config tests/lint/eslint.config.js \
  ${javascript[@]+"${javascript[@]}"}
check ${#package[@]} tsc node tests/lint/types.js ${package[@]+"${package[@]}"}
exit "$failed"
