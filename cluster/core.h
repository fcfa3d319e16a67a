/*
 * core.h - struct cluster, which all rooms of cluster/ share. The cluster thread owns it.
 *
 * architecture.md#folders lists the rooms in their order. Above them, cluster.c is the thread
 * with its loop, start and stop. core.c says how a node fails, and how other threads reach it.
 *
 * These words are not the same. At its start, the log *recovers* what the disk holds
 * (write/open.c). It *rebuilds* a damaged segment (write/rebuild.c) from records that repair/ gets
 * from other nodes. In failover/, a node *recovers* into a later epoch (enter_epoch.c), and
 * *reconciles* the events that its old log had and the new one has not (reconcile.c).
 */
#ifndef SLUICE_CLUSTER_CORE_H
#define SLUICE_CLUSTER_CORE_H

#include <limits.h>
#include <pb.h>
#include <raft.h>
#include <stdatomic.h>

#include "base/job/job.h"
#include "cluster/cluster.h"
#include "cluster/wire/peer_message.h"
#include "cluster/wire/peer_frame.h"
#include "cluster/wire/peer_compress.h"
#include "cluster/log/state.h"
#include "cluster/log/twoslot.h"

#define CLUSTER_WATCHERS_MAX            64u /* threads that follow the log, and waits */
#define RECONCILE_BLOCKS                4u  /* at once */
#define CLUSTER_CONFIGURATION_BYTES_MAX 4096u
static_assert(CLUSTER_CONFIGURATION_BYTES_MAX == PEER_CONFIGURATION_BYTES_MAX,
              "what is kept can be sent");

/* A message between nodes that is not the engine's: a frame of a type from PEER_POST_FIRST on. */
struct node_post {
    uint16_t to;
    enum peer_type type;
    const struct iovec *iov; /* the body: a multiple of 8 bytes in all, at most PEER_POST_MAX */
    unsigned iovs;
};

/* The environment of a node: clocks, random numbers and messages. */
struct node_environment {
    uint64_t (*monotonic_ns)(void *arg);
    uint64_t (*unix_ns)(void *arg);
    void (*random)(void *arg, void *ret, size_t bytes);
    /* A message to m->server_id; NULL: there are no other nodes. Its promises are durable. The
     * entries of an AppendEntries, prev_log_index + 1 and n_entries - 1 more, are to be taken now,
     * one after the other, by entry_get(). It may be lost, but not overtake another. Returns 0 or
     * a negative errno, which is final. */
    int (*send)(void *arg, const struct raft_message *m);
    /* A post, behind the messages sent before: taken now, and lost only with the connection.
     * Returns 0, -EAGAIN: there is no connection to that node, or too much waits for it already.
     * Another negative errno is final. */
    int (*post)(void *arg, const struct node_post *p);
    void *arg;
};

/* The calls that go up: all that a file asks of a room above its own. node_open.c has the table. */
struct node_control {
    /* Stops the engine, so that the log can be opened anew. Blocks that are not decided yet are
     * refused, as when the node ends. Returns 0 or an error. -EAGAIN: a checkpoint is being
     * written, which uses the log; or this node ends, and nobody withdraws the keys in its app. */
    int (*stand_down)(struct cluster *c);
    /* Closes the log and the app on it, and opens both again as a start does: in the epoch of the
     * term, or fenced if a later one is promised. No checkpoint is being written. */
    int (*reopen)(struct cluster *c);
    /* A fenced node goes on in the epoch of its term, without opening its log again: that is as it
     * was opened, but for the entries that consensus_collect() was told of. */
    int (*resume)(struct cluster *c);
    /* The log is whole again: the start goes on from there. */
    int (*go_on)(struct cluster *c);
    /* Snapshots of the engine: see fetch.c. */
    int (*offer)(struct cluster *c, struct raft_install_snapshot *m);
    void (*offer_end)(struct raft_install_snapshot *m);
    int (*fetch)(struct cluster *c, uint16_t from, struct raft_update *u);
    /* Entries are about to be removed from the log's end. */
    void (*log_cut)(struct cluster *c);
    /* A block of reconcile.c is decided. */
    void (*reconciled)(struct cluster *c, struct block *b);
};

struct call {
    void (*fn)(void *arg);
    void *arg;
    bool done;
    struct call *next;
};

/* Other threads report this status while the cluster thread is blocked. */
struct known_status {
    struct cluster_status status;
    uint64_t taken_ns; /* monotonic */
    sluice_v1_Member member[CLUSTER_MEMBERS_MAX];
    pb_size_t members;
};

enum lead {
    LEAD_NONE,  /* nothing of this term is in the log yet */
    LEAD_BEGUN, /* until lead_index is applied */
    LEAD_READY, /* takes blocks */
};

/* For raft/log_time.h. An offset is a Unix time minus the time since the machine's start. */
struct log_time {
    bool begun;
    bool alone;   /* there is no other member */
    bool settled; /* the clocks in the middle have agreed */
    int64_t offset_ns;
    uint64_t slept_ns;     /* by the machine, which its monotonic clock does not count */
    uint64_t ahead_ns;     /* since when the clocks are ahead of the steady time; 0: they are not */
    uint64_t turn_ns;      /* of the next turn */
    uint64_t ask_ns;       /* node/clocks.c */
    struct log_time_peer { /* what a member has said last */
        uint16_t node;
        int64_t offset_ns;
        uint64_t heard_ns;
    } peer[CLUSTER_MEMBERS_MAX];
};

struct engine;
struct fetch;
struct repair;
struct recovery;
struct failover;
struct member_change;
struct beginning;
struct cluster_loop;

struct cluster {
    /* Given at the start. */
    struct cluster_config config;
    struct cluster_app app;
    struct node_environment environment;
    const struct node_control *control;
    /* Runs fn beside the node, then done on its thread; one at a time. Nonzero: not now. */
    int (*background)(struct cluster *c, void (*fn)(struct cluster *),
                      void (*done)(struct cluster *, int status));

    /* The log, and what the node knows of itself and of the cluster. */
    struct disk *disk;
    int disk_fd;                   /* -1: its completions have to be asked for */
    struct log *log;               /* NULL: it is not open */
    struct log_origin origin;      /* the checkpoint that the log was opened with */
    struct log_reader *reader;     /* for entries that are not in memory */
    void *read_buf;                /* LOG_RECORD_BYTES_MAX */
    struct log_record read_record; /* of the entry in read_buf */
    struct twoslot state_file;
    struct node_state state; /* term, vote and identity, as they are on disk */
    struct raft raft;
    bool raft_open;
    uint64_t commit_index; /* highest ever seen (E6) */
    uint64_t applied_index;
    enum lead lead;
    uint64_t lead_index;
    uint64_t heard_ms;           /* a leader of this term spoke */
    uint64_t last_time_ns;       /* of the last record applied */
    uint64_t events_index;       /* as in struct cluster_status */
    uint64_t members_changed_ns; /* monotonic: when such a record was last applied; 0: never */
    struct log_time time;
    uint8_t genesis_hash_key[HASH_KEY_BYTES];
    bool have_genesis;

    /* Its mode, and what the parts have to know of each other. */
    bool segments_found; /* in the log's directory, before anything was opened */
    bool repairing;      /* the node is not open until its log is good; the engine stands still */
    bool fenced;         /* a later epoch is promised; the engine is not started */
    bool fetching;       /* committed entries come in bulk, not through the engine (fetch.c) */
    bool quiet;          /* nothing enters the log, since the lead is handed over */
    bool changing;       /* an operation of change.c is under way */
    uint64_t joining_due_ms;   /* of the next look at the joining nodes */
    uint64_t joining_index;    /* was committed at the last one */
    bool promotes;             /* it lets standbys catch up for votes, and has no result yet */
    bool log_changed;          /* since it was opened */
    uint64_t shared;           /* of a fenced node: up to there it has the log that it is to get */
    bool has_adopted;          /* a base of other nodes, with which the log is yet to be opened */
    uint64_t committed_before; /* the highest index known as committed when the engine stopped */
    uint64_t newer_epoch;      /* that this node has heard of; 0: none */

    /* raft/version.c and node/upgrade.c */
    _Atomic uint16_t writes; /* formats up to this version may be written; it never falls */
    uint16_t writes_saved;

    /* node/digests.c */
    uint64_t digests_ns;   /* when they are compared next */
    uint16_t differs_from; /* as in sluice.v1.NodeStatus */
    uint64_t differs_at;

    /* Its parts, each with the header that has its struct. */
    struct engine *engine;        /* raft/consensus.h */
    struct fetch *fetch;          /* repair/repair.h */
    struct repair *repair;        /* repair/repair.h */
    struct recovery *recovery;    /* failover/failover.h */
    struct failover *failover;    /* failover/failover.h */
    struct reconcile *reconcile;  /* failover/reconcile.c; NULL: nothing is under way */
    struct peers *peers;          /* peers/peer.h; NULL: a cluster of one */
    struct member_change *change; /* node/node.h */
    struct beginning *beginning;  /* node/node.h */
    struct table_lease *lease;    /* node/table_lease.h */
    struct followed *followed;    /* node/followed.h */
    struct ask *asks;             /* node/node_ask.c: requests without an answer yet */
    struct cluster_loop *loop;    /* cluster.c; NULL: somebody else drives the node */

    /* Threads that work beside the cluster thread. */
    struct scrub *scrub;   /* NULL: there is none */
    struct packer *packer; /* NULL: there is none yet */
    struct job pack_job;   /* the packer's */
    bool copies_packs;     /* a fetch waits for the job of node/pack_loan.h */
    struct job copy_job;
    _Atomic uint64_t copy_steps;  /* grows while a copy moves or waits for its rate limit */
    unsigned copy_window;         /* that job's: file_loan.window after the last pack */
    uint64_t lends_until_ns;      /* another node copies this one's packs, so none are joined */
    _Atomic uint64_t pack_wanted; /* the segment with this record is to be packed anew; 0: none */
    _Atomic uint64_t free_history, free_wanted;  /* cluster_free_archived() */
    _Atomic uint64_t seal_by_ns;                 /* cluster_seal_by() */
    _Atomic uint64_t hurried[CLUSTER_HURRIES];   /* cluster_hurried() */
    _Atomic uint64_t receipted_index;            /* cluster_receipted_index() */
    _Atomic uint64_t receipted_ns;               /* monotonic: of the newest such receipt */
    _Atomic uint64_t inherited_index;            /* cluster_inherited_index() */
    sluice_v1_Needs needs;                       /* cluster_note_needs() */
    _Atomic bool archive_problem;                /* cluster_note_archive() */
    struct comparer *comparer;                   /* NULL: there is none */
    struct compare_link compare;                 /* to the comparer, for reconcile.c */
    _Atomic uint64_t scrub_wanted, scrub_passes; /* to be read next, 0: nothing; that have ended */
    struct job scrub_job;
    _Atomic(struct sieve *) sieve;
    struct thread sifter; /* runs that for one block of reconcile.c */

    /* Other threads see these, and reach the cluster thread by them: core.c. */
    _Atomic uint64_t commit_public, history_public, first_public;
    struct wake *watcher[CLUSTER_WATCHERS_MAX];
    pthread_mutex_t watch_lock;
    bool begun; /* config.begun() was called */
    uint64_t begun_unix_ns;
    sluice_v1_RuleFigures figures; /* cluster_set_figures() */
    struct wake wake;              /* the cluster thread's */
    struct thread thread;
    pthread_mutex_t lock; /* of the following */
    pthread_cond_t changed;
    enum cluster_state run_state;
    int failed_with; /* the first error */
    char error[LOG_ERROR_BYTES];
    bool ended;       /* the thread takes no more calls */
    bool interrupted; /* nobody waits for answers any more */
    struct call *calls;
    uint64_t calls_ns;              /* monotonic: when the thread last looked for calls */
    struct pulse_watch calls_watch; /* shared by the impatient callers */
    struct known_status known;
    sluice_v1_Claims claims[CLUSTER_CLAIM_KINDS];
    atomic_bool stop_wanted, drain_wanted;
    atomic_bool ends; /* a stop is near, with other nodes or without */

    struct recent *recent; /* read/recent.h, borrowed; NULL: readers use only the disk */
};

/* Each returns 0 or a negative errno, with a sentence in c->error. */
int cluster_fail(struct cluster *c, int error, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Keeps the sentence for `status`, and reports it as a warning if it is not the one kept before. */
void cluster_note(char note[LOG_ERROR_BYTES], const char *event, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Encodes a message into a buffer that has room for the longest one. Returns its size. */
size_t cluster_encode(uint8_t *ret, size_t bytes_max, const pb_msgdesc_t *fields,
                      const void *message);

/* cluster.c */
/* Has it ended, or does nobody wait for it any more? Not the cluster thread. */
bool cluster_is_over(struct cluster *c);

static inline uint64_t node_now_ns(const struct cluster *c)
{
    return c->environment.monotonic_ns(c->environment.arg);
}

static inline uint64_t node_unix_ns(const struct cluster *c)
{
    return c->environment.unix_ns(c->environment.arg);
}

static inline void node_random(const struct cluster *c, void *ret, size_t bytes)
{
    c->environment.random(c->environment.arg, ret, bytes);
}

/* Any thread: the segment or pack with this record is to be packed anew. */
static inline void cluster_want_pack(struct cluster *c, uint64_t index)
{
    atomic_store(&c->pack_wanted, index);
    job_wake(&c->pack_job);
}

/* Other threads read the key, so it is not written again when the log is opened again. */
void cluster_take_hash_key(struct cluster *c, const uint8_t key[HASH_KEY_BYTES]);

#endif
