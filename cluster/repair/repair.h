/*
 * repair.h - the room of repair: entries that are missing or damaged here come from other nodes.
 *
 *   fetch.c   entries that a node never had, since it is far behind or new
 *   fetch_serve.c  serves what others fetch
 *   offer.c   the leader's offer, with which a fetch begins
 *   readback.c  reads entries for nodes that lag, on another thread (readback.h)
 *   adopt.c   the state at the beginning of the others' log, for entries that they have removed
 *   repair.c  entries that have rotted: write/rebuild.c makes their segment anew from them
 *   scrub.c   looks for such rot (scrub.h)
 *
 * The log itself stays the same. To get another one is recovery (failover/failover.h).
 */
#ifndef SLUICE_CLUSTER_REPAIR_H
#define SLUICE_CLUSTER_REPAIR_H

#include "cluster/raft/consensus.h"

#define FETCH_SILENCE_NS (1 * NS_PER_S)
#define FETCH_RETRY_NS   (10 * NS_PER_MS) /* a post did not go */

/* A node that wants committed entries of this one. */
struct fetch_request {
    uint16_t node; /* 0: free */
    bool recovers, proves, settled;
    uint8_t coding;    /* enum peer_fetch_coding: how it may come */
    uint64_t next, to; /* what is to be sent */
    int64_t credit;    /* bytes that may be sent */
    uint64_t retry_ns; /* not before; the post did not go */
    uint64_t since_ns; /* the last time that something went */
    uint64_t round;    /* the request waits until readback_rounds() has reached this */
};

struct fetched;

/* The base of another node's log, that comes or is there. */
struct adopt {
    uint16_t from;
    uint64_t index;
    uint32_t total, have;
    uint8_t *bytes;
    struct cluster_checkpoint *state; /* NULL: not all of it has come */
};

struct fetch {
    /* This node is behind: while c->fetching, from the engine's word that it is to have everything
     * up to to.index until it has. */
    bool checked;                     /* the log that was found is known to be a true prefix */
    bool searching;                   /* for where it parts from the source's */
    uint64_t same, differs;           /* then: equal there, and not there */
    struct raft_snapshot_metadata to; /* its configuration is ours until the end */
    uint8_t digest[SHA256_BYTES];     /* of the chain at to.index */
    uint16_t offered_by, source;      /* who began it; who is asked */
    unsigned silences;                /* one after the other */
    uint64_t ask_ns, retry_ns;        /* to ask anew, if nothing comes; not to ask before */
    uint64_t next;                    /* of what is to come */
    uint64_t records_to;              /* with c->copies_packs: a pack may follow this entry */
    int64_t granted, queued;          /* bytes that may still come; that wait to be appended */
    int64_t tokens;                   /* bytes that may be asked for now, under a limit */
    uint64_t tokens_ns;
    struct fetched *queue, **tail;

    /* For payloads that arrive compressed. */
    struct peer_decompressor decompressor;
    uint8_t *decompressed; /* PEER_POST_MAX */

    struct adopt adopt;
    uint64_t adopt_after_ns; /* there was no room for a base */

    /* Others are. */
    struct fetch_request request[CLUSTER_MEMBERS_MAX];
    unsigned turn;
    uint8_t *buf; /* PEER_POST_MAX */
    struct peer_compressor compressor;
    struct readback *readback;   /* readback.h; NULL: the node's driver runs none */
    struct log_reader *reader;   /* for entries that the readback does not give */
    uint8_t offer[SHA256_BYTES]; /* of the message that is being sent */
};

#define REPAIR_PEERS_MAX (2 * CLUSTER_MEMBERS_MAX)

struct repair {
    bool active; /* a segment is being made anew */
    struct log_damage damage;
    struct log_rebuild *rebuild;
    uint16_t peer[REPAIR_PEERS_MAX]; /* who may have what is missing */
    unsigned peers, turn;
    bool open;                 /* some of what has come may not be committed */
    uint16_t source;           /* who is asked; 0: nobody */
    int64_t granted;           /* bytes that may still come */
    uint64_t ask_ns, retry_ns; /* to ask another, if nothing comes; not to ask before */
    uint64_t heard_ns;         /* something came */
    uint64_t last_first, last_from, segments; /* where it was begun last; those that are mended */
    uint64_t whole_to; /* the segments up to there are committed, and need no repair */
    unsigned tries;
    unsigned useless_bases;                                 /* that have come for this damage */
    uint8_t configuration[CLUSTER_CONFIGURATION_BYTES_MAX]; /* whom to connect to */
    size_t configuration_bytes;
    char rot[LOG_ERROR_BYTES], note[LOG_ERROR_BYTES]; /* what log_open() said; for status */
};

/* fetch.c */
/* Fills what the engine leaves to the host of an InstallSnapshot that is about to be sent (-EAGAIN:
 * what it is about has rotted here); then frees that. */
int fetch_offer(struct cluster *c, struct raft_install_snapshot *m);
void fetch_offer_end(struct raft_install_snapshot *m);
/* The engine wants everything up to u->snapshot.metadata.index, which node `from` has offered.
 * Takes the update's memory. */
int fetch_begin(struct cluster *c, uint16_t from, struct raft_update *u);
int fetch_turn(struct cluster *c, uint64_t now_ns); /* returns the work done or an error */
uint64_t fetch_deadline_ns(const struct cluster *c, uint64_t now_ns);
/* For node_receive(). */
int fetch_asked(struct cluster *c, uint16_t from, const void *body, size_t bytes);
/* A body that came, which is what is in it: into its own, if anything is compressed. 0, -EBADMSG,
 * or a final error. */
int fetch_decompress(struct cluster *c, const void **body, size_t *bytes);
uint8_t fetch_coding(const struct cluster *c); /* for a FETCH: how it may come */
int fetch_received(struct cluster *c, uint16_t from, const void *body, size_t bytes);
void fetch_log_cut(struct cluster *c); /* what was read ahead may be gone */
void fetch_close(struct cluster *c);

/* For the job that copies packs (node/pack_loan.h). Does the fetch wait for it? Then it has to call
 * one of the next two functions. */
bool fetch_awaits_pack(const struct cluster *c);
/* The entries up to `last` are to come as records. */
void fetch_skip_packs(struct cluster *c, uint64_t last);
/* Appends a verified pack. Returns as pack_append(), or a final error. */
struct pack_append;
int fetch_take_pack(struct cluster *c, const struct pack_append *pack);

/* The log is the same as the source's up to there: the search for the place where they part. */
void fetch_same(struct cluster *c, uint64_t index);

/* fetch_serve.c, for fetch_turn() and fetch_deadline_ns(). */
int fetch_serve_turn(struct cluster *c, uint64_t now_ns);
uint64_t fetch_serve_due_ns(const struct cluster *c);

/* adopt.c */
/* Sends this log's base. Returns 0, -EAGAIN, or an error that is not final. */
int adopt_offer(struct cluster *c, uint16_t to);
/* For node_receive(). */
int adopt_received(struct cluster *c, uint16_t from, const void *body, size_t bytes);
int adopt_turn(struct cluster *c, uint64_t now_ns); /* the work done or a negative errno */
void adopt_drop(struct cluster *c);
/* The last entry that this log and the one with that base have in common. -ENODATA: not known. */
int adopt_shared(struct cluster *c, uint64_t *ret);
/* This log begins behind the base that has come, and is opened anew. Returns 1, -ENOSPC, or a final
 * error. */
int adopt_begin_there(struct cluster *c);

/* repair.c */
bool repair_has_bucket(const struct cluster *c);
/* The node does not open: rot says why, in a sentence. Returns 0, -ENOTSUP: nobody could mend it.
 */
int repair_begin(struct cluster *c, const struct log_damage *d, const char *rot);
/* Of a node that is open, and a segment that is not its last. Returns 0; -EBUSY: later; -EAGAIN:
 * not of what is applied; -ENOTSUP: there are no other nodes. */
int repair_segment(struct cluster *c, const struct log_damage *d);
/* Is the node open, with a damaged segment that is neither repaired nor removed yet? */
bool repair_is_pending(const struct cluster *c);
/* The log is going to be cut: a segment that is made anew beside it may become the last one, so
 * that is given up. The scrub finds its rot again. */
void repair_log_cut(struct cluster *c);
/* This segment is good again without a repair, as when an operator has put its file back. */
void repair_found_whole(struct cluster *c, uint64_t first);
/* These records were written anew from another source, so they need no repair. */
void repair_replaced(struct cluster *c, uint64_t first, uint64_t last);
/* While the node does not open: the end of the segments that may be packed; 0: none may. */
uint64_t repair_whole_to(const struct cluster *c);
/* Saves a later term while the engine is closed. No term may enter the log before it is in the
 * state file. */
int repair_raise_term(struct cluster *c, uint64_t term);
int repair_turn(struct cluster *c, uint64_t now_ns); /* returns the work done or an error */
uint64_t repair_deadline_ns(const struct cluster *c, uint64_t now_ns);
void repair_introduced(struct cluster *c, uint16_t node); /* it has connected */
/* At a start: may FETCHED of a node of that epoch, which is not this one's, be taken? */
bool repair_hears(struct cluster *c, uint64_t epoch);
/* Only a later epoch may still have what is missing; this node is to promise it first. */
bool repair_wants_epoch(const struct cluster *c);
bool repair_expects(const struct cluster *c, uint16_t from);
/* For node_receive(). */
int repair_received(struct cluster *c, uint16_t from, const void *body, size_t bytes);
void repair_close(struct cluster *c);

#endif
