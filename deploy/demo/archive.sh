#!/usr/bin/env bash
# archive.sh - a part of demo.sh: a node of its own packs its log, archives it to a directory, frees its
# disk, and still finds an event that has left it.
#
#   archive.sh BIN_DIR WORK_DIR ADDRESS:PORT
set -euo pipefail

bin=$1 work=$2/archive address=$3 events=50000
# shellcheck source=deploy/demo/lib.sh
. "$(dirname "$0")/lib.sh"
mkdir "$work"
cat >"$work/sluiced.yaml" <<YAML
data: {dir: $work/data}
ingest: {address: [${address%:*}], port: ${address##*:}}
log: {segment_bytes: 4MiB}
YAML
figure() { sluice archive status --json >"$work/tiers.json" || true; number "$work/tiers.json" "$@"; }
on_disk() { echo $(($(figure segmentBytes) + $(figure packBytes))); }
per_event() { awk -v n="$1" -v e=$events 'BEGIN { printf "%.1f", n / e }'; }
one_event() { sluice query --where '{"id": ["1-4711"]}'; }
stop_node() { kill -TERM "$node"; wait "$node" || oops "sluiced ended with $?"; rm "$work/status"; }

section "$events events move to an archive, and leave the node's disk"
start_node
sluice send --generate $events --batch 10 --run 1 --source demo-old --address "$address" --quiet >/dev/null ||
  fatal "the events cannot be sent"
in_log=$(on_disk)
one_event >"$work/before" || oops "the event is not found"
sluice status --json >"$work/status.json"
last=$(number "$work/status.json" commitIndex)
stop_node

echo "archive: {url: $work/bucket, local_days: 0, delay_s_max: 1}" >>"$work/sluiced.yaml"
start_node
sluice wait --for archived >/dev/null || oops "the events are not archived"
for _ in $(seq 600); do # the node then frees its disk of them
  [ "$(figure firstLocalIndex)" -le "$last" ] || break
  sleep 0.1
done
[ "$(figure firstLocalIndex)" -gt "$last" ] || oops "the events have not left the log"
echo "  An event took $(per_event "$in_log") bytes. Now it takes $(per_event "$(figure bucket bytes)") in the archive," \
  "and $(per_event "$(cat "$work"/data/log/*.stub | wc -c)") on the node."
sluice archive verify >"$work/verify" || oops "the archive is damaged: $(cat "$work/verify")"
one_event >"$work/after" || oops "the query has failed"
{ [ -s "$work/after" ] && cmp -s "$work/before" "$work/after"; } || oops "the event is gone, or has changed"
[ $wrong != 0 ] || echo "  sluice query still finds an archived event, unchanged."
stop_node
exit $wrong
