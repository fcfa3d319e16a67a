#!/usr/bin/env bash
# build.sh [NAME] - builds the image NAME (default localhost/sluice) with podman or docker, from the packages in build/deb.
#
# Without packages, it makes them (make deb); PACKAGES=DIR takes them from another directory. BASE=IMAGE names another
# base than Debian 12. With BASE=debootstrap the base is made here, from apt's mirror, for machines that reach no
# registry; this needs root.
set -euo pipefail
cd "$(dirname "$0")/../.."
packages=${PACKAGES:-build/deb}
tool=$(command -v podman || command -v docker) || { echo "build.sh: needs podman or docker" >&2; exit 1; }
options=(-t "${1:-sluice}")
# The files for compose and Kubernetes name localhost/sluice. Podman adds that prefix by itself, but docker does not.
[ -n "${1-}" ] || options+=(-t localhost/sluice)

[ -n "${PACKAGES-}" ] || compgen -G 'build/deb/sluice_*.deb' >/dev/null || make -s deb
context=$(mktemp -d)
trap 'rm -rf --one-file-system "$context"' EXIT # debootstrap mounts /proc below it
cp "$packages"/sluice_*.deb "$context/sluice.deb"
cp "$packages"/libraft0_*.deb "$context/libraft0.deb"

if [ "${BASE-}" = debootstrap ]; then
  BASE=localhost/debian-bookworm
  if ! "$tool" image inspect "$BASE" >/dev/null 2>&1; then
    # shellcheck disable=SC2016 # apt-get's names, not the shell's
    mirror=$(apt-get indextargets --format '$(SITE) $(RELEASE) $(COMPONENT)' |
      awk '$2 == "bookworm" && $3 == "main" { print $1; exit }')
    debootstrap --variant=minbase bookworm "$context/tree" "${mirror:-http://deb.debian.org/debian}" >"$context/log" ||
      { tail -n 3 "$context/log" >&2; exit 1; }
    tar -C "$context/tree" --one-file-system --exclude=./var/cache/apt/archives/*.deb --exclude=./var/lib/apt/lists/* -c . |
      "$tool" import - "$BASE" >/dev/null
    rm -rf --one-file-system "$context/tree"
  fi
fi
[ -z "${BASE-}" ] || options+=(--build-arg "BASE=$BASE")
# Isolation by chroot needs no runtime, and so works inside of containers and small machines, too.
[ "$(basename "$tool")" != podman ] || options+=(--isolation=chroot)
"$tool" build -q --network=host "${options[@]}" -f deploy/container/Containerfile "$context"
