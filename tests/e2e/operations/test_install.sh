#!/usr/bin/env bash
# test_install.sh - `make install`: what it puts where, that a configuration is never overwritten, that the daemon starts
# with the one that comes with it, that a producer can be linked by pkg-config alone, and what the systemd unit leaves it.
. "$(dirname "$0")/../rigs/lib.sh"

tree=$work/tree
put() { make -s -C "$root" BUILD="$(basename "$bin")" DESTDIR="$tree" PREFIX=/usr install; }
exits 0 put

for f in usr/bin/sluice usr/sbin/sluiced usr/include/sluice.h usr/lib/libsluice.a usr/lib/systemd/system/sluiced.service \
  usr/lib/sysctl.d/30-sluice.conf \
  usr/lib/sysusers.d/sluice.conf usr/lib/tmpfiles.d/sluice.conf usr/share/man/man1/sluice.1 usr/share/man/man8/sluiced.8 \
  usr/share/man/man1/sluice-status.1 usr/share/bash-completion/completions/sluice usr/share/zsh/site-functions/_sluice \
  usr/share/doc/sluice/prometheus/sluice.rules.yml usr/share/doc/sluice/grafana/sluice.json \
  usr/bin/sluice-runner usr/share/sluice/runner/node_worker.js usr/share/sluice/runner/python_worker.py \
  usr/share/doc/sluice/examples/aws/{start.sh,rules.yaml,handlers/enrichment.mjs} \
  usr/share/sluice/proto/proto/wire.proto; do
  [ -s "$tree/$f" ] || fail "$f is not installed"
done
expect "$("$tree/usr/bin/sluice" --version)" "sluice $(sed -n 's/^#define SLUICE_VERSION "\(.*\)"/\1/p' "$root/userspace/client/sluice.h")" 'the version'
grep -q '^ExecStart=/usr/sbin/sluiced ' "$tree/usr/lib/systemd/system/sluiced.service" || fail 'the unit starts another program'
! grep -rn '@[A-Z]*@' "$tree/usr/lib/systemd" "$tree/usr/lib/pkgconfig" || fail 'a placeholder is left'
done_with 'make install puts everything where the unit expects it'

would_compile() { make -n -C "$root" BUILD="$(basename "$bin")" "$@" all | grep -c ' -c -o '; }
expect "$(would_compile)" 0 'the objects that make compiles again'
expect "$(would_compile CSTD=-std=c23)" "$(would_compile -B)" 'the objects that make compiles with other flags'
done_with 'objects are reused until their flags change'

exits 0 "$root/tests/lint/paths.py" "$tree/usr/share/doc/sluice"
done_with 'all links of the installed manual work, and it has every page and heading that a release names'

spared=$(grep -P '^\tdh_compress' "$root/deploy/debian/rules" | grep -oP ' -X\K\S+')
expect "$(cd "$tree/usr/share/doc" && find . -type f ! -name '*.png' | grep -vF "$spared")" '' 'what the package may compress'
done_with 'the files of the manual keep their names in the package'

cp "$tree/usr/share/doc/sluice/prod.yaml" "$work/"
touch "$work/aws-credentials"
exits 0 sluice deploy "$work/prod.yaml"
exits 0 sluice config check "$tree/usr/share/doc/sluice/multicast.yaml"
done_with 'the samples for two regions and for multicast are good'

config=$tree/etc/sluice/sluiced.yaml
exits 0 sluice config check "$config"
grep -q '^  dir: /var/lib/sluice$' "$config" || fail 'the data are not kept under /var/lib/sluice'
echo '# mine' >>"$config"
exits 0 put
expect "$(tail -n 1 "$config")" '# mine' 'the configuration after a second install'
done_with 'a configuration that is there stays as it is'

sed -i -e "s|^  port: 7400|  port: $port|; s|^  dir: .*|  dir: $data|; s|^  socket: .*|  socket: $SLUICE_SOCKET|" "$config"
# As systemd listens: each of the daemon's words is a datagram.
"$python" -c 'import socket, sys
s = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
s.bind(sys.argv[1])
said = ""
while said != "STOPPING=1":
    said = s.recv(100).decode()
    print(said, flush=True)' "$work/notify" >"$work/said" & listener=$!
background+=("$listener")
until_true 'somebody listens' test -S "$work/notify"
NOTIFY_SOCKET=$work/notify "$tree/usr/sbin/sluiced" --config "$config" >>"$work/log" 2>&1 & node=$!
until_true 'the installed daemon is ready' grep -qx READY=1 "$work/said"
exits 0 sluice status # at once
exits 0 "$tree/usr/bin/sluice" send --generate 100 --address "$to"
stop_node
wait "$listener"
expect "$(xargs <"$work/said")" 'READY=1 STOPPING=1' 'what systemd is told'
done_with 'the installed daemon takes events with the configuration that came with it, and says when it is ready'

if command -v pkg-config >/dev/null && [ "$(basename "$bin")" = release ]; then
  printf '#include <sluice.h>\nvoid *volatile used = sluice_send;\nint main(void) { return !used; }\n' >"$work/p.c"
  export PKG_CONFIG_PATH=$tree/usr/lib/pkgconfig PKG_CONFIG_SYSROOT_DIR=$tree
  # shellcheck disable=SC2046 # flags
  exits 0 gcc "$work/p.c" $(pkg-config --cflags --libs sluice) -o "$work/p"
  exits 0 "$work/p"
  done_with 'a producer is compiled and linked with what is installed'
fi

# echo takes the place of the image's builder. Docker needs the full name that the manifests use.
mkdir "$work/image"
printf '#!/bin/sh\necho "$@"\n' >"$work/image/podman"
chmod +x "$work/image/podman"
touch "$work"/image/{sluice,libraft0}_1.deb
exits 0 env -u BASE PATH="$work/image:$PATH" PACKAGES="$work/image" "$root/deploy/container/build.sh"
says ' -t localhost/sluice '
done_with 'the image gets the name that the files for compose and Kubernetes use'

command -v systemd-analyze >/dev/null || { leave_out 'there is no systemd-analyze to judge the units'; exit 0; }
grep -q '^ExecStart=/usr/bin/sluice collect ' "$tree/usr/lib/systemd/system/sluice-collect.service" || fail 'no collector is started'
exits 0 systemd-analyze security --offline=true --threshold=20 "$tree/usr/lib/systemd/system/sluice-collect.service"
exits 0 systemd-analyze security --offline=true --threshold=20 "$tree/usr/lib/systemd/system/sluiced.service"
done_with "systemd's exposure level of the unit: $(sed -n 's/.*level for sluiced.service: \([0-9.]*\).*/\1/p' "$work/out") (2.0 at most)"
