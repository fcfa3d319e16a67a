#!/usr/bin/env bash
# sockets.sh - the second part of demo.sh where there is no XDP: a node on loopback gets a million events,
# and hostile datagrams of every kind. Its ledgers and its log must match what was sent.
#
#   sockets.sh BIN_DIR WORK_DIR PORT
set -euo pipefail

bin=$1 work=$2 port=$3
# shellcheck source=deploy/demo/lib.sh
. "$(dirname "$0")/lib.sh"
hostile_each=200 hostile_rate=2500
dropped_type=100 # the settings name it and drop it

cat >"$work/sluiced.yaml" <<YAML
data:
  dir: $work/data
ingest:
  address: [127.0.0.1]
  port: $port
  udp:
    allow: [127.0.0.1/32]   # so 127.0.0.2 is a stranger
    buffers: 16384          # seconds of these datagrams, for disks that pause
YAML

start_node
sluice config set type.unwanted $dropped_type >/dev/null || fatal "a type cannot be named"
sluice config set admit.unwanted drop >/dev/null || fatal "a type cannot be dropped"

section "$udp_events events arrive over UDP and $tcp_events over TCP, with hostile datagrams between them"
sender=("${tied[@]}")
start_wanted "127.0.0.1:$port"
"${tied[@]}" "$python" "$here/hostile.py" --to "127.0.0.1:$port" --each $hostile_each --rate $hostile_rate \
  --denied-from 127.0.0.2 --dropped-type $dropped_type >"$work/hostile.json" &
hostile=$!
finish_wanted
wait "$hostile" || oops "hostile.py did not end well"

sent_datagrams=$(number "$work/udp.json" batches)
wait_for_datagrams $((sent_datagrams + $(number "$work/hostile.json" sent)))
say_goodput

section "The ledger and the log are compared with what was sent"
sluice ledger >/dev/null || oops "a ledger does not balance"
"$python" "$here/check.py" ledger --datagrams "$sent_datagrams" --events $((udp_events + tcp_events)) \
  --hostile "$work/hostile.json" <"$work/ledger.json" || wrong=1
check_events 1:demo-udp:$udp_events 2:demo-tcp:$tcp_events

market_day "127.0.0.1:$port"
stop_and_verify $((udp_events + tcp_events + market_events))
exit $wrong
