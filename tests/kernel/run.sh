#!/usr/bin/env bash
# run.sh - boots Debian's kernels in QEMU, without installing them: Linux 6.1, which is the oldest that Sluice is for,
# and the newest that apt knows.
#
#   tests/kernel/run.sh                          as in CI: `cards` on both, and `crash` on the oldest
#   tests/kernel/run.sh oldest|newest SECTION... sections of checks.sh; without any, all of them
#
# The kernels, busybox and xdp-loader are fetched by `apt-get download` and unpacked under build/kernel; with
# the binaries of SLUICE_BIN (default build/release, no sanitizers) and the libraries that they need they
# make an initramfs. outside.py connects the network cards. The machine is emulated: some minutes on an idle host,
# more on a busy one; SLUICE_KERNEL_S (5400) seconds are the limit.
# Exit: 0, 1, 2 for wrong arguments, or 77 with a reason when QEMU, a tap or a package cannot be had, and with
# SLUICE_MODE=quick.
set -euo pipefail
cd "$(dirname "$0")/../.."
bin=${SLUICE_BIN:-build/release}
store=build/kernel
unit=(delivery differential packet policy source threads walk campaign) # not peers: that needs Python
[[ $# = 1 || " $* " = *" unit "* ]] || unit=()
# Each follows those that it needs. A kernel may have some of them built in.
modules=(veth dummy virtio_ring virtio virtio_pci_{legacy,modern}_dev virtio_pci failover net_failover dimlib virtio_net
  dca i2c-algo-bit igb)

skip() { printf '%s\n' "$*"; exit 77; }

[ "${SLUICE_MODE-full}" = full ] || skip "a kernel of its own only in full mode"
[ "$(uname -m)" = x86_64 ] || skip "knows how to boot x86-64 only"
command -v qemu-system-x86_64 >/dev/null || skip "qemu-system-x86_64 is not installed (package qemu-system-x86)"
command -v apt-get >/dev/null || skip "no apt-get here, to fetch Linux 6.1 with"
unshare -n ip tuntap add tap0 mode tap 2>/dev/null || skip "no network namespace with interfaces of its own can be made"
images=$(apt-cache show linux-image-amd64 2>/dev/null | sed -nE 's/^Depends:.* (linux-image-[^ ,]+).*/\1/p' | sort -uV) || true
oldest=$(grep '^linux-image-6\.1\.' <<<"$images" | tail -n 1) || skip "apt knows no Linux 6.1: only ${images//$'\n'/ }"
newest=$(tail -n 1 <<<"$images")

work=$(mktemp -d "${TMPDIR:-/tmp}/sluice-kernel.XXXXXX")
trap 'rm -rf "$work"' EXIT

# unpacked PACKAGE: into $store/PACKAGE, once.
unpacked() {
  local to=$store/$1
  [ ! -d "$to" ] || return 0
  mkdir -p "$work/$1"
  (cd "$work/$1" && apt-get -q download "$1") >"$work/apt" 2>&1 ||
    skip "apt-get cannot download $1: $(grep -m 1 '^E:' "$work/apt")"
  mkdir -p "$to.part"
  dpkg-deb -x "$work/$1"/*.deb "$to.part"
  mv "$to.part" "$to"
}
for package in busybox-static xdp-tools; do unpacked "$package"; done

make -s -j"$(nproc)" BUILD="${bin##*/}" all "${unit[@]/#/$bin/unit/test_xdp_}" "$bin/tests/kernel/"{neighbour.bpf,fd_keeper}.o

# --- the initramfs ---------------------------------------------------------------------------------

tree=$work/tree
mkdir -p "$tree"/{bin,sluice/tests/{kernel,e2e/rigs},"sluice/$bin"/{unit,tests/kernel}}

# program FILE [PLACE]: with the libraries that it is linked with.
program() {
  local to=$tree${2:-$1} library
  install -D --strip "$1" "$to"
  ldd "$1" >"$work/ldd" 2>&1 || return 0 # it needs none
  ! grep 'not found' "$work/ldd" || skip "a library of $1 is not installed"
  while read -r library; do
    [ -e "$tree$library" ] || install -D "$library" "$tree$library"
  done < <(grep -oE '/[^ ]+\.so[^ ]*' "$work/ldd")
}
program $store/busybox-static/bin/busybox /bin/busybox
program "$store/xdp-tools/usr/sbin/xdp-loader" /usr/sbin/xdp-loader
for tool in bash ip bpftool setpriv; do
  file=$(PATH=$PATH:/usr/sbin:/sbin command -v $tool) || skip "$tool is not installed"
  program "$file" "/bin/$tool"
done
ln -s bash "$tree/bin/sh"
install -D {,"$tree"}/usr/share/zoneinfo/America/New_York
for file in sluiced sluice "${unit[@]/#/unit/test_xdp_}"; do program "$bin/$file" "/sluice/$bin/$file"; done
cp "$bin/tests/kernel/neighbour.bpf.o" "$tree/sluice/$bin/tests/kernel/"
"${CC:-cc}" -o "$tree/sluice/$bin/tests/kernel/fd_keeper" "$bin/tests/kernel/fd_keeper.o"
cp tests/kernel/{checks,cards}.sh "$tree/sluice/tests/kernel/"
cp tests/e2e/rigs/lib.sh "$tree/sluice/tests/e2e/rigs/"
cp tests/kernel/init.sh "$tree/init"
chmod +x "$tree/init"
# What libxdp loads as the dispatcher.
dispatcher=$(ls /usr/lib/*/bpf/xdp-dispatcher.o 2>/dev/null) || skip "xdp-dispatcher.o is not installed (package libxdp1)"
install -D "$dispatcher" "$tree$dispatcher"

# --- the machine -----------------------------------------------------------------------------------

# boot IMAGE [SECTION...]
boot() {
  local image=$store/$1 i file rc
  unpacked "$1"
  rm -rf "$tree/modules"
  mkdir "$tree/modules"
  for i in "${!modules[@]}"; do
    file=$(find "$image" -name "${modules[i]}.ko*")
    [ -z "$file" ] || xz -dcf "$file" >"$tree/modules/$((100 + i)).ko"
  done
  printf '%s\n' "${*:2}" >"$tree/sections"
  (cd "$tree" && find . | bin/busybox cpio -o -H newc 2>/dev/null) >"$work/initramfs"
  # With `-cpu max`, Linux 6.12 can hang. Drivers use a queue for each CPU, and one thread emulates both.
  timeout --foreground --kill-after=10 "${SLUICE_KERNEL_S:-5400}" /usr/bin/python3 -B tests/kernel/outside.py \
    qemu-system-x86_64 -machine q35 -accel tcg,thread=single -cpu Nehalem -smp 2 -m 1536 -display none -nodefaults \
    -serial stdio -no-reboot -kernel "$image"/boot/vmlinuz-* -initrd "$work/initramfs" \
    -append "console=ttyS0 quiet panic=-1 no_timer_check mitigations=off init_on_alloc=0 cryptomgr.notests" 2>&1 |
    tee "$work/console" ||
    { echo "the machine has failed, or was not done within ${SLUICE_KERNEL_S:-5400} s"; exit 1; }
  rc=$(sed -nE 's/^checks ended with ([0-9]+)$/\1/p' "$work/console")
  [ -n "$rc" ] || { echo "the machine has ended before its checks"; exit 1; }
  [ "$rc" = 0 ] || exit 1
}

case ${1-both} in
  oldest) boot "$oldest" "${@:2}" ;;
  newest) boot "$newest" "${@:2}" ;;
  both)
    boot "$oldest" cards crash
    [ "$newest" = "$oldest" ] || boot "$newest" cards
    ;;
  *) echo "usage: $0 [oldest|newest [SECTION...]]"; exit 2 ;;
esac
