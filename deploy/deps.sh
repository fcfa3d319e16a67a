#!/usr/bin/env bash
# deps.sh - installs the packages of one or more sets, on Debian 12 or newer and on Ubuntu 24.04.
#
#   deps.sh [SET...]    default: test lint
#
#   build         what `make` and `make demo` need
#   test          build, and what `make test` needs
#   lint          build, and what tidy, lint, valgrind, the sanitizers and the fuzzers need
#   producers     build, and Go and Java for the manual's producers
#   deb           build, and what `make deb` needs
#   ansible       only Ansible, for tests/e2e/operations/test_production.py
#   kernel        test, and QEMU, for tests/kernel/run.sh
#   systemd       test, deb, and what boots a small Debian, for tests/systemd/run.sh
#   container     test, podman and what makes the image, for tests/container/
#   kubernetes    container, containerd and its network, for `make test-kubernetes`
#   web           test, a browser and npm, for `make test-web`
#   ecosystem     test, npm and Go, for `make test-ecosystem`
#   clients       only Java, Node.js 26 and their tools, for `make clients`; `make test-clients` also needs the next one
#   postgresql    test, PostgreSQL and its driver for Python, for `make test-clients`
#   peers         test, and the programs of others that `make bench-peers` measures
#   site          only MkDocs, for `make docs-site`
#   distribution  only what makes an empty Debian (tests/distribution/run.sh)
#
# It starts no services. When all is there it does nothing, and needs neither root nor sudo. On Debian 12, libraft comes
# from bookworm-backports, which is added from the mirror that apt already uses. Ubuntu's names are untried.
# On any other system it installs nothing, and lists what the build needs and what it finds of that.
# Exit: 0 all there (on another system: all that the build needs); 1 something is missing (said on stderr); 2 no such set.
set -euo pipefail

say() { printf 'deps: %s\n' "$*" >&2; }

# --- the sets, by the names of Debian 13 -------------------------------------------------------------
packages=()
needs_new_node=''
add() {
  local p
  for p; do [[ " ${packages[*]} " == *" $p "* ]] || packages+=("$p"); done
}
add_set() {
  case $1 in
    build)
      add gcc libc6-dev make pkgconf clang-22 bpftool nanopb libnanopb-dev protobuf-compiler
      add liburing-dev libuv1-dev libraft-dev libssl-dev libsodium-dev libxxhash-dev libzstd-dev zlib1g-dev
      add libyaml-dev libjansson-dev libcurl4-openssl-dev libnghttp2-dev libllhttp-dev
      add libexpat1-dev libarchive-dev libsystemd-dev
      add libnats-dev librdkafka-dev libwslay-dev libbpf-dev libxdp-dev tzdata
      add python3 python3-websockets iproute2 mount # the demo's checks, its made-up exchange, and its networks
      ;;
    test)
      add_set build
      add g++ git libcmocka-dev python3-pytest python3-protobuf python3-scapy
      add ethtool                                              # several hosts, in network namespaces
      add e2fsprogs btrfs-progs xfsprogs                       # a full and a failing disk
      add openssl python3-cryptography                         # certificates and tokens
      add curl nghttp2-client python3-requests zstd nginx-light # HTTP
      add libprotobuf-dev                                      # the manual's producer in C++
      add python3-jsonschema                                   # responses against openapi.json
      add time procps xz-utils                                 # the peak memory of sluice send; processes; released data
      add prometheus                                           # metrics, alert rules and the dashboard
      add groff-base zsh                                       # man pages and completion
      add nats-server python3-aiosmtpd                         # rules
      add python3-yaml                                         # sluice deploy
      add nodejs                                               # sluice-runner
      add python3-boto3 awscli                                 # signatures and PutEvents
      ;;
    lint)
      add_set build
      add g++ git libcmocka-dev libclang-rt-22-dev valgrind clang-format cppcheck shellcheck flake8 mypy eslint
      add golang-go default-jdk-headless # the example producers
      ;;
    producers) add_set build; add golang-go protoc-gen-go golang-google-protobuf-dev default-jdk-headless libprotobuf-java ;;
    deb) add_set build; add git build-essential debhelper dpkg-dev fakeroot lintian ;;
    ansible) add ansible-core ;;
    kernel) add_set test; add qemu-system-x86 ;;
    systemd) add_set test; add_set deb; add debootstrap systemd-container ;;
    container)
      add_set test
      add_set distribution
      add debhelper podman podman-compose runc iptables
      add dnsmasq-base aardvark-dns # the containers' host names
      ;;
    kubernetes) add_set container; add containerd containernetworking-plugins nftables ;;
    web) add_set test; add chromium npm ;;
    ecosystem) add_set test; add npm golang-go golang-golang-x-mod-dev ;;
    clients)
      needs_new_node=1
      add nodejs npm default-jdk-headless protobuf-compiler libprotobuf-java
      add junit5 checkstyle libgoogle-gson-java # the checks and the adapter of the Java package
      add libsqlite3-dev                        # the exactly-once example in C
      ;;
    postgresql) add_set test; add postgresql python3-psycopg2 ;;
    peers) add_set test; add etcd-server libsqlite3-dev libpq-dev postgresql clickhouse-server influxdb ;;
    site) add mkdocs mkdocs-material ;;
    distribution) add mmdebstrap debian-archive-keyring ;;
    *) say "there is no set $1; there are build, test, lint, producers, deb, ansible, kernel, systemd, container, kubernetes, web, ecosystem, clients, postgresql, peers, site and distribution"; exit 2 ;;
  esac
}
[ $# -gt 0 ] || set -- test lint
for set; do add_set "$set"; done

# --- what this system calls them ---------------------------------------------------------------------
# rename PACKAGE [OTHER]: without OTHER, the system has no such package, and the tests that need it are skipped.
rename() {
  local p before=("${packages[@]}")
  packages=()
  for p in "${before[@]}"; do
    if [ "$p" != "$1" ]; then add "$p"; else add "${@:2}"; fi
  done
}
ID='' VERSION_ID='' PRETTY_NAME='this system'
# shellcheck disable=SC1091 # that file is the system's
[ ! -r /etc/os-release ] || . /etc/os-release
system=$ID-$VERSION_ID
case $system in
  debian-12)
    rename libllhttp-dev node-llhttp # It has the parser's C source.
    rename aardvark-dns golang-github-containernetworking-plugin-dnsname
    ;;
  debian-1[3-9] | debian-) ;; # Debian's testing has no number.
  ubuntu-24.04) # Its libraft is 0.22.0, so the user has to build the right one.
    rename libllhttp-dev node-llhttp
    rename bpftool linux-tools-generic
    rename awscli
    ;;
  *)
    say "knows no package names for $PRETTY_NAME, and installs nothing. The build needs:"
    MAKEFLAGS='' make -s --no-print-directory -C "$(dirname "$0")/.." libraries >&2 || exit 1
    [ "$*" = build ] || say "the other tools were not looked for; $0 has Debian's names for them"
    exit 0
    ;;
esac

# --- what is missing ---------------------------------------------------------------------------------
# The engine's one version whose rules are known here, in any revision of Debian's.
raft=0.22.1
is_raft() { dpkg --compare-versions "$1" ge "$raft~" && dpkg --compare-versions "$1" lt "$raft+"; }

# The TypeScript package needs this version, and the tests of sluice-runner work with any.
node=26
is_node() { [ -z "$needs_new_node" ] || dpkg --compare-versions "$1" ge "$node~"; }
has_node() { command -v node >/dev/null && is_node "$(node -p process.versions.node)"; }

# Another libraft counts as not installed, and the right one counts even if it was built from its source.
# A compiler that is there under another package's name will do.
find_missing() {
  local -A have=()
  local p status
  while read -r p status; do
    [ "$status" != installed ] || have[$p]=1
  done < <(dpkg-query -W -f '${Package} ${db:Status-Status}\n' "${packages[@]}" 2>/dev/null)
  missing=()
  for p in "${packages[@]}"; do
    case $p in
      libraft-dev) pkg-config --exact-version=$raft raft 2>/dev/null ;;
      gcc | g++ | clang-format | npm | containerd) command -v "$p" >/dev/null ;;
      nginx-light) [ -x /usr/sbin/nginx ] ;; # the service of one that is there stays as it is
      nodejs) has_node ;;
      default-jdk-headless) command -v javac >/dev/null ;;
      *) [ -n "${have[$p]-}" ] ;;
    esac || missing+=("$p")
  done
}
is_missing() { [[ " ${missing[*]} " == *" $1 "* ]]; }

find_missing
[ ${#missing[@]} -gt 0 ] || exit 0

# --- installing --------------------------------------------------------------------------------------
sudo=()
if [ "$(id -u)" != 0 ]; then
  { command -v sudo >/dev/null && sudo true; } || { say "needs root or sudo to install: ${missing[*]}"; exit 1; }
  sudo=(sudo)
fi
apt=("${sudo[@]}" env DEBIAN_FRONTEND=noninteractive apt-get -q -o Dpkg::Use-Pty=0 -o DPkg::Lock::Timeout=120)
log=$(mktemp)
trap 'rm -f "$log"' EXIT
say "installing: ${missing[*]}"

# Prints the first mirror that apt's sources name for this suite, even if no lists have been fetched yet.
mirror_of() {
  # shellcheck disable=SC2016 # apt-get's names, not the shell's
  apt-get indextargets --no-release-info --format '$(SITE)' "Release: $1" 'Component: main' 'Created-By: Packages' | sed -n 1p
}
add_backports() {
  local mirror file=/etc/apt/sources.list.d/sluice-backports.sources keyring=/usr/share/keyrings/debian-archive-keyring.gpg
  mirror=$(mirror_of bookworm)
  [ -n "$mirror" ] || { say "found no mirror of bookworm among apt's sources, so bookworm-backports is not added"; return; }
  say "adding bookworm-backports from $mirror ($file)"
  {
    printf 'Types: deb\nURIs: %s\nSuites: bookworm-backports\nComponents: main\n' "$mirror"
    [ ! -e $keyring ] || printf 'Signed-By: %s\n' "$keyring"
  } | "${sudo[@]}" tee $file >/dev/null
}
if [ "$system" = debian-12 ] && is_missing libraft-dev && [ -z "$(mirror_of bookworm-backports)" ]; then
  add_backports
fi

# An update that fetched only a part of the lists ends with 0, and says so with a W: or an E:.
if ! "${apt[@]}" update >"$log" 2>&1 || grep -qE '^[WE]: (Failed|Some)' "$log"; then
  say "apt-get update failed; going on with the lists at hand:"
  grep -E '^[WE]:' "$log" | head -n 5 >&2 || true
fi

# One question for all packages, because apt-cache may need seconds to read its lists. What apt does not have is left
# out, so that it installs the rest.
declare -A offered=()
while IFS=' |' read -r p v _; do
  case $p in
    libraft-dev) is_raft "$v" ;;
    nodejs) is_node "${v#*:}" ;;
  esac && offered[$p]=${offered[$p]-$v}
done < <(apt-cache madison "${missing[@]}" 2>/dev/null | grep ' Packages$')
! is_missing nodejs || [ -n "${offered[nodejs]-}" ] || unset 'offered[npm]' # it would bring the old Node.js
todo=()
for p in "${missing[@]}"; do
  case $p=${offered[$p]-} in
    *=) ;;
    libraft-dev=*) todo+=("libraft-dev=${offered[$p]}" "libraft0=${offered[$p]}") ;; # both from the same suite
    *) todo+=("$p") ;;
  esac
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
    prometheus | nats-server | nginx-light | etcd-server | clickhouse-server | influxdb | postgresql | containerd)
      [ "$p" != etcd-server ] || p=etcd
      [ "$p" != nginx-light ] || p=nginx
      ! command -v systemctl >/dev/null || "${sudo[@]}" systemctl -q disable "$p" || say "the service $p is still enabled" ;;
  esac
done
find_missing
if [ ${#missing[@]} -gt 0 ]; then
  say "could not get: ${missing[*]/#libraft-dev/libraft-dev $raft}"
  [ -z "$needs_new_node" ] || ! is_missing nodejs ||
    say "the TypeScript package needs Node.js $node or later: install it from nodejs.org, and put it first in PATH"
  ! is_missing libraft-dev || say "docs/operate/install.md says how to build libraft $raft from its source"
  exit 1
fi
say "all there"
