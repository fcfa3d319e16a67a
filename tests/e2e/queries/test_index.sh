#!/usr/bin/env bash
# test_index.sh - the files by which queries find events: a node makes one for each complete segment, and again
# what is missing, damaged or of another log; `sluice index` checks and rebuilds them.
. "$(dirname "$0")/../rigs/lib.sh"

configure 'log:
  segment_bytes: 1MiB'
start_node
exits 0 sluice send --address "$to" --generate 40000 --batch 200 --quiet

# Every segment but the last one.
segments() { find "$data/log" -name '*.seg' | sort | head -n -1; }
all_indexed() { # and nothing else is left
  local s
  while read -r s; do [ -f "${s%.seg}.idx" ] || return 1; done < <(segments)
  [ "$(find "$data/log" -name '*.tmp' ! -name next.tmp | wc -l)" = 0 ]
}
exits 0 sluice wait --for indexed
n=$(segments | wc -l)
[ "$n" -ge 4 ] || fail "only $n segments"
exits 0 sluice index verify "$data" --json
expect "$(json "$work/out" segments)" "$n" "segments checked"
expect "$(json "$work/out" problems)" "[]" "problems"
done_with "a running node has an index for each of $n segments"

mapfile -t index < <(segments | sed 's/seg$/idx/')
(cd "$data/log" && sha256sum -- *.idx) >"$work/sums"
rm "${index[0]}"
exits 0 sluice wait --for indexed
all_indexed || fail "the one that was removed is not back"
stop_node
rm "${index[1]}"
cp "${index[0]}" "${index[2]}"
exits 1 sluice index verify "$data"
says "${index[1]##*/}: there is no index"
says "${index[2]##*/}: the index is damaged"
start_node
until_true "what was missing or wrong is as it was" sh -c "cd '$data/log' && sha256sum --check --quiet '$work/sums'"
stop_node
done_with "what was missing or of another segment was made again, byte for byte"

"$python" - "${index[3]}" <<'PY'
import os, sys
f = os.open(sys.argv[1], os.O_RDWR)
at = os.fstat(f).st_size // 2
os.pwrite(f, bytes([os.pread(f, 1, at)[0] ^ 1]), at)
PY
exits 1 sluice index verify "$data"
says "${index[3]##*/}: the index is damaged"
exits 0 sluice index rebuild "$data" --json
n=$(segments | wc -l) # the second start has written to the log, which may have begun a segment
expect "$(json "$work/out" rebuilt)" "$n" "indexes rebuilt"
exits 0 sluice index verify "$data"
rm "${index[0]}"
exits 0 sluice index rebuild "$data" --missing --json
expect "$(json "$work/out" rebuilt)" 1 "indexes rebuilt with --missing"
exits 0 sh -c "cd '$data/log' && sha256sum --check --quiet '$work/sums'"
exits 0 sluice log verify "$data"
done_with "a flipped bit is found, and rebuilt without a node"

exits 2 sluice index
exits 2 sluice index verify
exits 2 sluice index verify "$data" --missing
exits 4 sluice index verify "$work/nowhere"
mkdir "$work/empty"
exits 4 sluice index rebuild "$work/empty"
says 'there is no log'
done_with "what cannot be is refused"
