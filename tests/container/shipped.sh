#!/usr/bin/env bash
# shipped.sh - builds the image with the programs of build/release, and runs the pods of `sluice deploy` under podman.
#
# shipped.py has the checks. Run `make` first. Exit: 0, 1, or 77 with a reason when a capability is missing.
set -euo pipefail
# shellcheck source=tests/container/podman.sh
. "$(dirname "$0")/podman.sh"

if [ "${1-}" != inside ]; then
  prepare
  exec "${isolated[@]}" bash "$0" inside
fi
start_podman
build_image
trap 'podman rm --all --force --time 0 >/dev/null' EXIT # also removes the containers' cgroups
SLUICE_BIN=build/release PYTHONPATH=$top/tests/e2e/rigs /usr/bin/python3 -B -u "$top/tests/container/shipped.py"
