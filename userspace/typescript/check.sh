#!/usr/bin/env bash
# check.sh - checks the types of the package, lints it with its tests and examples, and runs its unit tests.
# tests/clients/test_typescript_package.py checks the types of the examples against the installed package.
set -euo pipefail
cd "$(dirname "$0")/../.."
package=userspace/typescript
code=("$package/src" tests/clients/typescript deploy/examples/typescript)

"$package/build.sh"
"$package/node_modules/.bin/oxlint" --deny-warnings -D correctness -D no-var -D prefer-const -D no-shadow \
  -D no-explicit-any "${code[@]}"
if LC_ALL=C.UTF-8 grep -rnE --include='*[jt]s' --exclude-dir=node_modules '.{121}' "${code[@]}"; then
  echo "check.sh: these lines have more than 120 columns"
  exit 1
fi
timeout 300 node --test --test-reporter=spec tests/clients/typescript/*.test.mjs
