# three.yaml - a cluster of three nodes on one machine:
#
#   docker compose -f three.yaml up -d
#   docker compose -f three.yaml exec node1.example.org sluice cluster init 1=node1.example.org:7401 2=node2.example.org:7401 \
#     3=node3.example.org:7401
#
# six.yaml adds a second region. docs/install.md explains the options.
x-node: &node
  image: localhost/sluice
  security_opt: ["seccomp=./seccomp.json", no-new-privileges]
  cap_drop: [ALL]
  read_only: true
  stop_grace_period: 60s
  restart: on-failure            # also until the certificates are there
  environment:                   # for `sluice` with --address
    SLUICE_CA: /etc/sluice/tls/ca.crt
    SLUICE_CERT: /etc/sluice/tls/admin-operator.crt
    SLUICE_KEY: /etc/sluice/tls/admin-operator.key

services:
  # Makes the certificates once, for all six nodes. The volume has every key, which is only right on one machine.
  certificates:
    image: localhost/sluice
    entrypoint: [/bin/sh, -ec]
    command:
      - |
        cd /etc/sluice/tls
        test -e ca.crt || sluice cert create-ca --dir .
        for n in 1 2 3 4 5 6; do
          test -e node-$$n.crt || sluice cert create-node --dir . --id $$n --host node$$n.example.org
        done
        test -e admin-operator.crt || sluice cert create-client --dir . --role admin --name operator
    volumes: ["tls:/etc/sluice/tls"]
  node1.example.org:
    <<: *node
    volumes: ["../config/two-regions/node1.yaml:/etc/sluice/sluiced.yaml:ro", "tls:/etc/sluice/tls:ro", "data1:/var/lib/sluice"]
  node2.example.org:
    <<: *node
    volumes: ["../config/two-regions/node2.yaml:/etc/sluice/sluiced.yaml:ro", "tls:/etc/sluice/tls:ro", "data2:/var/lib/sluice"]
  node3.example.org:
    <<: *node
    volumes: ["../config/two-regions/node3.yaml:/etc/sluice/sluiced.yaml:ro", "tls:/etc/sluice/tls:ro", "data3:/var/lib/sluice"]
volumes: {tls: {}, data1: {}, data2: {}, data3: {}}
