#!/usr/bin/env bash
# adapter.sh build|run|example PACKAGES OUT [ARGUMENT...] - the TypeScript adapter; see tests/clients/README.md.
set -euo pipefail
case $1 in
run) exec node "$3/adapter.mjs" ;;
example) exec node "$3/exactly-once.mjs" "${@:4}" ;;
esac
root=$(realpath "$(dirname "$0")/../../..")
tools=$root/userspace/typescript/node_modules
cp "$(dirname "$0")/adapter.mjs" "$3"
npm install --prefix "$3" --prefer-offline --ignore-scripts --loglevel=error "$2"/sluice-client-*.tgz
ln -s "$tools/libsql" "$3/node_modules/"
"$tools/.bin/esbuild" "$root/deploy/examples/typescript/exactly-once.mts" --outfile="$3/exactly-once.mjs" \
  --log-level=warning
