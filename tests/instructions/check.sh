#!/usr/bin/env bash
# check.sh - counts the instructions for an event on each hot path, and compares them with counts.txt.
#
# `check.sh [--write]`; `make instructions` and `make instructions-update` build the programs and call it.
# SLUICE_BIN is the build. Exit 1: a count differs by more than 3 % from the one in the file, or the two lists differ.
# A lower count fails, too, because a stale baseline would hide a later loss of the same size.
# Exit 77: the counts belong to another compiler or architecture, or the processor lacks AVX2.
#
# Valgrind shows the program one fixed processor, with AVX2 and without AVX-512 or the SHA extensions. libc is told to
# use its SSE2 functions, and binds all symbols at the start. So the counts do not depend on the machine or its load.
set -euo pipefail
cd "$(dirname "$0")/../.."
build=${SLUICE_BIN:-build/release}
counts=tests/instructions/counts.txt
dir=$(mktemp -d /tmp/sluice-count-XXXXXX)
trap 'rm -rf "$dir"' EXIT
libc=glibc.cpu.hwcaps=-AVX2,-AVX,-AVX_Fast_Unaligned_Load,-ERMS,-FSRM,-SSSE3,-SSE4_1,-SSE4_2,-FMA,-BMI2

compiler=$(readelf -p .comment "$build/tests/instructions/count.o" | sed -n 's/.*GCC: (.*) \([0-9]*\.[0-9]*\).*/gcc \1/p')
compiler="# compiler: ${compiler:-not gcc} for $(uname -m)"
if [ "${1-}" != --write ] && ! grep -qxF "$compiler" "$counts"; then
  echo "skipped: the counts are those of $(sed -n 's/^# compiler: //p' "$counts"), and this is ${compiler#*: }"
  exit 77
fi

"$build/instructions/make_log" "$dir/log"
rc=0
env -i GLIBC_TUNABLES=$libc LD_BIND_NOW=1 "$(command -v valgrind)" -q --tool=callgrind --instr-atstart=no \
  --collect-atstart=no --callgrind-out-file="$dir/out" "$build/instructions/count" "$dir" || rc=$?
[ $rc != 77 ] || echo "skipped: the counts are those of a processor with AVX2"
[ $rc = 0 ] || exit $rc
# For callgrind_annotate.
for f in "$dir"/out.*; do cp "$f" "$build/instructions/$(awk '/^desc: Trigger/ { print $5 }' "$f").callgrind"; done

awk '/^desc: Trigger/ { path = $5; events = $6; hashed = $7 }
     $1 == "totals:" { printf "%-32s %9.1f\n", path, $2 / events
                       if (hashed >= events) printf "%-32s %9.1f\n", path "_sha256_bytes", hashed / events }' \
  "$dir"/out.? "$dir"/out.?? >"$dir/now"
if [ "${1-}" = --write ]; then
  printf '%s\n' "# Instructions for each event, and the bytes that go through SHA-256. Written by make instructions-update." \
    "$compiler" | cat - "$dir/now" | tee "$counts"
  exit 0
fi
awk -v dumps="$build/instructions" '
  /^#/ { next }
  NR == FNR { before[$1] = $2; next }
  !($1 in before) { printf "%-32s %9.1f  is not in the file\n", $1, $2; bad = 1; next }
  { over = $2 > before[$1] * 1.03; under = $2 < before[$1] * 0.97; bad = bad || over || under
    printf "%-32s %9.1f %+7.1f %%%s\n", $1, $2, 100 * ($2 / before[$1] - 1), over ? "  TOO MANY" : under ? "  STALE" : ""
    delete before[$1] }
  END {
    for (path in before) { printf "%-32s was not counted\n", path; bad = 1 }
    if (bad) print "FAILED: see where they go with `callgrind_annotate --threshold=100 " dumps "/PATH.callgrind`. " \
                   "If a count is stale, or the change is worth it, run `make instructions-update`."
    exit bad
  }' "$counts" "$dir/now"
