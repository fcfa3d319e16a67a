/*
 * consensus.h - the room of the engine, libraft, and of all that goes through it.
 *
 *   state.c              term, vote and identity, on disk before anything depends on them
 *   begin.c              the first entries of a cluster
 *   engine.c             is the installed engine the one that this build knows?
 *   consensus.c          events into the engine, updates out (only this file and guard.c call it)
 *   consensus_receive.c  messages of other nodes, into the engine
 *   guard.c              what the host must add so that the engine is safe
 *   patience.c           longer elections while votes are slow
 *   propose.c            blocks and other entries into the log
 *   aside.c              blocks whose events are looked up on the disk first
 *   forward.c            blocks to the leader, and their results back
 *   forward_leader.c     the leader's side of that
 *   commit.c             committed entries: applied, answered, watched
 *   app.c                the app on the log, kept while the log is closed and opened again
 *   snapshot.c           checkpoints
 *   begins.c             where the log begins
 *   forget.c             frees the disk of what lies before
 *   fold.c               the state at an entry, computed from the entries before it
 *   archived.c           what may be packed and uploaded, and freed because the bucket has it
 *   entry.c              single entries, from memory or from the disk
 *   read_index.c         the index that a read has to wait for
 *   region.c             how far the log is durable in both regions
 *   lag.c                how far a read here may be behind, and whether the log here gets on
 *   log_time.c           the cluster's time, by which records are dated
 *   confirmed.c          entries that this node had confirmed to a leader, and its disk has lost
 *   version.c            up to which version the cluster may write formats
 *   yield.c              full disks: which entries get the last room, and who leads
 *   liveness.c           disks that hang or are slow: when a leader hands over
 *
 * Thread: the node's.
 */
#ifndef SLUICE_CLUSTER_CONSENSUS_H
#define SLUICE_CLUSTER_CONSENSUS_H

#include "cluster/core.h"
#include "cluster/raft/log_time.h"
#include "cluster/log/segment.h"
#include "cluster/group.h"
#include "cluster/raft/aside.h"
#include "cluster/raft/forward.h"

#define CLUSTER_BLOCKS_PER_TURN 64u

/* The app stands on a log that is closed, and opened again with the same entries up to there: what
 * a failover does to a node that survives. */
struct kept_app {
    bool is;
    uint64_t applied, setting_index, positions_index, last_time_ns, configuration_index;
    uint64_t events, events_by_type[BLOCK_TYPES];
    sluice_v1_Genesis genesis;
    sluice_v1_Begins begins;
    uint64_t begins_entry;
    sluice_v1_Joinings joining;
};

/* read_index.c: reads that wait to know what is committed, in the order of their asking. */
struct reads {
    struct waiting_read *first, *last;
    uint64_t barrier_ns; /* until then no barrier is appended for them */
};

/* An entry that is not a block. Freed when it is committed. */
struct proposal {
    struct log_write write;
    void (*committed)(struct proposal *p, int64_t index_or_error); /* may be NULL */
    void *arg;
    struct proposal *next; /* in cluster.failed_proposals */
};

/* An appended entry that has not been applied yet. */
struct appended {
    struct log_write *write;
    struct block *block;       /* NULL: a proposal */
    struct proposal *proposal; /* NULL: a block */
    bool ends_segment;
    uint8_t digest[SHA256_BYTES]; /* only when ends_segment */
};

/* When another member has last answered this node, as a leader (E12). */
struct peer_heard {
    uint16_t node;
    uint64_t ms;
    uint64_t lacks_ms; /* since when it refuses for lack of what it had confirmed; 0: it does not */
    uint64_t told_ms;  /* when it was told so (confirmed.c) */
    uint16_t capacity; /* what it has said of its disk: enum yield_capacity */
    uint64_t yielded_ms; /* when it got the lead for that reason; 0: never */
    bool has_slow_disk;  /* its last answer had PEER_RESULT_DISK_SLOW */
};

/* How far the leader of this term has its log, and whether the log of this node keeps up. */
struct following {
    uint64_t term, spoken; /* the highest index that it has sent, or taken to be here */
    uint64_t last,
        still_ms;     /* the log here ends so, and more is committed: since then; 0: not so */
    uint64_t fetched; /* grows while a fetch copies or applies packs, and the log's end stays */
};

/* What a leader of this term said at this time of its commit index. */
struct promise {
    uint64_t index, term, ms; /* ms 0: there is none */
};

/* The state of node/type_lease.c. */
struct type_lease {
    struct promise awaited, kept;
    struct term_answer {
        uint64_t node, term, called_ms;
    } answer[CLUSTER_MEMBERS_MAX];
    bool has_news; /* an answer has come since the last turn */
};

/* A time in which this node has neither heard a leader nor had a turn as one (lag.c). */
struct silence {
    uint64_t contact_ms; /* the last such message or turn; 0: there was none */
    uint64_t began_ms, ended_ms;
    uint64_t led_term; /* of this node's last turn as a leader */
    uint64_t ask_ns;   /* no member is asked out of turn before */
    /* The members that were still in this leader's term after ended_ms. */
    uint16_t witness[CLUSTER_MEMBERS_MAX];
    unsigned witnesses;
};

/* forget.c */
struct forget {
    struct cluster_checkpoint *state; /* what is to be the next base; NULL: nothing is under way */
    struct segment segment;           /* that is folded into it */
    uint64_t to;
    unsigned segments; /* folded since the last base */
    bool folded;       /* one more, with this result */
    int result;
    uint64_t begun_ns, retry_ns;
    uint64_t removed_elsewhere;  /* another member has removed the entries up to here */
    uint64_t heard_ns;           /* when it said so */
    uint64_t archived_elsewhere; /* and its readers find them in the bucket from here on; or 0 */
    uint64_t archived_first;     /* of the base */
    uint64_t archived_told;      /* to the directory, as the first entry of readers */
    bool has_spare;              /* base_keep_spare() was called since the last base */
    bool is_wide;                /* a checkpoint had wide tables, which need a larger spare */
    /* The members at the log's base. */
    uint8_t configuration[CLUSTER_CONFIGURATION_BYTES_MAX];
    size_t configuration_bytes;
    uint64_t configuration_index;
};

struct region {
    uint64_t index;   /* durable in both regions, as far as this node knows */
    bool reached;     /* the leader hears a majority of each region */
    uint64_t said_ns; /* when that was said */
    uint64_t lost_ns; /* since when it is not so, as a leader has counted; 0: it is, or not known */
    uint64_t follows_ns; /* when this node did not lead last */
    bool two;            /* there are members of another region */
    unsigned members;
    uint16_t node[CLUSTER_MEMBERS_MAX];
    uint8_t of[CLUSTER_MEMBERS_MAX];
    uint64_t seen_committed, seen_uncommitted; /* of the configuration that these are of */
    uint64_t told_index, told_ns;              /* to the others */
    bool is_pair;     /* by the applied members, each of two regions has more than one */
    bool is_given_up; /* the other region has not been reached since a failover */
    /* A commit index that both regions do not have yet, and when and in which term it was noted. */
    uint64_t awaited_index, awaited_ns, awaited_term;
};

/* Entries that the engine has sent to a standby, and that wait for their commit. */
struct withheld {
    uint16_t node;
    struct raft_append_entries next; /* the message that they go into, still without entries */
    uint64_t last, sent_ms;
};

/* docs/design/liveness.md describes these states. */
enum handover { HANDOVER_NONE, HANDOVER_DRAINS, HANDOVER_TOLD, HANDOVER_SILENT };

/* One entry on its way to this node's disk. */
struct write_sample {
    uint64_t index;     /* 0: no entry is followed */
    uint64_t taken_ns;  /* since its append */
    uint64_t trails_ns; /* since a majority has had it */
};

/* liveness.c */
struct liveness {
    uint64_t turn_ns;                               /* monotonic: the previous turn */
    uint64_t last, durable, committed, preparation; /* the state of the log at that turn */
    uint64_t waited_ns; /* for how long the log has waited, and no write has finished */
    uint64_t hung_ns;   /* the part of that time in which this leader has trailed */
    uint64_t probed;    /* the entry that tests the other disks meanwhile; 0: none yet */
    struct write_sample sample;
    uint64_t sampled_ns;     /* monotonic: the end of the previous sample */
    uint64_t trail_score_ns; /* of samples that were slow compared with the other voters */
    uint64_t slow_score_ns;  /* of samples that were slow by themselves */
    uint64_t write_ns;       /* the duration of the last such sample */
    bool has_trailed;        /* the disk was slower than the others, and has been slow since */
    enum handover handover;
    uint64_t drain_until_ns; /* monotonic: the end of HANDOVER_DRAINS */
    uint64_t keep_until_ns;  /* monotonic: until then, only a hung disk causes a handover */
    uint64_t backoff_ns;     /* that delay after the previous handover; 0: there was none */
    bool is_for_hang;        /* the current handover has a hung disk as its reason */
    /* The term and last index of this node's leadership. The term is 0 again once the node has
     * saved those entries and a later term. */
    uint64_t led_term, led_index;
};

struct patience {
    uint64_t until_ms;        /* this node begins no election before then */
    uint64_t stands_since_ms; /* its first term as a candidate, of those in a row; 0: it is none */
};

/* What the files of this room keep, beside the engine's own state. */
struct engine {
    /* consensus.c */
    uint64_t raft_timeout_ms;
    uint64_t ticked_ms;     /* RAFT_TIMEOUT was told */
    struct promise promise; /* of a leader: how far everything was committed */
    struct following following;
    struct silence silence;
    struct type_lease type_lease;
    struct patience patience;
    uint64_t lacks;    /* this node had confirmed its log to there, and has less; 0: it does not */
    bool has_started;  /* the engine was, once in this process */
    uint64_t votes_ms; /* from then on this node votes */
    uint64_t current_ms;        /* what was committed by then is applied here; 0: not known */
    uint64_t led_ms;            /* when this node last gave up the lead; 0: never */
    uint64_t unwritten_index;   /* the first appended entry that the disk here lacks; 0: none */
    uint64_t unwritten_ms;      /* since when it is that one */
    struct proposal *receiving; /* the entry of the message that the engine looks at */
    bool lacks_room;            /* the entries of that message were dropped: the disk is full */
    bool refuses_entries;       /* guard_answer(): the message that is answered had entries */
    struct peer_heard heard[CLUSTER_MEMBERS_MAX];
    struct log_origin copied_end; /* of the last pack that was copied: a checkpoint is due there */
    struct raft_entry *start_entry; /* of the log above the origin, until START */
    size_t start_entries, start_capacity;

    /* propose.c */
    struct block *arrived, **arrived_tail; /* handed over, not admitted yet */
    unsigned next_link;
    struct aside aside;
    struct appended *appended; /* circular */
    uint32_t appended_head, appended_n, appended_max;
    struct appended submitting;
    uint64_t seal_due_ns; /* monotonic: when the segment is to be sealed, since it holds what is
                           * worth it (an event, a setting); 0: it does not */
    bool settles;         /* cluster_settle(): the next segment begins right after that seal */
    bool disk_full, disk_full_told;
    uint64_t yield_ms, yield_term; /* when the lead was last to be handed over for a full disk */
    struct proposal *failed_proposals; /* the log may still borrow them: freed after log_close() */

    struct entry_cache *cache; /* entry.c; NULL: the node has no peers */
    struct group group;
    struct forward forward;
    struct liveness liveness;
    struct region region;
    struct withheld withheld[CLUSTER_MEMBERS_MAX];

    /* commit.c */
    struct block *answers, **answers_tail; /* in order of admission */
    bool commit_ended;
    int apply_wait;          /* -EAGAIN, -ENOSPC: why the next entry is not applied yet; 0 */
    uint64_t apply_again_ns; /* then it is tried again */
    uint64_t events, events_by_type[BLOCK_TYPES];
    uint64_t events_own;      /* of blocks that this node has made in this run */
    uint64_t events_doubtful; /* that may be among them, although they were answered otherwise */
    uint64_t events_answered; /* as committed, to this node's workers */
    uint64_t answered_index;  /* of the last block of those */
    uint64_t events_orphaned; /* that were among them, and were set aside (orphan.c) */
    uint64_t own_counted;     /* events_own has those up to this index */
    uint64_t replayed_entries;
    struct reads reads;
    uint64_t setting_index;    /* of the last setting applied */
    uint64_t setting_proposed; /* of the last one proposed here */
    uint64_t positions_index;  /* of the last LOG_POSITIONS or LOG_RULES applied; 0: none */

    /* begins.c */
    sluice_v1_Begins begins; /* as far as it is applied */
    uint64_t begins_entry;   /* the last one; 0: there is none */

    sluice_v1_Joinings joining; /* as far as it is applied; node/joining.c */

    struct forget forget;

    /* snapshot.c */
    struct cluster_checkpoint *checkpoint; /* newest: loaded, or being written */
    uint64_t checkpoint_index;             /* durable */
    uint64_t checkpoint_region; /* while it is written: both regions have the log to there */
    bool checkpoint_writing;
    int checkpoint_result;
    sluice_v1_Genesis genesis;
    uint64_t genesis_index;                                 /* there, or before */
    uint8_t configuration[CLUSTER_CONFIGURATION_BYTES_MAX]; /* last committed, engine's encoding */
    size_t configuration_bytes;
    uint64_t configuration_index;

    /* app.c */
    bool app_open;        /* app.open() was called */
    uint64_t app_covered; /* and said that it holds so much, which may be more than is applied */
    struct kept_app kept; /* while it is not, and has not been closed either */
};

/* app.c */
/* Opens the app, or goes on with the one that was kept, and starts the engine. */
int app_attach(struct cluster *c);
void app_tell_base(struct cluster *c);
void app_tell_packs(struct cluster *c);
/* The log is going to be closed, and opened again: the app stays as it is. */
void app_keep(struct cluster *c);
/* The app forgets what it stands on: the log is going to be cut below that. */
void app_drop(struct cluster *c);
/* So does what it has on disk, of all behind `last`. One that has applied no more than that is kept
 * as it is. -ENOSPC and -EDQUOT: ask again; others are final. */
int app_roll_back(struct cluster *c, uint64_t last);

/* version.c */
void version_raise(struct cluster *c, uint32_t version);
void version_take(struct cluster *c); /* from the state that is applied */

/* fold.c: takes the list of joining nodes from an entry that has one. Any thread. */
void fold_joining(sluice_v1_Joinings *list, const struct log_record *r, const void *payload);

/* begins.c */
/* The log begins there from now on, or never did before (NULL). */
void begins_set(struct cluster *c, const sluice_v1_Begins *b, uint64_t entry);
/* b comes behind `before` in the log, and is in force from then on. */
void begins_keep_highest(sluice_v1_Begins *b, const sluice_v1_Begins *before);
int begins_apply(struct cluster *c, const struct log_record *r, const void *payload);
/* Can that be the next one? NULL, or why not. */
const char *begins_check(const struct cluster *c, const sluice_v1_Begins *b);

/* forget.c */
/* Reads the log's base, and finishes what was interrupted. To be called before the log is opened.
 */
int forget_open(struct cluster *c);
/* The state at the base, which must exist. */
int forget_read_state(struct cluster *c, struct cluster_checkpoint *ret);
/* Writes a new base. The log must be opened anew with it, or know it (log_prune()). */
[[nodiscard]] int forget_write_base(struct cluster *c, struct cluster_checkpoint *k);
/* A running node takes the base of another one, since its own old segments are damaged. Returns 1,
 * or 0: it cannot, for now. */
int forget_take(struct cluster *c, struct cluster_checkpoint *k);
/* Another member's status says where its log begins. */
void forget_heard(struct cluster *c, const sluice_v1_NodeStatus *s);
/* Are there segments below the beginning that stay because the other region lacks that entry? */
bool forget_waits_for_region(struct cluster *c);
bool forget_lacks_room(const struct cluster *c);
void forget_close(struct cluster *c);
int forget_turn(struct cluster *c, uint64_t now_ns); /* the work done or a negative errno */
uint64_t forget_deadline_ns(const struct cluster *c, uint64_t now_ns);

/* archived.c */
/* As in struct cluster_tiers. */
uint64_t archived_settled(struct cluster *c);
/* The same, whether the other region has the entries or not. A failover may cut them. */
uint64_t archived_committed(const struct cluster *c);
void archived_tell(struct cluster *c, struct cluster_tiers *ret);
/* Up to there the bucket has the log, and this node does not want it on its disk. */
uint64_t archived_freeable(struct cluster *c);
/* The first entry that readers find only in the bucket; 0: there is none. */
uint64_t archived_first(const struct cluster *c);
/* The same for a new base at this index. */
uint64_t archived_first_of_base(struct cluster *c, uint64_t index);
int archived_turn(struct cluster *c); /* 0 or a final error */

/* entry.c */
/* An entry from the disk, which c->read_record is of then. Valid until the next call. */
int entry_read(struct cluster *c, uint64_t index, const void **ret_payload);
/* An entry of the log, for a message. Valid until the next call of this node. */
int entry_get(struct cluster *c, uint64_t index, struct peer_entry *ret);
/* Is it in memory still? */
bool entry_in_memory(const struct cluster *c, uint64_t index);
/* Of the chain at an entry of the log, or at 0. */
int entry_digest(struct cluster *c, uint64_t index, uint8_t ret[SHA256_BYTES]);
/* Gives the node a cache for so many bytes of payloads. is_unsent tells whether the transport will
 * still ask for an entry. Returns 0 or -ENOMEM. */
int entry_cache_init(struct cluster *c, size_t bytes,
                     bool (*is_unsent)(struct cluster *c, uint64_t index));
void entry_cache_fini(struct cluster *c);
/* The entry was applied, and leaves memory. A leader copies it if it is unsent. */
void entry_cache_add(struct cluster *c, const struct log_write *w);
/* Borrows a copy until the next entry is applied. Its payload has no header in front. Returns 0 or
 * -ENOENT. */
int entry_cache_get(const struct cluster *c, uint64_t index, struct peer_entry *ret);

/* state.c */
int state_open(struct cluster *c);
[[nodiscard]] int state_write(struct cluster *c);
/* The term of entry 1, the same on all nodes that begin a cluster; this node is in it then, or in a
 * later one. */
int state_first_term(struct cluster *c, uint64_t *ret);
/* A node that waits is given a cluster, and an epoch of it (0: of what it begins with). Not
 * written. */
void state_enter(struct node_state *s, const uint8_t cluster_id[16], const uint8_t log_id[16],
                 uint64_t epoch);
/* The lowest of that region above this one: 2n + region. */
uint64_t state_next_epoch(uint64_t seen, uint8_t region);
/* Has it promised an epoch that it has not come to? */
bool state_is_promised(const struct cluster *c);

/* consensus.c */
int consensus_collect(void *arg, const struct log_record *record, const void *payload);
/* The log is going to be read again. */
void consensus_forget_entries(struct cluster *c);
/* The newest configuration that was read, or is in force. Returns its size, 0: there is none. */
size_t consensus_configuration(const struct cluster *c, const void **ret);
int consensus_start(struct cluster *c);
void consensus_close(struct cluster *c);
/* An event into the engine, and what it says about it carried out. */
int consensus_step(struct cluster *c, struct raft_event *event);
/* A CHANGE is committed. The engine keeps its own copy. */
int consensus_tell_changed(struct cluster *c, uint64_t index, const void *payload, size_t bytes);
/* The engine takes the entry, and calls propose_taken() for it. */
int consensus_submit(struct cluster *c, enum log_type type, const void *payload, size_t bytes);
/* The term of an entry that the engine remembers, 0: it does not. */
uint64_t consensus_term(const struct cluster *c, uint64_t index);
/* A message of m->server_id, in the order in which that sent them; it came at arrived_ms. Of an
 * AppendEntries, entry[0] is the first of its n_entries; the call takes *ret_taken of them,
 * whatever it returns, and -EAGAIN asks to be called again with the rest, after a completion (m
 * says by then what is left). Takes the memory of an InstallSnapshot (peer_snapshot_take()),
 * whatever it returns. -EBADMSG: the sender is not to be believed. Others are final. */
int consensus_receive(struct cluster *c, struct raft_message *m, uint64_t arrived_ms,
                      struct proposal **entry, unsigned *ret_taken);
int consensus_persisted(struct cluster *c, uint64_t index);
int consensus_tick(struct cluster *c);
/* The checkpoint in c->engine->checkpoint is durable. */
int consensus_snapshot(struct cluster *c);
/* Without waiting for a checkpoint, the engine forgets the entries up to `to`, which is below the
 * applied index. Does nothing while that is not possible, such as during a fetch. */
int consensus_forget(struct cluster *c, uint64_t to);
/* The log is durable and applied up to m->index. Takes m's configuration. */
int consensus_fetched(struct cluster *c, struct raft_snapshot_metadata *m);
int consensus_changed(struct cluster *c, uint64_t index, const void *payload, size_t bytes);
bool consensus_leads(const struct cluster *c);
/* The members by the engine's configuration, committed or not. Returns how many, 0: of none yet; or
 * -EBADMSG. */
int consensus_members(const struct cluster *c, struct member ret[CLUSTER_MEMBERS_MAX]);
/* By the newest configuration here, committed or not, whether the engine runs or not. As
 * consensus_members(). */
int consensus_newest_members(struct cluster *c, struct member ret[CLUSTER_MEMBERS_MAX]);
/* Nothing may enter the log: the lead is being handed over. */
bool consensus_is_quiet(const struct cluster *c);
/* Whom this node takes for the leader; 0: nobody. */
uint16_t consensus_leader(const struct cluster *c);
/* Only a leader may call these; a standby, and one that guard_transfer() has nothing against. */
int consensus_catch_up(struct cluster *c, uint16_t node);
int consensus_transfer(struct cluster *c, uint16_t node);

/* begin.c. Both write what is durable when they return 0. */
int consensus_bootstrap(struct cluster *c); /* entry 1 of an empty log */
/* Behind a copied one, for a cluster of so many: this node alone, or all that it was given. The log
 * is a copied one until it has all of them. */
int consensus_take_over(struct cluster *c, unsigned members);

/* lag.c */
/* A leader of this term has spoken, just now. */
void lag_note(struct cluster *c, const struct raft_append_entries *a, uint64_t arrived_ms);
/* Has a silence ended, after which this node does not know yet that it is current? */
bool lag_is_in_doubt(const struct cluster *c);
/* Should this member be asked for its status at once, because a silence has ended? */
bool lag_awaits(const struct cluster *c, uint16_t node);
/* Takes a member's answer to a call that was made at called_ms. commit: its commit index if it
 * leads, or else 0. */
void lag_note_answer(struct cluster *c, uint16_t node, uint64_t term, uint64_t commit,
                     uint64_t called_ms);
/* How far this node is behind: it has applied everything that was committed so many milliseconds
 * ago. 0 for a leader, except after a silence. UINT64_MAX if it is not known, which is so for one
 * election timeout after a leader was deposed. */
uint64_t lag_ms(const struct cluster *c);
/* The same, but 0 while the lag is no more than that of a node that keeps up. */
uint64_t lag_behind_ms(const struct cluster *c);
/* Has this node applied all that was committed when the promise was made? */
bool lag_has_kept(const struct cluster *c, const struct promise *p);
/* Notes, once a turn, whether the log has an entry that this disk has not written yet. */
void lag_note_disk(struct cluster *c, uint64_t now_ns);
/* For how long this node's log has not grown, although its leader has committed more; 0: it does.
 * For a leader, that is the log on its disk. */
uint64_t lag_still_ms(const struct cluster *c);
/* Notes a leader's turn, and updates cluster_common.current_ns and leaderless_ns, once a turn. */
void lag_publish(struct cluster *c, uint64_t now_ns);

/* confirmed.c */
/* An answer to this leader, before the engine sees it. Returns 0 or a final error. */
int confirmed_check(struct cluster *c, const struct raft_message *m);
/* For node_receive(). */
int confirmed_told(struct cluster *c, uint16_t from, const void *body, size_t bytes);
/* Opens the log anew if it has lost something, and it is to be mended. Returns the work done or a
 * negative errno. */
int confirmed_turn(struct cluster *c, uint64_t now_ns);
void confirmed_started(struct cluster *c); /* the engine is */
bool confirmed_may_vote(const struct cluster *c);
/* A node that lacks what it had confirmed to this leader, and stays so; 0: there is none. */
uint16_t confirmed_lost_node(const struct cluster *c);

/* region.c */
void region_opened(struct cluster *c);               /* in the epoch of its term */
void region_fenced(struct cluster *c);               /* nothing more is said of that */
void region_changed(struct cluster *c);              /* the members, by what is applied */
int region_turn(struct cluster *c, uint64_t now_ns); /* the work done or a negative errno */
uint64_t region_deadline_ns(const struct cluster *c, uint64_t now_ns);
/* Of a leader. */
bool region_has_two(struct cluster *c);
/* Does this node know that no failover can take the entry back? */
bool region_keeps(struct cluster *c, uint64_t index);
/* For node_receive(). */
int region_told(struct cluster *c, uint16_t from, const void *body, size_t bytes);
/* May a member of that region come now, or leave? Else says what this leader waits for. */
bool region_allows(struct cluster *c, uint8_t region, bool leaves, char *ret_why, size_t bytes);

/* standby.c: the leader sends each AppendEntries through the first, and calls the second when its
 * commit index has grown. Both return what the transport does. */
int standby_send(struct cluster *c, const struct raft_message *m);
int standby_committed(struct cluster *c);

/* patience.c */
/* After each event. save_ms: how long it took to save the term and the vote, if they changed. */
void patience_note(struct cluster *c, const struct raft_event *event, uint64_t save_ms);

/* guard.c */
bool guard_votes_in(const struct raft_configuration *members, raft_id node);
int guard_start_term(struct cluster *c, bool sole_voter);
/* Is the message's term one that this node may enter? */
bool guard_epoch(const struct cluster *c, const struct raft_message *m);
void guard_candidate_timeout(struct cluster *c);
struct guard_vote {
    struct raft_server *server;
    int role;
    bool installing;
    bool lent; /* a configuration of `alone`, in the place of these */
    struct raft_server alone, *servers;
    unsigned n;
};
void guard_vote_begin(struct cluster *c, struct guard_vote *g);
void guard_vote_end(struct cluster *c, const struct guard_vote *g);
void guard_answer(const struct cluster *c, bool stale, struct raft_message *m);
void guard_rejection(const struct cluster *c, struct raft_message *m);
uint64_t guard_timeout_ms(const struct cluster *c, uint64_t now_ms);
void guard_heard(struct cluster *c, const struct raft_message *m);
/* NULL: it has not answered yet. */
struct peer_heard *guard_heard_of(struct cluster *c, uint16_t node);
bool guard_healthy(const struct cluster *c, uint16_t node);
/* May this leader change the configuration now? Node `except` may be dead. Else says what it waits
 * for. */
bool guard_change(const struct cluster *c, const uint16_t *except, unsigned excepted, char *ret_why,
                  size_t bytes);
/* May shorten this leader's message with entries. */
void guard_demotion(const struct cluster *c, struct raft_message *m);
/* This leader has appended an entry, which is sent next. Returns 0 or an error. */
int guard_grown(struct cluster *c, uint64_t index);
/* Does the catch-up of that node need an entry to be seen to be over? */
bool guard_catch_up(struct cluster *c, uint16_t node);
/* Does that node have all of this leader's log? */
bool guard_transfer(struct cluster *c, uint16_t to);
/* Does its log have the members of its epoch? */
bool guard_has_epoch(const struct cluster *c);
bool guard_may_lead(struct cluster *c);
int guard_start_digits(uint64_t snapshot_index, uint64_t first, uint64_t first_term, uint64_t last,
                       uint64_t last_term);
#define GUARD_SHORT_TERM 1u /* of epoch 0, so no entry has it */
uint64_t guard_start_shorten(struct raft_entry *entry, size_t n);
void guard_start_lengthen(struct cluster *c, uint64_t term);

/* propose.c */
int propose_init(struct cluster *c);
void propose_fini(struct cluster *c);
void propose_reset(struct cluster *c); /* nothing is appended; after log_close() */
/* Removes the log's entries from there on, all of them durable, from under a stopped engine. */
int propose_cut(struct cluster *c, uint64_t from);
/* The node ends: whoever waits for a proposal to be committed is told -ESHUTDOWN. */
void propose_abandon(struct cluster *c);
/* Takes p. -EAGAIN and -ENOSPC leave it to the caller. */
int propose_entry(struct cluster *c, struct proposal *p);
[[nodiscard]] struct proposal *proposal_new(enum log_type type, const void *payload, size_t bytes);
/* An entry as another node's log has it. */
struct proposal *proposal_copy(const struct log_record *r, const struct peer_entry *entry);
void proposal_free(struct proposal *p);
/* Entries of messages are proposals: each write that it gives is the first member of one. */
struct peer_decoder_memory;
extern const struct peer_decoder_memory proposal_memory;
/* The engine has given c->engine->submitting this index: into the log, and among what is to be
 * applied. */
int propose_taken(struct cluster *c, uint64_t index);
/* An entry of another node, or of the engine's own, after a propose_room(). */
int propose_take(struct cluster *c, struct proposal *p, uint64_t index);
int propose_room(struct cluster *c, uint32_t payload_bytes);
/* The same for an entry of another node. */
int propose_room_for(struct cluster *c, const struct log_record *r);
/* Takes the next entry of another node's log, as it is there. purpose begins the sentence if there
 * is no memory. Returns 1, 0: there is no room now, or an error. */
int propose_fetched(struct cluster *c, const struct log_record *r, const struct peer_entry *entry,
                    const char *purpose);
/* The log's entries from this index on are not to be: another leader has others. */
int propose_withdraw(struct cluster *c, uint64_t from);
#define PROPOSE_NS_MAX (10 * NS_PER_MS) /* of deciding on blocks, and of applying, in one turn */
/* Takes from the workers in turn, a bounded number of blocks. Returns how many. */
int propose_collect(struct cluster *c, uint64_t now_ns);
/* Decides about b: appended, or refused for lack of disk. Returns 1, and it is to be answered at
 * wait_index; 0: it has to wait; PROPOSE_ASIDE: it was set aside (aside.c); or a negative errno. */
enum { PROPOSE_ASIDE = 2 };
int propose_block(struct cluster *c, struct block *b);
/* The memory of what is appended up to this index is its owner's again; false: it is not durable
 * yet. */
bool propose_release(struct cluster *c, uint64_t index);
/* Nothing of b will be in the log, as far as this node knows. */
void propose_refuse(struct block *b, uint32_t reason);
/* For one that may have been given to the log, after an error. */
void proposal_failed(struct cluster *c, struct proposal *p);
int propose_turn(struct cluster *c,
                 uint64_t now_ns); /* returns the work done or a negative errno */
/* An entry of this type is in the segment that is appended to: it will have to be sealed. */
void propose_note_content(struct cluster *c, uint32_t type);
/* Has a link a block that propose_collect() has not taken yet? */
bool propose_has_submitted(const struct cluster *c);
bool propose_idle(const struct cluster *c);

/* yield.c */
/* The disk of this leader is full: it hands the lead to a voter that has the log, and room. Returns
 * 1 while that may succeed (blocks wait), 0 if not, or a negative errno. */
int yield_lead(struct cluster *c);
/* The next voter by number that answers, has room as far as this node knows, and has all of the log
 * if `whole` is set. Voters with a slow disk come last. NULL if there is none. */
struct peer_heard *yield_next_voter(struct cluster *c, uint64_t now_ms, bool whole);
/* Is this leader free to begin a transfer of its own accord? */
bool yield_may_transfer(const struct cluster *c);
/* Tells the log when the disk gets full, and when it has room again. */
void yield_report(struct cluster *c);
/* The room that a node reports to its leader. */
enum yield_capacity {
    CAPACITY_FULL = 0,    /* none for events */
    CAPACITY_CRAMPED = 1, /* for events in this segment, but none for another segment */
    CAPACITY_FREE = UINT16_MAX,
};
uint16_t yield_capacity(const struct cluster *c);
/* Does a majority of the voters have that capacity, or is it only silence that is in the way? */
bool yield_majority_has(struct cluster *c, enum yield_capacity capacity);
/* May this leader append an entry that does not help to free a disk, such as a reader's position?
 */
bool yield_allows_routine(struct cluster *c);
/* The same for an operator's change of a rule, which has more room. */
bool yield_allows_change(struct cluster *c);

/* liveness.c */
int liveness_turn(struct cluster *c, uint64_t now_ns); /* the work done or a negative errno */
/* Updates the pulse. To be called before a new term is saved, because that write may block. */
void liveness_publish(struct cluster *c);
/* Should a leader prefer another voter to this node, because of this node's disk? */
bool liveness_disk_is_slow(const struct cluster *c);
/* Describes a disk that hangs or is slow. Returns the kind of the sentence, which may be empty. */
sluice_v1_FaultKind liveness_describe(const struct cluster *c, char ret[CLUSTER_DELAY_BYTES]);

/* commit.c */
int commit_turn(struct cluster *c); /* applies and answers what has become committed */
int commit_answers(struct cluster *c);
/* Applies what is committed from this index on; again from applied_index + 1 after -EILSEQ, which
 * is rot there. */
int commit_replay(struct cluster *c, uint64_t from);
bool commit_idle(const struct cluster *c);
void commit_answer_later(struct cluster *c, struct block *b);
/* Nobody has told this node, which does not lead any more, what became of what it had admitted:
 * that is refused. The entries stay in the log, to be cut, or applied like another node's. False:
 * not yet, they are not durable. */
bool commit_abandon(struct cluster *c);
/* Blocks that wait for an index from here on are forwarded, or answered as refused. */
void commit_withdraw(struct cluster *c, uint64_t from);

/* read_index.c */
/* Only a leader may call this. done is called with the index that the read has to wait for, once a
 * committed entry says that this node still leads; or with a negative errno. */
void read_index_ask(struct cluster *c,
                    void (*done)(void *arg, int64_t index_or_error, const char *sentence),
                    void *arg);
int read_index_turn(struct cluster *c, uint64_t now_ns); /* the work done or a negative errno */
uint64_t read_index_deadline_ns(const struct cluster *c, uint64_t now_ns);
void read_index_abandon(struct cluster *c);

/* snapshot.c */
int snapshot_load(struct cluster *c); /* fills origin, genesis, configuration, events_by_type */
bool snapshot_exists(const struct cluster *c); /* any, good or not */
int snapshot_take(struct cluster *c, const struct log_origin *end);
int snapshot_cut(const struct cluster *c, uint64_t last); /* removes those above */

#endif
