#!/usr/bin/env bash
# deb.sh PACKAGE: boots a throw-away Debian with systemd, and takes the package from its installation to its purge there.
# `tests/tools/need.sh debian-root` makes that Debian.
set -euo pipefail
here=$(dirname "$0")
. "$here/checks.sh"
isolate "$@"
work=$(mktemp -d -p /var/tmp)
root=$work/debian

inside() { nsenter --all --target "$(pgrep -o -x systemd)" "$@"; }
finish() {
  [ $? = 0 ] || inside journalctl --no-pager -n 30 -u kvorum || cat "$work/console" || true
  if kill "${machine:-}" 2>/dev/null; then wait "$machine" || true; fi
  rm -rf --one-file-system "$work"
}
trap finish EXIT

mkdir "$root"
tar -xf "$here/../../.tools/debian.tar" --numeric-owner -C "$root"
cp "$1" "$root/opt/first.deb"
cp "$here"/{checks,deb-inside}.sh "$root/opt"
# The same files as a later version.
dpkg-deb --raw-extract "$1" "$work/next"
sed -i 's/^Version: .*/&+next/' "$work/next/DEBIAN/control"
dpkg-deb -Znone --build "$work/next" "$root/opt/next.deb" >/dev/null

systemd-nspawn --directory "$root" --boot --register no --keep-unit --link-journal no --console read-only >"$work/console" 2>&1 &
machine=$!
eventually inside systemctl is-active multi-user.target
inside bash /opt/deb-inside.sh
