#!/usr/bin/env bash
# adapter.sh build|run|example|postgresql PACKAGES OUT - builds the wheel, or starts a program with it. See ../README.md.
set -eu
here=$(dirname "$0")
case $1 in
  build) mv "$(/usr/bin/python3 -B "$here/../../../userspace/python/backend.py" "$3")" "$3/sluice.whl" ;;
  run) PYTHONPATH=$3/sluice.whl exec /usr/bin/python3 -B "$here/adapter.py" ;;
  example) PYTHONPATH=$3/sluice.whl exec /usr/bin/python3 -B "$here/../../../deploy/examples/python/exactly_once.py" "${@:4}" ;;
  postgresql)
    PYTHONPATH=$3/sluice.whl exec /usr/bin/python3 -B "$here/../../../deploy/examples/python/exactly_once_postgresql.py" "${@:4}" ;;
esac
