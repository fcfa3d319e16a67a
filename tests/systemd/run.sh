#!/usr/bin/env bash
# run.sh - the Debian package in a system that systemd runs: what the unit leaves the daemon is enough, and what systemd
# and dpkg do with it is what the documents say.
#
# A small Debian 12 is fetched once by debootstrap, into build/systemd. A copy of it is booted by systemd-nspawn, in
# namespaces of its own and without a network; what the package depends on is fetched before. SLUICE_DEB names the
# package; without it one is built of what is committed. The first run takes minutes, the checks alone two.
# Exit: 0, 1, or 77 with a reason when a tool, the right or the mirror is missing, and with SLUICE_MODE=quick.
export SLUICE_MODE=${SLUICE_MODE-full} SLUICE_PORT=7400
# shellcheck source=tests/e2e/rigs/lib.sh
. "$(dirname "$0")/../e2e/rigs/lib.sh"
export SLUICE_SOCKET=/var/lib/sluice/admin.sock # in the machine

[ "$mode" = full ] || skip "a system of its own only in full mode"
[ "$(id -u)" = 0 ] || skip "needs root, to boot a system in namespaces"
for tool in debootstrap systemd-nspawn nsenter ip; do
  command -v $tool >/dev/null || skip "$tool is not installed"
done

deb=${SLUICE_DEB-}
if [ -z "$deb" ]; then
  exits 0 make -s -C "$root" deb
  deb=$(find "$root/build/deb" -name 'sluice_*.deb')
fi

# --- the machine -----------------------------------------------------------------------------------

store=$root/build/systemd
tree=$work/tree
leader='' # its first process, as seen from here
nspawn=(systemd-nspawn -q -D "$tree" -M "sluice-$$" --register=no)
# Where systemd does not run the host, nobody gives the machine a control group: it is in this process's.
[ -d /run/systemd/system ] || nspawn+=(--keep-unit)

inside() { nsenter -t "$leader" -a "$@"; }
sluice() { inside sluice "$@"; }

is_up() {
  leader=$(cat "/proc/$node/task/$node/children")
  leader=${leader%% *}
  [ "$(cat "/proc/$leader/comm")" = systemd ] && inside systemctl is-active multi-user.target
}
# What XDP in the driver needs, the machine may have; the unit takes it away again.
boot() {
  "${nspawn[@]}" --private-network --capability=CAP_BPF,CAP_PERFMON,CAP_NET_ADMIN,CAP_NET_RAW,CAP_IPC_LOCK \
    --system-call-filter='bpf perf_event_open' -b </dev/null >>"$work/console" 2>&1 &
  node=$!
  until_true "the machine is up" is_up
}
power_off() {
  inside systemctl poweroff >/dev/null 2>&1 || true # its manager may be gone before it answers
  ended 0 "after the machine was switched off"
  leader=
}

finish() {
  local rc=$?
  if [ -n "$leader" ] && [ -d "/proc/$leader" ]; then
    [ $rc = 0 ] || inside journalctl -u sluiced -u sluice-collect --no-pager -n 15 >"$work/log" 2>&1 || true
    kill -9 "$leader" # and with it all others of the machine
    wait "$node" || true
    node=
  fi
  # Nor does anybody remove the control groups then; rmdir takes only what is empty.
  [ -d /run/systemd/system ] ||
    find /sys/fs/cgroup -depth -type d \( -path '*/payload*' -o -name supervisor \) -exec rmdir {} + 2>/dev/null || true
  rmdir "/run/systemd/nspawn/propagate/sluice-$$" 2>/dev/null || true
  clean_up $rc
}
trap finish EXIT

if [ ! -d "$store/bookworm" ]; then
  # shellcheck disable=SC2016 # apt-get's names, not the shell's
  mirror=$(apt-get indextargets --format '$(SITE) $(RELEASE) $(COMPONENT)' 2>/dev/null |
    awk '$2 == "bookworm" && $3 == "main" { print $1; exit }')
  [ -n "$mirror" ] || skip "apt knows no mirror of Debian 12"
  mkdir -p "$store"
  rm -rf "$store/part"
  debootstrap --variant=minbase --include=systemd-sysv bookworm "$store/part" "$mirror" >"$work/fetched" 2>&1 ||
    skip "debootstrap cannot fetch Debian 12: $(tail -n 1 "$work/fetched")"
  echo "deb $mirror bookworm main" >"$store/part/etc/apt/sources.list"
  mv "$store/part" "$store/bookworm"
fi
cp -a "$store/bookworm" "$tree"
cp "$deb" "$tree/root/sluice.deb"
cp "$(dirname "$deb")"/libraft0_*.deb "$tree/root/libraft0.deb" # as docs/operate/install.md says; make deb has it
"${nspawn[@]}" apt-get -q -o APT::Update::Error-Mode=any update </dev/null >"$work/fetched" 2>&1 ||
  skip "no mirror of Debian can be reached: $(grep -m 1 '^E:' "$work/fetched")"
install=(apt-get -q install -y --no-install-recommends /root/libraft0.deb /root/sluice.deb)
exits 0 "${nspawn[@]}" "${install[@]}" --download-only
libraries=(apt-get -q satisfy -y --no-install-recommends "$(dpkg-deb -f "$deb" Recommends)") # as the Containerfile does
exits 0 "${nspawn[@]}" "${libraries[@]}" --download-only
boot

# --- what systemd and the daemon say ---------------------------------------------------------------

config=/etc/sluice/sluiced.yaml
property() { inside systemctl show -P "$1" sluiced; }
state_is() { expect "$(property ActiveState), $(property Result)" "$1" "the service $2"; }
restarted() { [ "$(property NRestarts)" = "$1" ] && sluice status; }
status() { sluice status --json >"$work/status" && json "$work/status" "$1"; }
# What is left in its bounding set it cannot get any more: NoNewPrivileges.
may_do_nothing() {
  expect "$(inside grep -E '^Cap(Prm|Eff|Amb)' "/proc/$(property MainPID)/status" | cut -f 2 | sort -u)" \
    0000000000000000 "capabilities of sluiced"
}

# Every event has a time of its own in a run, so that the same run is the same events again.
begun=$(date -u +%FT%TZ)
sent=0
load() { # load RUN COUNT [OPTION...]
  sluice send --generate "$2" --run "$1" --time-from "$begun" --quiet --json-summary "${@:3}"
}
takes() { # takes RUN COUNT: new events, all with a receipt
  exits 0 load "$1" "$2"
  expect "$(json "$work/out" accepted)" "$2" "events with a receipt"
  sent=$((sent + $2))
}
has_all_of() { # has_all_of RUN COUNT: sent again, they are known, and the log has none twice
  exits 0 load "$1" "$2"
  expect "$(json "$work/out" duplicates)" "$2" "events of run $1 that are known"
  expect "$(status events)" $sent "events in the log"
}

# --- installed and started -------------------------------------------------------------------------

exits 0 inside env DEBIAN_FRONTEND=noninteractive "${install[@]}"
state_is 'inactive, success' 'after the package was installed'
expect "$(inside systemctl is-enabled sluiced)" disabled 'the service after the package was installed'
exits 0 inside systemctl enable --now sluiced
exits 0 sluice status --config $config # at once: what is started answers
expect "$(inside stat -c %U $SLUICE_SOCKET)" sluice 'user that it runs as'
may_do_nothing
takes 1 1000
done_with "installed as docs/operate/install.md says; started is when it answers; receipts for 1000 events"

exits 0 inside systemd-analyze security --no-pager --threshold=20 sluiced
done_with "$(grep -o 'Overall exposure level.*[0-9]' "$work/out") (2.0 at most)"

# --- libraries that come later ---------------------------------------------------------------------

# Nothing listens on that port of the machine, so a rule that has its library says that the connection is refused.
declare -A target=([curl]='{webhook: "http://127.0.0.1:7499"}' [nats]='{nats: "nats://127.0.0.1:7499", subject: a}'
  [rdkafka]='{kafka: "127.0.0.1:7499", topic: a}')
rule_says() { sluice rule show "$1" --json >"$work/rule" && json "$work/rule" error | grep -qiE "$2"; }
process=$(property MainPID)
for name in "${!target[@]}"; do
  exits 0 sluice rule set "$name" --pattern all --from first --target "${target[$name]}"
  until_true "the rule $name names its package" rule_says "$name" "install the package lib$name.*No such file"
  expect "$(json "$work/rule" failedAttempts)" 0 "attempts of the rule $name without its library"
done
exits 0 inside env DEBIAN_FRONTEND=noninteractive "${libraries[@]}"
for name in "${!target[@]}"; do
  until_true "the rule $name tries its server" rule_says "$name" 'connect|no server'
  exits 0 inside grep -q "/lib$name.so" "/proc/$process/maps"
  exits 0 sluice rule delete "$name" --force --yes
done
done_with "without the recommended packages, rules wait; once they are installed, the running service loads them"

# --- the collector ---------------------------------------------------------------------------------

exits 0 nsenter -t "$leader" -n env PYTHONPATH="$root/tests/e2e/rigs" /usr/bin/python3 -B "$root/tests/systemd/feeds.py" "$leader"
sent=$((sent + 4))
exits 0 inside systemctl disable --now sluice-collect
expect "$(inside systemctl show -P Result sluice-collect)" success 'result of the stopped collector'
expect "$(inside stat -c %U /var/lib/sluice-collect)" sluice-collect 'owner of the spools'
done_with "the collector's service reads a WebSocket, a REST API and multicast"

# --- stopped, killed, failed -----------------------------------------------------------------------

exits 0 inside systemctl reload sluiced
exits 0 inside systemctl restart sluiced
has_all_of 1 1000
done_with "restarted: it has what it had"

load 2 20000 --rate 10000 >"$work/sent" 2>&1 & sender=$!
background+=("$sender")
has_begun() { [ "$(status events)" -gt $sent ]; }
until_true "some of the events are in the log" has_begun
exits 0 inside systemctl kill -s KILL --kill-who=main sluiced
wait $sender || fail "who sent meanwhile has not got all receipts: $(cat "$work/sent")"
expect "$(property NRestarts)" 1 "restarts by systemd after SIGKILL"
sent=$((sent + 20000))
has_all_of 2 20000
done_with "killed while it took events: systemd starts it again, and nothing is lost"

# A limit on the size of files does what a broken disk does. The next process has it no more.
exits 0 inside prlimit --fsize=4096 --pid "$(property MainPID)"
load 3 1000 >"$work/sent" 2>&1 || fail "who sent to a failing disk has not got all receipts: $(cat "$work/sent")"
until_true "systemd has started it again" restarted 2
inside journalctl -u sluiced --no-pager >"$work/journal"
grep -q 'status=3' "$work/journal" || fail "it has not ended by itself after a failed write"
sent=$((sent + 1000))
has_all_of 3 1000
done_with "a write failed: it ends, systemd starts it again, and nothing is lost"

power_off
boot
exits 0 sluice status
has_all_of 2 20000
done_with "the machine was switched off and on: it is there again"

exits 0 inside systemctl stop sluiced
state_is 'inactive, success' 'after systemctl stop'
expect "$(property ExecMainStatus)" 0 'exit status after systemctl stop'
exits 0 sluice log verify /var/lib/sluice
done_with "stopped: a clean end, and the log is good"

# --- a new version, and none -----------------------------------------------------------------------

exits 0 inside systemctl start sluiced
process=$(property MainPID)
exits 0 inside dpkg -i /root/sluice.deb
expect "$(property MainPID)" "$process" 'process after the package was replaced'
exits 0 inside systemctl restart sluiced
has_all_of 1 1000
done_with "the package was replaced: the daemon runs on until it is restarted"

# --- other configurations --------------------------------------------------------------------------

inside cp $config /root/
inside sh -c "echo 'nonsense: 1' >>$config"
exits 1 inside systemctl restart sluiced
state_is 'failed, exit-code' 'with a wrong configuration'
expect "$(property NRestarts)" 0 'restarts with a wrong configuration'
done_with "a wrong configuration: systemctl says so, and it is not tried again"

# The other end of the veth is in the machine, too: it is there to be attached to.
nsenter -t "$leader" -n sh -c 'ip link add va type veth peer name vb && ip addr add 10.9.1.1/24 dev va &&
  ip link set va up && ip link set vb up'
inside sh -c "sed -e 's|^    interfaces: \[\]|    interfaces: [va]|' /root/sluiced.yaml >$config"
exits 0 inside systemctl restart sluiced
has_all_of 1 1000
exits 0 sluice status
says "xdp on va:"
done_with "XDP without the rights for it: by the kernel's sockets, and it says so"

drop_in=/etc/systemd/system/sluiced.service.d
inside sh -c "mkdir $drop_in && cp /usr/share/doc/sluice/xdp.conf $drop_in && systemctl daemon-reload"
exits 0 inside systemctl restart sluiced
exits 0 sluice xdp status --json
expect "$(json "$work/out" interfaces 0 mode)" native 'mode of XDP'
may_do_nothing
has_all_of 1 1000
done_with "with xdp.conf: XDP in the driver, and no capability is left"

exits 0 nsenter -t "$leader" -n env PYTHONPATH="$root/tests/e2e/rigs:$root/tests/netns" \
  /usr/bin/python3 -B "$root/tests/systemd/restarts.py" "$leader"
cat "$work/out"
inside cp /root/sluiced.yaml $config
done_with "restarts lose no datagram; a stop and a crash loop close the port; a rollback starts"

exits 0 inside systemctl stop sluiced
inside rm -r $drop_in /var/lib/sluice
exits 0 inside sh -ec 'cd /root
  systemctl daemon-reload
  sed "/^bucket:/,/^files:/d" /usr/share/doc/sluice/prod.yaml >prod.yaml
  sluice deploy prod.yaml
  sluice deploy install prod/hosts/ams1.example.org --host ams1.example.org
  sluice deploy install prod/hosts/ams1.example.org --host ams1.example.org
  systemctl is-enabled sluiced'
exits 1 sluice status --json # a node without a cluster takes no events
expect "$(json "$work/out" role)" waiting 'role of a node that is of no cluster yet'
done_with "one of six nodes: it reads its key, makes its directory, and waits for the others"

exits 0 inside dpkg -r sluice
state_is 'inactive, success' 'after the package was removed'
inside test -e /var/lib/sluice/log || fail 'the data went with the package'
done_with "the package was removed: the daemon is stopped, the data stay"
