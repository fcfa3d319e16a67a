#!/usr/bin/env bash
# adapter.sh build|run PACKAGES OUT - the TypeScript adapter of the conformance suite; see tests/clients/README.md.
set -euo pipefail
if [ "$1" = run ]; then
  exec node "$3/adapter.mjs"
fi
cp "$(dirname "$0")/adapter.mjs" "$3"
npm install --prefix "$3" --prefer-offline --ignore-scripts --loglevel=error "$2"/sluice-client-*.tgz
