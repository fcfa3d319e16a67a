#!/usr/bin/env bash
# databases.sh - the index beside databases, with the same trades and the same questions: `make bench-peers`, or
# `tests/bench/databases.sh [DIR]` (default build/release).
#
# One after the other takes in a day of trades, and is asked from an open connection (tests/lib/questions.h), with
# everything in memory. Each is set up as fits the questions best, listens on a socket in a directory or on loopback,
# and is stopped and removed at the end.
#
# stdout: `bench query_... VALUE ms` of ours, `peer PROGRAM query_... VALUE ms`, and `ratio NAME OURS/THEIRS` of the
# medians. Versions go to stderr.
# DATABASES: which (default: all that are installed). SLUICE_BENCH_EVENTS: how many trades (default 5 million).
# SLUICE_BENCH_DIR as in run.sh. DuckDB is left out: Debian has no package of it.
set -uo pipefail
cd "$(dirname "$0")/../.." || exit 1
# shellcheck source=tests/bench/clickhouse.sh
. tests/bench/clickhouse.sh
build=${1:-build/release}
export SLUICE_BENCH_EVENTS=${SLUICE_BENCH_EVENTS:-5000000}
dir=$(mktemp -d "${SLUICE_BENCH_DIR:-/tmp}/sluice-databases-XXXXXX") || exit 1
export SLUICE_BENCH_DIR=$dir
postgres=$(printf '%s\n' /usr/lib/postgresql/*/bin | sort -V | tail -n 1)
server=

stop() { # the server at hand, whose data goes, too
  [ -z "$server" ] || { kill -INT "$server"; wait "$server"; } 2>/dev/null
  server=
  rm -rf "$dir/data"
}
trap 'stop; rm -rf "$dir"' EXIT
trap 'exit 130' INT TERM HUP

# until_ready COMMAND...: the server answers, or has ended
until_ready() {
  until "$@" >/dev/null 2>&1; do
    kill -0 "$server" 2>/dev/null || { tail -n 5 "$dir/log" >&2; return 1; }
    sleep 0.1
  done
}

# PostgreSQL refuses to run as root.
as=()
[ "$(id -u)" != 0 ] || as=(setpriv --reuid=postgres --regid=postgres --clear-groups)

run_postgres() {
  mkdir -m 700 "$dir/data"
  if [ ${#as[@]} -gt 0 ]; then chown postgres: "$dir/data" && chmod 711 "$dir"; fi
  "${as[@]}" "$postgres/initdb" -D "$dir/data" -U bench -A trust -E UTF8 --locale=C >"$dir/log" 2>&1 ||
    { tail -n 5 "$dir/log" >&2; return 1; }
  "${as[@]}" "$postgres/postgres" -D "$dir/data" -c listen_addresses= -c unix_socket_directories="$dir/data" \
    -c shared_buffers=2GB -c max_wal_size=8GB -c maintenance_work_mem=512MB >"$dir/log" 2>&1 &
  server=$!
  until_ready "$postgres/pg_isready" -h "$dir/data" -U bench -d postgres || return 1
  "$build/databases/postgres" "host=$dir/data user=bench dbname=postgres" "$SLUICE_BENCH_EVENTS"
}

run_sqlite() {
  mkdir "$dir/data"
  "$build/databases/sqlite" "$dir/data/trades" "$SLUICE_BENCH_EVENTS"
}

run_clickhouse() {
  local port
  read -r port < <(python3 -c '
import socket
s = socket.socket()
s.bind(("127.0.0.1", 0))
print(s.getsockname()[1])')
  clickhouse_start "$dir/data" "$port" "$dir/log"
  server=$!
  # shellcheck disable=SC2016 # the inner shell's
  until_ready bash -c 'exec 3<>/dev/tcp/127.0.0.1/"$1"' - "$port" || return 1
  "$build/databases/clickhouse" "$port" "$SLUICE_BENCH_EVENTS"
}

if [ -z "${DATABASES-}" ]; then
  DATABASES=sqlite
  [ ! -x "$postgres/postgres" ] || DATABASES+=" postgres"
  ! command -v clickhouse-server >/dev/null || DATABASES+=" clickhouse"
fi
echo "machine $(nproc) cores, kernel $(uname -r), $(df --output=source,fstype "$dir" | awk 'NR == 2 { print $2 " on " $1 }')"
rc=0
echo "# Sluice" >&2
"$build/bench/bench_query" >"$dir/ours" || rc=1
grep query_ "$dir/ours"
for program in $DATABASES; do
  "run_$program" >"$dir/theirs" || { echo "# $program: a run that does not count" >&2; rc=1; }
  stop
  cat "$dir/theirs"
  awk '
    FNR == NR { ours[$2] = $3; next }
    /_p50 / && $4 > 0 { printf "ratio %s_%s %.3f\n", $3, $2, ours[$3] / $4 }' "$dir/ours" "$dir/theirs"
done
exit $rc
