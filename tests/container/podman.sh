# podman.sh - what the container tests share: an isolated podman, and the real image with the programs of build/release.
#
# A test calls `prepare`, which downloads packages with apt. It then runs itself again under "${isolated[@]}", and calls
# `start_podman` and `build_image`. So podman reaches no registry and no name server, and no container outlives the test.
# Packages and images are stored below build/container.
# shellcheck shell=bash

top=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
store=$top/build/container
isolated=(unshare --net --mount --pid --fork --kill-child --mount-proc)
PATH=$PATH:/usr/sbin:/sbin

skip() { printf '%s\n' "$*"; exit 77; }
quietly() { "$@" >"$store/log" 2>&1 || { tail -n 30 "$store/log"; echo "FAIL: $*"; exit 1; }; }

# Builds the Debian packages by their real rules, but from the working tree and without compiling.
make_packages() (
  rm -rf "$store/deb"
  mkdir -p "$store/deb/source"
  cd "$store/deb/source" || exit 1
  git -C "$top" ls-files -z | tar -C "$top" -c --null --files-from=- --ignore-failed-read | tar -x
  cp -r deploy/debian debian
  SLUICE_PREBUILT=$top/build/release DEB_BUILD_OPTIONS=nostrip DPKG_DEB_COMPRESSOR_TYPE=none MAKEFLAGS='' \
    quietly dpkg-buildpackage --no-sign --build=binary --no-check-builddeps --no-pre-clean
  cd .. && rm -rf source
  quietly apt-get download libraft0
)

# Makes base.tar, which replaces Debian's image: a minimal system of this machine's release, without CA certificates.
# Its apt has a local mirror of the packages that the Containerfile may install. It is reused until that list changes.
# shellcheck disable=SC2016 # apt, dpkg and the hooks expand these variables
make_base() {
  local mirror suite needs
  suite=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
  mirror=$(apt-get indextargets --format '$(SITE)' 'Label: Debian' | sed -n 1p)
  needs=$({
    echo systemd-standalone-sysusers
    dpkg-deb -W --showformat '${Depends}, ${Recommends}\n' "$store"/deb/sluice_*.deb
    dpkg-deb -f "$store"/deb/libraft0_*.deb Depends
  } | tr , '\n' | grep -v libraft0 | paste -sd ,)
  [ "$(cat "$store/base.needs" 2>/dev/null)" != "$suite $needs" ] || return 0
  rm -f "$store/base.needs"
  NEEDS=$needs quietly unshare --mount --pid --fork --kill-child --mount-proc \
    mmdebstrap --mode=root --variant=apt --include=passwd --dpkgopt=force-unsafe-io --aptopt='Acquire::Languages "none"' \
    --customize-hook='mkdir -p "$1/mirror/partial" && APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-get satisfy -y \
      --download-only --no-install-recommends -o Dir::Cache::Archives="$1/mirror" "$NEEDS"' \
    --customize-hook='cd "$1/mirror" && dpkg-scanpackages . >Packages' \
    --customize-hook='echo "deb [trusted=yes] file:/mirror ./" >"$1/etc/apt/sources.list"' \
    "$suite" "$store/base.tar" "deb $mirror $suite main"
  echo "$suite $needs" >"$store/base.needs"
}

prepare() {
  "${isolated[@]}" true 2>/dev/null || skip "containers need namespaces for networks, mounts and processes"
  [ -w /sys/fs/cgroup/memory/cgroup.procs ] || [ -w /sys/fs/cgroup/cgroup.subtree_control ] ||
    skip "containers need a writable cgroup for their memory limit"
  grep -qsx ID=debian /etc/os-release || skip "the image is built with apt and dpkg, which this system lacks"
  "$top/deploy/deps.sh" container
  mkdir -p "$store"
  # Two tests cannot share the store. The lock lasts until the test ends.
  exec 9>"$store/lock"
  flock 9
  make_packages
  make_base
}

start_podman() {
  [ $$ = 1 ] || { echo "FAIL: the test is not in its own namespaces"; exit 1; }
  exec 9>&- # unshare keeps the lock, so containers need not inherit it
  ip link set lo up
  # Podman keeps its state and its locks in these directories.
  mount -t tmpfs tmpfs /run
  mount -t tmpfs tmpfs /dev/shm
  rm -rf --one-file-system "$store/images"
  export CONTAINERS_STORAGE_CONF=/run/storage.conf CONTAINERS_CONF=/run/containers.conf
  cat >"$CONTAINERS_STORAGE_CONF" <<END
[storage]
driver = "overlay"
graphroot = "$store/images"
runroot = "/run/containers"
END
  # These settings need no systemd. Podman would raise the ulimits, which not every machine allows, and would give
  # containers public name servers. 10.89.0.1 is the gateway of the network that compose makes.
  cat >"$CONTAINERS_CONF" <<END
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
[containers]
cgroups = "no-conmon"
default_ulimits = ["nofile=16384:16384", "nproc=8192:8192"]
dns_servers = ["10.89.0.1"]
[network]
network_config_dir = "/run/networks"
END
}

build_image() {
  quietly podman import "$store/base.tar" localhost/base
  BUILDAH_LAYERS=false BASE=localhost/base PACKAGES=$store/deb quietly "$top/deploy/container/build.sh"
}
