#!/usr/bin/env bash
# tidy.sh - style, layout and dependency direction, as STYLE.md says. Prints what falls short; exit 1 then.
set -uo pipefail
cd "$(dirname "$0")/../.." || exit 1
rc=0
bad() { printf '%s\n' "$*"; rc=1; }

mapfile -t all < <(git ls-files '*.c' '*.h')
mapfile -t source < <(git ls-files 'userspace/*.[ch]' 'cluster/*.[ch]' 'bpf/*.[ch]')

# Sizes: a file <= 800 lines, a line <= 100 columns, a function <= 70 lines; an opening comment says what for.
while read -r line; do bad "$line"; done < <(awk '
  FNR == 1 { if ($0 !~ /^\/\*/) print FILENAME ": does not open with what it is for"; start = 0 }
  length($0) > 100 { print FILENAME ":" FNR ": " length($0) " columns" }
  FNR == 801 { print FILENAME ": more than 800 lines" }
  /^[a-z_].*[a-z0-9_]\(/ || /^[a-z].*\)$/ { head = FNR; name = $0 }
  /^{$/ { start = FNR }
  /^}$/ { if (start && FNR - start - 1 > 70) print FILENAME ":" start ": function of " FNR - start - 1 " lines"; start = 0 }
' "${all[@]}")

if command -v clang-format >/dev/null; then
  out=$(clang-format --dry-run "${all[@]}" 2>&1 | grep -E 'warning:' | cut -d: -f1 | sort | uniq -c)
  [ -z "$out" ] || bad "clang-format: files and places:"$'\n'"$out"
else
  bad "clang-format is not installed (deploy/deps.sh)"
fi

# Each library stays in the folder that owns it, and each folder uses only those before it in tests/lint/rooms.py.
hit=$(grep -lE '#include <(uv|raft)\.h>' "${source[@]}" | grep -v '^cluster/' || true)
[ -z "$hit" ] || bad "only cluster/ knows libuv and libraft: $hit"
hit=$(grep -lE '#include <(bpf|xdp)/|skel\.h"' "${source[@]}" | grep -vE '^(bpf/|userspace/core/ingest/(xdp/(attach|prefilter)|udp/afxdp)\.c)' || true)
[ -z "$hit" ] || bad "only attach.c, prefilter.c and afxdp.c of ingest/ know libbpf and libxdp: $hit"
hit=$(grep -lE '#include <liburing\.h>' "${source[@]}" | grep -vE '^(cluster/disk/queue_uring|userspace/core/ingest/netio/netio_uring)\.c$' || true)
[ -z "$hit" ] || bad "only queue_uring.c and netio_uring.c know liburing: $hit"
hit=$(git grep -lE '\b(IO_ENGINE_[A-Z]+|io_engine_get|netio_(uring|epoll)_open)\b' -- userspace/core/ingest ':!userspace/core/ingest/netio' || true)
[ -z "$hit" ] || bad "in ingest/, only netio/ asks which engine runs: $hit"
hit=$(grep -lE '\bpthread_create\(' "${source[@]}" | grep -v '^userspace/common/base/thread/thread\.h$' || true)
[ -z "$hit" ] || bad "threads are started by base/thread/thread.h: $hit"
hit=$(git grep -lE '\b(query_answer|live_query_slice|fetch_one)\(' -- userspace/programs/daemon || true)
[ -z "$hit" ] || bad "a query goes from serve/ straight down to query/, not through the daemon: $hit"
tests/lint/rooms.py || rc=1

# At least 20 assertions per 1,000 lines in cluster/ and in the four folders below it. The aim for tests is one line per line of source.
for f in cluster "userspace/common/base userspace/common/config userspace/common/net userspace/common/telemetry"; do
  mapfile -t files < <(for folder in $f; do git ls-files "$folder/*.c"; done)
  lines=$(cat "${files[@]}" | wc -l)
  asserts=$(cat "${files[@]}" | grep -cE '\b(assert|static_assert)\(')
  [ $((asserts * 1000)) -ge $((lines * 20)) ] || bad "$f: $asserts assertions in $lines lines (wanted: 20 per 1,000)"
done
have=$(git ls-files 'tests/*.c' 'tests/*.h' 'tests/*.py' 'tests/*.sh' | xargs cat | wc -l)
want=$(cat "${source[@]}" | wc -l)
echo "tidy: $have lines of tests for $want lines of source"

# Pages and comments name only files and headings that exist.
tests/lint/paths.py || rc=1

# No decision searches one of our sentences.
tests/lint/sentences.py || rc=1

# Habits.
hit=$(grep -nE '\b(TODO|FIXME)\b' "${all[@]}" || true)
[ -z "$hit" ] || bad "unfinished:"$'\n'"$hit"
hit=$(grep -nE '\b(strcat|sprintf|gets|strtok)\(' "${source[@]}" || true)
[ -z "$hit" ] || bad "unbounded string functions:"$'\n'"$hit"
hit=$(git grep -nE '\b(faccessat|statx|close_range|closefrom)\(' -- userspace cluster ':!userspace/common/base/file.[ch]' ':!userspace/programs/doctor' || true)
[ -z "$hit" ] || bad "a sandbox may refuse these calls, so use those of base/file.h:"$'\n'"$hit"
hit=$(git grep -nE '\b(sleep|usleep)\(' -- 'tests/unit/*.c' 'tests/lib/*.c' || true)
[ -z "$hit" ] || bad "a sleep in place of a condition:"$'\n'"$hit"

[ $rc -eq 0 ] && echo "tidy: all well"
exit $rc
