#!/usr/bin/env bash
# feed.sh - a part of demo.sh: a node of its own collects from the tests' made-up exchange, which
# cuts the connection and trades on.
#
#   feed.sh BIN_DIR WORK_DIR ADDRESS:PORT
set -euo pipefail

bin=$1 work=$2/feed address=$3
# shellcheck source=deploy/demo/lib.sh
. "$(dirname "$0")/lib.sh"
mkdir "$work"
echo "{data: {dir: $work/data}, ingest: {address: [${address%:*}], port: ${address##*:}}}" >"$work/sluiced.yaml"

section "A mock exchange cuts its connection, so sluice collect misses 20 of 100 trades"
start_node
no_proxy='*' PYTHONPATH=$here/../../tests/e2e/rigs "${tied[@]}" "$python" -B -c 'import signal, subprocess, sys
from exchange_rig import Exchange
with Exchange("binance") as x, subprocess.Popen(sys.argv[1:] + x.words("trades")) as collector:
    signal.signal(signal.SIGTERM, lambda *_: collector.terminate())
    for n in range(100):
        if n == 40:
            x.drop()
        x.wait_subscribed("trades", 1 if n < 60 else 2)
        x.trade(times=0 if 40 <= n < 60 else 1)' \
  "${tied[@]}" "$bin/sluice" collect --address "$address" --state "$work/spool" >"$work/said" 2>&1 &
feed=$!
stored() { sluice tail --from first --no-follow --source binance --json | wc -l; }
until [ "$(stored)" -ge 100 ] && sluice gaps >/dev/null; do
  [ $SECONDS -lt 60 ] || fatal "the missed trades are not fetched: $(cat "$work/said")"
  sleep 0.1
done
sluice status | grep -E '^feed|binance' >/dev/null || oops "the status lacks the feed"
echo "  The collector has fetched the missed trades: the log has $(stored), and $(sluice gaps)."
[ "$(stored)" = 100 ] || oops "a trade is stored twice"
for p in "$feed" "$node"; do
  kill -TERM "$p"
  wait "$p" || oops "a process ended with $?"
done
exit $wrong
