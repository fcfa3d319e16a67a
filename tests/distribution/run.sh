#!/usr/bin/env bash
# run.sh - tries the README's commands as a new user would, in an empty Debian that has nothing but make.
#
#   run.sh [--debian 12|13] [--keep DIR] [VARIABLE=VALUE...] [COMMAND...]
#
# It makes the system (default: Debian 13) from the mirror that apt uses here, copies the tracked files to /sluice in
# it, and runs COMMAND there (default: make demo). The variables go to every make, as in
#
#   run.sh WERROR=1 CFLAGS_release=-O0 make test
#
# With --keep the system stays in DIR, and a later run uses it again, with what was installed and built there. The
# command has mounts and processes of its own, which end with it. It shares this machine's network, for apt.
# Exit: that of COMMAND; 1 the system cannot be made; 2 wrong arguments; 77 a capability is lacking, with the reason.
set -euo pipefail

say() { printf 'distribution: %s\n' "$*" >&2; }
skip() { printf 'skipped: %s\n' "$*"; exit 77; }
usage() { say "usage: run.sh [--debian 12|13] [--keep DIR] [VARIABLE=VALUE...] [COMMAND...]"; exit 2; }

version=13 tree='' variables=''
while [ $# -gt 0 ]; do
  case $1 in
    --debian) [ $# -ge 2 ] || usage; version=$2; shift ;;
    --keep) [ $# -ge 2 ] || usage; tree=$(realpath -m -- "$2"); shift ;;
    -*) usage ;;
    *=*) variables+=" ${1// /\\ }" ;;
    *) break ;;
  esac
  shift
done
[ $# -gt 0 ] || set -- make demo
case $version in
  12) suite=bookworm ;;
  13) suite=trixie ;;
  *) usage ;;
esac
cd "$(dirname "$0")/../.."

apart=(unshare --mount --pid --fork --kill-child)
why=$("${apart[@]}" --mount-proc true 2>&1) || skip "an empty system needs namespaces for mounts and processes ($why)"

# The mirror is the first of apt's sources that Debian itself has signed as its main archive. Like an installed
# Debian, the system also has the security updates, where Debian 12 has clang 22.
make_system() {
  local mirror security
  command -v apt-get >/dev/null || skip "an empty Debian is made with apt, which this system lacks"
  deploy/deps.sh distribution
  # shellcheck disable=SC2016 # apt-get's names, not the shell's
  mirror=$(apt-get indextargets --format '$(SITE)' 'Label: Debian' | sed -n 1p)
  # shellcheck disable=SC2016
  security=$(apt-get indextargets --format '$(SITE)' 'Label: Debian-Security' | sed -n 1p)
  [ -n "$mirror" ] || skip "apt has no lists from a mirror of Debian (apt-get update fetches them)"
  say "making an empty Debian $version from $mirror"
  # The packages are those of Debian's container image. Nothing here has to survive a crash, so dpkg need not sync.
  "${apart[@]}" --mount-proc mmdebstrap --quiet --mode=root --variant=minbase --include=make \
    --dpkgopt=force-unsafe-io --aptopt='Acquire::Languages "none"' "$suite" "$tree" "$mirror" \
    ${security:+"deb $security $suite-security main"} || exit 1
  echo "$version" >"$tree/.sluice-debian"
}

if [ -z "$tree" ]; then
  tree=$(mktemp -d "${TMPDIR:-/tmp}/sluice-debian.XXXXXX")
  trap 'rm -rf --one-file-system "$tree"' EXIT
  trap 'exit 130' INT TERM
  chmod 755 "$tree"
fi
if [ ! -e "$tree/.sluice-debian" ]; then
  [ -z "$(ls -A "$tree" 2>/dev/null)" ] || { say "$tree is not empty, and this script has not made it"; exit 2; }
  make_system
elif [ "$(cat "$tree/.sluice-debian")" != "$version" ]; then
  say "$tree has Debian $(cat "$tree/.sluice-debian"), not $version"
  exit 2
fi

# The files keep their times, so that make rebuilds only what has changed in a system that was kept.
mkdir -p "$tree/sluice"
find "$tree/sluice" -mindepth 1 -maxdepth 1 ! -name build -exec rm -rf --one-file-system {} +
git ls-files -z | tar -c --null --files-from=- --ignore-failed-read | tar -x --no-same-owner -C "$tree/sluice"
cp -L /etc/resolv.conf /etc/hosts "$tree/etc/"

# It is pivot_root and not chroot, because the kernel gives no user namespace to a process in a chroot.
# shellcheck disable=SC2016 # the inner shell's words
enter='set -e
mount --bind "$1" "$1"
cd "$1"
shift
mount -t proc proc proc
mount --rbind /sys sys
mount --rbind /dev dev
pivot_root . mnt
cd /sluice
hash -r
umount --lazy /mnt
"$@" || exit' # The shell stays, as the first process of a namespace has to reap orphans.
mapfile -t proxies < <(env | grep -iE '^(https?|no)_proxy=')
"${apart[@]}" env -i PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LANG=C.UTF-8 \
  "${proxies[@]}" MAKEFLAGS="${variables:+--$variables}" bash -c "$enter" - "$tree" "$@"
