#!/usr/bin/env bash
# Installs what a bare machine lacks, by name, through ordinary package clients. What is there is left alone.
set -euo pipefail
cd "$(dirname "$0")/../.."

as_root() {
  if [ "$(id -u)" = 0 ]; then "$@"; else sudo "$@"; fi
}
apt_update() {
  [ -n "${is_updated:-}" ] || as_root env DEBIAN_FRONTEND=noninteractive apt-get -qq update
  is_updated=1
}
apt() {
  echo "installing $* (apt)" >&2
  apt_update
  as_root env DEBIAN_FRONTEND=noninteractive apt-get -qq install -y --no-install-recommends "$@" >/dev/null
}
has() { command -v "$1" >/dev/null 2>&1; }
peers_env=${PEERS_ENV:-.tools/peers}
# conda_forge SPEC: for a server that Debian lacks.
conda_forge() {
  local verb=create
  [ -d "$peers_env/conda-meta" ] && verb=install
  if ! has micromamba; then
    echo "$1 is needed: put it on the PATH, or install micromamba, which gets it from conda-forge" >&2
    exit 1
  fi
  echo "installing $1 (conda-forge, into $peers_env)" >&2
  if ! micromamba "$verb" --quiet --yes --prefix "$(realpath -m "$peers_env")" --override-channels --channel conda-forge "$1"; then
    echo "micromamba could not get $1 from conda-forge: install it yourself and put it on the PATH" >&2
    exit 1
  fi
}
# optional FOLDER PROGRAM SPEC: from conda-forge into .tools/FOLDER, or a notice. Tests that need it are skipped without it.
optional() {
  [ ! -x ".tools/$1/bin/$2" ] || return 0
  if ! has micromamba; then
    echo "notice: no $3, because micromamba is not installed" >&2
    return 0
  fi
  echo "installing $3 (conda-forge, into .tools/$1)" >&2
  if ! micromamba create --quiet --yes --prefix "$PWD/.tools/$1" --override-channels --channel conda-forge "$3"; then
    echo "notice: no $3, because micromamba could not get it from conda-forge" >&2
    # A half-made folder would stop the next attempt.
    rm -rf ".tools/$1"
  fi
}
# The benchmarks look in the same order.
peer_version() { PATH="$peers_env/bin:$PATH" "$1" --version 2>/dev/null; }
# What the lock file of a folder names; again if that has changed since.
npm_packages() {
  [ "$1/node_modules/.package-lock.json" -nt "$1/package-lock.json" ] || (cd "$1" && npm ci --silent --no-audit --no-fund)
}
# python_packages VENV REQUIREMENTS: the same for Python.
python_packages() {
  if ! cmp -s "$2" "$1/requirements.txt"; then
    python3 -m venv "$1" 2>/dev/null || { apt python3-venv; python3 -m venv "$1"; }
    "$1/bin/pip" -q install --disable-pip-version-check -r "$2"
    cp "$2" "$1/requirements.txt"
  fi
}

for what in "$@"; do
  case "$what" in
    rust)
      rustup component list --installed 2>/dev/null | grep -q rustfmt || rustup component add rustfmt
      rustup component list --installed 2>/dev/null | grep -q clippy || rustup component add clippy
      ;;
    wasm-target | bare-metal-target)
      # Each where it is wanted: the demo needs nothing for bare metal.
      case "$what" in wasm-target) target=wasm32-unknown-unknown ;; *) target=x86_64-unknown-none ;; esac
      rustup target list --installed | grep -qx "$target" || rustup target add "$target"
      ;;
    node)
      if ! has node || [ "$(node -p 'parseInt(process.versions.node)')" -lt 26 ]; then
        echo "Node 26 or later is needed: see https://nodejs.org" >&2
        exit 1
      fi
      ;;
    faketime) has faketime || apt faketime ;;
    valgrind) has valgrind || apt valgrind ;;
    curl) has curl || apt curl ;;
    redis-cli) has redis-cli || apt redis-tools ;;
    redis-server)
      # The package starts a server of its own; benchmarks start theirs.
      has redis-server || { apt redis-server; as_root service redis-server stop >/dev/null 2>&1 || true; }
      ;;
    etcd)
      has etcd || { apt etcd-server; as_root service etcd stop >/dev/null 2>&1 || true; }
      ;;
    cc) has cc || apt gcc libc6-dev ;;
    valkey) [[ $(peer_version valkey-server) == *" v=9."* ]] || conda_forge 'valkey-server=9' ;;
    kvrocks) peer_version kvrocks >/dev/null || conda_forge kvrocks ;;
    rocksdb) dpkg -s librocksdb-dev libclang-dev >/dev/null 2>&1 || apt librocksdb-dev libclang-dev ;;
    promtool)
      # Unpacked, not installed: before Debian 13 it is part of a package that starts a server.
      if [ ! -x .tools/promtool ]; then
        mkdir -p .tools
        if has promtool; then ln -sf "$(command -v promtool)" .tools/promtool; continue; fi
        apt_update
        folder=$(mktemp -d)
        (cd "$folder" && { apt-get -qq download promtool 2>/dev/null || apt-get -qq download prometheus; } && dpkg-deb -x ./*.deb .)
        mv "$folder/usr/bin/promtool" .tools/
        rm -r "$folder"
      fi
      ;;
    musl)
      target=$(uname -m)-unknown-linux-musl
      rustup target list --installed | grep -qx "$target" || rustup target add "$target"
      has musl-gcc || apt musl-tools
      ;;
    llvm-tools) [ -x "$(rustc --print target-libdir)/../bin/llvm-profdata" ] || rustup component add llvm-tools ;;
    dpkg-deb) has dpkg-deb || apt dpkg ;;
    ip) has ip || apt iproute2 ;;
    debian-root)
      # A minimal Debian that can boot. Kept as an archive, so that `make clean` needs no root.
      has systemd-nspawn || apt systemd-container
      has pgrep || apt procps
      if [ ! -f .tools/debian.tar ]; then
        [ -x /usr/sbin/debootstrap ] || apt debootstrap debian-archive-keyring
        mkdir -p .tools
        folder=$(mktemp -d -p /var/tmp)
        as_root unshare --mount debootstrap --variant=minbase --include=systemd,systemd-sysv,dbus,adduser bookworm "$folder/debian" >/dev/null
        as_root tar -c --numeric-owner --exclude='*.deb' -C "$folder/debian" . >.tools/debian.tar.new
        mv .tools/debian.tar.new .tools/debian.tar
        as_root rm -r --one-file-system "$folder"
      fi
      ;;
    venv)
      # A venv of our own: the system's Python is nobody's to change.
      if ! .tools/venv/bin/python -c 'import redis, django_redis, limits, aiocache, pytest' >/dev/null 2>&1; then
        python3 -m venv .tools/venv 2>/dev/null || { apt python3-venv; python3 -m venv .tools/venv; }
        .tools/venv/bin/pip -q install --disable-pip-version-check 'redis==8.1.0' \
          'Django==5.2.20' 'django-redis==7.0.0' 'limits==5.8.0' 'aiocache==0.12.3' 'pytest==9.2.0'
      fi
      ;;
    linters)
      has shellcheck || apt shellcheck
      [ -x .tools/venv/bin/mypy ] || .tools/venv/bin/pip -q install --disable-pip-version-check 'ruff==0.17.8' 'mypy==2.5.0'
      npm_packages tests/lint
      ;;
    clients) npm_packages tests/clients ;;
    queues)
      # A venv of their own, so that their redis-py need not be that of the other tests.
      python_packages .tools/queues tests/clients/queues/requirements.txt
      python_packages .tools/queues/redis5 tests/clients/queues/requirements-redis5.txt
      npm_packages tests/clients/queues
      has sidekiq || apt ruby-sidekiq
      [ -d /usr/share/php/Predis ] || apt php-predis
      ;;
    valkey-9) optional valkey-9 valkey-server 'valkey-server=9' ;;
    kvrocks-2) optional kvrocks-2 kvrocks 'kvrocks=2' ;;
    redis-7.4) optional redis-7.4 redis-server 'redis-server=7.4' ;;
    redis-8.8) optional redis-8.8 redis-server 'redis-server=8.8' ;;
    helm) has helm || optional helm helm kubernetes-helm ;;
    kubernetes)
      optional kube-apiserver kube-apiserver 'kubernetes-server=1.34'
      optional etcd etcd etcd
      ;;
    actionlint) has actionlint || optional actionlint actionlint actionlint ;;
    openssl) has openssl || apt openssl ;;
    php) { has php && php -r 'exit((int) !extension_loaded("redis"));'; } || apt php-cli php-redis ;;
    npm-package)
      # wasm-opt, TypeScript, the package checkers and the browser's driver, as wasm/npm's lock file names them.
      npm_packages wasm/npm
      ;;
    web) npm_packages web ;;
    chromium)
      # With a font for Korean.
      has chromium || apt chromium
      fc-list 2>/dev/null | grep -qi nanum || apt fontconfig fonts-nanum
      ;;
    nextest)
      # The machine's own will do, unless .config/nextest.toml asks for a newer one. conda-forge's build saves minutes.
      if [ -x .tools/nextest/bin/cargo-nextest ] || cargo nextest show-config version >/dev/null 2>&1; then continue; fi
      ! has micromamba || optional nextest cargo-nextest 'cargo-nextest>=0.9.132'
      [ -x .tools/nextest/bin/cargo-nextest ] ||
        CARGO_PROFILE_RELEASE_OPT_LEVEL=0 cargo install --locked --root .tools/nextest cargo-nextest --version 0.9.154
      ;;
    wasm-pack)
      # Only for `make npm`. conda-forge's build saves minutes. Ours runs for seconds, so it is not optimized.
      [ -x .tools/cargo/bin/wasm-pack ] || ! has micromamba || optional wasm-pack wasm-pack 'wasm-pack>=0.14'
      [ -x .tools/wasm-pack/bin/wasm-pack ] || [ -x .tools/cargo/bin/wasm-pack ] ||
        CARGO_PROFILE_RELEASE_OPT_LEVEL=0 cargo install --quiet --locked --root .tools/cargo wasm-pack --version 0.15.1
      ;;
    *) echo "need.sh: nobody knows how to get \`$what\`" >&2; exit 2 ;;
  esac
done
