/*
 * config_keys.c - the table of keys: each one's place in struct config, range, default and help.
 */

#include "base/job/pool.h"
#include "base/report.h"
#include "config/config.h"
#include "config/config_table.h"

#define AT_CHOICE(field, choices)                                                                  \
    (uint32_t) offsetof(struct config, field), (uint32_t)sizeof((struct config *)0)->field, choices
#define AT(field) AT_CHOICE(field, NULL)
#define NONE      0, 0

static const char *const default_roles[] = { "none", "producer", "reader", NULL };

static const char *const xdp_modes[] = {
    [CONFIG_XDP_AUTO] = "auto",
    [CONFIG_XDP_NATIVE] = "native",
    [CONFIG_XDP_GENERIC] = "generic",
    [CONFIG_XDP_SOCKET] = "socket",
    NULL,
};

static const char *const xdp_checksums[] = {
    [CONFIG_CHECKSUM_AUTO] = "auto",
    [CONFIG_CHECKSUM_ALWAYS] = "always",
    [CONFIG_CHECKSUM_NEVER] = "never",
    NULL,
};

static const char *const io_engines[] = {
    [CONFIG_IO_AUTO] = "auto",
    [CONFIG_IO_URING] = "io_uring",
    [CONFIG_IO_EPOLL] = "epoll",
    NULL,
};

/* In the order of their enumerations. */
static const char *const addressings[] = { "auto", "path", "host", NULL };
static const char *const sse_modes[] = { "auto", "off", "s3", "kms", NULL };
static const char *const lock_modes[] = { "off", "governance", "compliance", NULL };

const struct config_key config_keys[] = {
    { "environment", TYPE_NAME, AT(environment), NONE, "",
      "What this installation is for, like dev or prod: the same name on all of its nodes. `sluice "
      "status`, `sluice endpoints` and the metrics show it. Empty: no name." },

    { "time.zone", TYPE_PATH, AT(time.zone), NONE, "",
      "The zone of times that users give without one, like Europe/London. The cluster takes it as "
      "its setting time.zone if that is empty. `local` is this machine's zone: it applies only to "
      "this node, and only while the setting is empty." },

    { "node.id", TYPE_NUMBER, AT(node.id), 1, 65535, "1",
      "This node's number, unique in the cluster." },
    { "node.name", TYPE_NAME, AT(node.name), NONE, "node1", "This node's display name." },
    { "node.region", TYPE_NUMBER, AT(node.region), 1, 2, "1", "The region's number: 1 or 2." },
    { "node.region_name", TYPE_NAME, AT(node.region_name), NONE, "local",
      "The region's display name." },

    { "node.zone", TYPE_NAME, AT(node.zone), NONE, "default",
      "The node's rack or building. Nodes in one zone may fail together." },

    { "peer.listen", TYPE_ENDPOINT, AT(peer.listen), NONE, "",
      "ADDRESS:PORT (usually port 7401) where the other nodes of a cluster reach this one. Empty: "
      "this node stays alone. Otherwise a new node waits for `sluice cluster init`, or until it is "
      "added to a cluster." },
    { "peer.advertise", TYPE_PATH, AT(peer.advertise), NONE, "",
      "HOST:PORT where the other nodes reach this one, if it differs from peer.listen." },
    { "peer.founders", TYPE_MEMBERS, AT(peer.founders), NONE, "[]",
      "All nodes of a new cluster, each as \"NODE=HOST:PORT\". Use the same list on all nodes. "
      "They form the cluster without `sluice cluster init`, once all are up and none belongs to a "
      "cluster. The region of the lowest NODE becomes active. Existing members ignore this list." },
    { "peer.insecure", TYPE_BOOL, AT(peer.insecure), NONE, "false",
      "Listen beyond loopback without TLS. Anybody who reaches the port can then act as a node." },
    { "peer.pack_level", TYPE_NUMBER, AT(peer.pack_level), 0, 9, "1",
      "The level at which zstd compresses the traffic to the other region. 0: no compression." },
    { "peer.user_timeout_ms", TYPE_NUMBER, AT(peer.user_timeout_ms), 500, 60000, "5000",
      "A connection to another node is closed when nothing gets through for this long." },
    { "peer.election_ms", TYPE_NUMBER, AT(peer.election_ms), 50, 10000, "300",
      "The election timeout. A voter starts an election after hearing nothing from the leader for "
      "one to two times this long. Use the same value on all nodes." },
    { "peer.disk_handover", TYPE_BOOL, AT(peer.disk_handover), NONE, "true",
      "Transfer the leadership if the leader's disk hangs, or is much slower than those of the "
      "other voters. A leader whose disk hangs also redirects its producers to other nodes." },
    { "peer.fetch_bytes_per_s", TYPE_SIZE, AT(peer.fetch_bytes_per_s), 0, 16 * GiB, "0",
      "Bandwidth limit for a node that fetches the log or its packs, because it is more than "
      "65,536 "
      "entries behind or lacks the log's beginning. The limit preserves capacity for live events. "
      "0: no limit." },

    { "data.dir", TYPE_PATH, AT(data.dir), NONE, "./sluice-data",
      "The directory of the log and all other data. A relative path starts at the daemon's working "
      "directory." },

    { "tls.ca", TYPE_PATH, AT(tls.ca), NONE, "",
      "PEM file with the trusted CAs. One of them must have signed the certificates of this node "
      "and of everybody who connects to it. Give all three of ca, cert and key, or none; `sluice "
      "cert` makes them." },
    { "tls.cert", TYPE_PATH, AT(tls.cert), NONE, "",
      "File with this node's certificate, followed by the intermediate CAs, if there are any." },
    { "tls.key", TYPE_PATH, AT(tls.key), NONE, "",
      "File with the private key of tls.cert. Other users must not be able to read it. All three "
      "TLS files are reloaded when they change." },

    { "auth.jwt.issuer", TYPE_PATH, AT(auth.jwt.issuer), NONE, "",
      "Accept JSON Web Tokens whose claim iss is this text. Needs audiences and keys, too. Empty: "
      "no such tokens." },
    { "auth.jwt.audiences", TYPE_TEXTS, AT(auth.jwt.audiences), NONE, "[]",
      "Names of this cluster at the issuer. A token must have one of them in its claim aud, "
      "or in client_id if it is an access token of Cognito." },
    { "auth.jwt.keys", TYPE_PATH, AT(auth.jwt.keys), NONE, "",
      "The issuer's public keys (a JWKS): a file, which is reloaded when it changes, or an "
      "https:// URL, which is fetched every five minutes." },
    { "auth.jwt.keys_ca", TYPE_PATH, AT(auth.jwt.keys_ca), NONE, "",
      "PEM file with the CAs for the URL in auth.jwt.keys. Empty: the system's CAs." },
    { "auth.jwt.keys_s_max", TYPE_NUMBER, AT(auth.jwt.keys_s_max), 600, 2592000, "86400",
      "How long cached keys stay valid while the URL in auth.jwt.keys is unreachable." },
    { "auth.jwt.role_claim", TYPE_SOME_TEXTS, AT(auth.jwt.role_claims), NONE, "\"scope\"",
      "The claim that says what the token's holder may do. It may be a path like "
      "realm_access.roles, or a list of claims like [scp, roles]." },
    { "auth.jwt.role_prefix", TYPE_PATH, AT(auth.jwt.role_prefix), NONE, "sluice.",
      "The prefix of the roles producer, reader and admin in the role claim, as in "
      "sluice.reader." },
    { "auth.jwt.default_role", TYPE_CHOICE, AT_CHOICE(auth.jwt.default_role, default_roles), NONE,
      "none",
      "The role of a token that has no role in its claims or in auth.identities_file. Anyone who "
      "can get a token for the audience gets this role. none: such tokens are refused." },
    { "auth.jwt.name_claim", TYPE_PATH, AT(auth.jwt.name_claim), NONE, "sub",
      "The claim with the holder's name, as auth.identities_file has it. The claim email counts "
      "only if the issuer has verified it." },
    { "auth.jwt.leeway_s", TYPE_NUMBER, AT(auth.jwt.leeway_s), 0, 600, "60",
      "The allowed clock skew between the issuer and this node." },
    { "auth.identities_file", TYPE_PATH, AT(auth.identities_file), NONE, "",
      "File with the sources and rates of producers, and with tokens: docs/operate/auth.md has an "
      "example. It is read again when it changes. Empty: every producer may write every source." },
    { "auth.local_access", TYPE_BOOL, AT(auth.local_access), NONE, "true",
      "false: programs on this machine need a token or a certificate even if the node has no "
      "tokens, and datagrams from a loopback address are dropped. The admin socket stays open." },
    { "auth.anonymous_networks", TYPE_NETWORKS, AT(auth.anonymous_networks), NONE, "[]",
      "Networks whose clients need no token or certificate, although the node has tokens, "
      "identities or TLS. They can send events, and over loopback also read all events. Empty: "
      "none." },

    { "admin.socket", TYPE_PATH, AT(admin.socket), NONE, "",
      "The Unix socket that `sluice` connects to. Empty: admin.sock in data.dir." },
    { "admin.uids", TYPE_UIDS, AT(admin.uids), NONE, "[]",
      "Ids of the users who may use this socket, besides root and the daemon's own user. The "
      "packaged service cannot see the ids of other users, so they need admin.listen and a "
      "certificate." },
    { "admin.listen", TYPE_ENDPOINT, AT(admin.listen), NONE, "",
      "ADDRESS:PORT (usually port 7402) for `sluice` on other machines, over TLS only. An admin's "
      "certificate allows everything, a reader's allows reading. Empty: off." },
    { "admin.connections_max", TYPE_NUMBER, AT(admin.connections_max), 1, 1024, "16",
      "How many `sluice tail` and `sluice query` can follow the log at one time, half of them over "
      "TLS. Other commands do not count." },

    { "ingest.workers", TYPE_NUMBER, AT(ingest.workers), 0, CONFIG_WORKERS_MAX, "1",
      "Threads that receive events. 0: half of the cores, at least 1." },
    { "ingest.address", TYPE_ADDRESSES, AT(ingest.address), NONE, "[127.0.0.1, \"::1\"]",
      "Addresses to listen on. An address beyond loopback needs tcp.tls: true and no UDP, or "
      "insecure: true." },
    { "ingest.port", TYPE_NUMBER, AT(ingest.port), 1, 65535, "7400", "UDP and TCP port." },
    { "ingest.insecure", TYPE_BOOL, AT(ingest.insecure), NONE, "false",
      "Listen beyond loopback although UDP, or TCP without TLS, is neither encrypted nor "
      "authenticated." },
    { "ingest.sources_max", TYPE_NUMBER, AT(ingest.sources_max), 1024, 1048576, "65536",
      "How many source addresses the rate limiter tracks; a power of two." },
    { "ingest.refused_bytes_max", TYPE_NUMBER, AT(ingest.refused_bytes_max), 0,
      CONFIG_REFUSED_BYTES_MAX, "128",
      "How many first bytes of a refused event are kept in memory for `sluice refused`, which "
      "shows them to admins only. 0: none." },
    { "ingest.feeds", TYPE_FEEDS, AT(ingest.feeds), NONE, "{}",
      "Multicast feeds by name, each with 1 to 4 named lines that carry the same datagrams. An "
      "interface other than lo needs insecure: true and udp.allow. An example:\n"
      "  equities:\n"
      "    a: {group: \"239.1.1.1:5000\", interface: eth1}\n"
      "    b: {group: \"232.1.1.2:5000\", interface: eth2, sources: [10.2.0.5]}" },
    { "ingest.feed_window", TYPE_NUMBER, AT(ingest.feed_window), 1024, 16777216, "262144",
      "How many datagrams of each feed are remembered to recognise their copies, at 16 bytes each; "
      "a power of two." },
    { "ingest.feed_wait_ms", TYPE_NUMBER, AT(ingest.feed_wait_ms), 1, 600000, "1000",
      "A line counts as having missed a datagram if its copy has not arrived this long after "
      "another line's copy." },
    { "ingest.udp.enabled", TYPE_BOOL, AT(ingest.udp.enabled), NONE, "true", "Accept datagrams." },
    { "ingest.udp.allow", TYPE_NETWORKS, AT(ingest.udp.allow), NONE, "[127.0.0.0/8, \"::1/128\"]",
      "Networks whose datagrams are accepted and answered. Empty: none. Required when UDP listens "
      "beyond loopback. Senders can forge their address, so this is no authentication." },
    { "ingest.udp.receive_buffer_bytes", TYPE_SIZE, AT(ingest.udp.receive_buffer_bytes), 64 * KiB,
      GiB, "64MiB",
      "Kernel buffer of each UDP socket (SO_RCVBUF), in which datagrams wait during a pause. It "
      "takes memory only then, up to twice this size. Without CAP_NET_ADMIN, net.core.rmem_max "
      "limits it." },
    { "ingest.udp.buffers", TYPE_NUMBER, AT(ingest.udp.buffers), 8, 32768, "4096",
      "Datagrams that a worker can hold; a power of two." },
    { "ingest.udp.datagram_bytes_max", TYPE_SIZE, AT(ingest.udp.datagram_bytes_max), 1500, 65507,
      "16KiB", "A larger datagram is dropped and counted." },
    { "ingest.udp.queue_bytes_max", TYPE_SIZE, AT(ingest.udp.queue_bytes_max), MiB, 64 * GiB,
      "128MiB",
      "Memory for datagrams that wait for a leader, shared by all workers and used only then. An "
      "event takes its size and up to 58 bytes. A node with little memory uses less." },
    { "ingest.udp.spill_bytes_max", TYPE_SIZE, AT(ingest.udp.spill_bytes_max), 0, 16384 * GiB,
      "16GiB",
      "Disk space for datagrams that wait for a leader, used only then. The spill never takes the "
      "space that the log needs. 0: datagrams wait in memory only." },
    { "ingest.udp.replay_events_per_s", TYPE_NUMBER, AT(ingest.udp.replay_events_per_s), 100,
      100000000, "150000",
      "The highest rate at which a node replays its spill into the log. Live events go first." },
    { "ingest.udp.moderation_us", TYPE_NUMBER, AT(ingest.udp.moderation_us), 0, 2000, "500",
      "How long datagrams may wait in a busy socket or XDP ring before they wake the worker. This "
      "saves CPU time above 10,000 datagrams a second, while no producer asks for receipts. 0, or "
      "any value below 100: off." },
    { "ingest.xdp.mode", TYPE_CHOICE, AT_CHOICE(ingest.xdp.mode, xdp_modes), NONE, "auto",
      "How datagrams are received on the interfaces in ingest.xdp.interfaces. auto: tries native "
      "XDP in the driver, then generic XDP, then sockets. auto skips generic XDP on virtual "
      "interfaces, where datagrams that the sender has coalesced would count as one. native, "
      "generic: tries only this kind of XDP, then sockets. `sluice status` gives the reason for a "
      "fallback." },
    { "ingest.xdp.interfaces", TYPE_INTERFACES, AT(ingest.xdp.interfaces), NONE, "[]",
      "Names of the network interfaces that use XDP; at most 8. Empty: sockets only. Datagrams "
      "from there bypass the host's packet filter (nftables) and rp_filter, and may have any VLAN "
      "tag: only ingest.udp.allow and the policy's sources decide about them." },
    { "ingest.xdp.ring", TYPE_NUMBER, AT(ingest.xdp.ring), 64, 1048576, "131072",
      "Frames that can wait for a worker, for each queue and class; a power of two. Up to 32768, a "
      "frame holds any datagram, and each queue locks 8 KiB for each frame, and 10 MiB. Larger "
      "rings have frames of 448 bytes, of which a long datagram takes several (with 131072: 226 "
      "MiB for each queue). Before Linux 6.6 and with zero copy, they have a sixteenth as many "
      "frames of full size." },
    { "ingest.xdp.checksum", TYPE_CHOICE, AT_CHOICE(ingest.xdp.checksum, xdp_checksums), NONE,
      "auto",
      "Verification of UDP checksums with AF_XDP. auto: verify, but on virtual interfaces (veth, "
      "virtio, Xen) accept the partial checksums of senders on the same machine. always: verify "
      "every checksum. never: trust the device." },
    { "ingest.xdp.zero_copy", TYPE_BOOL, AT(ingest.xdp.zero_copy), NONE, "false",
      "Let the card write frames where the workers read them, which takes twice the memory. This "
      "needs native XDP, and a driver that is known to lose no frames this way (i40e, ice, igc, "
      "ixgbe, "
      "mlx5_core). Elsewhere frames are copied, and `sluice xdp status` says why." },
    { "ingest.tcp.enabled", TYPE_BOOL, AT(ingest.tcp.enabled), NONE, "true",
      "Accept TCP connections." },
    { "ingest.tcp.tls", TYPE_BOOL, AT(ingest.tcp.tls), NONE, "false",
      "Accept TCP only over TLS, from clients with a certificate of sluice cert. "
      "Needs tls.ca, tls.cert and tls.key." },
    { "ingest.tcp.connections_max", TYPE_NUMBER, AT(ingest.tcp.connections_max), 1, 65536, "4096",
      "How many connections each worker can have at one time." },
    { "ingest.tcp.readers_max", TYPE_NUMBER, AT(ingest.tcp.readers_max), 0, 4096, "256",
      "How many programs can read events at one time. Without TLS, every user of this machine can "
      "read. 0 switches reading off." },
    { "ingest.tcp.frame_bytes_max", TYPE_SIZE, AT(ingest.tcp.frame_bytes_max), 4 * KiB, 192 * KiB,
      "64KiB", "A client that sends a larger frame is refused and closed." },
    { "ingest.tcp.output_bytes_max", TYPE_SIZE, AT(ingest.tcp.output_bytes_max), 64 * KiB, 16 * MiB,
      "1MiB", "How many bytes of unread responses are buffered for each connection." },
    { "ingest.tcp.idle_s_max", TYPE_NUMBER, AT(ingest.tcp.idle_s_max), 1, 86400, "300",
      "A connection is closed when nothing happens on it for this long." },
    { "ingest.tcp.frame_s_max", TYPE_NUMBER, AT(ingest.tcp.frame_s_max), 1, 3600, "10",
      "A client must complete a frame within this time after its first byte." },
    { "ingest.tcp.output_s_max", TYPE_NUMBER, AT(ingest.tcp.output_s_max), 1, 3600, "10",
      "A client that does not read its responses for this long is disconnected." },
    { "ingest.tcp.backlog", TYPE_NUMBER, AT(ingest.tcp.backlog), 1, 65535, "1024",
      "How many connections can wait to be accepted (the kernel's somaxconn limits it)." },
    { "ingest.tcp.tokens_file", TYPE_PATH, AT(ingest.tcp.tokens_file), NONE, "",
      "File with the tokens that clients must show, one of at least 16 characters on each line. "
      "A # begins a comment. The file is read again when it changes. Empty: no shared tokens." },

    { "http.listen", TYPE_ENDPOINT, AT(http.listen), NONE, "",
      "ADDRESS:PORT (usually port 7480) for HTTP. Empty: off. An address beyond loopback needs "
      "http.tls: true, or http.insecure: true." },
    { "http.tls", TYPE_BOOL, AT(http.tls), NONE, "false",
      "Speak HTTPS. Needs tls.ca, tls.cert and tls.key." },
    { "http.insecure", TYPE_BOOL, AT(http.insecure), NONE, "false",
      "Listen beyond loopback without TLS. Anyone on the network path can then read and change "
      "requests, including their tokens." },
    { "http.format", TYPE_NAME, AT(http.format), NONE, "strict",
      "How POST /ingest reads a body whose URL names no format. strict: as Sluice's own JSON. "
      "open: as any JSON object with a type. Or another name of `sluice format list`." },
    { "http.body_bytes_max", TYPE_SIZE, AT(http.body_bytes_max), 4 * KiB, 16 * MiB, "1MiB",
      "A request with a longer body is refused. The limit also holds after decompression." },
    { "http.readers_max", TYPE_NUMBER, AT(http.readers_max), 0, 4096, "64",
      "How many queries and subscriptions can run over HTTP. Health checks, metrics and the web "
      "page have 32 more. 0: HTTP only ingests events." },
    { "http.cors.origins", TYPE_TEXTS, AT(http.cors.origins), NONE, "[]",
      "Origins of web pages that may use this node from a browser, like "
      "\"https://charts.example.org\"; \"*\" stands for all. Empty: none." },
    { "http.cors.age_s_max", TYPE_NUMBER, AT(http.cors.age_s_max), 0, 86400, "600",
      "How long a browser may cache the response to a CORS preflight request." },

    { "trace.endpoint", TYPE_PATH, AT(trace.endpoint), NONE, "",
      "Address of an OpenTelemetry collector that takes spans by OTLP over HTTP, like "
      "http://localhost:4318/v1/traces. Empty: no tracing." },
    { "trace.sample", TYPE_NUMBER, AT(trace.sample), 0, 1000000000, "1000",
      "Trace one in this many requests, in addition to requests whose traceparent asks for "
      "tracing. 0: no additional requests." },
    { "trace.headers_file", TYPE_PATH, AT(trace.headers_file), NONE, "",
      "File with HTTP headers for the collector, one on each line, like \"Authorization: Bearer "
      "...\"." },
    { "trace.ca", TYPE_PATH, AT(trace.ca), NONE, "",
      "PEM file with the CAs of an https address. Empty: those that this machine trusts." },
    { "trace.insecure", TYPE_BOOL, AT(trace.insecure), NONE, "false",
      "Send spans and headers to another machine without TLS." },

    { "rules.enabled", TYPE_BOOL, AT(rules.enabled), NONE, "true",
      "Run the cluster's rules while this node leads." },
    { "rules.hosts", TYPE_TEXTS, AT(rules.hosts), NONE, "[\"localhost\", \"127.0.0.1\", \"::1\"]",
      "Hosts that rules may deliver to: a name, \"*.example.org\" or an address, each with or "
      "without \":PORT\"." },
    { "rules.insecure", TYPE_BOOL, AT(rules.insecure), NONE, "false",
      "Let rules deliver to other machines without TLS." },
    { "rules.ca", TYPE_PATH, AT(rules.ca), NONE, "",
      "PEM file with the CAs of targets. Empty: those that this machine trusts." },
    { "rules.secrets_dir", TYPE_PATH, AT(rules.secrets_dir), NONE, "",
      "Directory with a file for each key, password or certificate that a rule names." },
    { "rules.files_dir", TYPE_PATH, AT(rules.files_dir), NONE, "",
      "Directory in which rules may write files. Empty: file targets are disabled." },
    { "rules.functions", TYPE_FUNCTIONS, AT(rules.functions), NONE, "{}",
      "Where the functions are that flows call, by name or ARN; \"*\" stands for all others. An "
      "example:\n"
      "  validation: {lambda: \"http://localhost:9001\"}   # speaks Lambda's Invoke API\n"
      "  enrichment: {lambda: \"https://lambda.us-east-1.amazonaws.com\", credentials: aws}\n"
      "  pricing: {http: \"https://pricing.example.org/quote\", token: pricing, concurrency: 16}" },

    { "pipeline.blocks", TYPE_NUMBER, AT(pipeline.blocks), 2, 4096, "64",
      "How many blocks of events each worker can have in progress." },
    { "pipeline.block_bytes_max", TYPE_SIZE, AT(pipeline.block_bytes_max), 16 * KiB,
      CONFIG_BLOCK_BYTES_MAX, "256KiB", "A block is full at this size." },
    { "pipeline.block_age_us_max", TYPE_NUMBER, AT(pipeline.block_age_us_max), 1, 1000000, "2000",
      "A partly filled block is submitted after this time, unless half of the blocks are in "
      "progress, or the block waits for group commit." },
    { "pipeline.group_commit_us", TYPE_NUMBER, AT(pipeline.group_commit_us), 0, 100000, "850",
      "Small blocks of all workers and nodes share one write to the log in this time. A higher "
      "value saves disk requests, and delays receipts. 0: group commit is off." },
    { "pipeline.flood_percent", TYPE_NUMBER, AT(pipeline.flood_percent), 1, 100, "5",
      "The minimum share of the node's throughput for class 3 during a flood: while class 3 sends "
      "more datagrams than the node can store, and class 0 waits for receipts. Class 3 gets more "
      "while it has less than 24 KiB in progress. 100: class 3 is never throttled." },
    { "pipeline.held_bytes_max", TYPE_SIZE, AT(pipeline.held_bytes_max), MiB, GiB, "16MiB",
      "Memory of each worker for receipts that wait for the other region, or until events are "
      "compared." },
    { "pipeline.stage_ms_max.decode", TYPE_NUMBER, AT(pipeline.stage_ms_max.decode), 1, 60000,
      "100",
      "Time limit of the stage `decode` for one group of up to 32 events. If the stage exceeds the "
      "limit, and then uses as much CPU time again, the rest of the group is refused as "
      "STAGE_TIMEOUT. Producers can retry these events." },
    { "pipeline.stage_ms_max.validate", TYPE_NUMBER, AT(pipeline.stage_ms_max.validate), 1, 60000,
      "100",
      "Time limit of the stage `validate`. It causes STAGE_TIMEOUT as described for `decode`." },
    { "pipeline.stage_ms_max.enrich", TYPE_NUMBER, AT(pipeline.stage_ms_max.enrich), 1, 60000,
      "100",
      "Time limit of the stage `enrich`. It causes STAGE_TIMEOUT as described for `decode`." },
    { "pipeline.stage_ms_max.batch", TYPE_NUMBER, AT(pipeline.stage_ms_max.batch), 1, 60000, "100",
      "Time limit of the stage `batch`. It causes STAGE_TIMEOUT as described for `decode`." },

    { "log.segment_bytes", TYPE_SIZE, AT(log.segment_bytes), MiB, 4 * GiB, "64MiB",
      "Size of a segment file: a multiple of 4 KiB, the same on all nodes." },
    { "log.writes_max", TYPE_NUMBER, AT(log.writes_max), 1, 256, "32",
      "How many writes to the disk can be in progress." },
    { "log.mark_idle_ms", TYPE_NUMBER, AT(log.mark_idle_ms), 1, 10000, "10",
      "After this long without a write, the log marks how far it is durable." },
    { "log.disk_free_bytes_min", TYPE_SIZE, AT(log.disk_free_bytes_min), 0, 1024 * GiB, "64MiB",
      "New events are refused while the disk has less free space than this plus one segment." },
    { "log.segment_age_s_max", TYPE_NUMBER, AT(log.segment_age_s_max), 1, 86400, "300",
      "A segment that is older than this is sealed, even if it is not full." },
    { "log.scrub_bytes_per_s", TYPE_SIZE, AT(log.scrub_bytes_per_s), 0, 16 * GiB, "10MiB",
      "How fast the scrubber reads old segments in the background to detect corruption. Damaged "
      "records are fetched from another node or the bucket. 0: only what readers find is "
      "repaired." },
    { "log.scrub_pause_s", TYPE_NUMBER, AT(log.scrub_pause_s), 1, 2592000, "3600",
      "Pause between two passes of the scrubber." },
    { "log.pack_padded_after_s", TYPE_NUMBER, AT(log.pack_padded_after_s), 0, 31622400, "60",
      "A sealed segment that is small or mostly padding is packed after this time." },
    { "log.pack_after_s", TYPE_NUMBER, AT(log.pack_after_s), 0, 31622400, "86400",
      "A sealed segment that log.pack_padded_after_s does not cover is packed after this time, or "
      "when the disk fills." },
    { "log.unpacked_bytes_max", TYPE_SIZE, AT(log.unpacked_bytes_max), 4 * MiB, 1024 * GiB, "64MiB",
      "Memory for the summaries, filters and frames that were last read from packs." },
    { "log.cache_bytes_max", TYPE_SIZE, AT(log.cache_bytes_max), 0, 1024 * GiB, "128MiB",
      "Memory for caching the newest records for jobs and readers. A node with little memory uses "
      "less. Below 2MiB: no cache." },

    { "memory.bytes_max", TYPE_SIZE, AT(memory.bytes_max), 0, 1024 * GiB, "0",
      "The node's memory budget, if that is less than its cgroup or the machine allows. 0: only "
      "those limits apply." },

    { "jobs.threads", TYPE_NUMBER, AT(jobs.threads), 0, POOL_THREADS_MAX, "0",
      "Threads for the CPU-intensive steps of jobs and queries. 0: one thread, plus one for each "
      "core without an ingest worker, as memory allows." },

    { "archive.url", TYPE_PATH, AT(archive.bucket.url), NONE, "",
      "The bucket for old events: s3://BUCKET/PREFIX, or a directory that all nodes share. Use the "
      "same one on all nodes, and for one cluster only. Empty: no bucket." },
    { "archive.endpoint", TYPE_PATH, AT(archive.bucket.endpoint), NONE, "",
      "https://HOST[:PORT] of a store that speaks S3. Empty: AWS_ENDPOINT_URL, or Amazon's." },
    { "archive.region", TYPE_NAME, AT(archive.bucket.region), NONE, "",
      "The bucket's region. Empty: AWS_REGION, or us-east-1." },
    { "archive.addressing", TYPE_CHOICE, AT_CHOICE(archive.bucket.addressing, addressings), NONE,
      "auto",
      "Whether the bucket's name goes into the path, or into the host's name. auto: the host's "
      "name at Amazon, and the path elsewhere." },
    { "archive.ca", TYPE_PATH, AT(archive.bucket.ca), NONE, "",
      "PEM file with the CAs of the store. Empty: AWS_CA_BUNDLE, or those that this machine "
      "trusts." },
    { "archive.insecure", TYPE_BOOL, AT(archive.bucket.insecure), NONE, "false",
      "Use a store on another machine without TLS." },
    { "archive.credentials.role", TYPE_CHOICE,
      AT_CHOICE(archive.bucket.credentials.role, config_aws_roles), NONE, "none",
      "Use a role on AWS in place of keys: web_identity (a service account on EKS), container "
      "(ECS, or EKS Pod Identity) or instance (EC2)." },
    { "archive.credentials.file", TYPE_PATH, AT(archive.bucket.credentials.file), NONE, "",
      "File in the format of ~/.aws/credentials, which is read again while the node runs. Empty: "
      "AWS's environment variables, or its usual files." },
    { "archive.credentials.profile", TYPE_PATH, AT(archive.bucket.credentials.profile), NONE, "",
      "The profile in the credentials file. Empty: AWS_PROFILE, or default." },
    { "archive.credentials.command", TYPE_PATH, AT(archive.bucket.credentials.command), NONE, "",
      "A command that prints credentials as AWS's credential_process does. It runs again before "
      "they expire." },
    { "archive.local_days", TYPE_NUMBER, AT(archive.local_days), 0, 36500, "30",
      "Archived events are deleted from this node's disk after this many days, or earlier if the "
      "disk fills. 0: at once." },
    { "archive.local_bytes_max", TYPE_SIZE, AT(archive.local_bytes_max), 0, 1024 * 1024 * GiB, "0",
      "Archived events are also deleted from this node's disk while its segments and packs exceed "
      "this size. 0: no limit." },
    { "archive.delay_s_max", TYPE_NUMBER, AT(archive.delay_s_max), 1, 86400, "300",
      "The newest segment is sealed and uploaded after this time. This limits the data loss (RPO) "
      "if all nodes are lost." },
    { "archive.remove_after_s", TYPE_NUMBER, AT(archive.remove_after_s), 0, 3650 * 86400, "604800",
      "A pack that is no longer needed stays in the bucket for this time, and can be brought "
      "back." },
    { "archive.pack_bytes", TYPE_SIZE, AT(archive.pack_bytes), 64 * KiB, 2 * GiB, "64MiB",
      "The size of a full pack in the bucket. The leader makes it in memory." },
    { "archive.cache_bytes_max", TYPE_SIZE, AT(archive.cache_bytes_max), 16 * MiB, 16 * GiB,
      "64MiB", "Memory for compressed pieces of packs that were read from the bucket." },
    { "archive.sse.mode", TYPE_CHOICE, AT_CHOICE(archive.bucket.sse, sse_modes), NONE, "auto",
      "Encryption by the store. auto: the bucket's own, or else s3 if the store has it. s3 and "
      "kms: the store must encrypt, with its own keys or with those of KMS. off: nothing is "
      "requested." },
    { "archive.sse.kms_key", TYPE_PATH, AT(archive.bucket.kms_key), NONE, "",
      "With kms: the key's id or ARN. Empty: the account's default key." },
    { "archive.lock.mode", TYPE_CHOICE, AT_CHOICE(archive.bucket.lock, lock_modes), NONE, "off",
      "S3 Object Lock for new packs. With compliance, nobody can delete a pack before its lock "
      "expires. off: only the bucket's default applies." },
    { "archive.lock.days", TYPE_NUMBER, AT(archive.bucket.lock_days), 1, 36500, "365",
      "For how long a new pack is locked." },
    { "archive.cool.days", TYPE_NUMBER, AT(archive.bucket.cool.days), 0, 36500, "30",
      "The store moves a pack to archive.cool.class after this many days. 0: never." },
    { "archive.cool.class", TYPE_NAME, AT(archive.bucket.cool.name), NONE, "STANDARD_IA",
      "The storage class of packs older than archive.cool.days." },
    { "archive.cold.days", TYPE_NUMBER, AT(archive.bucket.cold.days), 0, 36500, "90",
      "The store moves a pack to archive.cold.class after this many days. 0: never." },
    { "archive.cold.class", TYPE_NAME, AT(archive.bucket.cold.name), NONE, "GLACIER_IR",
      "The storage class of packs older than archive.cold.days. Packs in GLACIER and DEEP_ARCHIVE "
      "must be thawed with `sluice archive fetch` before they can be read." },

    { "table.url", TYPE_PATH, AT(table.url), NONE, "",
      "Where the cluster keeps an Iceberg table of all events: s3://BUCKET/PREFIX, or a directory "
      "that all nodes share. It may be archive.url, and is reached with the archive's endpoint and "
      "credentials. Empty: no table." },
    { "table.name", TYPE_NAME, AT(table.name), NONE, "events",
      "The table's name. Clusters that share a table.url need different names." },
    { "table.decimals", TYPE_NUMBER, AT(table.decimals), 0, 18, "9",
      "The number of decimals of the table's prices and sizes. To change an existing table, also "
      "run `sluice table rebuild`." },
    { "table.delay_s_max", TYPE_NUMBER, AT(table.delay_s_max), 1, 86400, "300",
      "The maximum delay until an event appears in the table." },
    { "table.compact_after_s", TYPE_NUMBER, AT(table.compact_after_s), 1, 30 * 86400, "3600",
      "The files of a past day are merged when it has had no new event for this time." },
    { "table.snapshot_age_s_max", TYPE_NUMBER, AT(table.snapshot_age_s_max), 1, 30 * 86400, "3600",
      "Replaced snapshots and files stay for this time, so that running queries can finish." },
    { "table.memory_bytes_max", TYPE_SIZE, AT(table.memory_bytes_max), 4 * MiB, 4 * GiB, "512MiB",
      "The writing node's memory for sorting events. More memory gives larger files." },
    { "table.clear_text", TYPE_BOOL, AT(table.clear_text), NONE, "false",
      "Keep a table although encryption is configured. Sluice does not encrypt the table." },

    { "encryption.keys_file", TYPE_PATH, AT(encryption.keys_file), NONE, "",
      "File with the keys for packs and uploads: on each line an id, and 32 bytes in hex. The last "
      "key encrypts. It is read again each minute. Empty: no encryption." },
    { "encryption.keys_command", TYPE_PATH, AT(encryption.keys_command), NONE, "",
      "A command that prints keys in the format of encryption.keys_file, used instead of that "
      "file." },

    { "audit.sign_interval_s", TYPE_NUMBER, AT(audit.sign_interval_s), 0, 3600, "50",
      "How often the leader signs a checkpoint of new events. 0: this node neither signs nor "
      "lists checkpoints." },
    { "audit.key_file", TYPE_PATH, AT(audit.key_file), NONE, "",
      "PEM file with the Ed25519 key that signs checkpoints. Empty: the node makes signing.key in "
      "its data directory." },

    { "dedupe.memory_bytes_max", TYPE_SIZE, AT(dedupe.memory_bytes_max), 16 * MiB, 1024 * GiB,
      "256MiB", "Memory for recognising events that were sent before." },
    { "ledger.save_ms", TYPE_NUMBER, AT(ledger.save_ms), 10, 60000, "1000",
      "How often the ledger's counters are saved." },
    { "io_engine", TYPE_CHOICE, AT_CHOICE(io_engine, io_engines), NONE, "auto",
      "How the node receives events and writes the log. auto: io_uring, or epoll if the kernel "
      "refuses io_uring. io_uring: the node does not start without io_uring. epoll: workers use "
      "epoll, and threads write the log. Both engines give the same durability." },
    { "log_level", TYPE_CHOICE, AT_CHOICE(log_level, report_level_names), NONE, "info",
      "The minimum severity of logged messages." },
    { "calendars", TYPE_CALENDARS, AT(calendars), NONE, "[]",
      "Market sessions besides us_equities, which is built in. A holiday is a date (2026-04-03), a "
      "day of every year (12-25), easter-2, or third monday january; \"nearest\", "
      "\"monday\" or \"next\" behind it moves it off a weekend, \"from\" and \"until\" limit its "
      "years. An example:\n"
      "  - name: lse\n"
      "    zone: Europe/London   # or an offset like \"+03:00\", or a POSIX rule\n"
      "    days: [mon, tue, wed, thu, fri]\n"
      "    sessions:\n"
      "      pre: [\"05:05\", \"07:50\"]\n"
      "      regular: [\"08:00\", \"16:30\"]\n"
      "      post: [\"16:40\", \"17:15\"]\n"
      "    holidays: [01-01 next, easter-2, easter+1, first monday may, last monday may,\n"
      "               last monday august, 12-25 next, 12-26 next]\n"
      "    early_closes:\n"
      "      - {date: \"12-24 if mon,tue,wed,thu,fri\", close: \"12:30\"}\n"
      "      - {date: \"12-31 if mon,tue,wed,thu,fri\", close: \"12:30\"}\n"
      "    venues: [XLON]" },
};

const uint32_t config_keys_n = sizeof config_keys / sizeof *config_keys;
static_assert(sizeof config_keys / sizeof *config_keys <= CONFIG_KEYS_MAX, "origin_line[]");
