/*
 * config.h - the node-local configuration: one YAML file, one table of keys (config_keys.c).
 *
 * The table drives parsing, defaults, `config show` and the sample file, so no key can be in one of
 * them alone. Values that decide which events all nodes admit are in the replicated settings
 * (settings.h), not here.
 *
 * Thread:  filled before any thread starts, read-only afterwards.
 * Memory:  no pointers but `calendars` and the functions; config_fini() frees what config_load()
 *          made.
 * Limits:  every number has a range in the table; relations between them are checked too.
 * Errors:  one sentence, `file:line:column: what is wrong`.
 */
#ifndef SLUICE_CONFIG_CONFIG_H
#define SLUICE_CONFIG_CONFIG_H

#include <netinet/in.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/types.h>

#include "config/config_bucket.h"

#define CONFIG_NAME_BYTES      64u
#define CONFIG_PATH_BYTES      1024u
#define CONFIG_ADDRESSES_MAX   16u
#define CONFIG_WORKERS_MAX     64u
#define CONFIG_NETWORKS_MAX    64u
#define CONFIG_UIDS_MAX        32u
#define CONFIG_INTERFACES_MAX  8u
#define CONFIG_INTERFACE_BYTES 16u /* IFNAMSIZ */
#define CONFIG_LINES_MAX       32u /* of all feeds */
#define CONFIG_FEED_LINES_MAX  4u
#define CONFIG_FEED_NAME_BYTES 32u
#define CONFIG_KEYS_MAX        192u
#define CONFIG_ERROR_BYTES     512u
#define CONFIG_VALUE_BYTES     4096u
#define CONFIG_TEXTS_MAX       16u
#define CONFIG_TEXT_BYTES      200u
#define CONFIG_MEMBERS_MAX     8u
#define CONFIG_HOST_MAX        253u
#define CONFIG_PLACE_BYTES     (CONFIG_HOST_MAX + sizeof ":65535")
#define CONFIG_ITEM_BYTES      (CONFIG_PLACE_BYTES + 12u) /* the longest item of a list, as text */
#define CONFIG_ENDPOINT_BYTES  56u
#define CONFIG_BLOCK_BYTES_MAX (256u * 1024u) /* = BLOCK_BYTES_MAX of cluster/log/block.h */
/* The room that a block needs beside the bytes of one request: for the headers of record and block,
 * and the descriptors. */
#define CONFIG_BLOCK_ROOM_BYTES 4096u

struct calendar_set; /* calendar.h */

/* IPv4 is kept as a mapped address, as sockets that take both deliver it. */
struct config_address {
    struct in6_addr ip;
};

struct config_network {
    struct in6_addr ip;
    uint32_t bits; /* of the 128; an IPv4 /8 is 104 */
};

struct config_addresses {
    uint32_t n;
    struct config_address at[CONFIG_ADDRESSES_MAX];
};

struct config_networks {
    uint32_t n;
    struct config_network at[CONFIG_NETWORKS_MAX];
};

struct config_uids {
    uint32_t n;
    uint32_t at[CONFIG_UIDS_MAX];
};

struct config_interfaces {
    uint32_t n;
    char at[CONFIG_INTERFACES_MAX][CONFIG_INTERFACE_BYTES];
};

struct config_texts {
    uint32_t n;
    char at[CONFIG_TEXTS_MAX][CONFIG_TEXT_BYTES]; /* without quotes and backslashes */
};

struct config_members {
    uint32_t n;
    struct config_member {
        uint32_t node;
        char place[CONFIG_PLACE_BYTES]; /* HOST:PORT */
    } at[CONFIG_MEMBERS_MAX];
};

struct config_node {
    uint32_t id;
    char name[CONFIG_NAME_BYTES];
    uint32_t region;
    char region_name[CONFIG_NAME_BYTES];
    char zone[CONFIG_NAME_BYTES];
};

struct config_endpoint {
    struct in6_addr ip;
    uint32_t port; /* 0: none */
};

/* Paths; all of them are given, or none is. */
struct config_tls {
    char ca[CONFIG_PATH_BYTES], cert[CONFIG_PATH_BYTES], key[CONFIG_PATH_BYTES];
};

/* The rules for JSON Web Tokens; issuer "": none is accepted. */
struct config_jwt {
    char issuer[CONFIG_PATH_BYTES];
    struct config_texts audiences;
    char keys[CONFIG_PATH_BYTES],
        keys_ca[CONFIG_PATH_BYTES]; /* a file, or https://... and its CAs */
    uint32_t keys_s_max;
    struct config_texts role_claims;
    char role_prefix[CONFIG_TEXT_BYTES], name_claim[CONFIG_TEXT_BYTES];
    uint32_t default_role; /* enum identity_role: 0, a producer or a reader */
    uint32_t leeway_s;
};

struct config_auth {
    struct config_jwt jwt;
    char identities_file[CONFIG_PATH_BYTES];
    bool local_access;
    struct config_networks anonymous_networks;
};

struct config_peer {
    struct config_endpoint listen;     /* none: a cluster of one */
    char advertise[CONFIG_PATH_BYTES]; /* "": as listen */
    struct config_members founders;
    bool insecure;
    uint32_t user_timeout_ms;
    uint32_t pack_level;
    uint32_t election_ms;
    bool disk_handover;
    uint64_t fetch_bytes_per_s; /* 0: no limit */
};

/* Admin connections beside those that follow the log (admin.connections_max), of the socket, and as
 * many over TLS: what waits for other nodes, a tap, and who only asks. */
#define CONFIG_ADMIN_RESERVE 32u
#define CONFIG_HTTP_RESERVE  32u /* connections beside http.readers_max, for short answers */

struct config_admin {
    char socket[CONFIG_PATH_BYTES]; /* "": see config_admin_socket() */
    struct config_endpoint listen;  /* over TLS */
    struct config_uids uids;        /* see config_admin_allows() */
    uint32_t connections_max;
};

struct config_udp {
    bool enabled;
    struct config_networks allow; /* empty admits nobody */
    uint64_t receive_buffer_bytes;
    uint32_t buffers; /* per worker, a power of two */
    uint64_t datagram_bytes_max;
    uint64_t queue_bytes_max;
    uint64_t spill_bytes_max; /* 0: nothing is spilled */
    uint32_t replay_events_per_s;
    uint32_t moderation_us; /* 0: off */
};

enum config_xdp_mode { CONFIG_XDP_AUTO, CONFIG_XDP_NATIVE, CONFIG_XDP_GENERIC, CONFIG_XDP_SOCKET };

enum config_xdp_checksum { CONFIG_CHECKSUM_AUTO, CONFIG_CHECKSUM_ALWAYS, CONFIG_CHECKSUM_NEVER };

struct config_xdp {
    uint32_t mode;                       /* enum config_xdp_mode */
    struct config_interfaces interfaces; /* empty: sockets only */
    uint32_t ring;                       /* descriptors of one (queue, class); a power of two */
    uint32_t checksum;                   /* enum config_xdp_checksum */
    bool zero_copy;                      /* where that is safe: card_plan() */
};

struct config_tcp {
    bool enabled, tls;
    uint32_t connections_max; /* per worker */
    uint64_t frame_bytes_max;
    uint64_t output_bytes_max; /* per connection */
    uint32_t idle_s_max;
    uint32_t frame_s_max;  /* a frame that has begun must be complete by then */
    uint32_t output_s_max; /* a client that does not read is closed after that */
    uint32_t backlog;
    uint32_t readers_max;                /* connections that read events, of all workers */
    char tokens_file[CONFIG_PATH_BYTES]; /* "": no token is asked for */
};

/* One multicast group on one interface. */
struct config_line {
    char name[CONFIG_FEED_NAME_BYTES];
    uint32_t feed;
    struct config_endpoint group;
    char interface[CONFIG_INTERFACE_BYTES];
    struct config_addresses sources; /* empty: any */
    bool xdp;
};

/* The lines of a feed carry the same datagrams. */
struct config_feed {
    char name[CONFIG_FEED_NAME_BYTES];
    uint32_t first_line, lines;
};

struct config_feeds {
    uint32_t n, lines;
    struct config_feed at[CONFIG_LINES_MAX];
    struct config_line line[CONFIG_LINES_MAX];
};

#define CONFIG_REFUSED_BYTES_MAX 256u

struct config_ingest {
    uint32_t workers; /* 0: see config_workers() */
    struct config_addresses address;
    uint32_t port;
    bool insecure;
    uint32_t sources_max; /* that per-source rates remember; a power of two */
    uint32_t refused_bytes_max;
    struct config_feeds feeds;
    uint32_t feed_window; /* datagrams; a power of two */
    uint32_t feed_wait_ms;
    struct config_udp udp;
    struct config_xdp xdp;
    struct config_tcp tcp;
};

/* Web pages that may read our answers. */
struct config_cors {
    struct config_texts origins; /* "https://example.org", or "*" */
    uint32_t age_s_max;
};

struct config_http {
    struct config_cors cors;
    struct config_endpoint listen; /* none: off */
    bool tls, insecure;
    uint64_t body_bytes_max; /* also after decompression */
    uint32_t readers_max;    /* connections of serve/http/ */
    char format[CONFIG_TEXT_BYTES];
};

struct config_trace {
    char endpoint[CONFIG_PATH_BYTES]; /* http:// or https://; "": off */
    char headers_file[CONFIG_PATH_BYTES], ca[CONFIG_PATH_BYTES];
    uint32_t sample; /* one of so many; 0: none */
    bool insecure;
};

#define CONFIG_FUNCTIONS_MAX 256u

/* Where a function is that flows call. Texts that are not given are empty. */
struct config_function {
    char name[CONFIG_TEXT_BYTES]; /* of an ARN, only NAME or NAME:QUALIFIER; "*": all others */
    char http[CONFIG_PATH_BYTES], lambda[CONFIG_PATH_BYTES]; /* one of them has its address */
    char function[CONFIG_TEXT_BYTES];                        /* its name or ARN for Lambda */
    char region[CONFIG_NAME_BYTES];                          /* with one, calls are signed */
    char profile[CONFIG_NAME_BYTES], token_header[CONFIG_NAME_BYTES];
    uint32_t role; /* enum config_aws_role */
    /* Names of files in rules.secrets_dir. */
    char credentials[CONFIG_NAME_BYTES], token[CONFIG_NAME_BYTES];
    char ca[CONFIG_NAME_BYTES], cert[CONFIG_NAME_BYTES], key[CONFIG_NAME_BYTES];
    uint32_t concurrency;
    uint32_t timeout_ms; /* 0: only the task's own limit applies */
};

struct config_functions {
    uint32_t n;
    struct config_function *at; /* owned */
};

/* The things that rules may use on this node. */
struct config_rules {
    bool enabled;
    struct config_texts hosts; /* "example.org", "*.example.org", either with ":PORT" */
    bool insecure;
    char ca[CONFIG_PATH_BYTES];
    char secrets_dir[CONFIG_PATH_BYTES], files_dir[CONFIG_PATH_BYTES]; /* "": there is none */
    struct config_functions functions;
};

struct config_stage_ms_max {
    uint32_t decode, validate, enrich, batch;
};

struct config_pipeline {
    uint32_t blocks; /* per worker */
    uint64_t block_bytes_max;
    uint32_t block_age_us_max;
    uint32_t group_commit_us;
    uint32_t flood_percent;
    uint64_t held_bytes_max;
    struct config_stage_ms_max stage_ms_max;
};

struct config_log {
    uint64_t segment_bytes; /* a multiple of 4 KiB */
    uint32_t writes_max;
    uint32_t mark_idle_ms;
    uint64_t disk_free_bytes_min;
    uint32_t segment_age_s_max;
    uint64_t scrub_bytes_per_s;
    uint32_t scrub_pause_s;
    uint64_t unpacked_bytes_max;
    uint64_t cache_bytes_max;
    uint32_t pack_padded_after_s, pack_after_s;
};

struct config_archive {
    struct config_bucket bucket;
    uint32_t local_days, delay_s_max, remove_after_s;
    uint64_t local_bytes_max; /* 0: no limit */
    uint64_t pack_bytes, cache_bytes_max;
};

struct config_table {
    char url[CONFIG_BUCKET_TEXT_BYTES]; /* "": there is no table */
    char name[CONFIG_NAME_BYTES];
    uint32_t delay_s_max, compact_after_s, snapshot_age_s_max, decimals;
    uint64_t memory_bytes_max;
    bool clear_text;
};

enum config_io_engine { CONFIG_IO_AUTO, CONFIG_IO_URING, CONFIG_IO_EPOLL };

struct config {
    char environment[CONFIG_NAME_BYTES]; /* "": it has no name */
    struct {
        char zone[128]; /* "": none; "local": this machine's */
    } time;
    struct config_node node;
    struct {
        char dir[CONFIG_PATH_BYTES];
    } data;
    struct config_tls tls;
    struct config_auth auth;
    struct config_peer peer;
    struct config_admin admin;
    struct config_ingest ingest;
    struct config_http http;
    struct config_trace trace;
    struct config_rules rules;
    struct config_pipeline pipeline;
    struct config_log log;
    struct {
        uint32_t threads; /* 0: see memory_job_threads() */
    } jobs;
    struct {
        uint64_t bytes_max; /* 0: the limit of the cgroup or the machine */
    } memory;
    struct config_archive archive;
    struct config_table table;
    struct {
        char keys_file[CONFIG_PATH_BYTES], keys_command[CONFIG_PATH_BYTES]; /* one at most */
    } encryption;
    struct {
        char key_file[CONFIG_PATH_BYTES]; /* "": the node makes its own */
        uint32_t sign_interval_s;         /* 0: the node signs nothing */
    } audit;
    struct {
        uint64_t memory_bytes_max;
    } dedupe;
    struct {
        uint32_t save_ms;
    } ledger;
    uint32_t io_engine;             /* enum config_io_engine */
    uint32_t log_level;             /* enum report_level of report.h */
    struct calendar_set *calendars; /* never NULL after config_init_defaults(); owned */

    char file[CONFIG_PATH_BYTES];          /* "" when all values are defaults */
    uint32_t origin_line[CONFIG_KEYS_MAX]; /* by key; 0: default */
};

enum config_format {
    CONFIG_TEXT,   /* key, value and origin, one line a key */
    CONFIG_JSON,   /* {"file":..., "keys":{"node.id":{"value":1,"origin":"default"},...}} */
    CONFIG_SAMPLE, /* a commented YAML file of every key, as in deploy/config/sluiced.yaml */
};

/* Every key at its default. Returns 0 or an error of calendar_set_init(). */
int config_init_defaults(struct config *c);

/* Defaults, then the file. Returns 0; -EINVAL for what the file says, -EFBIG, -ENOMEM, or the
 * negative errno of opening or reading it. error then says what is wrong and where. c needs
 * config_fini() in every case. */
int config_load(const char *file, struct config *c, char error[CONFIG_ERROR_BYTES]);

/* The table's bucket: table.url, in the store and with the credentials of the archive. */
void config_table_bucket(const struct config *c, struct config_bucket *ret);

/* The same from memory; file is the name that errors show. */
int config_parse(const char *file, const char *text, size_t bytes, struct config *c,
                 char error[CONFIG_ERROR_BYTES]);

/* The same from a tree, which may be NULL. */
struct yaml_node;
int config_read(const char *file, const struct yaml_node *root, struct config *c,
                char error[CONFIG_ERROR_BYTES]);

/* Accepts a zeroed or half-built config. */
void config_fini(struct config *c);

/* Writes the effective values. Returns 0, -EIO or -ENOMEM. */
int config_print(const struct config *c, enum config_format format, FILE *f);
/* The same as a JSON object with the value of each key; NULL without memory. */
struct json_t *config_values(const struct config *c);

uint32_t config_cores(void); /* that this process may use */
/* Workers to start: ingest.workers, or half of the cores that this process may use, at least 1. */
uint32_t config_workers(const struct config *c);

/* Where the admin socket is; config_load() made sure that it fits into sun_path. */
void config_admin_socket(const struct config *c, char ret_path[CONFIG_PATH_BYTES]);

/* May a peer with this uid administer? An empty list admits root and self (geteuid()). */
bool config_admin_allows(const struct config *c, uid_t peer, uid_t self);

/* Is ip (IPv4 as a mapped address) in the network? ::/0 does not cover IPv4. */
bool config_network_holds(const struct config_network *net, const struct in6_addr *ip);
/* "10.0.0.0/8", as in the file. */
bool config_network_read(const char *text, struct config_network *ret);

/* Does the line take datagrams from this sender? */
bool config_line_has_source(const struct config_line *l, const struct in6_addr *ip);

/* The name of a function, perhaps with ":QUALIFIER", in its ARN. Any other text is its own name. */
const char *config_function_name(const char *arn);

/* Are the files for TLS given? */
bool config_has_tls(const struct config *c);

bool config_networks_hold(const struct config_networks *nets, const struct in6_addr *ip);
bool config_address_is_loopback(const struct in6_addr *ip);
/* Does this http:// address lead to this machine, whatever a name server says? */
bool config_url_is_local(const char *url);

/* The address as people write it; IPv4 dotted. */
void config_address_text(const struct in6_addr *ip, char ret_text[INET6_ADDRSTRLEN]);

/* The address and port for a socket of their family. Returns the size. */
socklen_t config_socket_address(const struct in6_addr *ip, uint16_t port,
                                struct sockaddr_storage *ret);

/* ADDRESS:PORT, or nothing. */
void config_endpoint_text(const struct config_endpoint *e, char ret_text[CONFIG_ENDPOINT_BYTES]);

/* Returns whether archive.url or table.url names a directory but seems to mean a bucket, and then
 * writes a warning. Such a url is valid. */
bool config_url_doubt(const struct config *c, char ret[CONFIG_ERROR_BYTES]);

#endif
