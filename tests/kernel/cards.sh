# cards.sh - the section `cards` of checks.sh: the drivers virtio_net and igb, with emulated cards. The datagrams come
# from outside.py, which reads its requests from the console.
# shellcheck shell=bash disable=SC2154,SC2034 # it shares variables with checks.sh and lib.sh

few=40 # datagrams of a burst; even jumbo frames then fit into a card's queue
driver='' card='' address='' sent=0

outside() { echo "outside: $*"; }
of_card() { cat "/sys/class/net/$card/$1"; }
has_address() { [[ $(ip -4 address show dev "$card") = *"$address"* ]]; }
lacks_address() { ! has_address; }
is_online() { [ "$(of_card carrier)" = 1 ] && has_address; }
has_received() { [ "$(of_card statistics/rx_packets)" -ge "$1" ]; }
is_stopped() { grep -q '^State:.T' "/proc/$1/status"; }

# Like systemd-networkd, gives the card its address only while the link is up.
manage_address() {
  local now before=0
  while sleep; do
    read -r now <"/sys/class/net/$card/carrier"
    case $before$now in
      01) ip address add "$address/24" dev "$card" ;;
      10) ip address del "$address/24" dev "$card" ;;
    esac
    before=$now
  done
}

set_mtu() {
  ip link set "$card" mtu "$1"
  until_true "$card is online" is_online
}

# stores PADDING [REDIRECTED]: a burst from outside is committed, and so many of its datagrams come by AF_XDP.
stores() {
  local before
  until_true "$card is online" is_online
  before=$(of_port "$card" redirected)
  outside send "$address" $few "$1"
  sent=$((sent + few))
  until_true "$driver has delivered a burst with $1 bytes of padding" committed_are $sent
  [ $# = 1 ] || expect "$(of_port "$card" redirected)" $((before + $2)) "redirected by $driver"
}

link_reset() {
  outside link "$driver" off
  until_true "$card has lost its address" lacks_address
  outside link "$driver" on
  stores 0 $few
}

# The node runs under fd_keeper. A burst arrives while there is no node.
restart() {
  local changes received
  changes=$(of_card carrier_changes)
  kill -INT "$(xargs <"/proc/$node/task/$node/children")"
  until_true "the first process has ended" is_stopped "$node"
  ! bare "$card" || fail "the restart has detached the program from $driver"
  received=$(of_card statistics/rx_packets)
  outside send "$address" $few 0
  sent=$((sent + few))
  until_true "$driver has received a burst" has_received $((received + few))
  kill -CONT "$node"
  until_true "the next process has committed that burst" committed_are $sent
  stores 0 $few
  expect "$(of_card carrier_changes)" "$changes" "changes of the link after the restart"
}

# A driver without multi-buffer XDP refuses the program: the node says why, and loses nothing.
refuses_jumbo_frames() { # refuses_jumbo_frames MTU MODE
  local redirected=0
  start_node
  expect "$(of_port "$card" mode)" "$2" "mode of $driver with jumbo frames"
  [[ $(of_port "$card" note) = *"ip link set dev $card mtu $1"* ]] || fail "no remedy in: $(of_port "$card" note)"
  [ "$2" = socket ] || redirected=$few
  stores 0 $redirected
  stores 8800 0
  stop_node
  done_with "$driver refuses an MTU of 9001: mode $2, with a remedy, and no loss"
  set_mtu "$1"
}

check_card() { # check_card DRIVER NETWORK
  driver=$1 address=$2.1 sent=0
  card=$(basename /sys/bus/*/drivers/"$driver"/*/net/*)
  ip link set "$card" mtu 9001 up
  manage_address &
  background=($!)
  until_true "$card is online" is_online
  setup "$card" auto "$address"
  case $driver-$(uname -r) in
    igb-*) refuses_jumbo_frames 3046 generic ;;
    virtio_net-6.1.*) refuses_jumbo_frames 3506 socket ;;
  esac
  as=("$bin/tests/kernel/fd_keeper")
  start_node
  as=()
  expect "$(of_port "$card" mode)" native "mode of $driver"
  stores 0 $few
  stores 2900 # by either way, because virtio_net still has smaller buffers from before the program
  [ "$(of_card mtu)" != 9001 ] || stores 8800 0
  done_with "$driver: native XDP with an MTU of $(of_card mtu), on $(of_port "$card" queues) queues"
  link_reset
  restart
  ledger
  stop_node
  bare "$card" || fail "after the stop there is still a program on $card"
  kill "${background[@]}"
  done_with "$driver: AF_XDP continues after a link reset; a restart loses nothing, and leaves the link up"
}

check_cards() {
  check_card virtio_net 10.9.3
  if grep -q 808610c9 /proc/bus/pci/devices; then # Intel 82576
    check_card igb 10.9.4
  else
    leave_out "QEMU 8, which emulates igb, is not installed"
  fi
}
