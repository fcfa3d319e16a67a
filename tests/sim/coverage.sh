#!/usr/bin/env bash
# coverage.sh - says which share of the lines of the background jobs the simulator runs (gcov).
#
#   tests/sim/coverage.sh [SEEDS] [FIRST]    60 seeds from 1
#
# Only the folders below are built with counters. build/release/coverage/*.gcov has their lines.
set -euo pipefail
cd "$(dirname "$0")/../.."
out=build/release/coverage
folders=(archive archive/bucket archiver archiver/holdings audit/trail audit/tree audit/sign store/retention)
sources() { find userspace/*/"$1" -maxdepth 1 -name '*.c' ! -name 's3*' | sort; }

mapfile -t all < <(for f in "${folders[@]}"; do sources "$f"; done)
make -s -j"$(nproc)" BUILD=release COVERED="${all[*]}" $out/sim >/dev/null
find $out -name '*.gcda' -delete
$out/sim -s "${2:-1}" -n "${1:-60}" -j "$(nproc)" | grep -v ' runs: '
for f in "${folders[@]}"; do
  for c in $(sources "$f"); do
    gcov -t -o "$out/${c%.c}.o" "$c" 2>/dev/null | tee "$out/${c//\//-}.gcov" |
      awk -F: -v c="$c" -v f="$f" '$3 == "Source" { own = $4 == c }
        own && $1 !~ /-$/ { lines++; run += $1 !~ /#####/ } END { print f, run + 0, lines + 0 }'
  done
done | awk 'function say(name, r, l) { printf "%-20s %5d of %5d lines, %5.1f %%\n", name, r, l, 100 * r / l }
  !($1 in lines) { order[n++] = $1 } { run[$1] += $2; lines[$1] += $3; r += $2; l += $3 }
  END { for (i = 0; i < n; i++) say(order[i], run[order[i]], lines[order[i]]); say("all", r, l) }'
