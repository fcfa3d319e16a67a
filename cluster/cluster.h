/*
 * cluster.h - the face of the replicated log: blocks in, committed and answered blocks out.
 *
 * One thread (libuv loop) owns the engine, the log and everything behind this header. Workers hand
 * it sealed blocks through their link's ring and get each of them back when it may be answered:
 * never before its entry, and every entry that a duplicate in it points to, is committed.
 *
 * What must be known about events (have we had this one? what do the settings say?) is asked from
 * above through struct cluster_app; its functions run on the cluster thread.
 */
#ifndef SLUICE_CLUSTER_CLUSTER_H
#define SLUICE_CLUSTER_CLUSTER_H

#include <stdint.h>

#include "base/thread/ring.h"
#include "base/thread/wake.h"
#include "cluster/gaps.h"
#include "cluster/log/block.h"
#include "cluster/log/log.h"
#include "cluster/pulse.h"
#include "cluster/rules.h"
#include "cluster/wire/member.h"
#include "proto/entry.pb.h"
#include "proto/node.pb.h"

#define CLUSTER_WORKERS_MAX   64u
#define CLUSTER_LINKS_MAX     (CLUSTER_WORKERS_MAX + 2) /* one for the rules, one for the spill */
#define CLUSTER_ELECTION_MS   300u
#define CLUSTER_TRAILING      65536u /* costs no memory */
#define CLUSTER_FORWARD_MS    5000u  /* until a block without a leader's word is refused */
#define CLUSTER_SETTINGS_MAX  2056u  /* in a checkpoint */
#define CLUSTER_POSITIONS_MAX 1000u  /* in a checkpoint, and of named subscriptions in all */
#define CLUSTER_LOADS_MAX     10000u /* in a checkpoint, and in the cluster */
#define CLUSTER_LOOKUPS_MAX   32u    /* blocks that the app may have at once: cluster_app.admit */

struct cluster;

/* Is an event that came under a known source and id, with other bytes, the one that came first? */
enum compare_answer {
    COMPARE_UNKNOWN, /* it could not be read in time: ask again, later */
    COMPARE_SAME,
    COMPARE_OTHER,
};

struct compare_event {
    uint64_t first_index; /* where the first one is */
    uint16_t first_slot;
    uint8_t type;   /* the asker's */
    uint8_t answer; /* enum compare_answer */
    uint32_t bytes;
    const uint8_t *data; /* as it came now */
};

/* Some of them: the asker's again when they come back. */
struct comparison {
    uint64_t asked_ns; /* monotonic */
    uint32_t events;
    void *asker; /* not looked at */
    struct compare_event event[];
};

/* Between one asker and the comparer (compare.c), a thread that reads the log for it. Without
 * rings, or a comparer, nothing can be asked. */
struct compare_link {
    struct ring asked, answered; /* struct comparison; of one size */
    struct wake *asker;
    _Atomic(struct wake *) comparer; /* NULL: there is none */
};

/* Tells the workers when to submit their small blocks (group.h). */
struct cluster_schedule {
    _Atomic uint64_t due_ns;   /* of the next group, monotonic */
    _Atomic uint64_t expected; /* cluster_link_bit() of each worker that will submit a block then */
    _Atomic bool is_far;       /* from the leader: every block that is not full is grouped */
};

/* The part of the links that exists only once. So the cluster thread visits only the links that
 * have work, however many there are. */
struct cluster_common {
    /* Written by the workers: a bit for each link, by cluster_link_bit(). */
    alignas(RING_CACHE_LINE) _Atomic uint64_t submitted; /* its ring may have blocks */
    alignas(RING_CACHE_LINE) _Atomic uint64_t holders;   /* it is woken when region_* change */
    /* The workers' queues for datagrams (ingest/blocks/datagram_queue.h). */
    struct cluster_queued {
        _Atomic uint64_t events, bytes;
        _Atomic uint64_t dropped;   /* events without room, since the queues were last empty */
        _Atomic uint64_t abandoned; /* events that were still queued at a stop */
    } queued;
    alignas(RING_CACHE_LINE) struct cluster_schedule schedule; /* written by both sides */

    /* The rest is written by the cluster thread.
     *
     * Everything up to that index is durable on majorities of both regions, and stays so whichever
     * of them is lost; 0: nothing, as far as this node knows. And could the leader, at its last
     * word, hear a majority of each? No, when there has been none for a second. All of it is of the
     * node's epoch, which is set before an index of that: in another one there are other entries.
     */
    alignas(RING_CACHE_LINE) _Atomic uint64_t region_index;
    _Atomic uint64_t region_epoch;
    _Atomic bool region_reached;
    _Atomic uint64_t region_lost_ns; /* since when it could not (monotonic); 0: it could, or there
                                      * is one region */
    _Atomic bool region_is_pair;     /* each of two regions has more than one member */
    /* Since when the other region of a pair owes a confirmation, or is out of reach (monotonic).
     * 0: it does not. 1: a failover has given it up, and it has not come back. */
    _Atomic uint64_t region_owes_ns;
    /* The node has applied all that was committed at this monotonic time. 0: no such time is known.
     * UINT64_MAX: the node can have no peers, so it is always current. */
    _Atomic uint64_t current_ns;
    /* Read by cluster_knows_types(). 0: the node can have no peers, and needs no lease. */
    _Atomic uint64_t types_until_ns;
    /* Since when the node neither leads nor hears a leader (monotonic), or 0. */
    _Atomic uint64_t leaderless_ns;
    /* An event with a timestamp above that is never looked up on the disk. */
    _Atomic uint64_t late_before_ns;
    _Atomic uint16_t writes; /* the highest version for which cluster_writes() is true */
    struct wake *wake;       /* the cluster thread's; cluster_start() sets it */

    alignas(RING_CACHE_LINE) struct pulse pulse; /* changes in every turn */
};

/* Between one worker and the cluster thread. Both rings hold struct block and are large enough for
 * all of the worker's blocks, so a push never fails. */
struct cluster_link {
    struct ring submit; /* worker -> cluster: sealed blocks */
    struct ring answer; /* cluster -> worker: decided blocks */
    struct wake wake;   /* the worker's */
    struct compare_link compare;
    uint32_t number;              /* its place in cluster_config.link, which its owner sets */
    struct cluster_common common; /* only the first link's is used: cluster_common() */
};

static inline struct cluster_common *cluster_common(struct cluster_link *l)
{
    return &(l - l->number)->common;
}

/* Does the node have every change of a schema or of a type's name that was acknowledged before this
 * monotonic time? If not, it must refuse nothing for good because of them (node/type_lease.h). */
#define CLUSTER_TYPE_LEASE_NS UINT64_C(4000000000)
static inline bool cluster_knows_types(const struct cluster_common *c, uint64_t now_ns)
{
    const uint64_t until_ns = c->types_until_ns;

    return until_ns == 0 || now_ns < until_ns;
}

/* The last two of CLUSTER_LINKS_MAX links share their bits with the first two. */
#define CLUSTER_LINK_BITS 64u
static inline uint64_t cluster_link_bit(unsigned number)
{
    return 1ull << number % CLUSTER_LINK_BITS;
}

/* Gives a sealed block to the cluster; cluster_wake() comes next. False: the ring is full. */
static inline bool cluster_link_submit(struct cluster_link *l, struct block *b)
{
    const bool pushed = ring_push(&l->submit, b);

    atomic_fetch_or(&cluster_common(l)->submitted, cluster_link_bit(l->number));
    return pushed;
}

/* Says whether the worker waits for the other region. */
static inline void cluster_link_hold(struct cluster_link *l, bool holds)
{
    _Atomic uint64_t *holders = &cluster_common(l)->holders;
    const uint64_t bit = cluster_link_bit(l->number);

    if (((atomic_load_explicit(holders, memory_order_relaxed) & bit) != 0) != holds)
        atomic_fetch_xor(holders, bit);
}

/* The newest loads of files, oldest first. store/state/loads.h gives them their meaning. */
struct cluster_loads {
    uint32_t n;
    sluice_v1_Load at[CLUSTER_LOADS_MAX];
};

/* A checkpoint in memory. The message's settings, positions and rules, its largest parts, are in
 * arrays. */
struct cluster_checkpoint {
    sluice_v1_Checkpoint message;
    uint32_t settings, positions;
    sluice_v1_Setting setting[CLUSTER_SETTINGS_MAX];
    sluice_v1_NamedPosition position[CLUSTER_POSITIONS_MAX];
    struct cluster_rules rules;
    struct cluster_gaps gaps;
    struct cluster_loads loads;
};

/* How an entry comes to be applied. */
enum cluster_apply {
    APPLY_OTHERS, /* admitted elsewhere, or here and read again from the disk */
    APPLY_OURS,   /* its events went through admit() here */
    APPLY_START,  /* found by a start, before opened(): nothing else is done meanwhile */
};

struct cluster_app {
    void *arg;
    /* Gets the cluster's time (raft/log_time.h) at least once a second. May be NULL. */
    _Atomic uint64_t *time_ns;
    /* Can n more events be admitted now? 0, or -ENOSPC / -EAGAIN; another negative errno stops the
     * node. */
    int (*ready)(void *arg, size_t n);
    /* Decides b->verdict[] for an entry that will have this index, adds an exception for every
     * duplicate and conflict that a request waits for, and sets b->wait_index (>= what it is) to
     * the highest index that a duplicate points to. Returns the number of events that stay, or a
     * negative errno, which is final but for -EINPROGRESS: then some of the events must be looked
     * up on the disk first, and nothing of the block is decided or changed. The app has taken it,
     * and may use b->next, until looked_up() returns it or close() is called. After
     * -EREMOTEIO nothing is decided either, and the block is refused, to be sent again. */
    int (*admit)(void *arg, struct block *b, uint64_t index);
    /* Does the memory have every event of b, with the same bytes, in entries up to this index? May
     * be NULL: then a follower sends all blocks to the leader. */
    bool (*has_all)(void *arg, const struct block *b, uint64_t index);
    /* The next block whose events are looked up, in any order, or NULL. It is given to admit()
     * again, which may ask for more. The app wakes the cluster thread when there is one
     * (cluster_wake()). */
    struct block *(*looked_up)(void *arg);
    /* An event with a timestamp above that never needs to be looked up. Any thread. */
    uint64_t (*late_before_ns)(void *arg);
    /* The entry of b, for which admit() was given b->index, will not be in the log; b->verdict
     * still says which of its events are new. Newest first; then cut() says from which index on
     * all that was in the log, blocks or not, has made room for another leader's. */
    void (*withdraw)(void *arg, const struct block *b);
    void (*cut)(void *arg, uint64_t from);
    /* A committed entry, in order, each once per start. -EAGAIN and -ENOSPC: nothing of it was
     * applied; it is given again later, and all behind it waits. Others are final. */
    int (*apply)(void *arg, const struct log_record *record, const void *payload,
                 enum cluster_apply how);
    /* The log is open and belongs to this cluster. *ret_covered: the app's own state holds
     * everything at or below it; every entry above is given to apply(). last_index is the log's:
     * state beyond it is of another log. */
    int (*open)(void *arg, const uint8_t cluster_id[16], uint64_t last_index,
                uint64_t *ret_covered);
    /* The node has no entries up to this index: they are archived or removed. Called before open(),
     * and when that index moves. May be NULL. */
    void (*based)(void *arg, uint64_t index);
    /* The last entry in a local pack, or 0 until a stopped upgrade is finished. Called before
     * open(), and then now and again. May be NULL. */
    void (*packed)(void *arg, uint64_t index);
    /* The start is over: nothing is applied as APPLY_START any more. */
    void (*opened)(void *arg);
    /* All that it has from load() and open() on is forgotten; it may be opened again, also with a
     * last_index that is lower than before. Whether it was opened or not. Blocks that it has taken
     * are the cluster's again. */
    void (*close)(void *arg);
    /* The node must end now, without answering anything more; the sentence says why. */
    void (*failed)(void *arg, const char *sentence);
    /* The app's part of a checkpoint. */
    void (*save)(void *arg, struct cluster_checkpoint *c);
    int (*load)(void *arg, const struct cluster_checkpoint *c);
    /* Changes the app's part of a checkpoint as applying this record would. Any thread; touches
     * nothing else. NULL: the app has no part in checkpoints. Returns 0 or -EBADMSG. */
    int (*fold)(void *arg, struct cluster_checkpoint *c, const struct log_record *record,
                const void *payload);
};

/* What all nodes of a new cluster begin with. */
struct cluster_bootstrap {
    uint8_t cluster_id[16];
    uint64_t time_ns;                          /* Unix, of entry 1 */
    struct member member[CLUSTER_MEMBERS_MAX]; /* this node among them; the same order everywhere */
    unsigned members;
};

struct tls_context;

/* How the other nodes are reached. */
struct cluster_peering {
    char listen[64];     /* ADDRESS:PORT */
    char advertise[265]; /* HOST:PORT; "": as listen */
    char zone[65];
    struct tls_context *tls; /* NULL: nothing is encrypted, and everybody is believed */
    uint32_t user_timeout_ms;
    uint32_t pack_level; /* of zstd, for payloads to the other region; 0: they go as they are */
};

/* The setting log.packs. */
enum cluster_packs { PACKS_AUTO, PACKS_ON, PACKS_OFF };

struct cluster_group_config {
    uint64_t interval_ns; /* between small records; 0: group commit is off */
    uint32_t bytes_max;   /* of a joined block's record */
};

struct cluster_config {
    const char *dir; /* data directory; made when it does not exist */
    uint16_t node;   /* 1.. */
    uint8_t region;  /* 1 or 2 */
    uint64_t segment_age_ns_max;
    struct log_config log;
    struct cluster_group_config group;
    struct disk *disk; /* NULL: the real <dir>/log; else borrowed, for tests that break it */
    struct cluster_link *link;
    unsigned links;
    const struct cluster_bootstrap *bootstrap; /* NULL: a new directory is a cluster of its own */
    /* A new directory waits, without a log, for the cluster of this id to add and fill it; NULL: it
     * begins one. */
    const uint8_t *join_cluster_id;
    uint64_t join_epoch;    /* of that cluster, once it is known; 0: this region's first */
    unsigned election_ms;   /* 0: CLUSTER_ELECTION_MS */
    bool ignores_sick_disk; /* it keeps the lead and its producers: see raft/liveness.c */
    /* Entries below a checkpoint that a follower can still be brought up with by the engine, the
     * same on all nodes; further back it fetches in bulk. 0: CLUSTER_TRAILING. */
    unsigned trailing;
    uint64_t
        scrub_bytes_per_s;   /* old segments are read for rot; 0: they are not. Of <dir>/log only */
    uint64_t scrub_pause_ms; /* between two passes */
    const _Atomic unsigned *packs; /* enum cluster_packs, as it is now; NULL: PACKS_OFF */
    uint64_t pack_padded_after_ns, pack_after_ns; /* struct pack_policy */
    uint64_t fetch_bytes_per_s;                   /* this node's, when it fetches; 0: no limit */
    const struct cluster_peering *peering;        /* NULL: a cluster of one */
    const char *version;                          /* of the program, for status */
    const char *environment, *archive_url;        /* for status; may be NULL */
    struct tls_context *tls;                      /* the same, also in a cluster of one */
    /* Once, on the cluster thread: the cluster's id and key are known, so events can be taken in.
     * May be NULL. */
    void (*begun)(void *arg);
    void *begun_arg;
    /* Answers from the node's sample of refusals, on the cluster thread. May be NULL. */
    void (*refused)(void *arg, const sluice_v1_RefusedFilter *f, sluice_v1_RefusedPage *ret);
    void *refused_arg;
    /* The same from its audit trail. Returns 0 or a negative errno. */
    int (*trail)(void *arg, const sluice_v1_TrailRequest *request, sluice_v1_TrailPage *ret);
    void *trail_arg;
    /* The same about its tokens and identities. Both may be NULL. */
    void (*grants)(void *arg, const sluice_v1_GrantsRequest *request, sluice_v1_GrantsPage *ret);
    void (*access)(void *arg, sluice_v1_AccessStatus *ret);
    void *access_arg;
    /* Adds the datagrams that wait in memory or on disk to the node's status. May be NULL. */
    void (*datagrams)(void *arg, sluice_v1_Needs *ret);
    void *datagrams_arg;
    /* For the node's status; may be NULL. Its owner changes it only on the cluster thread. */
    const sluice_v1_Homes *homes;
    struct trade_leases *leases; /* for net/trades/trade_lease.h; NULL: no lease is denied */
};

/* The changes that an operator may ask of the leader, one at a time. If a change ends early, its
 * finished steps stay done. The operator may ask for it again, and it continues from there. */
enum change_kind {
    CHANGE_ADD,     /* member, and the others: as standbys first; of role VOTER: promoted once they
                     * have the log */
    CHANGE_REMOVE,  /* node; of the leader itself: it hands over first, see -EAGAIN */
    CHANGE_REPLACE, /* node by member: that is added, then node is removed; node may be dead */
    CHANGE_SWITCHOVER, /* region becomes the active one: its members vote, one of them leads, the
                        * others are standbys. -EAGAIN when the next leader is to go on */
    CHANGE_TRANSFER,   /* the lead to node, a voter; 0: to the one that has most of the log */
};

#define CHANGE_ACTOR_BYTES    64u
#define CHANGE_SENTENCE_BYTES 256u

struct change_request {
    enum change_kind kind;
    uint8_t region;
    bool dead; /* REMOVE, REPLACE: node is lost for good, whatever it had */
    uint16_t node;
    struct member member;
    struct member others[CLUSTER_MEMBERS_MAX - 1]; /* ADD */
    unsigned others_n;
    char actor[CHANGE_ACTOR_BYTES]; /* who asks: for the log */
    uint32_t timeout_ms;            /* 0: a minute */
    bool again; /* a switchover that has waited: it does not take the place of one since */
};

#define FAILOVER_SENTENCE_BYTES 256u
#define FAILOVER_DEAD_MAX       3u
#define FAILOVER_FRESH_MAX      3u

/* A region that is lost is given up, and another goes on (failover.c). */
struct failover_request {
    uint8_t region; /* that goes on; the node that is asked is of it */
    bool dry_run;
    bool force; /* although the other region has a leader that can be reached */
    char actor[CHANGE_ACTOR_BYTES];
    uint32_t timeout_ms; /* 0: a minute */
    /* Of its members, those that are lost for good: they come out of the configuration, and a
     * majority of the others is enough. Then what only those had is lost, whatever was said of it:
     * also what was said to be in both regions. Others, which wait and have nothing, take their
     * place, so that three vote. */
    uint16_t dead[FAILOVER_DEAD_MAX];
    struct member fresh[FAILOVER_FRESH_MAX];
    unsigned dead_n, fresh_n;
};

/* What it found, or did. */
struct failover_report {
    uint64_t epoch;        /* the new one */
    uint64_t index, term;  /* the last entry that the region has */
    uint64_t committed;    /* the highest index that one of its nodes knows to be committed */
    uint64_t last_time_ns; /* Unix, of the entry at index */
    uint64_t events;       /* applied there */
    uint64_t silent_ms;    /* since the leader was heard; UINT64_MAX: it never was */
    uint64_t uncertain;    /* see FailoverReport */
    uint16_t node;         /* who has that entry */
    uint16_t leader;       /* once it is done */
    uint16_t old_leader;   /* of another region, that leads yet, and may be accepting; 0: none */
    unsigned answering;    /* nodes of the region */
    unsigned others;       /* and of the other one */
    char sentence[FAILOVER_SENTENCE_BYTES];
};

struct reconcile_report {
    unsigned files; /* offered again */
    uint64_t accepted, duplicates, conflicts;
    uint64_t others;  /* entries that are no events */
    unsigned kept;    /* files, since the other region does not have all of them yet */
    uint32_t covered; /* see ReconcileReport */
    uint64_t epoch;
    char sentence[2 * FAILOVER_SENTENCE_BYTES];
};

enum cluster_state {
    CLUSTER_STARTING,
    CLUSTER_WAITING,   /* of no cluster yet: for cluster_found(), or to be added */
    CLUSTER_REPAIRING, /* its log is damaged; what it lacks comes from the others, see note */
    CLUSTER_FENCED,    /* its region was given up, or is about to go on: see note */
    CLUSTER_FOLLOWER,
    CLUSTER_LEADER,
    CLUSTER_FAILED,
    CLUSTER_STOPPED
};

#define CLUSTER_DELAY_BYTES 200u

struct cluster_status {
    enum cluster_state state;
    uint64_t term, epoch, first_index, last_index, persisted_index, commit_index, applied_index;
    uint64_t checkpoint_index, log_bytes, content_bytes, disk_free_bytes, replayed_entries;
    uint64_t pack_bytes;      /* of log_bytes */
    uint64_t start_ns;        /* how long recovery and replay took */
    uint64_t events;          /* in the log */
    uint64_t events_index;    /* of the last record with events that is applied; 0: not known */
    uint64_t events_own;      /* of those: in blocks that this node has made in this run */
    uint64_t events_doubtful; /* that may be among those, and were answered as duplicates of their
                               * own first sending to a leader, or as refused */
    uint64_t events_orphaned; /* that were among those, and were set aside after a failover */
    uint64_t answered_index;  /* of the last own block that a leader has committed */
    uint64_t leader_heard_ns; /* how long ago the leader spoke; 0: this node leads, or nobody did */
    uint64_t lag_ns;       /* everything that was committed so long ago is applied; UINT64_MAX: not
                            * known */
    uint64_t behind_ms;    /* as in NodeStatus */
    uint64_t still_ns;     /* for how long the log has not grown, though entries wait for it */
    uint16_t lost_node;    /* of a leader: it lacks what it had confirmed for long; 0: none */
    uint64_t last_time_ns; /* Unix, of the last record that is applied; 0: none in this run */
    uint64_t time_ns;      /* the cluster's time (raft/log_time.h) */
    uint64_t latest_ns;    /* the highest clock of those members that answer */
    bool is_time_disputed; /* the members' clocks may yet move it ahead */
    uint64_t unix_ns;      /* this node's clock at that moment */
    bool alone;            /* no other member's clock counts */
    uint16_t leader;       /* 0: not known */
    uint16_t differs_from; /* a member whose committed entries are not this node's; 0: none */
    uint64_t differs_at;   /* at or before this index */
    uint64_t lost_index;   /* the end of the newest pack whose loss was accepted, or 0 */
    uint64_t scrub_passes, repaired_segments; /* of this process */
    uint64_t events_by_type[BLOCK_TYPES];
    uint8_t cluster_id[16], digest[SHA256_BYTES];
    uint16_t node;
    uint8_t region;
    bool disk_full;
    bool majority_is_full; /* it leads, and refuses events because its followers have no room */
    bool refuses_routine;  /* the disk has no room for positions and the progress of rules */
    bool waits_for_region; /* old segments stay until the other region knows that they may go */
    char error[LOG_ERROR_BYTES]; /* CLUSTER_FAILED: why */
    char note[LOG_ERROR_BYTES];  /* what is damaged, and what is done about it; may be empty */
    char unready[CLUSTER_DELAY_BYTES]; /* the disk or link that prevents receipts; may be empty */
    bool is_blocked; /* the numbers are from before that: see cluster_set_impatient() */
};

/* Recovers and replays; returns when the node is leader and has applied all that its log holds (a
 * cluster of one), when it follows the others, waits or repairs its log (one with peering), or a
 * negative errno with the reason in error. */
int cluster_start(struct cluster **ret, const struct cluster_config *config,
                  const struct cluster_app *app, char error[LOG_ERROR_BYTES]);
/* Returns advice to append to strerror() when a start has failed with this negative errno and
 * nothing more is known about the cause. Returns "" if there is no advice. */
const char *cluster_start_advice(int error);

/* A stop is near: what was handed over, or is from now on, and is not committed in a few seconds is
 * refused (NOT_LEADER), since that may take a majority that is not there. Any thread. */
void cluster_drain(struct cluster *c);

/* After the workers have handed over their last blocks: commits and answers all of them, writes the
 * mark, ends the threads. Other threads may still call cluster_wake(). Safe on NULL, and twice. */
void cluster_halt(struct cluster *c);

/* Halts the cluster, and frees it. Safe on NULL. */
void cluster_stop(struct cluster *c);

/* Wakes the cluster thread after cluster_link_submit(). Any thread. */
void cluster_wake(struct cluster *c);
/* Has the segment of this record checked next, and repaired if it is damaged. Any thread. */
void cluster_want_scrub(struct cluster *c, uint64_t index);

/* A random key that the whole cluster shares (Genesis.hash_key). Constant after begun(). */
const uint8_t *cluster_hash_key(const struct cluster *c);
const uint8_t *cluster_id(const struct cluster *c);
/* The id with which the log began. A restore makes a new cluster, but keeps this id. */
const uint8_t *cluster_log_id(const struct cluster *c);

/* The following may be called by any thread but workers; they wait for the cluster thread. */
void cluster_status(struct cluster *c, struct cluster_status *ret);
/* Runs fn on the cluster thread. -ESHUTDOWN when it has ended. */
int cluster_call(struct cluster *c, void (*fn)(void *arg), void *arg);
/* Sets whether the calling thread stops waiting for a cluster thread that has been blocked for 3 s,
 * and returns the previous value. cluster_call() then returns -ETIMEDOUT without running fn, and
 * cluster_status() gives the last known status. For threads that serve probes and the status. */
bool cluster_set_impatient(bool is);
/* Copies the members of the last known status, and returns their number. Never waits. */
unsigned cluster_known_members(struct cluster *c, sluice_v1_Member ret[CLUSTER_MEMBERS_MAX]);
/* The epoch of all state that is read from now on, for a request that is computed from it. A fenced
 * node first gets up to 3 s, and at most timeout_ns, to enter the next one. 0: it has none. */
uint64_t cluster_epoch(struct cluster *c, uint64_t timeout_ns);
/* Commits a setting (already checked) in that epoch, here or at the leader. Returns its index or a
 * negative errno, with a sentence. */
int64_t cluster_propose_setting(struct cluster *c, uint64_t epoch, const sluice_v1_Setting *setting,
                                char sentence[LOG_ERROR_BYTES]);
/* The last LOG_BEGINS that is applied here; all zero: there is none. */
int cluster_beginning(struct cluster *c, sluice_v1_Begins *ret);
/* Where the entries of this node's log are. */
struct cluster_tiers {
    uint64_t epoch;        /* the node's, which may not have heard of a failover */
    uint64_t first;        /* of readers */
    uint64_t base;         /* the local entries begin after it */
    uint64_t settled;      /* the end of the last segment that no failover can cut, and so may be
                        * uploaded; 0: there is none, or it is not known now */
    uint64_t archived;     /* sluice.v1.Begins.archived, as far as it is applied */
    uint64_t lost, losses; /* the same */
    /* No failover brings back the entries before it. It follows `first`, and may be 0. */
    uint64_t first_kept;
    uint64_t segment_bytes, pack_bytes;
    bool open; /* otherwise it waits, repairs or is fenced, and the numbers mean nothing */
    bool leads, lacks_room;
    bool wants_tree; /* the cluster began with a release that keeps a Merkle tree */
    uint8_t log_id[16];
};
int cluster_tiers(struct cluster *c, struct cluster_tiers *ret);
/* This node has stubs up to that entry, and frees its disk of them as far as they are recorded as
 * archived. That ends when cluster_history() is no longer `history`. Does not wait. */
void cluster_free_archived(struct cluster *c, uint64_t history, uint64_t last);
/* As a leader, it seals a segment when it is so old, and begins the next one at once, so that it
 * can be uploaded. 0: it does not. Does not wait. */
void cluster_seal_by(struct cluster *c, uint64_t age_ns);
/* As a leader, it seals the open segment now and begins the next one, so that all records up to
 * here become settled on every member. Does not wait for that. Returns 0 or -errno. */
int cluster_settle(struct cluster *c);
/* The last record that somebody has waited for, by a HurryRequest to this node as the leader, or 0.
 * The job should not wait for its interval until it has got that far. Cheap; any thread. */
enum cluster_hurry {
    CLUSTER_HURRY_ARCHIVE,
    CLUSTER_HURRY_SIGNER,
    CLUSTER_HURRY_TABLE,
    CLUSTER_HURRIES
};
uint64_t cluster_hurried(const struct cluster *c, enum cluster_hurry job);
/* For the status that other members ask for. Any thread may call it. */
void cluster_note_archive(struct cluster *c, bool has_problem);
void cluster_note_needs(struct cluster *c, const sluice_v1_Needs *needs);
/* The same for archive/claims.h. */
#define CLUSTER_CLAIMS 4u
enum cluster_claim { CLUSTER_CLAIM_ARCHIVE, CLUSTER_CLAIM_TABLE, CLUSTER_CLAIM_KINDS };
void cluster_note_claims(struct cluster *c, enum cluster_claim kind,
                         const uint64_t claim[CLUSTER_CLAIMS]);
/* For a node whose disk has no room for a LOG_BEGINS: asks the other members where their logs
 * begin, and has the same segments removed here. Returns 0 or a negative errno. */
int cluster_follow_removals(struct cluster *c, uint64_t timeout_ns);
/* An operator says that the clock of this node is right: see log_time_believe(). */
void cluster_believe_clock(struct cluster *c);
/* Lets the log begin at b->index, here or at the leader; 0 leaves it where it is, and so it is with
 * b->clock_ns and b->archived. As cluster_propose_setting(). */
int64_t cluster_begins(struct cluster *c, uint64_t epoch, const sluice_v1_Begins *b,
                       char sentence[LOG_ERROR_BYTES]);
/* The request of an operator, at any node: answered here, or by the leader. Fills in ret. Returns
 * 0, or a negative errno with ret->sentence. Waits for timeout_ns at most.
 *
 * `epoch` was read before the state that the request is computed from. No other epoch gets the
 * request, however often it is retried or forwarded: the result is -ESTALE then. */
int cluster_ask_in(struct cluster *c, uint64_t epoch, const sluice_v1_NodeRequest *request,
                   uint64_t timeout_ns, sluice_v1_NodeReply *ret);
/* The same in cluster_epoch(), for a request that follows from no state or names its epoch. */
int cluster_ask(struct cluster *c, const sluice_v1_NodeRequest *request, uint64_t timeout_ns,
                sluice_v1_NodeReply *ret);
/* The same once, of one node; 0: of this one. */
int cluster_ask_node(struct cluster *c, uint16_t node, const sluice_v1_NodeRequest *request,
                     uint64_t timeout_ns, sluice_v1_NodeReply *ret);
/* The same without a time limit. Every look_ns it calls goes_on(), and returns -ETIMEDOUT if that
 * returns false. */
int cluster_ask_node_while(struct cluster *c, uint16_t node, const sluice_v1_NodeRequest *request,
                           uint64_t look_ns, bool (*goes_on)(void *arg), void *arg,
                           sluice_v1_NodeReply *ret);
/* The status that each member reports. For a member that does not answer in timeout_ns, has_status
 * is false, and sentence says why. Returns how many members there are, or 0 if this node belongs to
 * no cluster. */
int cluster_members(struct cluster *c, uint64_t timeout_ns,
                    sluice_v1_Member member[CLUSTER_MEMBERS_MAX],
                    sluice_v1_NodeReply ret[CLUSTER_MEMBERS_MAX]);
/* Must come before a change of a schema or of a type's name is acknowledged. Waits until each
 * member has applied all that this node has, or can have no lease from before. Returns 0, or a
 * negative errno and a sentence. */
int cluster_spread_types(struct cluster *c, char sentence[LOG_ERROR_BYTES]);
/* As cluster_members(), for any request. A member that does not answer it has a sentence. */
int cluster_ask_all(struct cluster *c, const sluice_v1_NodeRequest *request, uint64_t timeout_ns,
                    sluice_v1_Member member[CLUSTER_MEMBERS_MAX],
                    sluice_v1_NodeReply ret[CLUSTER_MEMBERS_MAX]);
/* The status of this node, also if it belongs to no cluster. ret_connected_ns may be NULL. It gets
 * the time since when each of ret->members is connected (monotonic; 0: not connected). */
int cluster_self(struct cluster *c, sluice_v1_NodeStatus *ret,
                 uint64_t ret_connected_ns[CLUSTER_MEMBERS_MAX]);
/* The connected member of this region with the lowest number, apart from the leader; or else this
 * node. Sets *ret_self. Both are 0 if the cluster thread cannot be asked. */
uint16_t cluster_first_follower(struct cluster *c, uint16_t *ret_self);
/* cluster_members() gives these figures of this node from now on, for the node that evaluates
 * alarms. With run 0, it has none. */
int cluster_set_figures(struct cluster *c, const sluice_v1_RuleFigures *figures);
/* Ends all calls of these functions with -ESHUTDOWN, also later ones. To be called before
 * cluster_stop(). */
void cluster_interrupt(struct cluster *c);
/* A new cluster of these nodes (id, and HOST:PORT as its address), this one among them. May be
 * asked again, at any of them, until it returns 0; otherwise sentence says what is in the way. */
int cluster_found(struct cluster *c, const sluice_v1_Member *member, unsigned members,
                  char sentence[LOG_ERROR_BYTES]);

/* New code asks one of the next two functions before it writes a new format: cluster_writes() to
 * choose a format, and cluster_lacking() to refuse a request with a reason. The questions about
 * versions in peer.h and upgrade.h are for the cluster's own use. */

/* Has the operator finished the upgrade that brought the formats of this version
 * (cluster/wire/peer_frame.h)? All members read them then. Cheap; any thread. */
bool cluster_writes(const struct cluster *c, uint16_t version);
/* Raises g->version to what a committed record shows. */
void version_fold(sluice_v1_Genesis *g, const struct log_record *r, const void *payload);
/* Says what keeps the cluster from writing these formats: a member that is not known to read them,
 * CLUSTER_UNFINISHED, or 0 for nothing. -ESHUTDOWN is its error. Waits for the cluster thread. */
int cluster_lacking(struct cluster *c, uint16_t version);
#define CLUSTER_UNFINISHED (UINT16_MAX + 1u)
/* The same as the beginning of a sentence. */
struct cluster_lack {
    char text[64];
};
struct cluster_lack cluster_lack(uint32_t lacking);
/* Commits the end of the upgrade to this release. As cluster_propose_setting(). */
[[nodiscard]] int64_t cluster_finish_upgrade(struct cluster *c, const sluice_v1_Audit *audit,
                                             char sentence[LOG_ERROR_BYTES]);

/* Highest index that readers may see. Cheap; any thread. */
uint64_t cluster_commit_index(const struct cluster *c);
/* A member that starts has records on its disk of which only a leader can tell whether they are
 * committed. This is the last of them, or 0. Until it is applied, readers lack events that they may
 * have seen here before the start. Cheap; any thread. */
uint64_t cluster_inherited_index(const struct cluster *c);
/* A follower gives a receipt on the leader's word, before it has applied the record. This is the
 * highest index that such a receipt has named, in this run and epoch, or 0. The inherited index
 * counts as such a receipt, given at the start. Cheap; any thread. */
uint64_t cluster_receipted_index(const struct cluster *c);
/* As cluster_wait(), for an index up to that one. It also ends CLUSTER_RECEIPTED_NS after the
 * newest such receipt before the call, so a node that is cut off soon stops waiting. */
#define CLUSTER_RECEIPTED_NS UINT64_C(5000000000)
int cluster_wait_receipted(struct cluster *c, uint64_t index, uint64_t timeout_ns);
/* The lowest index that readers may see; the rest is forgotten. At least 1. Cheap; any thread. */
uint64_t cluster_first_index(const struct cluster *c);
/* Another number once a forced failover may have cut what readers could see as committed, or a base
 * of other nodes has replaced the log's files. The log may then lack records that a reader has
 * open, has read ahead or has already passed on. Any thread. */
uint64_t cluster_history(const struct cluster *c);
/* Until this node has applied that index. 0, -ETIMEDOUT or -ESHUTDOWN. Not the cluster thread. */
int cluster_wait(struct cluster *c, uint64_t index, uint64_t timeout_ns);
/* An eventfd that becomes readable whenever the commit index moves while it is armed; for followers
 * of the log (tail). At most 16. */
int cluster_watch(struct cluster *c, struct wake *watcher);
void cluster_unwatch(struct cluster *c, struct wake *watcher);

#endif
