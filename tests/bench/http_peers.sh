#!/usr/bin/env bash
# http_peers.sh - POST /ingest beside the HTTP ports of databases, with the same trades from the same client
# (tests/lib/http_load.h): `make bench-peers`, or `tests/bench/http_peers.sh [DIR]` (default build/release).
#
# One server runs at a time, anew for each run, on loopback, with its data on the same disk. Each figure is the median
# of its rounds, in events a second.
#
#   batch    500 events in each request, 8 connections
#   single   one event in each request, 64 connections
#
# An answer means, and so this compares:
#   sluice      the events are on the disk (O_DSYNC), checked and deduplicated by their ids. Each request has a JSON Web
#               Token.
#   influxdb    the points are in its write-ahead log, which is synced. It gets its own, shorter line protocol.
#   clickhouse  the rows are in a new part of a MergeTree table, which is not synced. It gets the same JSON as Sluice.
#
# A run counts only if the server then has as many events as it has answered. Otherwise this ends with 1.
#
# stdout: `peer PROGRAM NAME VALUE UNIT`, and `ratio NAME OURS/THEIRS`.
# HTTP_PEERS: which (default: both). PEERS_PAIRS (3) rounds of PEERS_S (3) seconds. SLUICE_BENCH_DIR as in run.sh.
set -uo pipefail
cd "$(dirname "$0")/../.." || exit 1
# shellcheck source=tests/bench/clickhouse.sh
. tests/bench/clickhouse.sh
build=${1:-build/release}
rounds=${PEERS_PAIRS:-3} seconds=${PEERS_S:-3} peers=${HTTP_PEERS:-influxdb clickhouse}
dir=$(mktemp -d "${SLUICE_BENCH_DIR:-/tmp}/sluice-http-peers-XXXXXX") || exit 1
export SLUICE_BIN=$build SLUICE_BENCH_DIR=$dir
server='' port=0

stop() {
  [ -z "$server" ] || { kill -KILL "$server"; wait "$server"; } 2>/dev/null
  server=
  rm -rf "$dir/data"
}
trap 'stop; rm -rf "$dir"' EXIT
trap 'exit 130' INT TERM HUP

free_port() { python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])'; }
ask() { curl -sS --fail --noproxy '*' "http://127.0.0.1:$port$1" "${@:2}"; }

until_ready() {
  until ask /ping >/dev/null 2>&1; do
    kill -0 "$server" 2>/dev/null || { tail -n 5 "$dir/log" >&2; return 1; }
    sleep 0.1
  done
}

influxdb_open() {
  cat >"$dir/influxdb.conf" <<END
reporting-enabled = false
bind-address = "127.0.0.1:$(free_port)"
[meta]
dir = "$dir/data/meta"
[data]
dir = "$dir/data/data"
wal-dir = "$dir/data/wal"
wal-fsync-delay = "0s"
cache-max-memory-size = "4g"
[monitor]
store-enabled = false
[http]
bind-address = "127.0.0.1:$port"
log-enabled = false
END
  influxd -config "$dir/influxdb.conf" >"$dir/log" 2>&1 &
  server=$!
  until_ready && ask /query --data-urlencode 'q=CREATE DATABASE bench' >/dev/null
}

influxdb_count() {
  ask '/query?db=bench' -H 'Accept: application/csv' --data-urlencode 'q=SELECT count(size) FROM trades' |
    awk -F, 'NR == 2 { print $NF }'
}

clickhouse_open() {
  clickhouse_start "$dir/data" "$port" "$dir/log"
  server=$!
  until_ready && ask / -d 'CREATE DATABASE bench' &&
    ask / -d 'CREATE TABLE bench.trades (type String, source String, id String, timestamp UInt64, symbol String,
      price Float64, size UInt32, venue String) ENGINE = MergeTree PARTITION BY intDiv(timestamp, 86400000000000)
      ORDER BY (symbol, timestamp)'
}

clickhouse_count() { ask / -d 'SELECT count() FROM bench.trades'; }

# run PROGRAM PART CONNECTIONS EVENTS: adds the events a second to the file PROGRAM.PART
run() {
  local per_s answered stored
  port=$(free_port)
  [ "$1" = sluice ] || "$1_open" || return 1
  read -r per_s answered < <("$build/peers/http" "$1" "$port" "$3" "$4" "$seconds") || return 1
  if [ "$1" != sluice ]; then
    stored=$("$1_count")
    [ "$stored" = "$answered" ] || { echo "# $1 has answered $answered events, and has $stored" >&2; return 1; }
  fi
  echo "# $1, $2: $per_s events/s" >&2
  echo "$per_s" >>"$dir/$1.$2"
}

median() { sort -g "$1" | awk '{ v[NR] = $1 } END { print v[int((NR + 1) / 2)] }'; }

compare() { # compare PART CONNECTIONS EVENTS
  local i program ours theirs
  for ((i = 0; i < rounds; i++)); do
    for program in sluice $peers; do
      run "$program" "$@" || { echo "# $program: a run that does not count" >&2; rc=1; }
      stop
    done
  done
  [ -s "$dir/sluice.$1" ] || return
  ours=$(median "$dir/sluice.$1")
  echo "peer sluice http_events_per_s_$1 $ours events/s"
  for program in $peers; do
    [ -s "$dir/$program.$1" ] || continue
    theirs=$(median "$dir/$program.$1")
    echo "peer $program http_events_per_s_$1 $theirs events/s"
    awk -v a="$ours" -v b="$theirs" -v n="http_events_per_s_$1_$program" 'BEGIN { if (b > 0) printf "ratio %s %.2f\n", n, a / b }'
  done
}

echo "machine $(nproc) cores, kernel $(uname -r), $(df --output=source,fstype "$dir" | awk 'NR == 2 { print $2 " on " $1 }')"
rc=0
compare batch 8 500
compare single 64 1
exit $rc
