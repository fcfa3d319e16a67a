#!/usr/bin/env bash
# lint.sh - static checks of everything in the repository, tests too: cppcheck for C, shellcheck for shell, flake8 for
# Python, mypy for the types that Python sources declare, eslint for the runner and the examples, and the checks of Go
# and Java for their example producers. Prints what they find; exit 1 then.
# With C files as arguments, cppcheck gets only those.
#
# Each tool has its settings in its usual file: .shellcheckrc, .flake8, mypy.ini, .eslintrc.json; cppcheck's are in
# cppcheck.txt and cppcheck.cfg beside this script. gcc and clang check the C sources in each build, where WERROR=1
# makes a warning an error.
set -uo pipefail
cd "$(dirname "$0")/../.." || exit 1
rc=0
lint() { # lint TOOL ARGUMENT...: it has to end with 0 and say nothing
  local begun=$SECONDS out
  if out=$("$@" 2>&1) && [ -z "$out" ]; then
    printf 'lint: %s is content after %d s\n' "$1" $((SECONDS - begun))
  else
    printf '%s\nlint: %s found something\n' "$out" "$1"
    rc=1
  fi
}
# A folder at a time, since some have files of the same name. Only tests may leave types out.
mypy_folders() {
  local folder all=0
  local -x MYPYPATH
  MYPYPATH=$(printf ':%s' tests/e2e/*/ | cut -c2-)
  for folder in $(git ls-files '*.py' | xargs -n 1 dirname | sort -u); do
    case $folder in
      tests/e2e/rigs) mypy --no-error-summary tests/e2e/*/*.py ;;
      tests/e2e/*) ;; # with the rigs
      tests/netns | tests/ecosystem) mypy --no-error-summary "$folder"/*.py ;;
      userspace/python*) mypy --no-error-summary --strict "$folder"/*.py ;;
      *) mypy --no-error-summary --disallow-untyped-defs --follow-imports=silent "$folder"/*.py ;;
    esac || all=1
  done
  return "$all"
}
c=("$@")
[ $# -gt 0 ] || mapfile -t c < <(git ls-files '*.c' '*.cc')
mapfile -t shell < <(git ls-files '*.sh' .ci/run)
mapfile -t python < <(git ls-files '*.py')

lint shellcheck "${shell[@]}"
lint flake8 "${python[@]}"
lint mypy_folders
# Debian's eslint needs Debian's modules, also under a Node.js from elsewhere. It is too old for the web page's syntax.
mapfile -t javascript < <(git ls-files 'userspace/programs/runner/*.js' 'deploy/*.js' 'deploy/*.mjs')
NODE_PATH=/usr/share/nodejs lint eslint --format unix "${javascript[@]}"
lint gofmt -d deploy/examples/producers
GOCACHE=$PWD/build/go-cache lint go vet deploy/examples/producers/producer.go
lint javac -Xlint:all -Werror -d build/javac deploy/examples/producers/Producer.java
# Results are kept in build/cppcheck, so that a file that did not change costs nothing the next time. With a macro given,
# cppcheck looks only at the one configuration that is built here.
mkdir -p build/cppcheck
lint cppcheck -q -j"$(nproc)" --cppcheck-build-dir=build/cppcheck --std=c11 --enable=warning --error-exitcode=1 --inline-suppr \
  --suppressions-list=tests/lint/cppcheck.txt --library=tests/lint/cppcheck.cfg \
  -D__CPPCHECK__ -D_GNU_SOURCE "-D__$(uname -m)__" -I. -Iuserspace -Iuserspace/{common,core,services,programs} "${c[@]}"
exit $rc
