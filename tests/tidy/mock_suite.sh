#!/bin/sh
# Stands in for cargo and for the suite that it builds, so that known_faults.rs can try the runner.
# The suite `mock` has one test, `case`, which prints PRINTED and exits with STATUS.
case "$1" in
  build)
    target="{\"name\": \"mock\", \"kind\": [\"test\"], \"src_path\": \"$0\"}"
    echo "{\"executable\": \"$0\", \"manifest_path\": \"$0\", \"target\": $target}"
    ;;
  --list) echo "case: test" ;;
  *)
    echo "$PRINTED"
    exit "$STATUS"
    ;;
esac
