#!/usr/bin/env bash
# proof.sh - a part of demo.sh: a node of its own proves one trade. The proof is checked after the node
# has stopped, and a copy with another symbol is refused.
#
#   proof.sh BIN_DIR WORK_DIR ADDRESS:PORT
set -euo pipefail

bin=$1 work=$2/proof address=$3
# shellcheck source=deploy/demo/lib.sh
. "$(dirname "$0")/lib.sh"
mkdir "$work"
cat >"$work/sluiced.yaml" <<YAML
data: {dir: $work/data}
ingest: {address: [${address%:*}], port: ${address##*:}}
audit: {sign_interval_s: 1}
YAML

section "A proof that one trade is in the log, for somebody who has only the public key"
start_node
printf 'timestamp,type,source,id,symbol,price,size\n%s000000000,TRADE,desk,T-1,ACME~,187.50,100\n' "$EPOCHSECONDS" \
  >"$work/trade.csv"
{ sluice send --generate 50000 --run 1 --source demo-other --address "$address" --quiet &&
  sluice send --csv "$work/trade.csv" --address "$address" --quiet; } >/dev/null || fatal "the events cannot be sent"
sluice audit prove T-1 --source desk -o "$work/true.proof" || fatal "there is no proof"
sluice audit keys >"$work/keys" || fatal "there is no key"
kill -TERM "$node"
wait "$node" || oops "sluiced ended with $?"

sluice audit check "$work/true.proof" --key "$work/keys" >"$work/finding" ||
  fatal "the proof is refused: $(cat "$work/finding")"
echo "  The node has stopped, and sluice audit check accepts the proof of $(wc -c <"$work/true.proof") bytes."
forged=$(sed -n 's/^extra //p' "$work/true.proof" | base64 -d | LC_ALL=C sed 's/ACME/EVIL/' | base64 -w 0)
sed "s|^extra .*|extra $forged|" "$work/true.proof" >"$work/false.proof"
! sluice audit check "$work/false.proof" --key "$work/keys" >"$work/finding" || oops "the copy is accepted"
grep -q '^altered' "$work/finding" || oops "the change is not named: $(cat "$work/finding")"
[ $wrong != 0 ] || echo "  It refuses a copy in which the symbol ACME~ was changed to EVIL~."
exit $wrong
