#!/usr/bin/env bash
# mutants.sh - plants a bug at a time and looks how many seeds the simulator needs to find it.
#
#   tests/sim/mutants.sh [SEEDS] [NAME...]    at most SEEDS (4000) each; all of tests/sim/mutants.txt
#
# Prints a line for each; exit 1 when one was not found.
set -uo pipefail
cd "$(dirname "$0")/../.." || exit 1
seeds=${1:-4000}
shift $(($# > 0))
rc=0
mapfile -t names < <(if [ $# -gt 0 ]; then printf '%s\n' "$@"; else awk '!/^(#|$)/ { print $1 }' tests/sim/mutants.txt; fi)
make -s -j"$(nproc)" BUILD=release build/release/sim >/dev/null || exit 1
for name in "${names[@]}"; do
  tests/plant.sh release "$name" sim >/dev/null || { rc=1; continue; }
  features=$(awk -v name="$name" '$1 == name && $2 == "-w" { print $3 }' tests/sim/mutants.txt)
  first=$(awk -v name="$name" '$1 == name && $2 == "-s" { print $3 }' tests/sim/mutants.txt)
  n=$seeds
  [[ $features != 0* ]] || n=$((5 * seeds)) # fewer than a fifth of the seeds have no jobs
  said=$("build/release-$name/build/release/sim" -w "$features" -s "${first:-1}" -n "$n" -1 2>&1 | grep -E '^seed ' | head -n 1)
  if [ -n "$said" ]; then
    printf 'found      %-20s %s\n' "$name" "$(tr -s ' ' <<<"$said" | cut -c1-110)"
  else
    printf 'NOT FOUND  %-20s in %s seeds\n' "$name" "$n"
    rc=1
  fi
done
exit $rc
