# sluiced.yaml - every key of a node's configuration, at its default.
#
# What is left out stays at its default. Sizes take KiB, MiB and GiB. `sluice config show` prints
# what is in effect and where it comes from.

node:
  # This node's number, unique in the cluster. Allowed: 1 to 65535.
  id: 1
  # This node's name, for people.
  name: node1
  # The region's number: 1 or 2. Allowed: 1 to 2.
  region: 1
  # The region's name, for people.
  region_name: local
  # What this node shares with others that may fail together with it: a rack, a building.
  zone: default

peer:
  # ADDRESS:PORT, by custom port 7401, where the other nodes of a cluster reach this one.
  # Empty: this node is a cluster of its own. Otherwise a new node waits for `sluice cluster
  # init`, or to be added.
  listen: ""
  # HOST:PORT under which they do, if it is not what peer.listen says.
  advertise: ""
  # Listen beyond loopback without TLS: whoever reaches the port is taken for a node.
  insecure: false
  # How hard zstd tries on what is sent to the other region; 0: it is sent as it is. Allowed:
  # 0 to 9.
  pack_level: 1
  # A connection on which nothing gets through for so long is given up. Allowed: 500 to 60000.
  user_timeout_ms: 5000
  # Without a word from the leader for so long, and up to twice that, another node stands for
  # election. The same on all nodes. Allowed: 50 to 10000.
  election_ms: 300
  # How fast a node that is more than 65,536 entries behind fetches the log from the others,
  # so that these and the network have room for events. 0: as fast as it can. Allowed: 0 to
  # 16GiB.
  fetch_bytes_per_s: 0

data:
  # Where the log and everything else is kept. A relative path starts at the daemon's working
  # directory.
  dir: ./sluice-data

tls:
  # Certificate of the CA that has signed those of this node and of all who talk to it, as
  # `sluice cert` makes them. PEM. Give all three of ca, cert and key, or none.
  ca: ""
  # This node's certificate.
  cert: ""
  # Its key, which other users may not read. All three are read when the daemon starts.
  key: ""

admin:
  # The Unix socket that the CLI talks to. Empty: admin.sock in data.dir.
  socket: ""
  # Users (by number) who may use it, beside root and the daemon's own. The packaged service
  # sees no other users' numbers: they use admin.listen, with a certificate.
  uids: []
  # ADDRESS:PORT, by custom port 7402, where the CLI is answered from other machines, over TLS
  # alone: who has a certificate as admin may do all, a reader may read. Empty: nowhere.
  listen: ""
  # Connections at one time. Allowed: 1 to 1024.
  connections_max: 16

ingest:
  # Threads that take events in. 0: half of the cores, at least 1. Allowed: 0 to 64.
  workers: 1
  # Addresses to listen on. Anything but loopback asks for tcp.tls: true and no UDP, or for
  # insecure: true.
  address: [127.0.0.1, "::1"]
  # UDP and TCP port. Allowed: 1 to 65535.
  port: 7400
  # Listen beyond loopback although UDP, or TCP without TLS, is neither encrypted nor
  # authenticated.
  insecure: false
  # Sources that per-source rates remember; a power of two. Allowed: 1024 to 1048576.
  sources_max: 65536
  udp:
    # Take datagrams.
    enabled: true
    # Networks whose datagrams are taken and answered; empty admits nobody. Must be stated
    # when UDP listens beyond loopback. A sender can forge its address: this is no
    # authentication.
    allow: [127.0.0.0/8, "::1/128"]
    # Kernel buffer of each UDP socket (SO_RCVBUF; the kernel's rmem_max limits it). Allowed:
    # 64KiB to 1GiB.
    receive_buffer_bytes: 8MiB
    # Datagrams that a worker can hold; a power of two. Allowed: 8 to 32768.
    buffers: 4096
    # A larger datagram is dropped and counted. Allowed: 1500 to 65507.
    datagram_bytes_max: 16KiB
  xdp:
    # How frames are taken in. auto: native (in the driver), if it cannot be had generic (in
    # the kernel's network core; not on virtual interfaces, where it would take what a sender
    # has joined for one datagram), and else the kernel's sockets alone. native, generic: this
    # or the sockets; `sluice status` says why it is the sockets. XDP is used only on the
    # interfaces named in ingest.xdp.interfaces. Allowed: auto, native, generic or socket.
    mode: auto
    # Network interfaces, by name, on which XDP is used; at most 8. Empty: sockets only. What
    # is taken there has passed neither the host's packet filter (nftables) nor rp_filter, and
    # comes with any VLAN tag: ingest.udp.allow and the policy's sources decide alone.
    interfaces: []
    # Frames that may wait for a worker, for each queue and class; a power of two. Memory
    # locked for each queue of an interface: 8 KiB a descriptor and 10 MiB (8,192: 74 MiB).
    # Allowed: 64 to 32768.
    ring: 8192
    # UDP checksums of frames that come by AF_XDP. auto: they are verified, and on virtual
    # interfaces (veth, virtio) what a sender on the same machine has left unfinished is taken
    # too. always: all of them are verified. never: the device is trusted. Allowed: auto,
    # always or never.
    checksum: auto
  tcp:
    # Take TCP connections.
    enabled: true
    # Take TCP over TLS alone, from clients with a certificate as producer, admin or node.
    # Needs tls.ca, tls.cert and tls.key.
    tls: false
    # Connections of one worker at one time. Allowed: 1 to 65536.
    connections_max: 4096
    # A client that sends a larger frame is refused and closed. Allowed: 4KiB to 192KiB.
    frame_bytes_max: 64KiB
    # Answers that wait for one connection's client to read them. Allowed: 64KiB to 16MiB.
    output_bytes_max: 256KiB
    # A connection on which nothing happens is closed after that. Allowed: 1 to 86400.
    idle_s_max: 300
    # A frame that has begun must be complete by then. Allowed: 1 to 3600.
    frame_s_max: 10
    # A client that does not read its answers is closed after that. Allowed: 1 to 3600.
    output_s_max: 10
    # Connections that wait to be accepted (the kernel's somaxconn limits it). Allowed: 1 to
    # 65535.
    backlog: 1024
    # File of the tokens that clients must show. Empty: none is asked for.
    tokens_file: ""

pipeline:
  # Blocks of events that a worker can have under way. Allowed: 2 to 4096.
  blocks: 64
  # A block is full at this size. Allowed: 16KiB to 256KiB.
  block_bytes_max: 256KiB
  # A block that is not full is sent on after that. Allowed: 1 to 1000000.
  block_age_us_max: 2000
  # Receipts of a worker that wait for the other region; it is used only for those. Allowed:
  # 1MiB to 1GiB.
  held_bytes_max: 16MiB
  stage_ms_max:
    # A stage that works longer than this on one round is reported. Allowed: 1 to 60000.
    decode: 100
    # The same for the stage that follows. Allowed: 1 to 60000.
    validate: 100
    # The same for the stage that follows. Allowed: 1 to 60000.
    enrich: 100
    # The same for the stage that follows. Allowed: 1 to 60000.
    batch: 100

log:
  # Size of a segment file: a multiple of 4 KiB, the same on all nodes. Allowed: 1MiB to 4GiB.
  segment_bytes: 64MiB
  # Writes to the disk at one time. Allowed: 1 to 256.
  writes_max: 32
  # When nothing was written for so long, the log marks how far it is durable. Allowed: 1 to
  # 10000.
  mark_idle_ms: 10
  # With less free space, new events are refused until there is more. Allowed: 0 to 1024GiB.
  disk_free_bytes_min: 64MiB
  # An older segment is sealed although it is not full. Allowed: 1 to 86400.
  segment_age_s_max: 300
  # How fast old segments are read in the background to find bits that have flipped; what is
  # damaged is fetched from another node. 0: not at all. Allowed: 0 to 16GiB.
  scrub_bytes_per_s: 10MiB
  # From the end of one such pass to the next. Allowed: 1 to 2592000.
  scrub_pause_s: 3600

dedupe:
  # Memory for recognising events that were sent before. Allowed: 16MiB to 1024GiB.
  memory_bytes_max: 256MiB

ledger:
  # How often the counters of what was seen are saved. Allowed: 10 to 60000.
  save_ms: 1000

# What is reported. Allowed: info, warn or error.
log_level: info

# Market sessions besides us_equities, which is built in. A holiday is a date (2026-04-03), a
# day of every year (12-25), easter-2, or third monday january; nearest, monday or next behind
# it moves it off a weekend, from and until bound its years. One that could stand here:
#   - name: lse
#     zone: "GMT0BST,M3.5.0/1,M10.5.0"   # a POSIX time zone, in quotes
#     days: [mon, tue, wed, thu, fri]
#     sessions:
#       pre: ["05:05", "07:50"]
#       regular: ["08:00", "16:30"]
#       post: ["16:40", "17:15"]
#     holidays: [01-01 next, easter-2, easter+1, first monday may, last monday may,
#                last monday august, 12-25 next, 12-26 next]
#     early_closes:
#       - {date: "12-24 if mon,tue,wed,thu,fri", close: "12:30"}
#       - {date: "12-31 if mon,tue,wed,thu,fri", close: "12:30"}
#     venues: [XLON]
calendars: []
