# A node with an A and a B line of one feed, on loopback, to try multicast: see docs/send/multicast.md.
data:
  dir: ./data
ingest:
  feeds:
    demo:
      a: {group: "239.1.1.1:5000", interface: lo}
      b: {group: "239.1.1.2:5000", interface: lo}

# On a network, it looks like this:
#
# ingest:
#   insecure: true
#   udp:
#     allow: [10.1.0.0/24, 10.2.0.0/24, 127.0.0.0/8]
#   xdp:
#     interfaces: [eth1, eth2]
#   feeds:
#     equities:
#       a: {group: "232.1.1.1:5000", interface: eth1, sources: [10.1.0.5]}
#       b: {group: "232.1.1.2:5000", interface: eth2, sources: [10.2.0.5]}
