#!/usr/bin/env bash
# test_place.sh - a disk that is full to its last byte, on file systems that do not always write in place: btrfs, and
# XFS with files that share their blocks with a copy. The node refuses events and lives on; where it could not, no log is
# begun. Small images are mounted in a mount namespace of this test's own, so it needs root and loop devices.
if [ -z "${SLUICE_PLACE_NS-}" ]; then
  unshare -m true 2>/dev/null || { echo "this process may not mount a file system"; exit 77; }
  SLUICE_PLACE_NS=1 exec unshare -m --propagation private bash "$0" "$@"
fi
. "$(dirname "$0")/../rigs/lib.sh"
PATH=$PATH:/usr/sbin:/sbin
disk=$work/disk
mkdir "$disk"
unmount_and_clean_up() {
  local rc=$?
  if [ -n "$node" ]; then kill -9 "$node" 2>/dev/null || true; wait "$node" 2>/dev/null || true; fi
  node=''
  umount -l "$disk" 2>/dev/null || true
  clean_up "$rc"
}
trap unmount_and_clean_up EXIT

# mounted KIND: an empty file system of that kind at $disk.
mounted() {
  ! mountpoint -q "$disk" || umount "$disk"
  rm -f "$work/image"
  truncate -s 400M "$work/image"
  command -v "mkfs.$1" >/dev/null && "mkfs.$1" -q -f "$work/image" >/dev/null 2>&1 && mount -o loop "$work/image" "$disk" 2>/dev/null
}
node_at() { # node_at DIRECTORY: configured for it
  data=$1
  configure 'log:
  segment_bytes: 4MiB
  disk_free_bytes_min: 0
dedupe:
  memory_bytes_max: 16MiB'
}
run=0
load() { # load COUNT
  run=$((run + 1))
  sluice send --address "$to" --generate "$1" --run $run --source place --types trade:1 --size 1000 --batch 50 --quiet \
    --json-summary --retry 0 --give-up 5 >"$work/sent" 2>"$work/send_err"
}
is_prepared() { [ "$(stat -c %s "$data/log/next.tmp" 2>/dev/null)" = $((4 << 20)) ]; }
# Others take all that is left; then the log writes over what it has prepared, until there is no more of that.
fill_and_go_on() {
  local taken=0
  until_true "the next segment is prepared" is_prepared
  dd if=/dev/zero of="$disk/balloon" bs=1M 2>/dev/null || true
  dd if=/dev/zero of="$disk/rest" bs=4k 2>/dev/null || true
  kill_node
  start_node # on the full disk
  for _ in $(seq 20); do
    load 1000 || true
    [ -s "$work/sent" ] || fail "the node has ended, or does not answer: $(cat "$work/send_err")"
    taken=$((taken + $(json "$work/sent" accepted)))
    [ "$(json "$work/sent" refused)" = 0 ] || break
  done
  [ $taken -gt 0 ] || not_so 1 "nothing was written over the prepared zeros"
  expect "$(json "$work/sent" refused_by_reason DISK_FULL)" "$(json "$work/sent" refused)" "refused as DISK_FULL"
  rm -f "$disk/balloon" "$disk/rest"
  goes_on() { load 100; }
  until_true "events are taken when there is room" goes_on
  stop_node
  exits 0 sluice log verify "$data"
}

# A log from elsewhere: its files are as an earlier release has made them.
node_at "$work/before"
start_node
load 3000
stop_node

tried=0
for kind in btrfs xfs; do
  mounted $kind || { leave_out "$kind cannot be mounted here"; continue; }
  tried=$((tried + 1))
  node_at "$disk/new"
  start_node
  load 9000 || fail "send on $kind"
  exits 0 sluice backup "$disk/backup" --json
  [ "$(json "$work/out" sharedBytes)" -gt "$(json "$work/out" copiedBytes)" ] || fail "no reflinks: $(cat "$work/out")"
  fill_and_go_on
  exits 0 sluice restore --from "$disk/backup" --to "$disk/restored" --verify
  done_with "$kind: a backup by reflinks, then a full disk, and the node lives on"

  cp -r --reflink=never "$work/before" "$disk/before"
  cp -r --reflink=always "$disk/before" "$disk/copy"
  node_at "$disk/copy"
  start_node
  fill_and_go_on
  node_at "$disk/before"
  start_node
  fill_and_go_on
  exits 0 sluice log verify "$disk/copy"
  done_with "$kind: the same with a log of an earlier release, and with one that shares its blocks with a copy"
done
[ $tried -gt 0 ] || skip "neither btrfs nor XFS can be mounted here"

# Room for the first segment of a copy, and not for the second one.
mkdir "$disk/small"
mount -t tmpfs -o size=6M none "$disk/small"
node_at "$work/before"
start_node
load 3000
for command in "backup $disk/small/backup" "restore --from $disk/small/backup --to $disk/small/restored --verify"; do
  # shellcheck disable=SC2086 # its words
  exits 4 sluice $command
  says 'the disk is full; make room there, and repeat the command'
  mount -o remount,size=$(($(df --output=size -k "$disk/small" | tail -n 1) + 10240))k "$disk/small"
  # shellcheck disable=SC2086
  exits 0 sluice $command
done
stop_node
umount "$disk/small"
done_with "a backup and a restore continue when their full disk has room again"

# A directory whose owner alone may say how its files are written.
if mounted btrfs && may_be_nobody; then
  mkdir -p "$disk/theirs/log" "$work/bin"
  cp "$bin/sluiced" "$work/bin/"
  chmod 755 "$work" "$work/bin" "$work/bin/sluiced"
  chmod 777 "$disk/theirs" "$disk/theirs/log"
  node_at "$disk/theirs"
  chmod 644 "$work/sluiced.yaml"
  setpriv --reuid 65534 --regid 65534 --clear-groups "$work/bin/sluiced" --config "$work/sluiced.yaml" 2>"$work/log" &
  node=$!
  ended 1 "no log can be written in place"
  grep -q 'start_failed.*writes every change to a new place.*ext4, XFS and btrfs fit' "$work/log" ||
    fail "why it refuses is not said: $(cat "$work/log")"
  done_with "where nothing is written in place no log is begun, and what fits is named"
else
  leave_out "btrfs cannot be mounted here, or this process may not become another user"
fi
