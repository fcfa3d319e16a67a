#!/usr/bin/env bash
# build.sh [OUTDIR] - compiles the package, and packs it as OUTDIR/sluice-client-VERSION.tgz if OUTDIR is given.
#
# The directory `generated` gets the protobuf messages. `dist` gets CommonJS, which Node loads for both `import` and
# `require`, so that each error class exists once. `esm` is for bundlers, whose ES modules cannot `require` built-ins.
set -euo pipefail
shopt -s globstar
out=${1:+$(realpath -m "$1")}
cd "$(dirname "$0")"
PATH=$PWD/node_modules/.bin:$PATH
protos=(../../proto/sluice/v1/{event,wire}.proto)
exec 9<build.sh
flock 9 # tests may build at the same time

is_stale() { # is_stale TARGET SOURCE...
  [ ! -e "$1" ] || [ -n "$(find "${@:2}" -newer "$1" -print -quit)" ]
}

if is_stale node_modules/.package-lock.json package-lock.json; then
  npm ci --ignore-scripts --prefer-offline --loglevel=error
fi
if is_stale generated/messages.d.ts "${protos[@]}" messages.sed package-lock.json build.sh; then
  mkdir -p generated/sluice/v1
  for proto in "${protos[@]}"; do sed -E -f messages.sed "$proto" >"generated/sluice/v1/${proto##*/}"; done
  # A separate root keeps these messages apart from those that a program generates for its own fields.
  pbjs --target static-module --wrap commonjs --root @sluice/client --dts --no-{create,verify,convert,typeurl,service} \
    --path generated --out generated/messages.js sluice/v1/wire.proto
  # The package encodes only object literals, so these checks for inherited fields would only cost time.
  sed -i -E 's/ && .Object.hasOwnProperty.call\(message, "[^"]*"\)//' generated/messages.js
fi
if is_stale esm/index.js src generated tsconfig.json; then
  rm -rf dist esm
  tsc
  esbuild src/**/*.ts --format=esm --target=node26 --outdir=esm --log-level=warning
fi
if [ -n "$out" ]; then
  mkdir -p "$out"
  cp ../../LICENSE .
  npm pack --loglevel=error --pack-destination "$out"
fi
