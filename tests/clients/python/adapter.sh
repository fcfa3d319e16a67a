#!/bin/sh
# adapter.sh build|run PACKAGES OUT - builds the wheel, or starts the Python adapter with it. See ../README.md.
set -eu
here=$(dirname "$0")
case $1 in
  build) mv "$(/usr/bin/python3 -B "$here/../../../userspace/python/backend.py" "$3")" "$3/sluice.whl" ;;
  run) PYTHONPATH=$3/sluice.whl exec /usr/bin/python3 -B "$here/adapter.py" ;;
esac
