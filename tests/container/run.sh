#!/usr/bin/env bash
# run.sh - the image, and the files for compose and Kubernetes, as install.md and deployments.md have them.
#
# podman.sh builds the image, and isolates the containers.
# Exit: 0, 1, or 77 with a reason when a capability is missing, and with SLUICE_MODE=quick.
set -euo pipefail
export SLUICE_MODE=${SLUICE_MODE-full}
# shellcheck source=tests/container/podman.sh
. "$(dirname "$0")/podman.sh"

[ "$SLUICE_MODE" = full ] || skip "containers only in full mode"
command -v npm >/dev/null || skip "npm is not installed"
if [ "${1-}" != inside ]; then
  prepare
  [ -d "$store/types/node_modules/typescript" ] ||
    npm install --silent --no-audit --no-fund --prefix "$store/types" kubernetes-models@5 yaml@2 typescript@7
  exec "${isolated[@]}" bash "$0" inside
fi
start_podman
build_image

# shellcheck source=tests/e2e/rigs/lib.sh
. "$top/tests/e2e/rigs/lib.sh"
cd "$top/deploy/container"
files=() first=
compose() { podman-compose "${files[@]}" "$@"; }
inside() { podman exec "container_${first}_1" "$@"; }
# Stops all containers as a shutdown does, and runs the command of podman-restart.service.
reboot_containers() {
  exits 0 podman stop --all -t 60
  exits 0 podman start --all --filter restart-policy=always
}
finish() {
  local rc=$?
  [ $rc = 0 ] || { grep -h ^Error "$work/out" "$work/err"; podman ps -a; podman logs "container_${first}_1" 2>&1 | tail -n 15; } || true
  compose down -v -t 10 >/dev/null 2>&1 || true
  clean_up $rc
}
trap finish EXIT

# --- one node --------------------------------------------------------------------------------------

files=(-f one.yaml) first=sluice
exits 0 compose up -d
until_true "the node answers" inside sluice status
exits 0 sluice send --generate 1000 --quiet --json-summary # from the host, as the page says
expect "$(json "$work/out" accepted)" 1000 "events with a receipt"
exits 0 curl -sS --fail http://localhost:7480/health/ready
exits 22 curl -sS --fail http://localhost:7480/metrics
token=$(inside cat /var/lib/sluice/page.token)
exits 0 curl -sS --fail -H "Authorization: Bearer $token" 'http://localhost:7480/events?count'
expect "$(json "$work/out" counts 0 events)" 1000 "events that a reader on the host finds"
exits 0 inside grep -E '^(Cap(Prm|Eff|Bnd)|Seccomp|Uid)' /proc/1/status
expect "$(grep -c '0000000000000000$' "$work/out") $(awk '/^Seccomp:|^Uid/ { printf "%s ", $2 }' "$work/out")" '3 7400 2 ' \
  'capabilities, user and filter of the node'
exits 1 inside touch /etc/file
exits 0 inside mktemp
inside sluice doctor --config /etc/sluice/one.yaml --json >"$work/found" || true # the host may have no clock
! grep -q '"subject":"\(disk\|io_uring\|memory\|limits\)","level":"danger"' "$work/found" || fail "$(cat "$work/found")"
reboot_containers
until_true "the node is back" inside sluice status
exits 0 inside sluice status --json
expect "$(json "$work/out" events)" 1000 "events after a reboot"
expect "$(json "$work/out" ioEngine)" epoll "the engine with the default profile"
exits 0 compose down -v -t 60
done_with "one node: no root, no capability, nothing to write but its data and /tmp, and the default seccomp profile"

exits 0 podman run -d --name container_sluice_1 --network none --cap-drop ALL --read-only \
  --security-opt seccomp=./seccomp.json localhost/sluice
until_true "the node answers" inside sluice status
exits 0 inside sluice send --generate 1000 --quiet
exits 0 inside sluice status --json
expect "$(json "$work/out" ioEngine) $(json "$work/out" events)" "io_uring 1000" "engine and events with seccomp.json"
exits 1 inside unshare -r true
exits 0 podman rm -f -v -t 60 container_sluice_1
done_with "one node with the profile that allows io_uring"

# --- six nodes -------------------------------------------------------------------------------------

sed '/^bucket:/,/^files:/d' "$top/deploy/config/prod.yaml" >"$work/prod.yaml"
exits 0 sluice deploy "$work/prod.yaml" --out "$work/container"
cd "$work/container"
files=(-f compose.yaml) first=ams1.example.org
exits 0 compose up -d
until_true "six nodes are a cluster" inside sluice cluster status
exits 0 compose run --rm -T operator send --generate 1000 --durability region
reboot_containers
until_true "the cluster is back after a reboot" inside sluice cluster status
exits 0 inside mktemp
exits 0 inside sluice query --count --barrier
expect "$(cat "$work/out")" 1000 "events that are durable in both regions"
exits 0 compose down -v -t 60
done_with "six nodes in two regions, with mutual TLS"

# --- Kubernetes ------------------------------------------------------------------------------------

cd "$store/types"
exits 0 node "$top/tests/container/check_kubernetes.js" "$work/container/kubernetes/amsterdam.yaml"
sed 's/readOnlyRootFilesystem/readonlyRootFilesystem/' "$work/container/kubernetes/amsterdam.yaml" >"$work/bad.yaml"
exits 1 node "$top/tests/container/check_kubernetes.js" "$work/bad.yaml"
says readonlyRootFilesystem
done_with "the manifest has only keys and values that Kubernetes knows"
