# sluiced.yaml - every key of a node's configuration, at its default.
#
# Keys that are left out have their defaults. Sizes take KiB, MiB, GiB and TiB.
# `sluice config show` prints the values that are in effect, and where they come from.

# What this installation is for, like dev or prod: the same name on all of its nodes. `sluice
# status`, `sluice endpoints` and the metrics show it. Empty: no name.
environment: ""

time:
  # The zone of times that users give without one, like Europe/London. The cluster takes it as
  # its setting time.zone if that is empty. `local` is this machine's zone: it applies only to
  # this node, and only while the setting is empty.
  zone: ""

node:
  # This node's number, unique in the cluster. Allowed: 1 to 65535.
  id: 1
  # This node's display name.
  name: node1
  # The region's number: 1 or 2. Allowed: 1 to 2.
  region: 1
  # The region's display name.
  region_name: local
  # The node's rack or building. Nodes in one zone may fail together.
  zone: default

peer:
  # ADDRESS:PORT (usually port 7401) where the other nodes of a cluster reach this one. Empty:
  # this node stays alone. Otherwise a new node waits for `sluice cluster init`, or until it
  # is added to a cluster.
  listen: ""
  # HOST:PORT where the other nodes reach this one, if it differs from peer.listen.
  advertise: ""
  # All nodes of a new cluster, each as "NODE=HOST:PORT". Use the same list on all nodes. They
  # form the cluster without `sluice cluster init`, once all are up and none belongs to a
  # cluster. The region of the lowest NODE becomes active. Existing members ignore this list.
  founders: []
  # Listen beyond loopback without TLS. Anybody who reaches the port can then act as a node.
  insecure: false
  # The level at which zstd compresses the traffic to the other region. 0: no compression.
  # Allowed: 0 to 9.
  pack_level: 1
  # A connection to another node is closed when nothing gets through for this long. Allowed:
  # 500 to 60000.
  user_timeout_ms: 5000
  # The election timeout. A voter starts an election after hearing nothing from the leader for
  # one to two times this long. Use the same value on all nodes. Allowed: 50 to 10000.
  election_ms: 300
  # Transfer the leadership if the leader's disk hangs, or is much slower than those of the
  # other voters. A leader whose disk hangs also redirects its producers to other nodes.
  disk_handover: true
  # Bandwidth limit for a node that fetches the log or its packs, because it is more than
  # 65,536 entries behind or lacks the log's beginning. The limit preserves capacity for live
  # events. 0: no limit. Allowed: 0 to 16GiB.
  fetch_bytes_per_s: 0

data:
  # The directory of the log and all other data. A relative path starts at the daemon's
  # working directory.
  dir: ./sluice-data

tls:
  # PEM file with the trusted CAs. One of them must have signed the certificates of this node
  # and of everybody who connects to it. Give all three of ca, cert and key, or none; `sluice
  # cert` makes them.
  ca: ""
  # File with this node's certificate, followed by the intermediate CAs, if there are any.
  cert: ""
  # File with the private key of tls.cert. Other users must not be able to read it. All three
  # TLS files are reloaded when they change.
  key: ""

auth:
  jwt:
    # Accept JSON Web Tokens whose claim iss is this text. Needs audiences and keys, too.
    # Empty: no such tokens.
    issuer: ""
    # Names of this cluster at the issuer. A token must have one of them in its claim aud, or
    # in client_id if it is an access token of Cognito.
    audiences: []
    # The issuer's public keys (a JWKS): a file, which is reloaded when it changes, or an
    # https:// URL, which is fetched every five minutes.
    keys: ""
    # PEM file with the CAs for the URL in auth.jwt.keys. Empty: the system's CAs.
    keys_ca: ""
    # How long cached keys stay valid while the URL in auth.jwt.keys is unreachable. Allowed:
    # 600 to 2592000.
    keys_s_max: 86400
    # The claim that says what the token's holder may do. It may be a path like
    # realm_access.roles, or a list of claims like [scp, roles].
    role_claim: "scope"
    # The prefix of the roles producer, reader and admin in the role claim, as in
    # sluice.reader.
    role_prefix: sluice.
    # The role of a token that has no role in its claims or in auth.identities_file. Anyone
    # who can get a token for the audience gets this role. none: such tokens are refused.
    # Allowed: none, producer or reader.
    default_role: none
    # The claim with the holder's name, as auth.identities_file has it. The claim email counts
    # only if the issuer has verified it.
    name_claim: sub
    # The allowed clock skew between the issuer and this node. Allowed: 0 to 600.
    leeway_s: 60
  # File with the sources and rates of producers, and with tokens: docs/operate/auth.md has an
  # example. It is read again when it changes. Empty: every producer may write every source.
  identities_file: ""
  # false: programs on this machine need a token or a certificate even if the node has no
  # tokens, and datagrams from a loopback address are dropped. The admin socket stays open.
  local_access: true
  # Networks whose clients need no token or certificate, although the node has tokens,
  # identities or TLS. They can send events, and over loopback also read all events. Empty:
  # none.
  anonymous_networks: []

admin:
  # The Unix socket that `sluice` connects to. Empty: admin.sock in data.dir.
  socket: ""
  # Ids of the users who may use this socket, besides root and the daemon's own user. The
  # packaged service cannot see the ids of other users, so they need admin.listen and a
  # certificate.
  uids: []
  # ADDRESS:PORT (usually port 7402) for `sluice` on other machines, over TLS only. An admin's
  # certificate allows everything, a reader's allows reading. Empty: off.
  listen: ""
  # How many `sluice tail` and `sluice query` can follow the log at one time, half of them
  # over TLS. Other commands do not count. Allowed: 1 to 1024.
  connections_max: 16

ingest:
  # Threads that receive events. 0: half of the cores, at least 1. Allowed: 0 to 64.
  workers: 1
  # Addresses to listen on. An address beyond loopback needs tcp.tls: true and no UDP, or
  # insecure: true.
  address: [127.0.0.1, "::1"]
  # UDP and TCP port. Allowed: 1 to 65535.
  port: 7400
  # Listen beyond loopback although UDP, or TCP without TLS, is neither encrypted nor
  # authenticated.
  insecure: false
  # How many source addresses the rate limiter tracks; a power of two. Allowed: 1024 to
  # 1048576.
  sources_max: 65536
  # How many first bytes of a refused event are kept in memory for `sluice refused`, which
  # shows them to admins only. 0: none. Allowed: 0 to 256.
  refused_bytes_max: 128
  # Multicast feeds by name, each with 1 to 4 named lines that carry the same datagrams. An
  # interface other than lo needs insecure: true and udp.allow. An example:
  #   equities:
  #     a: {group: "239.1.1.1:5000", interface: eth1}
  #     b: {group: "232.1.1.2:5000", interface: eth2, sources: [10.2.0.5]}
  feeds: {}
  # How many datagrams of each feed are remembered to recognise their copies, at 16 bytes
  # each; a power of two. Allowed: 1024 to 16777216.
  feed_window: 262144
  # A line counts as having missed a datagram if its copy has not arrived this long after
  # another line's copy. Allowed: 1 to 600000.
  feed_wait_ms: 1000
  udp:
    # Accept datagrams.
    enabled: true
    # Networks whose datagrams are accepted and answered. Empty: none. Required when UDP
    # listens beyond loopback. Senders can forge their address, so this is no authentication.
    allow: [127.0.0.0/8, "::1/128"]
    # Kernel buffer of each UDP socket (SO_RCVBUF), in which datagrams wait during a pause. It
    # takes memory only then, up to twice this size. Without CAP_NET_ADMIN, net.core.rmem_max
    # limits it. Allowed: 64KiB to 1GiB.
    receive_buffer_bytes: 64MiB
    # Datagrams that a worker can hold; a power of two. Allowed: 8 to 32768.
    buffers: 4096
    # A larger datagram is dropped and counted. Allowed: 1500 to 65507.
    datagram_bytes_max: 16KiB
    # Memory for datagrams that wait for a leader, shared by all workers and used only then.
    # An event takes its size and up to 58 bytes. A node with little memory uses less.
    # Allowed: 1MiB to 64GiB.
    queue_bytes_max: 128MiB
    # Disk space for datagrams that wait for a leader, used only then. The spill never takes
    # the space that the log needs. 0: datagrams wait in memory only. Allowed: 0 to 16384GiB.
    spill_bytes_max: 16GiB
    # The highest rate at which a node replays its spill into the log. Live events go first.
    # Allowed: 100 to 100000000.
    replay_events_per_s: 150000
    # How long datagrams may wait in a busy socket or XDP ring before they wake the worker.
    # This saves CPU time above 10,000 datagrams a second, while no producer asks for
    # receipts. 0, or any value below 100: off. Allowed: 0 to 2000.
    moderation_us: 500
  xdp:
    # How datagrams are received on the interfaces in ingest.xdp.interfaces. auto: tries
    # native XDP in the driver, then generic XDP, then sockets. auto skips generic XDP on
    # virtual interfaces, where datagrams that the sender has coalesced would count as one.
    # native, generic: tries only this kind of XDP, then sockets. `sluice status` gives the
    # reason for a fallback. Allowed: auto, native, generic or socket.
    mode: auto
    # Names of the network interfaces that use XDP; at most 8. Empty: sockets only. Datagrams
    # from there bypass the host's packet filter (nftables) and rp_filter, and may have any
    # VLAN tag: only ingest.udp.allow and the policy's sources decide about them.
    interfaces: []
    # Frames that can wait for a worker, for each queue and class; a power of two. Up to
    # 32768, a frame holds any datagram, and each queue locks 8 KiB for each frame, and 10
    # MiB. Larger rings have frames of 448 bytes, of which a long datagram takes several (with
    # 131072: 226 MiB for each queue). Before Linux 6.6 and with zero copy, they have a
    # sixteenth as many frames of full size. Allowed: 64 to 1048576.
    ring: 131072
    # Verification of UDP checksums with AF_XDP. auto: verify, but on virtual interfaces
    # (veth, virtio, Xen) accept the partial checksums of senders on the same machine. always:
    # verify every checksum. never: trust the device. Allowed: auto, always or never.
    checksum: auto
    # Let the card write frames where the workers read them, which takes twice the memory.
    # This needs native XDP, and a driver that is known to lose no frames this way (i40e, ice,
    # igc, ixgbe, mlx5_core). Elsewhere frames are copied, and `sluice xdp status` says why.
    zero_copy: false
  tcp:
    # Accept TCP connections.
    enabled: true
    # Accept TCP only over TLS, from clients with a certificate of sluice cert. Needs tls.ca,
    # tls.cert and tls.key.
    tls: false
    # How many connections each worker can have at one time. Allowed: 1 to 65536.
    connections_max: 4096
    # How many programs can read events at one time. Without TLS, every user of this machine
    # can read. 0 switches reading off. Allowed: 0 to 4096.
    readers_max: 256
    # A client that sends a larger frame is refused and closed. Allowed: 4KiB to 192KiB.
    frame_bytes_max: 64KiB
    # How many bytes of unread responses are buffered for each connection. Allowed: 64KiB to
    # 16MiB.
    output_bytes_max: 1MiB
    # A connection is closed when nothing happens on it for this long. Allowed: 1 to 86400.
    idle_s_max: 300
    # A client must complete a frame within this time after its first byte. Allowed: 1 to
    # 3600.
    frame_s_max: 10
    # A client that does not read its responses for this long is disconnected. Allowed: 1 to
    # 3600.
    output_s_max: 10
    # How many connections can wait to be accepted (the kernel's somaxconn limits it).
    # Allowed: 1 to 65535.
    backlog: 1024
    # File with the tokens that clients must show, one of at least 16 characters on each line.
    # A # begins a comment. The file is read again when it changes. Empty: no shared tokens.
    tokens_file: ""

http:
  # ADDRESS:PORT (usually port 7480) for HTTP. Empty: off. An address beyond loopback needs
  # http.tls: true, or http.insecure: true.
  listen: ""
  # Speak HTTPS. Needs tls.ca, tls.cert and tls.key.
  tls: false
  # Listen beyond loopback without TLS. Anyone on the network path can then read and change
  # requests, including their tokens.
  insecure: false
  # How POST /ingest reads a body whose URL names no format. strict: as Sluice's own JSON.
  # open: as any JSON object with a type. Or another name of `sluice format list`.
  format: strict
  # A request with a longer body is refused. The limit also holds after decompression.
  # Allowed: 4KiB to 16MiB.
  body_bytes_max: 1MiB
  # How many queries and subscriptions can run over HTTP. Health checks, metrics and the web
  # page have 32 more. 0: HTTP only ingests events. Allowed: 0 to 4096.
  readers_max: 64
  cors:
    # Origins of web pages that may use this node from a browser, like
    # "https://charts.example.org"; "*" stands for all. Empty: none.
    origins: []
    # How long a browser may cache the response to a CORS preflight request. Allowed: 0 to
    # 86400.
    age_s_max: 600

trace:
  # Address of an OpenTelemetry collector that takes spans by OTLP over HTTP, like
  # http://localhost:4318/v1/traces. Empty: no tracing.
  endpoint: ""
  # Trace one in this many requests, in addition to requests whose traceparent asks for
  # tracing. 0: no additional requests. Allowed: 0 to 1000000000.
  sample: 1000
  # File with HTTP headers for the collector, one on each line, like "Authorization: Bearer
  # ...".
  headers_file: ""
  # PEM file with the CAs of an https address. Empty: those that this machine trusts.
  ca: ""
  # Send spans and headers to another machine without TLS.
  insecure: false

rules:
  # Run the cluster's rules while this node leads.
  enabled: true
  # Hosts that rules may deliver to: a name, "*.example.org" or an address, each with or
  # without ":PORT".
  hosts: ["localhost", "127.0.0.1", "::1"]
  # Let rules deliver to other machines without TLS.
  insecure: false
  # PEM file with the CAs of targets. Empty: those that this machine trusts.
  ca: ""
  # Directory with a file for each key, password or certificate that a rule names.
  secrets_dir: ""
  # Directory in which rules may write files. Empty: file targets are disabled.
  files_dir: ""
  # Where the functions are that flows call, by name or ARN; "*" stands for all others. An
  # example:
  #   validation: {lambda: "http://localhost:9001"}   # speaks Lambda's Invoke API
  #   enrichment: {lambda: "https://lambda.us-east-1.amazonaws.com", credentials: aws}
  #   pricing: {http: "https://pricing.example.org/quote", token: pricing, concurrency: 16}
  functions: {}

pipeline:
  # How many blocks of events each worker can have in progress. Allowed: 2 to 4096.
  blocks: 64
  # A block is full at this size. Allowed: 16KiB to 256KiB.
  block_bytes_max: 256KiB
  # A partly filled block is submitted after this time, unless half of the blocks are in
  # progress, or the block waits for group commit. Allowed: 1 to 1000000.
  block_age_us_max: 2000
  # Small blocks of all workers and nodes share one write to the log in this time. A higher
  # value saves disk requests, and delays receipts. 0: group commit is off. Allowed: 0 to
  # 100000.
  group_commit_us: 850
  # The minimum share of the node's throughput for class 3 during a flood: while class 3 sends
  # more datagrams than the node can store, and class 0 waits for receipts. Class 3 gets more
  # while it has less than 24 KiB in progress. 100: class 3 is never throttled. Allowed: 1 to
  # 100.
  flood_percent: 5
  # Memory of each worker for receipts that wait for the other region, or until events are
  # compared. Allowed: 1MiB to 1GiB.
  held_bytes_max: 16MiB
  stage_ms_max:
    # Time limit of the stage `decode` for one group of up to 32 events. If the stage exceeds
    # the limit, and then uses as much CPU time again, the rest of the group is refused as
    # STAGE_TIMEOUT. Producers can retry these events. Allowed: 1 to 60000.
    decode: 100
    # Time limit of the stage `validate`. It causes STAGE_TIMEOUT as described for `decode`.
    # Allowed: 1 to 60000.
    validate: 100
    # Time limit of the stage `enrich`. It causes STAGE_TIMEOUT as described for `decode`.
    # Allowed: 1 to 60000.
    enrich: 100
    # Time limit of the stage `batch`. It causes STAGE_TIMEOUT as described for `decode`.
    # Allowed: 1 to 60000.
    batch: 100

log:
  # Size of a segment file: a multiple of 4 KiB, the same on all nodes. Allowed: 1MiB to 4GiB.
  segment_bytes: 64MiB
  # How many writes to the disk can be in progress. Allowed: 1 to 256.
  writes_max: 32
  # After this long without a write, the log marks how far it is durable. Allowed: 1 to 10000.
  mark_idle_ms: 10
  # New events are refused while the disk has less free space than this plus one segment.
  # Allowed: 0 to 1024GiB.
  disk_free_bytes_min: 64MiB
  # A segment that is older than this is sealed, even if it is not full. Allowed: 1 to 86400.
  segment_age_s_max: 300
  # How fast the scrubber reads old segments in the background to detect corruption. Damaged
  # records are fetched from another node or the bucket. 0: only what readers find is
  # repaired. Allowed: 0 to 16GiB.
  scrub_bytes_per_s: 10MiB
  # Pause between two passes of the scrubber. Allowed: 1 to 2592000.
  scrub_pause_s: 3600
  # A sealed segment that is small or mostly padding is packed after this time. Allowed: 0 to
  # 31622400.
  pack_padded_after_s: 60
  # A sealed segment that log.pack_padded_after_s does not cover is packed after this time, or
  # when the disk fills. Allowed: 0 to 31622400.
  pack_after_s: 86400
  # Memory for the summaries, filters and frames that were last read from packs. Allowed: 4MiB
  # to 1024GiB.
  unpacked_bytes_max: 64MiB
  # Memory for caching the newest records for jobs and readers. A node with little memory uses
  # less. Below 2MiB: no cache. Allowed: 0 to 1024GiB.
  cache_bytes_max: 128MiB

memory:
  # The node's memory budget, if that is less than its cgroup or the machine allows. 0: only
  # those limits apply. Allowed: 0 to 1024GiB.
  bytes_max: 0

jobs:
  # Threads for the CPU-intensive steps of jobs and queries. 0: one thread, plus one for each
  # core without an ingest worker, as memory allows. Allowed: 0 to 32.
  threads: 0

archive:
  # The bucket for old events: s3://BUCKET/PREFIX, or a directory that all nodes share. Use
  # the same one on all nodes, and for one cluster only. Empty: no bucket.
  url: ""
  # https://HOST[:PORT] of a store that speaks S3. Empty: AWS_ENDPOINT_URL, or Amazon's.
  endpoint: ""
  # The bucket's region. Empty: AWS_REGION, or us-east-1.
  region: ""
  # Whether the bucket's name goes into the path, or into the host's name. auto: the host's
  # name at Amazon, and the path elsewhere. Allowed: auto, path or host.
  addressing: auto
  # PEM file with the CAs of the store. Empty: AWS_CA_BUNDLE, or those that this machine
  # trusts.
  ca: ""
  # Use a store on another machine without TLS.
  insecure: false
  credentials:
    # Use a role on AWS in place of keys: web_identity (a service account on EKS), container
    # (ECS, or EKS Pod Identity) or instance (EC2). Allowed: none, web_identity, container or
    # instance.
    role: none
    # File in the format of ~/.aws/credentials, which is read again while the node runs.
    # Empty: AWS's environment variables, or its usual files.
    file: ""
    # The profile in the credentials file. Empty: AWS_PROFILE, or default.
    profile: ""
    # A command that prints credentials as AWS's credential_process does. It runs again before
    # they expire.
    command: ""
  # Archived events are deleted from this node's disk after this many days, or earlier if the
  # disk fills. 0: at once. Allowed: 0 to 36500.
  local_days: 30
  # Archived events are also deleted from this node's disk while its segments and packs exceed
  # this size. 0: no limit. Allowed: 0 to 1048576GiB.
  local_bytes_max: 0
  # The newest segment is sealed and uploaded after this time. This limits the data loss (RPO)
  # if all nodes are lost. Allowed: 1 to 86400.
  delay_s_max: 300
  # A pack that is no longer needed stays in the bucket for this time, and can be brought
  # back. Allowed: 0 to 315360000.
  remove_after_s: 604800
  # The size of a full pack in the bucket. The leader makes it in memory. Allowed: 64KiB to
  # 2GiB.
  pack_bytes: 64MiB
  # Memory for compressed pieces of packs that were read from the bucket. Allowed: 16MiB to
  # 16GiB.
  cache_bytes_max: 64MiB
  sse:
    # Encryption by the store. auto: the bucket's own, or else s3 if the store has it. s3 and
    # kms: the store must encrypt, with its own keys or with those of KMS. off: nothing is
    # requested. Allowed: auto, off, s3 or kms.
    mode: auto
    # With kms: the key's id or ARN. Empty: the account's default key.
    kms_key: ""
  lock:
    # S3 Object Lock for new packs. With compliance, nobody can delete a pack before its lock
    # expires. off: only the bucket's default applies. Allowed: off, governance or compliance.
    mode: off
    # For how long a new pack is locked. Allowed: 1 to 36500.
    days: 365
  cool:
    # The store moves a pack to archive.cool.class after this many days. 0: never. Allowed: 0
    # to 36500.
    days: 30
    # The storage class of packs older than archive.cool.days.
    class: STANDARD_IA
  cold:
    # The store moves a pack to archive.cold.class after this many days. 0: never. Allowed: 0
    # to 36500.
    days: 90
    # The storage class of packs older than archive.cold.days. Packs in GLACIER and
    # DEEP_ARCHIVE must be thawed with `sluice archive fetch` before they can be read.
    class: GLACIER_IR

table:
  # Where the cluster keeps an Iceberg table of all events: s3://BUCKET/PREFIX, or a directory
  # that all nodes share. It may be archive.url, and is reached with the archive's endpoint
  # and credentials. Empty: no table.
  url: ""
  # The table's name. Clusters that share a table.url need different names.
  name: events
  # The number of decimals of the table's prices and sizes. To change an existing table, also
  # run `sluice table rebuild`. Allowed: 0 to 18.
  decimals: 9
  # The maximum delay until an event appears in the table. Allowed: 1 to 86400.
  delay_s_max: 300
  # The files of a past day are merged when it has had no new event for this time. Allowed: 1
  # to 2592000.
  compact_after_s: 3600
  # Replaced snapshots and files stay for this time, so that running queries can finish.
  # Allowed: 1 to 2592000.
  snapshot_age_s_max: 3600
  # The writing node's memory for sorting events. More memory gives larger files. Allowed:
  # 4MiB to 4GiB.
  memory_bytes_max: 512MiB
  # Keep a table although encryption is configured. Sluice does not encrypt the table.
  clear_text: false

encryption:
  # File with the keys for packs and uploads: on each line an id, and 32 bytes in hex. The
  # last key encrypts. It is read again each minute. Empty: no encryption.
  keys_file: ""
  # A command that prints keys in the format of encryption.keys_file, used instead of that
  # file.
  keys_command: ""

audit:
  # How often the leader signs a checkpoint of new events. 0: this node neither signs nor
  # lists checkpoints. Allowed: 0 to 3600.
  sign_interval_s: 50
  # PEM file with the Ed25519 key that signs checkpoints. Empty: the node makes signing.key in
  # its data directory.
  key_file: ""

dedupe:
  # Memory for recognising events that were sent before. Allowed: 16MiB to 1024GiB.
  memory_bytes_max: 256MiB

ledger:
  # How often the ledger's counters are saved. Allowed: 10 to 60000.
  save_ms: 1000

# How the node receives events and writes the log. auto: io_uring, or epoll if the kernel
# refuses io_uring. io_uring: the node does not start without io_uring. epoll: workers use
# epoll, and threads write the log. Both engines give the same durability. Allowed: auto,
# io_uring or epoll.
io_engine: auto

# The minimum severity of logged messages. Allowed: info, warn or error.
log_level: info

# Market sessions besides us_equities, which is built in. A holiday is a date (2026-04-03), a
# day of every year (12-25), easter-2, or third monday january; "nearest", "monday" or "next"
# behind it moves it off a weekend, "from" and "until" limit its years. An example:
#   - name: lse
#     zone: Europe/London   # or an offset like "+03:00", or a POSIX rule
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
