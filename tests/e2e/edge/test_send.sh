#!/usr/bin/env bash
# test_send.sh - `sluice send` when not all goes well: a server that cannot take events now, runs that are
# interrupted, addresses that do not answer.
. "$(dirname "$0")/../rigs/lib.sh"

# --- a disk without room -----------------------------------------------------------------------------

configure ''
start_node
stop_node
configure 'log: { disk_free_bytes_min: 1024GiB }'
launch_node
answers() { sluice status --json >"$work/status" || [ -s "$work/status" ]; }
until_true "the node answers" answers
sluice send --generate 10 --retry 30 --address "$to" --json-summary >"$work/sent" 2>"$work/send_err" &
background=("$!")
until_true "the node's log names the full disk" grep -q '"event":"disk_full"' "$work/log"
kill -0 "${background[0]}" || fail "refused at once: $(cat "$work/sent" "$work/send_err")"
# Room again: the same events are taken by the next node on this port.
stop_node
configure ''
start_node
wait "${background[0]}" || fail "not accepted when there is room: $(cat "$work/sent" "$work/send_err")"
background=()
expect "$(json "$work/sent" accepted)" 10 "accepted when there is room"
exits 0 sluice ledger
stop_node
done_with "a full disk is named in the node's log, and events are sent again until there is room"

# --- interrupted -------------------------------------------------------------------------------------

configure ''
start_node
rows=20000
"$python" - $rows >"$work/day.csv" <<'PY'
import sys, time
now = time.time_ns()
print("type,source,id,timestamp,symbol,price,size,venue")
for i in range(int(sys.argv[1])):
    print("TRADE,day,d%d,%d,AAPL,187.50,%d,XNAS" % (i, now + i, i + 1))
PY
# begin ARGUMENT...: `sluice send` in the background.
begin() {
  "$bin/sluice" send --address "$to" --quiet --json-summary "$@" >"$work/sent" 2>"$work/send_err" 3>&- &
  background=("$!")
}
# A shell's background process ignores SIGINT until `sluice` itself handles it.
handles_signals() {
  local of=/proc/${background[0]}
  [ "$(cat "$of/comm")" = sluice ] && [ $((0x$(sed -n 's/^SigCgt:[[:space:]]*//p' "$of/status") & 2)) != 0 ]
}
# stopped SIGNAL WANTED: one signal is enough, and the exit says that there is more to send.
stopped() {
  local rc=0
  until_true "the sender handles signals" handles_signals
  kill -"$1" "${background[0]}"
  wait "${background[0]}" 2>/dev/null || rc=$?
  background=()
  expect "$rc" "$2" "exit code after SIG$1: $(cat "$work/send_err")"
}
stored() { [ "$(sluice tail --no-follow --from first --source day --json | wc -l)" -ge "$1" ]; }
line=2
for signal in 'INT 130' 'TERM 143' 'HUP 129'; do
  begin --csv "$work/day.csv" --from-line "$line" --rate 500 --batch 10
  until_true "some of the rows are stored" stored $((line + 100))
  # shellcheck disable=SC2086 # several words
  stopped $signal
  next=$(json "$work/sent" next_line)
  expect "$(json "$work/sent" interrupted)" true "interrupted, in the summary"
  grep -q "interrupted: $work/day.csv is done up to line $((next - 1)); to send the rest, add --from-line $next" "$work/send_err" ||
    fail "does not say how far it came: $(cat "$work/send_err")"
  [[ $next -gt $line && $next -lt $rows ]] || fail "from line $line to line $next"
  line=$next
done
exits 0 sluice send --csv "$work/day.csv" --from-line "$line" --address "$to" --json-summary --quiet
expect "$(json "$work/out" accepted)/$(json "$work/out" duplicates)" "$((rows + 2 - line))/0" "accepted/duplicates of the rest"
exits 0 sluice tail --no-follow --from first --source day --json
expect "$(wc -l <"$work/out")" $rows "rows in the log"
# Who knows nothing of that starts from the beginning, as ever.
exits 0 sluice send --csv "$work/day.csv" --address "$to" --json-summary --quiet
expect "$(json "$work/out" duplicates)" $rows "duplicates of a plain second start"
exits 4 sluice send --csv "$work/day.csv" --from-line 30000 --address "$to"
says "has no line 30000: its last event is on line $((rows + 1))"
done_with "an interrupted run says how far it came, and the next one sends the rest"

mkfifo "$work/idle"
exec 3<>"$work/idle"
connections() { sluice ledger --json >"$work/ledger.json" && json "$work/ledger.json" streams connections_accepted; }
before=$(connections)
connected() { [ "$(connections)" -gt "$before" ]; }
begin --json "$work/idle"
until_true "the sender is connected" connected
stopped INT 130
begin --csv "$work/idle"
opened() { handles_signals && find "/proc/${background[0]}/fd" -lname "$work/idle" | grep -q .; }
until_true "the sender waits for the header" opened
stopped INT 130
exec 3>&-
"$python" - "$bin/sluice" "$to" <<'PY' || fail "a terminal as input"
import os, pty, signal, subprocess, sys
master, slave = pty.openpty()
p = subprocess.Popen([sys.argv[1], "send", "--json", "-", "--address", sys.argv[2]], stdin=slave, stdout=subprocess.PIPE,
                     stderr=subprocess.STDOUT, start_new_session=True)
os.write(master, b'{"type":"TRADE"')  # a line that is not finished
p.send_signal(signal.SIGINT)
out = p.communicate(timeout=60)[0]
sys.exit("exit %d: %r" % (p.returncode, out) if p.returncode != -signal.SIGINT or b"line 1" in out else 0)
PY
begin --generate 0 --rate 1000 --run 77 --source hung
hung_stored() { sluice get 4d-5 --source hung; }
until_true "the sender is at work" hung_stored
kill -STOP "$node"
kill -TERM "${background[0]}"
wait "${background[0]}" || expect $? 1 "exit code when some have no receipt"
background=()
kill -CONT "$node"
rc=0
"$bin/sluice" send --generate 0 --rate 1000 --address "$to" --receipts-file - 2>"$work/send_err" | head -n 1 >/dev/null || rc=$?
expect "$(grep -c 'lacks receipts: Broken pipe' "$work/send_err")" 1 "words on a pipe that was closed"
done_with "one signal ends it: idle pipes, terminals, a server that hangs; so does a closed pipe"

# The input's time is not the server's: a feed that pauses has no slow receipts for it.
"$python" - "$bin/sluice" "$to" "$work/day.csv" <<'PY' || fail "latencies of a feed"
import json, subprocess, sys, time
rows = open(sys.argv[3]).read().replace(",day,", ",feed,").splitlines(True)
for rate in ([], ["--rate", "100000"]):
    begun = time.monotonic()
    p = subprocess.Popen([sys.argv[1], "send", "--csv", "-", "--address", sys.argv[2], "--json-summary", "--receipts-file", "-", "--quiet"]
                         + rate, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    busy = 0
    for row in (0, 1, 2):
        begun = time.monotonic()
        p.stdin.write("".join(rows[:2] if row == 0 else rows[row + 1:row + 2]).encode())
        p.stdin.flush()
        p.stdout.readline()
        busy = max(busy, time.monotonic() - begun)
        time.sleep(2 * busy)  # the pause itself is what is tried
    p.stdin.close()
    slowest = json.loads(p.stdout.read())["receipt_latency_us"]["max"] / 1e6
    if p.wait() != 0 or slowest > busy:
        sys.exit("%s: %f s, but every row had its receipt within %f s" % (rate, slowest, busy))
PY
exits 0 sluice ledger
stop_node
done_with "receipts of a feed that pauses are timed from when there was something to send"

# --- the wrong port ----------------------------------------------------------------------------------

exits 0 sluice cert create-ca --dir "$work/certs"
exits 0 sluice cert create-node --id 1 --host 127.0.0.1 --dir "$work/certs"
exits 0 sluice cert create-client --role producer --name feed --dir "$work/certs"
exits 0 sluice cert create-client --role admin --name alice --dir "$work/certs"
files_of() { printf -- '--ca %s/ca.crt --cert %s/%s.crt --key %s/%s.key' "$work/certs" "$work/certs" "$1" "$work/certs" "$1"; }
admin_port=$(free_port) peer_port=$(free_port)
rm -rf "$data"
ingest_more='  tcp: { tls: true }'
configure "tls: { ca: $work/certs/ca.crt, cert: $work/certs/node-1.crt, key: $work/certs/node-1.key }
peer: { listen: \"127.0.0.1:$peer_port\" }"
sed -i "s|^admin:|admin:\n  listen: \"127.0.0.1:$admin_port\"|" "$work/sluiced.yaml"
launch_node
until_true "the node answers" answers # it has no cluster, so its status exits with 1
# sends_to PORT WORDS CERTIFICATE...: `sluice send` ends, and says this.
sends_to() {
  # shellcheck disable=SC2046 # several words
  exits 3 sluice send --generate 1 --address "127.0.0.1:$1" --connect-timeout 60 $([ -z "$3" ] || files_of "$3")
  says "$2"
}
for who in '' producer-feed admin-alice; do
  sends_to "$admin_port" 'this is the port for administration \(admin.listen\); events go to ingest.port' "$who"
  sends_to "$peer_port" 'this is the port of the nodes among themselves \(peer.listen\)' "$who"
done
# shellcheck disable=SC2046 # several words
exits 4 sluice status --address "127.0.0.1:$peer_port" $(files_of admin-alice)
says 'this is the port of the nodes among themselves \(peer.listen\); commands go to admin.listen'
stop_node
rm -rf "$data"
sed -i '/^peer:/d' "$work/sluiced.yaml"
start_node
# shellcheck disable=SC2046 # several words
exits 4 sluice status --address "$to" $(files_of admin-alice)
says 'this is the port for events \(ingest.port\); commands go to admin.listen'
sends_to "$port" 'takes connections over TLS alone' ''
stop_node
rm -rf "$data"
ingest_more=
configure "peer: { listen: \"127.0.0.1:$peer_port\" }"
launch_node
until_true "the node answers" answers
sends_to "$peer_port" 'this is the port of the nodes among themselves \(peer.listen\)' ''
# This node waits for a cluster: it takes connections, and does not answer on them.
exits 3 sluice send --generate 1 --address "$to" --connect-timeout 1
says "cannot connect: $to: no answer in 1 s"
stop_node
done_with "a port that is not for events, or not for commands, says which one it is"
