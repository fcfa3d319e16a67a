/*
 * block.h - a block: the events that enter the log as one entry.
 *
 * On disk (little-endian; every offset is from the payload's first byte):
 *
 *   0              64                                                    desc_offset
 *   | block_header | events, zeros to a multiple of 8 | block_range[ranges] | block_desc[events] |
 *
 * A block has version 2 if it has ranges, and else version 1.
 *
 * Event bytes are the producer's, unchanged. If the producer gave no id, `1a 10` and the 16 bytes
 * of the assigned id are appended, which protobuf reads as the field. Enrichment is in header and
 * descriptor, and becomes Event.enrichment when an event is read.
 *
 * In memory `struct block` travels: worker (fills) -> cluster thread (admits, appends, commits) ->
 * worker (answers, frees). It has one owner at any time. The record header of cluster/log/log.h is
 * written in the LOG_HEADER_BYTES in front of the payload, so a block is never copied.
 */
#ifndef SLUICE_CLUSTER_BLOCK_H
#define SLUICE_CLUSTER_BLOCK_H

#include <assert.h>
#include <netinet/in.h>
#include <stdint.h>

#include "base/hash.h"
#include "cluster/log/log.h"

#define BLOCK_MAGIC          0x4b4c4253u /* "SBLK" */
#define BLOCK_VERSION        1
#define BLOCK_VERSION_RANGES 2
#define BLOCK_RANGES_MAX     256u
#define BLOCK_BYTES_MAX      (256u * 1024u) /* record header and padding included */
#define BLOCK_PAYLOAD_MAX    (BLOCK_BYTES_MAX - LOG_HEADER_BYTES)
#define BLOCK_BUFFER_BYTES   (BLOCK_BYTES_MAX + LOG_ALIGN)
#define BLOCK_EVENTS_MAX     2048u
#define BLOCK_REQUESTS_MAX   512u
#define BLOCK_EXCEPTIONS_MAX 4096u
#define BLOCK_TYPES          128u /* event types are 0..127 */
#define ASSIGNED_ID_BYTES    16u

struct block_header {
    uint32_t magic;
    uint16_t version;
    uint16_t node; /* that made it; 0: a rule did, or it was offered again after a failover */
    uint32_t events;
    uint32_t desc_offset;
    uint64_t receive_time_ns; /* Unix time of the block's first event */
    uint8_t region;
    uint8_t zero[37];
    uint16_t ranges;
};
static_assert(sizeof(struct block_header) == 64, "stored");

enum {
    RANGE_FEED = 1,    /* the batches came by multicast */
    RANGE_IF_FEED = 2, /* it counts only if earlier batches of the producer did */
    /* From peer version 17 on: */
    RANGE_MORE_SOURCES = 64, /* its list of sources lacks some */
    RANGE_CLIENT = 128,      /* of a client over TCP: see store/gaps/gaps.h */
};

/* Batches of one producer with consecutive numbers (EventBatch.seq). When the block is committed,
 * each of their events is in the log, or was refused for good. store/gaps/gaps.h gives
 * ranges their meaning. From peer version 17 on, the events' sources follow the producer's name,
 * each with a NUL, for as far as they fit into the first 65 bytes. */
struct block_range {
    uint64_t first, last;
    uint64_t earliest_ns, latest_ns; /* of their events; 0: they have none with a valid time */
    uint64_t received_ns;            /* Unix time, of the first batch */
    uint32_t run;                    /* 0, except in a LOG_GAPS and with RANGE_CLIENT */
    uint8_t flags;
    char producer[67]; /* with a NUL */
};
static_assert(sizeof(struct block_range) == 112, "stored");

/* desc.session_flags: the low four bits are the session. DESC_RETRY: see store/dedupe/dedupe.h. */
enum { DESC_ID_ASSIGNED = 0x10, DESC_RETRY = 0x20 };
/* Its two high bits say how the event came; 0: that was not recorded. Older readers ignore them. */
enum {
    DESC_ARRIVAL_SHIFT = 6,
    DESC_ARRIVAL = 0xc0,
    DESC_NATIVE = 0x40, /* over UDP or TCP */
    DESC_HTTP = 0x80,   /* in our own form */
    DESC_MAPPED = 0xc0, /* over HTTP, through a mapping or as an entry of PutEvents */
};

struct block_desc {
    struct key128 key;
    uint64_t timestamp_ns;
    uint32_t receive_delta_ns; /* after the header's receive_time_ns */
    uint32_t offset;
    uint16_t bytes;
    uint8_t type;
    uint8_t session_flags;
    uint32_t symbol_hash;
};
static_assert(sizeof(struct block_desc) == 40, "stored");

/* The result for an event; indexes struct block's verdict[]. */
enum verdict {
    VERDICT_COMMITTED = 0,
    VERDICT_DUPLICATE,
    VERDICT_CONFLICT,
    VERDICT_REFUSED,
    VERDICT_WITHDRAWN, /* the first event with its id is withdrawn, so no retry helps */
    VERDICT_QUEUED,    /* set by the worker, which will submit a copy: datagram_queue.h */
    VERDICT_N,
};

enum block_transport { TRANSPORT_UDP = 1, TRANSPORT_TCP = 2 };

/* The client that gets the answer for a run of events in this block. All events of a request are in
 * one block. */
struct block_request {
    uint64_t request;    /* repeated in the receipt */
    uint32_t connection; /* TCP: slot ... */
    uint32_t generation; /* ... and its generation: the slot may have a new tenant by then */
    uint32_t bytes;      /* UDP: the answer must not be larger */
    uint16_t first;      /* first event in original order */
    uint16_t events;     /* events of the request that are in this block */
    uint16_t positions;  /* events of the whole request, refused ones included */
    uint8_t transport;
    uint8_t durability;       /* enum Durability; 0: the default */
    struct sockaddr_in6 peer; /* UDP; IPv4 as a mapped address */
    struct in6_addr local;    /* UDP: whom it asked, and so who answers; ::, the socket's address */
};

struct block_exception {
    union {
        uint64_t first_index;                   /* DUPLICATE: the place of the first one */
        const struct schema_field *unfit_field; /* BODY_INVALID, which only a worker finds */
        uint64_t bytes_max; /* DECODE_BOUNDS: the limit that the whole event exceeds, or 0 */
    };
    uint16_t request;  /* index into request[] */
    uint16_t position; /* in the request */
    union {
        uint16_t first_slot;
        uint16_t unfit_fault; /* enum body_fault */
        bool is_long_body;    /* DECODE_BOUNDS: that limit is the one of Custom.body */
    };
    uint16_t reason; /* enum Reason of wire.proto */
};

/* The state of a block that another node decides about, because this one does not lead
 * (forward.c). */
struct block_forward {
    uint64_t id;         /* 0: this node decides */
    uint64_t arrived_ns; /* when it came from the worker, monotonic */
    uint64_t due_ns;     /* after sending: when it counts as lost */
    uint64_t sent_ns;    /* when it was last sent; 0: that copy is known to be lost or rejected */
    uint64_t term;       /* the term in which it was sent */
    uint32_t delay_ms;   /* the pause before the next try, after a refusal */
    uint16_t to;         /* the node that has to answer; 0: none */
    bool sent, again;    /* sent once; again: sent more than once, or another node may have it */
};

struct block {
    /* Set once. */
    uint8_t *buf; /* BLOCK_BUFFER_BYTES, 4 KiB aligned: record header, payload; block_reseal() */
    uint32_t worker;
    bool of_rules; /* no worker has made it, so no ledger counts its events */
    bool late;     /* has events that may need a look-up, so its order among other blocks is free */

    /* Filled by the worker, in the order of arrival ("original order"). */
    uint32_t events;          /* original count */
    uint32_t bytes;           /* cursor: header and event bytes so far, without descriptors;
                                 bytes + events * sizeof(block_desc) <= BLOCK_PAYLOAD_MAX */
    uint64_t opened_ns;       /* monotonic */
    uint64_t receive_time_ns; /* Unix */
    uint32_t requests;
    uint32_t exceptions;
    uint32_t ranges;
    uint64_t fence;  /* of all its requests (net/trades/trade_lease.h), or 0. It is not stored */
    bool is_grouped; /* it may wait for other blocks, and be joined with them: cluster/group.h */
    struct block_desc desc[BLOCK_EVENTS_MAX];
    uint64_t content[BLOCK_EVENTS_MAX];    /* hash_content(); for a conflict: block_first_index() */
    uint16_t position[BLOCK_EVENTS_MAX];   /* in its request */
    uint16_t request_of[BLOCK_EVENTS_MAX]; /* REQUEST_NONE: no client waits for the event */
    uint8_t type[BLOCK_EVENTS_MAX];
    uint16_t by_type[BLOCK_TYPES];
    struct trace *traces; /* ingest/blocks/tracer.c */
    struct block_request request[BLOCK_REQUESTS_MAX];
    struct block_exception exception[BLOCK_EXCEPTIONS_MAX];
    struct block_range range[BLOCK_RANGES_MAX];
    bool range_has_request[BLOCK_RANGES_MAX]; /* its batches get receipts */
    uint32_t queued;                          /* events with VERDICT_QUEUED */

    /* Filled by the cluster thread. */
    uint8_t verdict[BLOCK_EVENTS_MAX]; /* by original order */
    uint32_t exceptions_before;        /* admission: the worker's own */
    uint32_t accepted;                 /* accepted events: the entry's count */
    uint32_t refuse_reason; /* of all its events; 0: VERDICT_REFUSED is ARCHIVE_UNREADABLE */
    uint64_t index, term;   /* index 0: no event of it entered the log */
    uint32_t first_slot;    /* of its accepted events; above 0 only for a part of a joined block */
    uint64_t wait_index;    /* answered once this index is committed */
    struct log_write write;
    struct block_forward forward;
    struct block *parts; /* of a joined block, linked by `next`: block_join.h */
    bool at_app;         /* the look-up of its events: aside.c */
    struct block *aside; /* the next one there */
    struct block *next;  /* the next one in the list that its owner keeps it in */
};

#define REQUEST_NONE UINT16_MAX

static inline uint8_t *block_payload(const struct block *b) { return b->buf + LOG_HEADER_BYTES; }

/* The bytes that another event of `bytes` bytes needs, with its descriptor. */
static inline uint32_t block_event_cost(uint32_t bytes)
{
    return bytes + (uint32_t)sizeof(struct block_desc);
}

/* Allocates buf. Returns 0 or -ENOMEM. */
int block_init(struct block *b, uint32_t worker);
void block_fini(struct block *b);
/* Borrows buf instead, so no block_fini() follows. */
void block_init_in(struct block *b, uint32_t worker, uint8_t *buf);

/* Empties the block for new events. */
void block_reset(struct block *b);

/* Writes header and descriptors behind the event bytes and fills b->write (payload length, CRC,
 * digest). Leaves out events whose verdict is not VERDICT_COMMITTED, and closes the gaps; usually
 * there are none. b->desc stays in original order, with the offsets from before. Sets b->accepted.
 * If that is 0, there is nothing to append (and block_view() refuses the block). */
void block_seal(struct block *b, uint16_t node, uint8_t region);

/* Seals the block again, after events have been left out. Those in conflict or without a request
 * are kept behind the record until the block is reset, with their new offsets in b->desc.
 * scratch: BLOCK_BYTES_MAX. */
void block_reseal(struct block *b, void *scratch);

/* The index of the first event with this id, for an event whose verdict is VERDICT_CONFLICT. */
static inline void block_set_first(struct block *b, uint32_t i, uint64_t index, uint16_t slot)
{
    assert(b->verdict[i] == VERDICT_CONFLICT);
    b->content[i] = index << 16 | slot; /* an index stays below 48 bits for many thousand years */
}
static inline uint64_t block_first_index(const struct block *b, uint32_t i)
{
    return b->content[i] >> 16;
}
static inline uint16_t block_first_slot(const struct block *b, uint32_t i)
{
    return (uint16_t)b->content[i];
}

/* A parsed block borrows its payload. */
struct block_view {
    const struct block_header *header;
    const struct block_desc *desc;
    const uint8_t *payload;
    uint32_t payload_bytes;
};

static inline uint16_t block_version(uint32_t ranges)
{
    return ranges > 0 ? BLOCK_VERSION_RANGES : BLOCK_VERSION;
}

/* The ranges of a block that block_view() has accepted. */
static inline const struct block_range *block_ranges(const struct block_header *h)
{
    return (const struct block_range *)((const uint8_t *)h + h->desc_offset) - h->ranges;
}

/* Makes a block as a worker would hand it over after receiving these events; `content` are the
 * hashes of their bytes. One request covers all of them, so each event that is left out gets an
 * exception. The block has the payload as it is, and is not sealed. */
void block_fill(struct block *b, const struct block_view *v, const uint64_t *content);

/* Checks every limit that readers rely on; payload is aligned to 8. Returns 0, or -EBADMSG if it is
 * no block. */
int block_view(struct block_view *ret, const void *payload, uint32_t payload_bytes);

#endif
