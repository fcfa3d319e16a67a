#!/usr/bin/env bash
# plant.sh - builds with a bug of tests/planted/: tests/plant.sh BUILD NAME [PROGRAM...]
#
# For example, `tests/plant.sh release GUARD_TERM unit/test_guard` makes
# build/release-GUARD_TERM/build/release/unit/test_guard. Without a PROGRAM, it builds what `make` builds.
[ $# -ge 2 ] || { echo "usage: $0 BUILD NAME [PROGRAM...]" >&2; exit 2; }
cd "$(dirname "$0")/.." || exit 1
exec /usr/bin/python3 -B tests/runner/plant.py "$@"
