#!/usr/bin/env bash
# demo.sh - shows Sluice at work, and checks every step. `make demo` builds and runs it.
#
#   demo.sh BIN_DIR
#
#   part 1  regions.py                      six nodes in two regions, one of which is lost and recovered
#   part 2  xdp.sh, or else sockets.sh      one node gets a million events amid hostile traffic
#   part 3  archive.sh, proof.sh, feed.sh   an archive, a proof and a live feed
#
# With root's capabilities, the first two parts have private networks and XDP. Otherwise they run on
# loopback. Both add rows to $work/table, which ends the output. All files are in a temporary directory,
# which is gone at the end, even after `kill -9` of this script. DEMO_KEEP=1 starts the six nodes again
# at the end, and prints the addresses of their pages. Exit 0 only if every check of every part passes.
set -euo pipefail

bin=$(cd "${1:?usage: demo.sh BIN_DIR}" && pwd)
work=$(mktemp -d "${TMPDIR:-/tmp}/sluice-demo.XXXXXX")
# shellcheck source=deploy/demo/lib.sh
. "$(dirname "$0")/lib.sh"

# Who waits there has all of us holding the other end of the pipe: when nobody does any more, however
# that came about, the directory goes.
# shellcheck disable=SC2016,SC2034 # the inner shell's "$1"; $alive only has to stay open
exec {alive}> >(exec setsid bash -c 'trap "" INT TERM HUP; cat; rm -rf -- "$1"' - "$work" >/dev/null 2>&1)

pids=()
clean_up() {
  exec 2>/dev/null # the shell has a word to say on each that is killed
  for p in "${pids[@]}"; do kill -9 "$p" || true; done
  rm -rf "$work" || true
}
trap clean_up EXIT
trap 'exit 130' INT TERM

# The first of three ports in a row that TCP and UDP have free on loopback.
free_ports() {
  "$python" -c 'import random, socket
while True:
    first = random.randrange(10000, 32000)
    try:
        for port in range(first, first + 3):
            for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
                with socket.socket(socket.AF_INET, kind) as s:
                    s.bind(("127.0.0.1", port))
    except OSError:
        continue
    print(first)
    break'
}

# part COMMAND...: runs in the background, because the shell takes signals only while it is in `wait`.
part() {
  local rc=0
  "${tied[@]}" "$@" </dev/null &
  pids=($!)
  wait $! || rc=$?
  pids=()
  return $rc
}
failed() { printf '\nThe demo has FAILED: see above.\n'; exit 1; }

# Network, mounts and processes of its own: all of that ends with its first process.
apart=(unshare --net --mount --pid --fork --kill-child --mount-proc)
PATH=$PATH:/usr/sbin:/sbin
if "${apart[@]}" sh -c 'ip link add type veth && ip link add type bridge' 2>"$work/why"; then
  regions=("${apart[@]}" "$here/regions.py" "$bin" "$work")
else
  echo "No private network ($(tail -n 1 "$work/why")), so the demo runs on loopback."
  echo "With all of root's capabilities, it also shows XDP and a packet flood."
  apart=()
  regions=("$here/regions.py" "$bin" "$work" --loopback "$(free_ports)")
fi

heading "Part 1 of 3: six nodes lose a region, and recover its events"
part "${regions[@]}" || failed

heading "Part 2 of 3: one node stores a million events amid hostile traffic"
no_xdp=77 rc=0
if [ ${#apart[@]} = 0 ]; then
  rc=$no_xdp
else
  part "${apart[@]}" "$here/xdp.sh" "$bin" "$work" || rc=$?
fi
if [ $rc = $no_xdp ]; then
  rm -rf "$work/data"
  part "$here/sockets.sh" "$bin" "$work" "$(free_ports)" || failed
elif [ $rc != 0 ]; then
  failed
fi

heading "Part 3 of 3: an archive, a proof and a live feed"
for script in archive proof feed; do
  part "$here/$script.sh" "$bin" "$work" "127.0.0.1:$(free_ports)" || failed
done

heading "Result: all checks passed in $SECONDS s"
echo
printf '%s\n' '|||lost by the|||stored' 'events|sent|acknowledged|failover|recovered|stored|twice' |
  awk -F'|' '{ printf "%-30s %8s %13s %12s %10s %8s %7s\n", $1, $2, $3, $4, $5, $6, $7 }' - "$work/table"
cat <<TEXT

A "region" receipt survives the loss of a region. A "quorum" receipt waits only for the active
region, so a failover can lose its event until that region returns.

TEXT
if [ "${DEMO_KEEP-}" = 1 ]; then
  part "$here/page_relay.py" listen 2 "${regions[@]}" --keep
else
  echo "Next, start six nodes of your own, with a web console:"
  echo "  $1/sluice dev --nodes 6"
fi
