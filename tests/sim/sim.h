/*
 * sim.h - shared by the simulator's files: the state of one run.
 *
 * main.c     the command, and the counts of rare paths
 * kind.c     draws the faults and features of a run
 * sim.c      the order of events, and faults; a run and its end
 * machine.c  the nodes on their disks, and their checks
 * app.c      the store on them, and its checks
 * client.c   sends events, also again, and checks the answers
 * positions.c named subscriptions, and checks of their positions
 * readers.c  programs that subscribe at any node; reader_checks.c checks what they get and are told
 * rules.c    operators change rules, and leaders record their progress
 * rule_checks.c checks of the rules' places and dead letters
 * trades.h   files, streams and HTTP bodies bring the same trades under different ids
 * withdrawals.h the operator withdraws loads, and undoes that
 * spills.h   datagrams arrive during an outage, and are spilled and replayed
 * groups.h   programs read as a consumer group, and store their results exactly once
 * sick.c     one fault lasts, and the cluster has to stay in service meanwhile
 * retention.c moves the log's beginning, and knows what is forgotten
 * retainer.c the daemon's job that does so by age or size
 * packs.c    the nodes pack their segments; stripes.c has the faults and checks of stripes
 * archive.c  their archivers upload them and free them; checks of the bucket
 * bucket.c   the store, and its faults
 * twin.c     a copy of all disks that writes to the same bucket
 * restore.c  restores from the bucket, a node on such a log, and packs that are lost for good
 * accept.c   the operator accepts such a loss
 * trails.c   the nodes' audit trails, and checks of them
 * proofs.c   their Merkle trees and signers; checks of checkpoints and proofs
 * tables.c   their writers of the Iceberg table; checks of its rows, which parquet.c reads
 * calls.c    passes a job's request to another node
 * cheap.c    a faster hash in the place of SHA-256
 * fibers.c   runs the nodes' jobs as coroutines; beside.c lets them use the disks in memory
 * backup.c   backups and restores, and nodes that start on restored logs
 * network.c  the links between them
 * rot.c      flips bits and brings back old files on the disks, and searches for damage loss.c
 * disks that fill up, that fail, and that are lost with their machine
 * lie.c      a disk that has not kept what it had reported as durable
 * plan.c     a bad situation that would not come by chance
 * history.c  the committed log, epoch by epoch
 * failover.c asks for forced failovers, at any time, and at several places
 * region.c   two regions: losses of one, and entries that are durable in both
 * operator.c asks to add, remove and replace members, and to move the lead
 */
#ifndef SLUICE_TESTS_SIM_H
#define SLUICE_TESTS_SIM_H

#include <stdint.h>

#include "base/clock.h"
#include "base/job/job.h"
#include "cluster/failover/failover.h"
#include "cluster/node/news.h"
#include "cluster/node/node.h"
#include "cluster/log/segment.h"
#include "config/config.h"
#include "proto/admin.pb.h"
#include "store/state/apply.h"
#include "store/dedupe/entry.h"
#include "query/follow/consumer.h"

#define NODES        9 /* at most, with the replacements of lost nodes */
#define FOUNDERS     3
#define JOINERS      2             /* more events, from the beginning of the log; or none */
#define BLOCKS       16            /* of a node's workers; more than are forwarded at a time */
#define WORKERS      2u            /* of datagrams.c, on each node */
#define LINKS        (WORKERS + 2) /* of a node: for client.c, those workers, and the spill */
#define INDEX_MAX    20000
#define TERMS_MAX    20000
#define NUMBERS_MAX  100000 /* events */
#define AGAIN_MAX    4096
#define LINK_MAX     4096 /* messages under way on one link */
#define DURABLE_MAX  4096
#define CHAOS_NS     (20ull * NS_PER_S) /* of random faults; some runs have twice as long */
#define FAULTS_NS    (sim.is_sick || sim.has_groups ? 2 * CHAOS_NS : CHAOS_NS)
#define SIM_UNIX_NS  (sim.bootstrap.time_ns + 3600 * NS_PER_S) /* by a right clock, at first */
#define HEAL_NS      (30ull * NS_PER_S)
#define MOST_WAIT_NS (4ull * NS_PER_S) /* for a moment at which most of a region may be lost */
#define EVENTS_MAX   20u
#define EVENT_BYTES  64u
#define EPOCHS_MAX   128u
#define TYPE_QUOTE   2u        /* of some events; the others are trades */
#define DIR_OF_COPY  "-copy"   /* twin.c: ends the names of its directories */
#define READER_NAME  "reader-" /* the names of readers.c begin so */

#define RULE_NAMES       3u    /* "0", "1", ... */
#define RULE_LETTERS_MAX 8192u /* that one rule ever has */

/* The linker leads the product's calls of `name` to __wrap_name (see tests/link.mk). */
#define WRAP(name) extern typeof(name) __real_##name, __wrap_##name

/* Paths that only some runs reach. Each should be in a tenth of them, or more. */
#define RARE_PATHS(X)                                                                              \
    X(FETCH, "a node fetches the log")                                                             \
    X(ROT_MENDED, "rot is mended")                                                                 \
    X(MACHINE_LOST, "a machine is lost")                                                           \
    X(FAILOVER, "a failover")                                                                      \
    X(ORPHANS, "events are set aside")                                                             \
    X(DEAD_WITH_BUCKET, "a failover without dead nodes, with a bucket")                            \
    X(BASE_ADOPTED, "a node takes another one's base")                                             \
    X(FREED, "archived entries are freed")                                                         \
    X(CHAIN_SHARED, "a node leaves a pack's hash chain to its checker")                            \
    X(TABLE_AT_FOLLOWER, "a follower commits to the table")                                        \
    X(JOB_DISK_FAILS, "a disk fails under a job")                                                  \
    X(CRASH_IN_REQUEST, "a node crashes in a request to the bucket")                               \
    X(BUCKET_AWAY, "the bucket is away")                                                           \
    X(ANSWER_LOST, "the bucket's answer is lost")                                                  \
    X(MISREAD, "a read of a pack is garbled")                                                      \
    X(FROZEN_READ, "a frozen pack is read")                                                        \
    X(OWNER_LOST, "cluster.json is lost")                                                          \
    X(RECENT_PACK, "a recent pack is uploaded")                                                    \
    X(PACK_MARKED_BAD, "a pack is marked as damaged")                                              \
    X(STRIPE_ALTERED, "a stripe's writer alters a record")                                         \
    X(DUPLICATE_IN_STRIPE, "a duplicate is found in the stripe of a local pack")                   \
    X(PACK_REPLACED, "an archived pack is uploaded again")                                         \
    X(SIZES_DIFFER, "entries are freed among segments of different sizes")                         \
    X(PROOF, "a proof with one region's signature")                                                \
    X(PROOF_OF_TWO, "a proof with both")                                                           \
    X(RESTORE, "a restore from the bucket")                                                        \
    X(RESTORE_AFTER_PRUNE, "the same after a prune")                                               \
    X(RESTORED_SAME_PREFIX, "a restored node has the old archive.url")                             \
    X(RESTORED_NEW_PREFIX, "a restored node fills a new bucket")                                   \
    X(LOST_FOR_GOOD, "the only copy of a pack is lost for good")                                   \
    X(TWIN_FENCED, "a second writer is fenced")                                                    \
    X(MOVED, "the archive moves with freed entries")                                               \
    X(KEY_ROTATED, "a pack has a rotated key")                                                     \
    X(UPLOADED_CUT, "a failover cuts entries that were uploaded")                                  \
    X(FREED_CUT, "the same with entries that were freed")                                          \
    X(RETAINED_BY_AGE, "the job removes entries for their age")                                    \
    X(RETAINED_BY_SIZE, "the same for the log's size")                                             \
    X(TRAIL, "audit trails are compared with the log")                                             \
    X(TRAIL_EDITED, "a file of the trail is edited")                                               \
    X(TRAIL_UPLOADED, "a day of the trail is in the bucket")                                       \
    X(TABLE, "the table is compared with the log")                                                 \
    X(TABLE_TAKEN_BACK, "the table gives up rows that a failover has cut")                         \
    X(TABLE_IN_DOUBT, "a commit to the table is in doubt")                                         \
    X(TABLE_COMPACTED, "files of the table are compacted")                                         \
    X(TABLE_TRIMMED, "a file of the table is trimmed after a prune")                               \
    X(TABLE_RESTORED, "a restored node writes a table")                                            \
    X(STALE_REQUEST, "a job's request outlasts a failover")

#define RARE_NAME(name, text) RARE_##name,
enum rare { RARE_PATHS(RARE_NAME) RARES };

enum bucket_fault {
    BUCKET_IS_SLOW,
    BUCKET_GOES_AWAY,
    BUCKET_LOSES_ANSWERS,
    BUCKET_DAMAGES_WRITES,
    BUCKET_GARBLES_READS,
    BUCKET_LOSES_PACKS,
    BUCKET_GARBLES_PACKS,
    BUCKET_FREEZES_PACKS,
    BUCKET_FAULTS
};

/* The values of archive.url, and that of a table.url which differs from it. */
enum place_number { PLACE_FIRST, PLACE_MOVED, PLACE_RESTORED, PLACE_TABLE, PLACE_NUMBERS };

struct message {
    uint64_t due_ns;
    uint8_t *bytes; /* a frame */
    size_t n;
    bool decoded;
    enum peer_type type;
    uint64_t epoch; /* the sender's */
    struct raft_message raft;
    struct proposal *entry[PEER_ENTRIES_MAX];
    unsigned entries, taken;
    bool given;          /* the snapshot's memory */
    uint64_t arrived_ms; /* by the receiver's clock, 0: it was not given to it yet */
    struct message *next;
};

struct link {
    struct message *head, **tail;
    unsigned n;
    uint64_t blocked_ns; /* until then */
    bool waits;          /* for room at the receiver */
};

/* An event that a client sends. It is known by its number, and there may be two of one number. */
struct sim_event {
    uint32_t number;
    uint8_t version;
};

struct sent {
    uint32_t events;  /* 0: the block is free */
    uint64_t ns;      /* when */
    uint64_t lookups; /* sim_node.lookups_in_row at that time */
    bool refused;     /* the worker has refused one more */
    struct sim_event event[EVENTS_MAX];
    struct trade_batch *batch; /* the batch of trades that the block carries, or NULL */
};

/* An earlier version of a segment. */
struct old_file {
    char name[SEGMENT_NAME_BYTES];
    uint8_t *bytes;   /* NULL: none */
    uint64_t n, next; /* the first record that it does not have */
};

/* A block that the app has taken in order to look its events up. */
struct lookup {
    struct block *block;
    bool done;
};

/* An entry that a node of any epoch has applied, in a run with rules; rule_checks.c. */
struct applied {
    uint64_t index, term;
    uint32_t events;
    struct applied *before, *other; /* in its log; of another log, at the same index */
    struct delivered *delivered;
    const struct rule_model *model;
};

struct sim_node {
    struct cluster *c;
    struct store *store;
    struct cluster_app app; /* the store's */
    uint64_t store_ns;      /* when it works next */
    struct lookup lookup[CLUSTER_LOOKUPS_MAX];
    unsigned lookups;
    uint64_t lookups_in_row; /* that any leader's store has made for its blocks that are not late */
    struct disk *disk;
    struct cluster_link link[LINKS];
    uint64_t workers_ns; /* the next turn of datagrams.c */
    struct block *block[BLOCKS];
    struct sent sent[BLOCKS];
    uint64_t last_block, last_block_term; /* the last one in the log: where, and by whose term */
    uint64_t led_ns;                      /* when it last did */
    uint64_t receipts;                    /* since all has healed */
    char dir[64], dedupe_dir[80], log_dir[80];
    uint64_t turn_ns, disk_ns, up_ns, stopped_ns, slow_ns;
    unsigned spins;      /* turns in a row whose deadline had passed */
    int64_t clock_ns;    /* off the true time */
    uint64_t greeted;    /* by these nodes since its start, a bit each */
    int64_t drift;       /* of its monotonic clock, in 1/1024 */
    uint64_t full_ns;    /* its disk is full until then; 0: it is not */
    uint64_t fails_at;   /* the operation of its disk that fails; 0: none */
    bool gone;           /* with its disk */
    uint64_t join_epoch; /* in which it is offered its place */
    bool was_removed;    /* at any time */
    bool removed;        /* that the operator knows of */
    struct old_file old;
    uint64_t applied;
    struct applied *rules_at; /* its store's rules are those of this entry */
    uint64_t base;            /* the last entry that it has removed */
    uint64_t adopted_ns;      /* its log began anew, as another node's */
    uint64_t persisted;       /* before its last turn */
    uint64_t durable;         /* its last reported durable index */
    uint64_t durable_from, durable_term[DURABLE_MAX]; /* of a crashed one: of what is behind that */
    uint64_t region_known;                            /* what it has said of both regions */
    bool led, fetching;
    uint64_t changing; /* the uncommitted CHANGE in its log */
    void (*work)(struct cluster *);
    void (*work_done)(struct cluster *, int);
    uint64_t work_ns;
    uint64_t scrub_ns, scrub_index; /* the next segment; when */
    uint64_t pack_ns, fiber_ns;     /* of the next steps */
    struct log_news news;
    struct config config; /* these are for its jobs */
    struct archive_access *access;
    struct consumers *consumers;
    struct archiver *archiver;
    struct tree *tree;
    enum place_number place;
    uint32_t segment_bytes;
    bool is_dying; /* its fibers unwind */
    bool opened;   /* its log is whole */
    enum { RECONCILE_NOT, RECONCILES, RECONCILED } reconciles;
    bool fenced;
    uint64_t epoch, epoch_ns; /* when that, or the one before, was another */
};

struct committed_entry {
    uint64_t term, in_term; /* of the entry; of the first who knew it to be committed */
    uint8_t sha256[SHA256_BYTES];
    uint64_t begins; /* the log's beginning, once this entry is applied */
    uint64_t time_ns;
    uint64_t chain;                  /* stands for all entries up to this one */
    const char *trail;               /* trails.c: its lines */
    size_t leaf;                     /* proofs.c: of its first event */
    uint32_t events, quotes;         /* how many; a bit for each one that is a quote */
    uint32_t of_second_source;       /* withdrawals.c: a bit for each such event */
    uint32_t early;                  /* withdrawals.c: the same for those before its fixed time */
    struct withdrawals *withdrawals; /* those in force once this entry is applied */
    const struct group_state *group; /* groups.h: once this entry is applied, or NULL */
    uint64_t uncertain;              /* groups.h: as a failover's entry records it */
    uint8_t share[EVENTS_MAX];       /* groups.h: of each event */
    bool known;
    bool has_positions;
    uint8_t positions[SHA256_BYTES]; /* of all named subscriptions there */
};

/* The place of a numbered event in the committed log; index 0: none. */
struct accepted {
    struct dedupe_place place;
    uint8_t version;
    bool receipted;
};

/* Where an event was before the log had forgotten it, and it came again. */
struct former {
    uint32_t number;
    struct accepted was;
};

/* The committed log as the nodes of an epoch have it; history.c. */
struct history {
    uint64_t epoch, fork;     /* what its parent had committed up to there is its own */
    uint64_t last;            /* of the log that it began with */
    uint64_t term[INDEX_MAX]; /* of that log's entries */
    struct history *parent;
    uint8_t region; /* that began it */
    uint64_t committed;
    struct committed_entry entry[INDEX_MAX];
    struct accepted event[NUMBERS_MAX + 1];
    struct former *former; /* in the order in which they came again */
    uint32_t formers;
};

/* The operator. It has one operation at a time, and repeats it until it is done or given up. */
struct operator
{
    uint64_t next_ns;
    bool wants, waits;   /* an operation; its answer */
    bool final;          /* all is well: only changes that lead to the roles below */
    struct sim_node *at; /* the node that was asked */
    struct change_request request;
    int role[NODES + 1];  /* in the end; -1: no member */
    uint8_t region;       /* and of two, the active one */
    uint64_t asked, done; /* how many */
};

/* plan.c */
enum plan_step { PLAN_NONE, PLAN_GROW, PLAN_FIRST, PLAN_SECOND };
struct sim_plan {
    enum plan_step step;
    unsigned first; /* the leader of that step */
    bool hides;     /* a change from the standby */
    uint64_t quiet_ns, until_ns;
};

/* Two of a region's three nodes are lost for good, and the operator declares that; loss.c. */
struct declared {
    uint64_t index;    /* of the last entry that the survivor had then */
    unsigned survivor; /* 0: it did not happen */
    unsigned dead[2], fresh[2];
    unsigned behind; /* this node is cut off, so that it will survive with less than the others */
    uint64_t epoch;  /* in which it was */
    uint64_t left, committed; /* when the two were lost: what any other disk had, and their log */
    uint64_t kept; /* its failover has cut the later entries, which both regions had; or 0 */
    uint64_t had, had_term; /* the last of those */
};

/* A disk that lies about flushing; lie.c. */
struct lie {
    enum { LIE_NONE, LIE_ALONE, LIE_UNTOLD } step;
    struct sim_node *node, *leader;
    uint64_t term, next_ns;
    uint64_t confirmed; /* to the leader, and lost */
};

struct sim {
    uint64_t seed, random, now_ns;
    bool remembers;                      /* the nodes' tables have room for all events */
    uint32_t number;                     /* the last event made */
    struct history *history[EPOCHS_MAX]; /* by the epoch; NULL: it has not begun */
    struct history *newest;
    struct sim_event again[AGAIN_MAX]; /* to be sent again */
    uint32_t agains;
    bool grows;                   /* it begins with a single node */
    bool two;                     /* regions, of three nodes each; the second one's are standbys */
    uint8_t spare_region;         /* of the node that is no member at first */
    uint64_t region, region_term; /* to there a leader has said that both have it */
    uint64_t newest_change, newest_change_epoch; /* of the members, that anybody has applied */
    bool fails_over;                             /* in this run */
    uint64_t ping_ns;                            /* when all say their epochs next */
    uint64_t failover_ns;                        /* when one is asked for next */
    uint64_t failovers, failed_over, rejoined;   /* asked for; done; nodes */
    uint64_t orphans, reconciled;                /* events: set aside; put in again */
    uint64_t grown;                              /* from one node to several */
    struct sim_node *cut; /* a single node that changes the members, and is to lose its power */
    uint64_t wan_ns;      /* between the two, at most */
    unsigned founders;    /* that begin the cluster */
    unsigned nodes;
    struct sim_node node[NODES + 1];
    struct link link[NODES + 1][NODES + 1];
    unsigned leader[EPOCHS_MAX][TERMS_MAX]; /* counted by the term's parts */
    uint64_t receipts, refused, crashes, elections, messages;
    uint64_t positions;   /* entries that changed some */
    uint64_t quotes_kept; /* for so many entries; 0: for ever */
    uint64_t reader_events, reader_take_backs, reader_prunes, reader_expiries; /* given, told */
    uint64_t reader_twins;        /* times that a position stood for two events */
    bool has_rules;               /* in this run */
    uint64_t rule_moves, letters; /* by progress; dead ones */
    bool forgets;                 /* the log's beginning moves, in this run */
    uint64_t beginnings, pruned, adopted, forgotten; /* times; by nodes, of others; events */
    bool packs, archives;                            /* in this run */
    struct config_archive archive;
    uint32_t scrub_pause_s;
    enum { RETAINS_NOT, RETAINS_BY_AGE, RETAINS_BY_SIZE } retains; /* the job of retainer.c */
    uint64_t kept_ns;                                              /* its age */
    uint64_t asked_beginning;  /* the latest one that was proposed */
    uint64_t twin_ns, move_ns; /* from then on, disks are copied, and the archive moves; 0: never */
    unsigned keys;             /* for encryption; 0: there is none */
    bool has_hole;             /* a pack is lost for good */
    bool cuts_uploads;         /* the survivor of most of a region is behind */
    bool sizes_differ;         /* of the nodes' segments */
    bool has_versions;         /* the bucket */
    unsigned bucket_faults;    /* a bit for each enum bucket_fault */
    bool signs, has_trail;     /* in this run */
    bool has_table;            /* in this run */
    bool has_trades;           /* in this run */
    bool has_spills, has_groups;        /* in this run */
    bool is_sick;                       /* this is a run of sick.c */
    bool table_is_apart;                /* from the archive */
    bool stalls_requests;               /* of jobs, across a failover */
    bool loses_stubs;                   /* a node, during the move */
    bool backs_up, has_one_wrong_clock; /* in this run */
    uint64_t most_ns;         /* from then on, most of a region is to be lost; 0: only by chance */
    struct sim_node *current; /* whose code runs; node 0 is the operator's machine */
    uint64_t packed, freed;   /* times */
    uint64_t duplicates, conflicts, withdrawn, waits, rebuilds, store_works, lookups;
    uint64_t fetches, fetched;  /* begun; done */
    uint64_t forwarded, resent; /* by processes that have ended */
    uint64_t client_ns, chaos_ns;
    unsigned trailing, long_percent, to_leader_percent; /* of power cuts, of blocks */
    uint64_t fetch_bytes_per_s, segment_age_ns;
    struct operator operator;
    struct sim_plan plan;
    bool has_plan, deposes;
    struct declared declared;
    bool has_voted[EPOCHS_MAX][3]; /* by region: a leader of the epoch gave a node there a vote */
    bool lies;                     /* a disk may, in this run */
    struct lie lie;
    uint64_t lied;   /* how often one has */
    unsigned rotten; /* the node with rot; 0: none */
    uint64_t rot_index, rots, mended;
    unsigned rot_percent;  /* of starts */
    unsigned loss_percent; /* of what goes wrong */
    uint64_t drift;        /* of clocks, at most */
    bool healing, verbose;
    const char *wanted;                       /* features, by their letters */
    bool settled;                             /* it heals, and the members stay who they are */
    uint64_t full_ns;                         /* when a full disk had room again */
    uint64_t fulls, failures, lost, restored; /* how many */
    struct cluster_bootstrap bootstrap;
};

extern struct sim sim;

/* main.c */
void reach(enum rare path);

/* kind.c */
void kind_draw(void);
uint64_t draw_aside(uint64_t below); /* from a second stream, so no later draw() changes */
void kind_schedule(void);            /* the first faults, once the nodes run */

/* sim.c */
void sim_run(uint64_t seed);
void remove_dirs(pid_t pid);
uint64_t draw(uint64_t below);
uint64_t between(uint64_t low, uint64_t high);
bool chance(unsigned percent);
void sim_step(void); /* runs the next event of any kind */
int newest_members(struct member ret[CLUSTER_MEMBERS_MAX]);
void trace(const char *format, ...) __attribute__((format(printf, 1, 2)));
void violation(const char *format, ...) __attribute__((format(printf, 1, 2), noreturn));

/* A node that considers itself the leader, or NULL. */
struct sim_node *the_leader(void);
void remove_dir(const char *dir);

/* app.c */
void app_start(struct sim_node *n, struct cluster_app *ret);
void app_stop(struct sim_node *n);
void app_work(struct sim_node *n);
/* Checks that a member's knowledge agrees with the log, and with the other member's. */
void app_check_end(struct sim_node *n, struct sim_node *other);

/* client.c */
void client_send(void);
/* Hands a batch of trades to a node. Returns false if the node can take no block now. */
bool client_send_fenced(struct sim_node *n, const struct sent *sent, uint64_t fence);
void client_set(struct sim_node *leader, const char *key, unsigned value);
void client_set_text(struct sim_node *leader, const char *key, const char *value);
void client_answered(struct sim_node *n, unsigned at);
void client_lost(struct sim_node *n);
/* Writes an event's EVENT_BYTES bytes, and reads them back. */
void client_event_write(uint8_t *to, struct sim_event e);
struct sim_event client_event_read(const uint8_t *from);
/* Adds the event of that size which was written at the block's end. */
void client_block_add(const struct cluster *c, struct block *b, uint32_t bytes);
uint64_t client_event_time(struct sim_event e);
void split(void);

/* positions.c */
void positions_send(struct sim_node *leader);
/* A node has applied an entry that changes members. */
void positions_check(struct sim_node *n, struct history *h, uint64_t index);

/* readers.c */
void readers_begin(void);
void readers_step(void);
void readers_lost(const struct sim_node *n);
/* Lets all programs read on at one member. Do they have all events? */
bool readers_finish(void);
void readers_say_counts(void);
/* Completes an entry that moves the log's beginning, as a daemon does. */
void readers_note_beginning(struct sim_node *leader, sluice_v1_Begins *b);

/* rules.c. The simulation may continue within the call. */
void rules_send(void);

/* rule_checks.c. Checks that a store has the rules of that entry. Returns it, or NULL: no rules. */
struct applied *rule_checks_at(const struct store *s, uint64_t index, uint64_t term,
                               const char *how);
void rule_checks_restored(const struct store *s, uint64_t index, uint64_t term);
void rule_checks_applied(struct sim_node *n, const struct log_record *r, const void *payload);
/* A target has got an event, from a rule that was last placed by the entry `placed`. */
void rule_checks_delivered(struct applied *a, uint64_t placed, uint32_t slot);

/* retention.c */
void retention_send(struct sim_node *leader);
bool retention_may_move(const struct sim_node *leader);
void retention_check_reader(struct sim_node *n); /* after its turns */
bool retention_may_rot(const struct sim_node *n);
/* Before a turn: the disk may fail while the node writes a new base. */
void retention_fault(struct sim_node *n);
/* Where the log begins, as entries up to there say; 0: they say nothing. And once that one more is
 * applied, which nobody knew to be committed. */
uint64_t retention_at(const struct history *h, uint64_t index);
uint64_t retention_behind(const struct history *h, const struct log_record *r, const void *payload);
/* An event gets a place. Finds what is known of the one that it has, or once had, there. */
void retention_put(struct history *h, uint32_t number, const struct accepted *a);
struct accepted *retention_find(struct history *h, uint32_t number, struct dedupe_place place);
/* Has the log forgotten it, and taken it again? */
bool retention_has_former(const struct history *h, uint32_t number);
/* Of an entry that the node has removed; 0: it has not. */
uint64_t retention_term(const struct sim_node *n, uint64_t index);
/* A leader has decided about a block. */
void retention_check_admitted(const struct sim_node *n, const struct block *b);
/* After a turn, before which the node had applied so much. */
void retention_check(struct sim_node *n, uint64_t applied);

/* retainer.c. A node's consumers exist from the first of these to the last. */
void retainer_open(struct sim_node *n);
void retainer_start(struct sim_node *n);
void retainer_stop(struct sim_node *n);
void retainer_close(struct sim_node *n);
void retainer_send(struct sim_node *leader);
void retainer_check(struct sim_node *n, uint64_t epoch, const sluice_v1_Begins *b); /* proposed */
const char *retainer_lag(struct sim_node *n);

/* packs.c */
const _Atomic unsigned *packs_setting(void);
void packs_step(struct sim_node *n);
void packs_stop(struct sim_node *n);
void packs_note_commit(void); /* the call that is running may have met a failing disk */
bool packs_survives_call(struct sim_node *n); /* as packs_survives(), after a job's call */
/* Around work beside the log: the disk may fail in it. False: the node has lost its power. */
void packs_may_fail(struct sim_node *n, unsigned within);
bool packs_survives(struct sim_node *n);
/* May damage a pack that ends with this record or before. Returns a damaged record, or 0. */
uint64_t packs_rot(struct sim_node *n, uint64_t last, bool is_down);

/* archive.c */
void archive_draw(void);
/* A node's way to the bucket is open before and after its archiver. */
void archive_open(struct sim_node *n);
void archive_start(struct sim_node *n);
void archive_stop(struct sim_node *n);
void archive_close(struct sim_node *n);
void archive_enter(const struct sim_node *n);
/* The bucket must have the history's entries from the log's beginning up to there. */
void archive_check(const struct sim_node *n, const struct history *h, uint64_t last);
/* Says why its archiver has not caught up, or NULL. Sets *ret_problem if it lists a problem. */
const char *archive_lag(struct sim_node *n, const char **ret_problem);
/* May a block of that time be refused, because a node cannot ask the archive about it? */
bool archive_may_refuse(uint64_t sent_ns);
void archive_check_end(struct sim_node *n);
void archive_reopen(enum place_number place); /* on the operator's machine */
void archive_operate(void);                   /* perhaps moves it, or rotates the key */
void archive_heal(void);
enum place_number archive_place(void); /* of a node that starts now */
uint64_t archive_beginning(void);      /* from there on, the bucket must have the log */
const sluice_v1_ArchiveStatus *archive_status(struct sim_node *n); /* until the next call */

/* restore.c */
void restore_check(const struct member *m, int members);
uint64_t restore_last(void); /* of the entries that the restored log has kept */
void restore_turn(void);     /* of the node on a restored log */

/* twin.c */
enum twin_fate { TWIN_OWNS, TWIN_IS_FENCED, TWIN_LEAVES };
void twin_open(void);
bool twin_begins(void);           /* perhaps; then it returns in two processes */
void twin_step(void);             /* may give the other side its turn */
void twin_end(void);              /* the original waits for the copy's end */
enum twin_fate twin_decide(void); /* when the faults end */
bool twin_is_decided(void);       /* and this side has to leave */
unsigned twin_side(void);         /* 0: no copy was made so far */
void twin_note(const struct history *h, uint64_t index); /* it is committed */
bool twin_has(unsigned side, uint64_t index); /* is that side's log this one's, up to there? */
bool twin_is_behind(void);                    /* the other side owns the bucket, */
uint64_t twin_beginning(void);                /* and keeps it from there on; or 0 */
bool twin_is_blind(void);                     /* the bucket is away for this side */

/* trails.c */
void trails_start(struct sim_node *n);
void trails_stop(struct sim_node *n);
void trails_send(struct sim_node *n); /* it notes a request */
void trails_note(struct committed_entry *e, const struct log_record *r, const void *payload);
int trails_answer(void *node, const sluice_v1_TrailRequest *request, sluice_v1_TrailPage *ret);
const char *trails_lag(struct sim_node *n);
void trails_check_end(struct sim_node *n);
void trails_check_bucket(struct archive_access *access);

/* tables.c */
void tables_start(struct sim_node *n);
void tables_stop(struct sim_node *n);
void tables_ask_rebuild(struct sim_node *n);
const char *tables_lag(struct sim_node *n, const char **ret_problem); /* as archive_lag() */
void tables_check_end(struct sim_node *n);

/* parquet.c. Reads a column without nulls. A text is given as the address of its 4-byte length,
 * and stays valid until the next call. */
void parquet_read(const uint8_t *file, size_t bytes, const char *column, uint64_t *ret,
                  size_t rows);

/* proofs.c */
void proofs_start(struct sim_node *n);
void proofs_stop(struct sim_node *n);
/* An entry that no node knew to be committed. */
void proofs_note(struct committed_entry *e, const struct log_record *r, const void *payload);
/* Adds the tree to an entry that moves the log's beginning. False: it is not known now. */
bool proofs_note_beginning(struct sim_node *leader, sluice_v1_Begins *b);
const char *proofs_lag(struct sim_node *n, const char **ret_problem); /* as archive_lag() */
void proofs_check_end(struct sim_node *n);

/* bucket.c */
void bucket_begin(void);
void bucket_fault(void); /* perhaps */
void bucket_heal(void);
bool bucket_lacks_owner(void);
bool bucket_has_garbled(void); /* any read so far */
void bucket_free(void);

/* fibers.c */
void fibers_open(void);
void fibers_step(struct sim_node *n);
void fibers_tell(struct sim_node *n);           /* it has had a turn */
void fibers_kill(struct sim_node *n);           /* before its jobs are stopped */
const char *fibers_problem(struct sim_node *n); /* of a job that fails or stalls, or NULL */
struct job *fibers_job(struct sim_node *n, const char *name);
bool fiber_is_job(const char *name); /* is that job the caller? */
/* Lets time pass, if a fiber calls it. Returns false if its node has crashed. */
bool fiber_pause(uint64_t ns);
bool fiber_await(uint64_t until_ns); /* the same, at most until fibers_tell() */

/* beside.c */
void beside_make(struct sim_node *n);

/* backup.c */
void backup_perhaps(struct sim_node *n);
void backup_close(void);
/* The log on that disk is the history's, up to there. Returns its first entry. */
uint64_t backup_check_log(struct disk *d, const struct history *h, uint64_t last, const char *what);

/* A store on a log that was restored up to `last` knows the events from `first` on. */
void backup_check_events(struct store *store, const struct history *h, uint64_t first,
                         uint64_t last);

/* operator.c */
void operator_ask(void);
void operator_crashed(struct sim_node *n);
void operator_end(void); /* chooses the members of the end at random */
bool operator_satisfied(void);
struct member operator_member(unsigned node);
/* The role in the committed configuration that a node knows; -1: no member. */
int operator_role(const struct cluster *c, unsigned node);
/* Does only one node vote, by the committed configuration that a node knows? */
bool operator_is_alone(const struct cluster *c);
/* The committed members that a node knows. */
int operator_members(const struct cluster *c, struct member ret[CLUSTER_MEMBERS_MAX]);

/* plan.c */
void plan_begin(void);
bool plan_runs(void);
bool plan_request(struct sim_node *l, struct change_request *r);
void plan_changes(const struct sim_node *l);
void plan_part(unsigned set);

/* deposed.c */
void deposed_begin(void);
void deposed_step(void);
bool deposed_at_change(const struct sim_node *n); /* true: no other fault may happen now */

/* sick.c */
bool sick_is_in(uint64_t seed);
void sick_draw(void);
void sick_begin(void);
void sick_step(void);

/* loss.c */
void loss_fill(struct sim_node *n);
void loss_make_room(struct sim_node *n);
void loss_heal(struct sim_node *n); /* ends the faults of its disk and its machine */
bool loss_may_be_full(void);        /* any disk, as far as a node knows */
/* One of its next writes fails, or the power does meanwhile. */
void loss_fail_write(struct sim_node *n, unsigned within);
bool loss_has_failed(const struct sim_node *n);
void loss_of_machine(struct sim_node *n);
void loss_of_most(void);     /* of a region, for good; perhaps */
bool loss_awaits_most(void); /* then there must be no other faults now */
/* Has the survivor of that epoch lost entries that both regions had, or is it about to? */
bool loss_cuts(uint64_t epoch);
bool loss_holds_beginning(void); /* a prune would keep a node from rejoining */
/* Is there still a failover to do, if those are lost? */
bool loss_is_declared(void);
bool loss_is_offered(void); /* to those that are new, a place, once */
/* The survivor's epoch has begun, so the new nodes are offered their places. */
void loss_offer(uint64_t epoch);

/* lie.c */
void lie_begin(struct sim_node *n); /* perhaps */
bool lie_goes_on(void);             /* then there must be no other faults now */

/* region.c */
uint8_t region_of(unsigned node);
void region_fault(void);
/* Notes what a crashed node's disk has, once that can be read again. */
void region_remember(struct sim_node *n, uint64_t applied);
void region_check(struct sim_node *n);
void region_check_members(void);

/* rot.c */
void rot_remember(struct sim_node *n);
void rot_at_start(struct sim_node *n);
void rot_running(struct sim_node *n);
void rot_scrub(struct sim_node *n);

/* clocks.c */
void clock_jump(struct sim_node *n, int64_t ns);
/* As the HELLO of a connection does, before its first message. */
void clock_greet(unsigned from, unsigned to);
void clock_check(const struct log_record *r);

/* history.c */
/* Of the epoch of this term, in which node n is. */
struct history *history_of(struct sim_node *n, uint64_t term);
void history_follow(struct sim_node *n); /* its epoch may be new */
/* The leader reports that both regions have an entry. Has the newest epoch begun with it? */
void history_check_region(uint64_t index, uint64_t term);
/* Have both regions had the node's entry there, if only before a survivor's cut? */
bool history_both_had(const struct sim_node *n, uint64_t index);
/* The epoch of the configuration that a node knows to be committed. */
uint64_t history_configured(const struct cluster *c);
void history_check_end(void); /* events with a receipt are in the log, or set aside */

/* failover.c */
void failover_ask(void);
void failover_to(uint8_t region);
/* Has every node offered the events again that it has set aside? Asks the nodes that have not. */
bool failover_reconciled(void);

/* network.c */
void link_break(unsigned from, unsigned to);
int sim_send(void *arg, const struct raft_message *raft);
int sim_post(void *arg, const struct node_post *p);
void deliver(unsigned from, unsigned to);

/* machine.c */
void machine_make_blocks(void); /* once, for all runs: each has a copy of what it writes to */
void machine_make(struct sim_node *n);
void machine_free(struct sim_node *n);
unsigned number_of(const struct sim_node *n);
void sim_random(void *arg, void *ret, size_t bytes);
uint64_t machine_monotonic_ns(void *node);
uint64_t machine_unix_ns(void *node);
uint64_t machine_true_ns(const struct sim_node *n, uint64_t monotonic_ns);
void machine_enter(struct sim_node *n); /* its code runs from now on */
int machine_background(struct cluster *c, void (*fn)(struct cluster *),
                       void (*done)(struct cluster *, int));
void machine_tell_jobs(struct sim_node *n); /* as the cluster thread does before it sleeps */
void machine_end(struct sim_node *n);       /* its process */
void machine_start(struct sim_node *n);
void machine_crash(struct sim_node *n);
void machine_run(struct sim_node *n);
void machine_disk(struct sim_node *n);
/* Returns false if the node had to end, and is down. */
bool machine_check(struct sim_node *n, int e);

#endif
