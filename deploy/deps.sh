#!/usr/bin/env bash
# deps.sh - installs what building, testing and the demo need, by package name, on Debian 12 or newer.
#
# It starts no services. `deps.sh peers`: also the programs of others that `make bench-peers` measures.
# `deps.sh deb`: also what `make deb` needs. `deps.sh web`: also a browser, for `make test-web`.
# `deps.sh ecosystem`: also npm and Go, for `make test-ecosystem`.
# Does nothing when all is there. libraft-dev 0.22.1 comes from <codename>-backports where the
# release itself has another; that suite is added from the mirror that apt already uses here.
# Exit: 0 all there; 1 something could not be had (said on stderr); 2 wrong system.
set -euo pipefail

packages=(
  gcc g++ make pkg-config git
  liburing-dev libuv1-dev libraft-dev libssl-dev libsodium-dev libxxhash-dev libzstd-dev zlib1g-dev
  nanopb libnanopb-dev protobuf-compiler
  libyaml-dev libjansson-dev libcmocka-dev libcurl4-openssl-dev libnghttp2-dev
  libnats-dev librdkafka-dev libwslay-dev libpcap-dev
  libbpf-dev libxdp-dev bpftool
  node-llhttp # C source of the HTTP parser
  clang libclang-rt-dev clang-format
  cppcheck shellcheck flake8 mypy eslint # tests/lint.sh
  valgrind # make instructions
  tzdata
  python3 python3-pytest python3-protobuf python3-scapy
  iproute2 ethtool # the tests of several hosts, in network namespaces
  mount e2fsprogs btrfs-progs xfsprogs # the tests with a full and a failing disk
  openssl python3-cryptography # the tests of certificates and tokens
  curl nghttp2-client python3-requests zstd nginx-light # the tests of HTTP
  time # the peak memory of sluice send
  prometheus # the tests of metrics, alert rules and the dashboard
  groff-base zsh # the tests of man pages and completion
  nats-server python3-aiosmtpd # the tests of rules
  python3-websockets # the tests of feeds
  ansible-core python3-yaml # the tests of sluice deploy
  nodejs # the tests of sluice-runner
  python3-boto3 awscli # the tests of signatures and PutEvents
)
if [ "${1-}" = peers ]; then
  packages+=(etcd-server)
  packages+=(libsqlite3-dev libpq-dev postgresql clickhouse-server influxdb)
elif [ "${1-}" = deb ]; then
  packages+=(build-essential debhelper dpkg-dev fakeroot lintian)
elif [ "${1-}" = web ]; then
  packages+=(chromium npm)
elif [ "${1-}" = ecosystem ]; then
  packages+=(npm golang-go golang-golang-x-mod-dev)
fi
# The engine's one version whose rules are known here, in any revision of Debian's.
raft=0.22.1
is_raft() { dpkg --compare-versions "$1" ge "$raft~" && dpkg --compare-versions "$1" lt "$raft+"; }

say() { printf 'deps: %s\n' "$*" >&2; }

# What of the packages is not installed; another libraft counts as not installed. A compiler
# that is there under another package's name will do.
find_missing() {
  local -A have=()
  local p v status
  while read -r p status v; do
    [ "$status" != installed ] || have[${p%%:*}]=$v
  done < <(dpkg-query -W -f '${Package} ${db:Status-Status} ${Version}\n' "${packages[@]}" 2>/dev/null)
  missing=()
  for p in "${packages[@]}"; do
    case $p in
      libraft-dev) [ -n "${have[$p]-}" ] && is_raft "${have[$p]}" ;;
      gcc | g++ | clang | clang-format | npm) command -v "$p" >/dev/null ;;
      nginx-light) [ -x /usr/sbin/nginx ] ;; # the service of one that is there stays as it is
      nodejs) command -v node >/dev/null ;;
      *) [ -n "${have[$p]-}" ] ;;
    esac || missing+=("$p")
  done
}

find_missing
[ ${#missing[@]} -gt 0 ] || exit 0

command -v apt-get >/dev/null || { say "needs Debian 12 or newer (no apt-get here); install by hand: ${missing[*]}"; exit 2; }
sudo=()
if [ "$(id -u)" != 0 ]; then
  { command -v sudo >/dev/null && sudo true; } || { say "needs root or sudo to install: ${missing[*]}"; exit 1; }
  sudo=(sudo)
fi
apt=("${sudo[@]}" env DEBIAN_FRONTEND=noninteractive apt-get -q -o Dpkg::Use-Pty=0 -o DPkg::Lock::Timeout=120)
log=$(mktemp)
trap 'rm -f "$log"' EXIT

# An update that fetched only a part of the lists ends with 0, and says so with a W: or an E:.
update() {
  if ! "${apt[@]}" update >"$log" 2>&1 || grep -qE '^[WE]: (Failed|Some)' "$log"; then
    say "apt-get update failed; going on with the lists at hand:"
    grep -E '^[WE]:' "$log" | head -n 5 >&2 || true
  fi
}

say "installing: ${missing[*]}"
update

candidate() { apt-cache policy "$1" | awk '$1 == "Candidate:" && $2 != "(none)" { print $2 }'; }

newest_raft() {
  local v
  for v in $(apt-cache madison libraft-dev | awk -F'|' '{ gsub(/ /, "", $2); print $2 }'); do
    if is_raft "$v"; then printf '%s\n' "$v"; return; fi
  done
}

# Adds <codename>-backports from the mirror that serves <codename> itself.
backports=/etc/apt/sources.list.d/sluice-backports.sources
add_backports() {
  local id codename mirror keyring=/usr/share/keyrings/debian-archive-keyring.gpg
  # shellcheck disable=SC1091 # that file is the system's
  read -r id codename < <(. /etc/os-release && printf '%s %s\n' "$ID" "${VERSION_CODENAME-}")
  if [ "$id" != debian ] || [ -z "$codename" ]; then
    say "knows where to find libraft $raft only for Debian's releases"
    return 1
  fi
  # shellcheck disable=SC2016 # apt-get's names, not the shell's
  mirror=$(apt-get indextargets --format '$(SITE) $(RELEASE) $(COMPONENT)' |
    awk -v c="$codename" '$2 == c && $3 == "main" { print $1; exit }')
  [ -n "$mirror" ] || { say "found no mirror of $codename among apt's sources"; return 1; }
  say "adding $codename-backports from $mirror ($backports)"
  {
    printf 'Types: deb\nURIs: %s\nSuites: %s-backports\nComponents: main\n' "$mirror" "$codename"
    [ ! -e $keyring ] || printf 'Signed-By: %s\n' "$keyring"
  } | "${sudo[@]}" tee "$backports" >/dev/null
  update
  [ -n "$(newest_raft)" ] || { "${sudo[@]}" rm -f "$backports"; return 1; }
}

todo=()
for p in "${missing[@]}"; do
  if [ "$p" != libraft-dev ]; then
    [ -z "$(candidate "$p")" ] || todo+=("$p")
    continue
  fi
  v=$(newest_raft)
  [ -n "$v" ] || { add_backports && v=$(newest_raft); } || true
  [ -n "$v" ] || continue
  # The library comes from the same suite as its header.
  so=$(apt-cache show "libraft-dev=$v" | sed -nE 's/^Depends:.*\b(libraft[0-9][^ ,]*) .*/\1/p')
  todo+=("libraft-dev=$v" "$so=$v")
done
# A package asks this program before it starts a service.
policy=/usr/sbin/policy-rc.d
if [ ! -e $policy ]; then
  trap 'rm -f "$log"; "${sudo[@]}" rm -f $policy' EXIT
  printf '#!/bin/sh\nexit 101\n' | "${sudo[@]}" tee $policy >/dev/null
  "${sudo[@]}" chmod 755 $policy
fi
if [ ${#todo[@]} -gt 0 ] && ! "${apt[@]}" install -y --no-install-recommends "${todo[@]}" >"$log" 2>&1; then
  say "apt-get install failed:"
  tail -n 20 "$log" >&2
fi
# Nor do the servers that were installed here start with the machine: some would listen on all its addresses.
for p in "${todo[@]}"; do
  case $p in
    prometheus | nats-server | nginx-light | etcd-server | clickhouse-server | influxdb)
      [ "$p" != etcd-server ] || p=etcd
      [ "$p" != nginx-light ] || p=nginx
      ! command -v systemctl >/dev/null || "${sudo[@]}" systemctl -q disable "$p" || say "the service $p is still enabled" ;;
  esac
done
find_missing
if [ ${#missing[@]} -gt 0 ]; then
  say "could not get: ${missing[*]/#libraft-dev/libraft-dev $raft}"
  exit 1
fi
say "all there"
