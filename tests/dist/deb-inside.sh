# shellcheck shell=bash
# The life of the package. deb.sh runs this inside its throw-away Debian.
set -euo pipefail
. /opt/checks.sh
cd /opt

unit() { systemctl show kvorum --value --property "$1"; }
ask() { kvorum "$@" --certs /opt/ca --password-file /etc/kvorum/password; }
has_data() { eventually prints hello ask get greeting; }

dpkg --install first.deb >/dev/null
prints inactive unit ActiveState
prints '' systemd-analyze verify kvorum.service
systemd-analyze security --threshold 20 kvorum.service | tail -1
prints '*_kvorum*' bash -c '. /usr/share/bash-completion/completions/kvorum && complete -p kvorum'
if systemctl start kvorum 2>/dev/null; then fail "it starts without a name and without secrets"; fi
prints failed unit ActiveState
echo "ok: installs, and refuses to start before it is set up"

kvorum cert ca --certs ca >/dev/null
kvorum cert node n1.example --certs ca --out /etc/kvorum/certs >/dev/null
echo first >/etc/kvorum/password
chown -R root:kvorum /etc/kvorum
chmod -R u=rwX,g=rX,o= /etc/kvorum
printf 'name = "n1"\nbootstrap = true\n' >>/etc/kvorum/kvorum.toml
systemctl enable --quiet --now kvorum
eventually ask health
ask put greeting hello >/dev/null
pid=$(unit MainPID)
prints kvorum stat -c %U "/proc/$pid"
prints '*NoNewPrivs:?1*' cat "/proc/$pid/status"
prints 'ro,*' findmnt --task "$pid" --noheadings --output OPTIONS /
echo "ok: starts without privileges, on a read-only system"

echo second >/etc/kvorum/password
systemctl reload kvorum
has_data
prints "$pid" unit MainPID
kill -KILL "$pid"
eventually prints 1 unit NRestarts
has_data
echo "ok: reloads its password, and returns after kill -9"

systemctl stop kvorum
prints success unit Result
eventually prints '*INFO stopped*' journalctl -u kvorum
dpkg --install first.deb >/dev/null
prints inactive unit ActiveState
echo "ok: stops, and an upgrade leaves it stopped"

systemctl start kvorum
dpkg --install next.deb >/dev/null
# The old process would show "(deleted)".
prints /usr/bin/kvorum readlink "/proc/$(unit MainPID)/exe"
has_data
echo "ok: an upgrade restarts it with its settings and data"

dpkg --remove kvorum >/dev/null
prints 0 unit MainPID
dpkg --install next.deb >/dev/null
systemctl start kvorum
has_data
echo "ok: a removal stops it and keeps the data"

prints '' bash -c 'dpkg --purge kvorum 2>&1 >/dev/null'
prints '' find / -xdev '(' -name '*kvorum*' -o -user kvorum -o -group kvorum ')'
prints '' systemctl list-units --all --no-legend 'kvorum*'
echo "ok: a purge leaves no file and no unit"
