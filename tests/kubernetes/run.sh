#!/usr/bin/env bash
# run.sh [STEP...] - runs docs/operate/kubernetes.md on a real Kubernetes, with the image of the programs in build/release.
#
# cluster.sh starts Kubernetes, and guide.py has the steps. Run `make` first. The logs stay in build/kubernetes/work.
# Exit: 0, 1, or 77 with a reason when a capability is missing.
set -euo pipefail
# shellcheck source=tests/container/podman.sh
. "$(dirname "$0")/../container/podman.sh"
home=$top/build/kubernetes
work=$home/work
conda=("etcd=3.4" "coredns=1.8" kubernetes-{server,node,client}"=1.34")
export PATH=$PATH:$home/programs/bin PYTHONPATH=$top/tests/e2e/rigs SLUICE_BIN=$top/build/release
cluster() { "$top/tests/kubernetes/cluster.sh" "$1" "$work" "${@:2}"; }

# The image of 0.9 is today's with the programs of 0.9, because both releases have the same Containerfile.
if [ "${1-}" = images ]; then
  start_podman
  build_image
  podman tag localhost/sluice registry.example.org/sluice:0.10.0
  printf 'FROM localhost/sluice\nCOPY sluiced /usr/sbin/\nCOPY sluice /usr/bin/\n' >"$home/earlier/Containerfile"
  quietly podman build --isolation=chroot --pull=never -t registry.example.org/sluice:0.9.0 "$home/earlier"
  quietly podman save --multi-image-archive -o "$home/images.tar" registry.example.org/sluice:0.{9,10}.0
  exit
fi

[ -w /sys/fs/cgroup/memory/cgroup.procs ] || skip "the kubelets of this test need a writable cgroup v1"
command -v micromamba >/dev/null || skip "micromamba is not installed"
"$top/deploy/deps.sh" kubernetes
why=$(/usr/bin/python3 -B -c 'import releases; print(releases.why_not_built())')
[ -z "$why" ] || { echo "$why"; exit 77; }
prepare
unshare --net nft add table ip probe 2>/dev/null || skip "kube-proxy needs a kernel with nftables"
if [ "$(cat "$home/programs/installed" 2>/dev/null)" != "${conda[*]}" ]; then
  rm -rf "$home/programs"
  quietly micromamba create -y -p "$home/programs" --override-channels -c conda-forge "${conda[@]}"
  echo "${conda[*]}" >"$home/programs/installed"
fi
mkdir -p "$home/earlier"
for program in sluiced sluice; do
  built=$(/usr/bin/python3 -B -c "import releases; print(releases.build(releases.COMMITS['0.9'], '$program'))")
  cp "$built/$program" "$home/earlier"
done
rm -f "$home/images.tar"
"${isolated[@]}" bash "$0" images
exec 9>&- # podman's store is free again

cluster stop # if an earlier run was killed
rm -rf --one-file-system "$work"
trap 'cluster stop' EXIT
cluster start
cluster import "$home/images.tar"
echo "ok   the images are built, and Kubernetes runs, after $SECONDS s"
cluster run /usr/bin/python3 -B -u "$top/tests/kubernetes/guide.py" "$@"
