# one.yaml - one node for the programs of this machine: docker compose -f one.yaml up -d
#
# build.sh makes the image. docs/operate/install.md explains the options.
services:
  sluice:
    image: localhost/sluice
    # The host's programs do not come from the container's loopback, so they need a token to read. This makes one.
    entrypoint: [/bin/sh, -ec]
    command:
      - |
        cd /var/lib/sluice
        umask 077
        test -s page.token || od -An -N16 -tx1 /dev/urandom | tr -d ' ' >page.token
        sed 's/.*/page: {role: reader, token: "&"}/' page.token >identities.yaml
        exec /usr/sbin/sluiced --config /etc/sluice/one.yaml
    volumes:
      - ./config/one.yaml:/etc/sluice/one.yaml:ro
      - data:/var/lib/sluice
    ports:                       # without 127.0.0.1, every machine that reaches this one could send
      - 127.0.0.1:7400:7400/tcp
      - 127.0.0.1:7400:7400/udp
      - 127.0.0.1:7480:7480/tcp
    security_opt: [no-new-privileges]  # add "seccomp=./seccomp.json" to allow io_uring
    cap_drop: [ALL]
    read_only: true
    tmpfs: ["/tmp:mode=1777"]    # for `sluice restore` and `sluice archive drill`
    stop_grace_period: 60s       # the node commits and answers what it has accepted
    restart: always              # also after a reboot; podman needs podman-restart.service for that
volumes:
  data: {}
