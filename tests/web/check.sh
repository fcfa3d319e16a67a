#!/usr/bin/env bash
# check.sh - lints the page and checks its types, with the tools that `npm ci` has put here.
set -euo pipefail
cd "$(dirname "$0")/../.."
page=userspace/services/serve/http/page
modules=tests/web/node_modules

"$modules/.bin/oxlint" --deny-warnings -D correctness -D no-eval -D no-implied-eval -D no-new-func -D no-var -D no-shadow \
  "$page"/*.js "$page/views" tests/web/*.js
"$modules/.bin/tsc" -p tests/web

# No text may be taken for markup.
if grep -nE 'innerHTML|outerHTML|insertAdjacentHTML|document\.write' "$page"/*.js "$page"/views/*.js; then exit 1; fi

# The committed library is the one that package-lock.json names.
for file in dist/uPlot.iife.min.js dist/uPlot.min.css LICENSE; do cmp "$modules/uplot/$file" "$page/uplot/${file#dist/}"; done
