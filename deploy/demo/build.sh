#!/usr/bin/env bash
# build.sh - runs make, and shows a counter in place of its line for each file. Errors pass through.
#
#   build.sh MAKE ARGUMENT...
set -euo pipefail

step='  (CC|BPF|LD) '
total=$("$@" --dry-run 2>/dev/null | grep -cE "^echo \"$step") || true
"$@" | {
  n=0
  while IFS= read -r line; do
    if [[ ! $line =~ ^$step ]]; then
      printf '%s\n' "$line"
      continue
    fi
    n=$((n + 1))
    total=$((n > total ? n : total))
    # A terminal rewrites one line, and a log gets a line for each fifth of the files.
    if [ -t 1 ]; then
      printf 'Building: %d of %d files\r' $n $total
    elif [ $((n * 5 / total)) != $(((n - 1) * 5 / total)) ]; then
      printf 'Building: %d of %d files\n' $n $total
    fi
  done
  [ ! -t 1 ] || [ $n = 0 ] || echo
}
