#!/usr/bin/env bash
# fetch_nats.sh - puts the newest nats-server that Debian has into build/nats/bin, where peers.sh looks first.
#
# The package is that of Debian's testing release, from the mirror that apt already uses. Its list of sources and
# apt's lists are temporary, so the system's sources and packages stay as they are, and root is not needed.
# Exit: 0 the newest one is there; 1 it could not be had (said on stderr), and an earlier one stays.
set -euo pipefail
cd "$(dirname "$0")/../.."
keyring=/usr/share/keyrings/debian-archive-keyring.gpg

fail() { echo "fetch_nats: $*" >&2; exit 1; }

ID='' VERSION_CODENAME=''
# shellcheck disable=SC1091 # that file is the system's
[ ! -r /etc/os-release ] || . /etc/os-release
[ "$ID" = debian ] || fail "this is not Debian: put a recent nats-server into build/nats/bin"
# shellcheck disable=SC2016 # apt-get's names, not the shell's
mirror=$(apt-get indextargets --no-release-info --format '$(SITE)' "Release: $VERSION_CODENAME" 'Component: main' \
  'Created-By: Packages' | sed -n 1p)
[ -n "$mirror" ] || fail "found no mirror of $VERSION_CODENAME among apt's sources"

mkdir -p build/nats/bin
work=$(mktemp -d "$PWD/build/nats/apt-XXXXXX")
trap 'rm -rf "$work"' EXIT
mkdir -p "$work"/{lists/partial,cache,none}
echo "deb [signed-by=$keyring] $mirror testing main" >"$work/sources.list"
apt=(apt-get -qq -o "Dir::Etc::SourceList=$work/sources.list" -o "Dir::Etc::SourceParts=$work/none"
  -o "Dir::State::Lists=$work/lists" -o Dir::State::status=/dev/null -o "Dir::Cache=$work/cache"
  -o Acquire::Languages=none -o "APT::Sandbox::User=$(id -un)")
"${apt[@]}" update --error-on=any >&2 || fail "could not read the list of Debian's testing release"
(cd "$work" && "${apt[@]}" download nats-server >&2) || fail "could not download nats-server"
dpkg-deb -x "$work"/nats-server_*.deb "$work/package"
server=$work/package/usr/sbin/nats-server
"$server" -v >&2 || fail "that nats-server does not run on this system"
mv "$server" build/nats/bin/nats-server
