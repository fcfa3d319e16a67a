#!/usr/bin/env bash
# peers.sh - a cluster of three beside those of others, under the same load: `make bench-peers`, or
# `tests/bench/peers.sh [DIR]` (default build/release).
#
# In every round, each program runs once, anew each time, on this machine, on loopback, with its
# data on the same disk, and the client (tests/bench/peers/) beside it, as fast as we could make it
# for each. Every other round has the reverse order. Events have 128 bytes.
#
#   single   one event a message, CONNECTIONS x WINDOW messages in flight: events/s
#   batch    200 events a message (for others: one message, or one value, of as many bytes), CONNECTIONS
#            x BATCH_WINDOW in flight: events/s. Sluice takes a batch apart: each event is checked, hashed and
#            looked up by its id. To the others it is one run of bytes with one acknowledgement.
#            Only nats-ids gets each event as a message of its own.
#   latency  one event a message, an open loop on one connection, at half of the rate that the
#            other one reaches with single events: p50 and p99 from when due to the answer, us
#
# A rate is that of the burst, which is the beginning of a run, or the sustained one of the whole run. For
# Sluice, that counts until its index, tree and merges have caught up (tests/lib/measure.h), and for the others
# until the last answer. So does the CPU time for an event at the busiest server.
#
# What an answer says, and so what is compared:
#   sluice     the event is on the disks (O_DSYNC) of two of three nodes, deduplicated by its id, checked, in
#              one hash chain
#   nats       JetStream, a stream with three replicas and file storage, as shipped: two of three servers
#              have written it to a file, which is synced later (every two minutes). Power lost at two
#              of them loses what was acknowledged. Not deduplicated.
#   nats-sync  the same with `sync_interval: always`, so written means on the disk: what Sluice promises.
#              It needs NATS 2.10 or later. A server in build/nats/bin (fetch_nats.sh) goes before the system's.
#   nats-ids   nats-sync with the job of Sluice: a message for each event, with an id and its symbol's subject,
#              sent by fast batch publishing. It needs NATS 2.14 or later, and runs only in the part `batch`.
#   etcd       a put is in the log of two of three members, and synced. Puts of new keys, over gRPC; the key
#              space it keeps besides is what it is for, and part of its cost.
#   valkey     XADD to a stream, and WAITAOF: the entry is in the synced files (appendfsync always) of the
#              primary and of one of two replicas. Not deduplicated. Its files are never rewritten, and
#              its messages in flight are spread over 64 connections, which it takes faster.
#
# A run counts only if all that was acknowledged is there: of ours in the logs of all three, verified on
# disk, with one chain; of a stream, the number of its messages and all replicas current; of etcd, the
# number of keys and one hash at all members; of Valkey, the number of entries that each has added. Otherwise
# this ends with 1.
#
# stdout, for each round: `peer PROGRAM NAME VALUE UNIT`, also for sluice and for three bare writers, and
# `ratio NAME_PROGRAM OURS/THEIRS`. PEERS: which (default: all that are installed). PEERS_PARTS ("single batch
# latency"). SLUICE_BENCH_PAIRS (5 rounds), SLUICE_BENCH_SUSTAINED_S (30 seconds for a rate), SLUICE_BENCH_BURST_S
# (its first 3), SLUICE_BENCH_LATENCY_S (30 seconds for a latency, in all rounds together). SLUICE_BENCH_DIR as
# in run.sh. PEERS_OPAQUE and PEERS_IDS: "CONNECTIONS WINDOW" of NATS with batches, to look for faster settings.
set -uo pipefail
cd "$(dirname "$0")/../.." || exit 1
build=${1:-${SLUICE_BIN:-build/release}}
pairs=${SLUICE_BENCH_PAIRS:-5} burst_s=${SLUICE_BENCH_BURST_S:-3} parts=${PEERS_PARTS:-single batch latency}
sustained_s=${SLUICE_BENCH_SUSTAINED_S:-30}
latency_s=$(((${SLUICE_BENCH_LATENCY_S:-30} + pairs - 1) / pairs))
connections=4 window=1024 batch=200 batch_window=64 latency_window=8192
# The connections and the window with which NATS gets batches. With ids, its servers' CPU time is the limit, and
# more messages in flight only delay the answers.
declare -A fastest=([nats]=${PEERS_OPAQUE:-4 64} [nats-sync]=${PEERS_OPAQUE:-4 64} [nats-ids]=${PEERS_IDS:-1 32})
PATH=$PWD/build/nats/bin:$PATH:/usr/sbin:/sbin:$PWD/build/valkey/bin
export SLUICE_BIN=$build
dir=$(mktemp -d "${SLUICE_BENCH_DIR:-/tmp}/sluice-peers-XXXXXX") || exit 1
export SLUICE_BENCH_DIR=$dir
servers=()
declare -A line # of each program's last run

servers_end() {
  [ ${#servers[@]} -eq 0 ] || { kill -KILL "${servers[@]}"; wait "${servers[@]}"; } 2>/dev/null
  servers=()
  rm -rf "$dir/data" "$dir"/log?
}
trap 'servers_end; rm -rf "$dir"' EXIT
trap 'exit 130' INT TERM HUP

# Six ports that nobody has now: the clients', then the servers' own.
ports() {
  python3 -c '
import socket
s = [socket.socket() for _ in range(6)]
for x in s: x.bind(("127.0.0.1", 0))
print(*[x.getsockname()[1] for x in s])'
}

nats_start() {
  local i routes sync=
  [ "$program" = nats ] || sync=", sync_interval: always"
  routes="\"nats://127.0.0.1:${p[3]}\", \"nats://127.0.0.1:${p[4]}\", \"nats://127.0.0.1:${p[5]}\""
  for i in 0 1 2; do
    cat >"$dir/nats$i.conf" <<END
server_name: "${p[i]}"
listen: "127.0.0.1:${p[i]}"
jetstream { store_dir: "$dir/data/$i"$sync }
cluster { name: bench, listen: "127.0.0.1:${p[i + 3]}", routes: [ $routes ] }
END
    nats-server -c "$dir/nats$i.conf" >"$dir/log$i" 2>&1 &
    servers+=($!)
  done
}

etcd_start() {
  local i
  for i in 0 1 2; do
    etcd --name "m$i" --data-dir "$dir/data/$i" --quota-backend-bytes $((8 << 30)) \
      --listen-client-urls "http://127.0.0.1:${p[i]}" --advertise-client-urls "http://127.0.0.1:${p[i]}" \
      --listen-peer-urls "http://127.0.0.1:${p[i + 3]}" --initial-advertise-peer-urls "http://127.0.0.1:${p[i + 3]}" \
      --initial-cluster "m0=http://127.0.0.1:${p[3]},m1=http://127.0.0.1:${p[4]},m2=http://127.0.0.1:${p[5]}" \
      >"$dir/log$i" 2>&1 &
    servers+=($!)
  done
}

valkey_start() {
  local i follows=()
  for i in 0 1 2; do
    mkdir "$dir/data/$i"
    valkey-server --bind 127.0.0.1 --port "${p[i]}" --dir "$dir/data/$i" --save "" --appendonly yes \
      --appendfsync always --auto-aof-rewrite-percentage 0 --repl-diskless-sync-delay 0 \
      --client-output-buffer-limit "replica 0 0 0" "${follows[@]}" >"$dir/log$i" 2>&1 &
    servers+=($!)
    follows=(--replicaof 127.0.0.1 "${p[0]}")
  done
}

# run PROGRAM MODE CONNECTIONS WINDOW EVENTS SECONDS [PER_S]: sets line[PROGRAM], which is empty after a failure
run() {
  local program=$1 client=${1%-*} ids=0 p code load=("$3" "$4")
  [ "$program" != nats-ids ] || ids=1
  [ "$5" = 1 ] || read -ra load <<<"${fastest[$program]-$3 $4}"
  # Up to one new cluster of NATS 2.10 in six never admits its third server, and finds "no suitable peers" for the
  # stream. Waiting does not help. Its client exits with 75 before it has measured anything, and the servers restart.
  for _ in {1..10}; do
    servers_end
    sync # the disk may still be freeing the files of the previous run
    read -ra p < <(ports)
    mkdir -p "$dir/data"
    [ "$client" = sluice ] || "${client}_start"
    PEERS_SERVERS=${servers[*]} PEERS_NATS_IDS=$ids \
      "$build/peers/$client" "$2" "${p[@]:0:3}" "${load[@]}" "${@:5}" >"$dir/line"
    code=$?
    [ $code = 75 ] || break
  done
  if [ $code = 0 ]; then
    line[$program]=$(<"$dir/line")
    echo "# $program $2, $5 in a message: ${line[$program]} (burst, messages, p50 us, p99 us, sustained, CPU us)" >&2
  else
    line[$program]='' rc=1
    echo "# $program: a run that does not count" >&2
    [ ! -e "$dir/log0" ] || tail -n 3 "$dir"/log? >&2
  fi
  servers_end
}

# round NUMBER "PROGRAMS" ARGUMENTS...
round() {
  local program order=
  for program in $2; do
    if (($1 % 2)); then order="$program $order"; else order+=" $program"; fi
  done
  for program in $order; do run "$program" "${@:3}"; done
}

# figure PROGRAM COLUMN NAME UNIT
figure() { awk -v p="$1" -v c="$2" -v n="$3" -v u="$4" 'NF { print "peer", p, n, $c, u }' <<<"${line[$1]}"; }

# ratio PROGRAM COLUMN NAME
ratio() {
  printf '%s\n' "${line[sluice]}" "${line[$1]}" | awk -v c="$2" -v n="$3_${1//-/_}" '
    NR == 1 { ours = $c }
    NR == 2 && ours > 0 && $c > 0 { printf "ratio %s %.3f\n", n, ours / $c }'
}

# rates single|batch WINDOW EVENTS "PROGRAMS"
rates() {
  local i program name=events_per_s_$1
  echo "note A load lasts $sustained_s s, and its first $burst_s s are the burst."
  for ((i = 0; i < pairs; i++)); do
    round $i "sluice $4" rate $connections "$2" "$3" "$sustained_s"
    line[bare]=${line[sluice]}
    figure bare 7 "$name" events/s
    for program in sluice $4; do
      figure "$program" 1 "$name" events/s
      figure "$program" 5 "${name}_sustained" events/s
      figure "$program" 6 "cpu_us_$1" us
    done
    for program in $4; do
      ratio "$program" 1 "$name"
      ratio "$program" 5 "${name}_sustained"
      ratio "$program" 6 "cpu_us_$1"
    done
  done
}

# latencies PROGRAM
latencies() {
  local i per_s
  run "$1" rate $connections $window 1 "$burst_s"
  [ -n "${line[$1]}" ] || return
  per_s=$(awk '{ print int($5 / 2) }' <<<"${line[$1]}")
  echo "peer $1 latency_rate $per_s events/s"
  for ((i = 0; i < pairs; i++)); do
    round $i "sluice $1" latency 1 $latency_window 1 $latency_s "$per_s"
    figure sluice 3 "latency_us_p50_beside_${1//-/_}" us
    figure sluice 4 "latency_us_p99_beside_${1//-/_}" us
    figure "$1" 3 latency_us_p50 us
    figure "$1" 4 latency_us_p99 us
    ratio "$1" 3 latency_us_p50
    ratio "$1" 4 latency_us_p99
  done
}

nats_can_sync() {
  echo 'jetstream { sync_interval: always }' >"$dir/sync.conf"
  nats-server -t -c "$dir/sync.conf" >/dev/null 2>&1
}

nats_version() { nats-server -v 2>/dev/null | sed 's/.* v//'; }

nats_has_fast_batches() { printf '%s\n' 2.14 "$(nats_version)" | sort -C -V; }

if [ -z "${PEERS-}" ]; then
  PEERS=
  command -v nats-server >/dev/null && PEERS+=" nats"
  nats_can_sync && PEERS+=" nats-sync"
  nats_has_fast_batches && PEERS+=" nats-ids"
  command -v etcd >/dev/null && PEERS+=" etcd"
  command -v valkey-server >/dev/null && PEERS+=" valkey"
fi
[ -n "$PEERS" ] || { echo "peers: none is installed: deploy/deps.sh peers" >&2; exit 1; }
[[ $PEERS != *nats-sync* ]] || nats_can_sync || { echo "peers: nats-sync needs NATS 2.10 or later" >&2; exit 1; }
[[ $PEERS != *nats-ids* ]] || nats_has_fast_batches ||
  { echo "peers: nats-ids needs NATS 2.14 or later: tests/bench/fetch_nats.sh" >&2; exit 1; }
echo "machine $(nproc) cores, kernel $(uname -r), $(df --output=source,fstype "$dir" | awk 'NR == 2 { print $2 " on " $1 }')"
[[ $PEERS != *nats* ]] || echo "note NATS has version $(nats_version)."
rc=0
[[ $parts != *single* ]] || rates single $window 1 "${PEERS//nats-ids/}"
[[ $parts != *batch* ]] || rates batch $batch_window $batch "$PEERS"
[[ $parts != *latency* ]] || for other in ${PEERS//nats-ids/}; do latencies "$other"; done
exit $rc
