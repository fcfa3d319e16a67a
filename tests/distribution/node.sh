#!/usr/bin/env bash
# node.sh - installs what the build needs, builds, and runs a node with XDP: `run.sh tests/distribution/node.sh`.
#
# It is much shorter than the demo, and passes on a busy machine, too. XDP is a part of it because each release of clang
# makes another program of the same source, which the kernel's verifier has to accept.
cd "$(dirname "$0")/../.." || exit 1
if [ "${1-}" != --built ]; then
  deploy/deps.sh build && make -s -j"$(nproc)" all >/dev/null || exit 1
  exec unshare --net "$0" --built
fi
# shellcheck source=tests/e2e/rigs/lib.sh
ip link set lo up && . tests/e2e/rigs/lib.sh

has_xdp=false
if bpftool prog list >/dev/null 2>&1 && ip link add node0 up type veth peer name wire0; then
  has_xdp=true
  ip link set wire0 up
  ip address add 192.0.2.1/24 dev node0
  ingest_more='  address: [127.0.0.1, 192.0.2.1]
  insecure: true
  udp: {allow: [192.0.2.0/24]}
  xdp: {mode: native, interfaces: [node0]}'
fi
configure ''
launch_node
exits 0 sluice wait --ready
exits 0 sluice send --generate 1000 --address "$to" --quiet --json-summary
expect "$(json "$work/out" accepted)" 1000 "accepted events"
exits 0 sluice status
if $has_xdp; then says '^xdp +native'; else leave_out "this process may not use XDP"; fi
stop_node
exits 0 sluice log verify "$data"
done_with "a node of this system's build stores events"
