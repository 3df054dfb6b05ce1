#!/usr/bin/env bash
# pack.sh BINARY OUT: packs a static binary as a tarball, as a .deb and as the context of an image. `make dist` runs it.
set -euo pipefail
umask 022
binary=$(realpath "${1:?usage: pack.sh BINARY OUT}")
out=$(realpath -m "${2:?usage: pack.sh BINARY OUT}")
cd "$(dirname "$0")/.."
version=$("$binary" --version | cut -d' ' -f2)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

rm -f "$out"/kvorum_*.deb "$out"/kvorum-*-linux-*.tar.gz
install -D "$binary" "$out/kvorum"

name=kvorum-$version-linux-$(uname -m)
tarball=$work/$name
mkdir -p "$tarball/completions"
install "$binary" "$tarball/kvorum"
install -m 644 deploy/debian/kvorum.{service,toml} deploy/debian/kvorum-backup.{service,timer} deploy/{alerts.yaml,dashboard.json} "$tarball"
cp -R --no-preserve=mode docs "$tarball"
deploy/licences.py >"$tarball/LICENSES"
"$binary" completions bash >"$tarball/completions/kvorum"
"$binary" completions zsh >"$tarball/completions/_kvorum"
"$binary" completions fish >"$tarball/completions/kvorum.fish"
tar -czf "$out/$name.tar.gz" --owner 0 --group 0 --sort name -C "$work" "$name"

deb=$work/deb
# put FOLDER FILE...: copies files into the package.
put() { install -D -m 644 -t "$deb/$1" "${@:2}"; }
install -D "$binary" "$deb/usr/bin/kvorum"
put etc/kvorum deploy/debian/kvorum.toml
put usr/lib/systemd/system deploy/debian/kvorum.service deploy/debian/kvorum-backup.{service,timer}
put usr/share/bash-completion/completions "$tarball/completions/kvorum"
put usr/share/zsh/vendor-completions "$tarball/completions/_kvorum"
put usr/share/fish/vendor_completions.d "$tarball/completions/kvorum.fish"
put usr/share/kvorum deploy/{alerts.yaml,dashboard.json}
put usr/share/doc/kvorum CHANGELOG.md
cp -R "$tarball/docs/." "$deb/usr/share/doc/kvorum"
# The settings files of installed nodes name this page.
ln -s operate/install.md "$deb/usr/share/doc/kvorum/deploy.md"
cp "$tarball/LICENSES" "$deb/usr/share/doc/kvorum/copyright"
install -D -t "$deb/DEBIAN" deploy/debian/{postinst,prerm,postrm}
echo /etc/kvorum/kvorum.toml >"$deb/DEBIAN/conffiles"
# For dpkg, 1.0.0~rc.1 comes before 1.0.0, and 1.0.0-rc.1 after it.
sed -e "s/@VERSION@/${version//-/\~}/" -e "s/@ARCHITECTURE@/$(dpkg --print-architecture)/" \
  -e "s/@SIZE@/$(du -sk "$deb" | cut -f1)/" deploy/debian/control >"$deb/DEBIAN/control"
dpkg-deb --root-owner-group -Zxz --build "$deb" "$out" >/dev/null

mkdir -p "$out/image/data"
cp deploy/Dockerfile "$tarball"/{kvorum,LICENSES} "$out/image"

cd "$out"
sha256sum kvorum "$name.tar.gz" kvorum_*.deb >SHA256SUMS
du -sh -- *
