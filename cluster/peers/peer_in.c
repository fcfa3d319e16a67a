/*
 * peer_in.c - a node that has dialled this one: its HELLO, then its messages, which go into the
 * engine or to node.c in their order. The cluster thread's; limits are in peer.h.
 */
#include <assert.h>
#include <errno.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/failover/failover.h"
#include "cluster/peers/peer_internal.h"
#include "cluster/repair/repair.h"
#include "net/port.h"
#include "base/audit/notes.h"

#define TWICE_NS     (10 * NS_PER_S)                       /* between two sentences about it */
#define CLONE_NS     (3 * PEER_BACKOFF_MS_MAX * NS_PER_MS) /* a clone has dialled again by then */
#define DIRECT_BYTES (16u << 10) /* from here on a payload is read to its place, not staged */
#define ANSWER_MAX   (4u << 20)  /* answers that the caller does not read */

#define MEMBER_ANSWER_MAX (20u << 20) /* for a member, which may be copying a file */

static void in_ready(struct peer_link *l, int events);

void in_accept(struct peers *p, int fd)
{
    struct peer_in *in = calloc(1, sizeof *in), **place = NULL;

    for (unsigned i = 0; i < PEER_IN_MAX && place == NULL; i++) {
        if (p->in[i] == NULL)
            place = &p->in[i];
    }
    assert(place != NULL); /* peer.c does not accept otherwise */
    if (in == NULL || (in->stage = malloc(PEER_STAGE_BYTES)) == NULL ||
        peer_decoder_init(&in->decoder, &proposal_memory, PEER_TYPES_FIRST) < 0) {
        if (in != NULL)
            free(in->stage);
        free(in);
        link_close(link_new(p, fd, true, in_ready, NULL)); /* with the descriptor */
        return;
    }
    in->p = p;
    in->decoder.decompressor.hash_key = p->c->genesis_hash_key; /* zeros until it is known */
    in->number = ++p->in_number;
    in->deadline_ns = node_now_ns(p->c) + PEER_HELLO_MS * NS_PER_MS;
    in->link = link_new(p, fd, true, in_ready, in);
    if (in->link == NULL) {
        peer_decoder_fini(&in->decoder);
        free(in->stage);
        free(in);
        return;
    }
    *place = in;
    link_peer(in->link);
    link_poll(in->link, UV_READABLE);
}

static void in_forget_message(struct peer_in *in)
{
    for (unsigned i = in->taken; i < in->entries; i++)
        proposal_free(in->entry[i]);
    in->entries = in->taken = 0;
    in->message = NULL;
    in->waits = false;
}

/* Ends a connection that has not shown that it is a member's. */
static void in_turn_away(struct peer_in *in, const char *why)
{
    struct audit_note n = { .action = "login", .result = "refused", .detail = "peers" };
    const char *address = in->link->address, *port = strrchr(address, ':');

    assert(why != NULL);
    AUDIT_SET(n.from, "%.*s", port != NULL ? (int)(port - address) : (int)strlen(address), address);
    AUDIT_SET(n.message, "%s", why);
    audit_note(AUDIT_LOGIN, &n);
    in_close(in, why);
}

void in_close(struct peer_in *in, const char *error)
{
    static struct report_limit limit;
    struct peers *p = in->p;

    if (error != NULL)
        report_every(&limit, NS_PER_S, REPORT_WARN, "peer_in", "node %u at %s: %s", in->node,
                     in->link->address, error);
    for (unsigned i = 0; i < PEER_IN_MAX; i++) {
        if (p->in[i] == in)
            p->in[i] = NULL;
    }
    in_forget_message(in);
    link_close(in->link);
    peer_decoder_fini(&in->decoder);
    free(in->stage);
    free(in->answer);
    free(in);
}

/* --- HELLO --------------------------------------------------------------------------------------
 */

/* Sends it at once or not at all, since it is the first frame on this connection, or the last one.
 */
static bool in_say(struct peer_in *in, const void *frame, int n)
{
    struct iovec iov = { (void *)(uintptr_t)frame, (size_t)n };

    assert(n > 0);
    return link_writev(in->link, &iov, 1) == n;
}

static void in_refuse(struct peer_in *in, const struct refusal *r)
{
    alignas(8) uint8_t frame[HANDSHAKE_FRAME_MAX];
    uint64_t epoch = in->p->c->state.term >> CLUSTER_EPOCH_SHIFT;

    (void)in_say(in, frame, handshake_put_refusal(frame, sizeof frame, epoch, r));
    in_turn_away(in, r->sentence);
}

/* Returns what this node knows about the dialler. NULL: nothing, and the dialler is refused. A node
 * that lags behind may not know a new member yet, so it lets strangers in. A leader knows all
 * members. It lets in strangers of an earlier epoch only, since they have to hear of this one. */
static const struct handshake_known *in_known(const struct peer_in *in, const struct hello *h,
                                              struct handshake_known *stranger)
{
    const struct peer_out *o = peers_out(in->p, h->node);

    if (h->node == 0) /* which no node is */
        return NULL;
    if (o != NULL && o->member)
        return &o->known;
    if (consensus_leads(in->p->c) && h->epoch >= in->p->c->state.term >> CLUSTER_EPOCH_SHIFT)
        return NULL;
    *stranger = (struct handshake_known){ .node = h->node, .region = (uint8_t)h->region };
    return stranger;
}

/* If a process was superseded by another one and connects again, it has not ended, so two processes
 * run. */
static void in_note_process(struct peer_in *in, const struct hello *h, const struct peer_in *old)
{
    static struct report_limit limit;
    struct peer_out *o = peers_out(in->p, h->node);

    if (o == NULL || old->process == h->process)
        return;
    if (o->superseded == h->process) {
        o->clone.node = h->node;
        snprintf(o->clone.addresses, sizeof o->clone.addresses, "%s and %s", old->link->address,
                 in->link->address);
        o->clone_until_ns = node_now_ns(in->p->c) + CLONE_NS;
        report_every(&limit, TWICE_NS, REPORT_WARN, "peer_twice",
                     "node %u runs twice, at %s and elsewhere, with one data directory: was it "
                     "copied? Stop one of them",
                     h->node, h->address);
    }
    o->superseded = old->process;
}

void peers_tell_clones(const struct peers *p, sluice_v1_NodeStatus *ret)
{
    assert(ret->clones_count == 0);
    for (unsigned i = 0; p != NULL && i < PEER_OUT_MAX; i++) {
        const struct peer_out *o = p->out[i];

        if (o != NULL && node_now_ns(p->c) < o->clone_until_ns &&
            ret->clones_count < sizeof ret->clones / sizeof *ret->clones)
            ret->clones[ret->clones_count++] = o->clone;
    }
}

/* Closes older connections of that node, so that their messages are not mixed with those of this
 * one. */
static bool in_supersede(struct peer_in *in, const struct hello *h)
{
    for (unsigned i = 0; i < PEER_IN_MAX; i++) {
        struct peer_in *old = in->p->in[i];

        if (old == NULL || old == in || old->state != IN_UP || old->node != h->node ||
            old->calls_only)
            continue;
        if (old->process == h->process && old->connection >= h->connection)
            return false;
        in_note_process(in, h, old);
        in_close(old, NULL);
    }
    return true;
}

static void in_heard(struct peer_in *in, uint64_t epoch)
{
    struct peer_out *o = peers_out(in->p, in->node);

    in->epoch = epoch;
    if (o != NULL)
        o->epoch = epoch;
}

/* The node is up, so it is dialled at once: a leader may have to tell it something before others do
 * (confirmed.c). */
static void in_dial_back(const struct peer_in *in)
{
    struct peer_out *o = peers_out(in->p, in->node);

    if (o != NULL && o->state == OUT_IDLE)
        o->dial_ns = 0;
}

/* A node that advertises a wildcard is dialled at the host from which it has connected. */
static void in_locate(const struct peer_in *in, struct hello *h)
{
    const char *from = in->link->address;
    char host[PEER_HOST_BYTES];
    uint16_t port;

    assert(in->node == h->node);
    if (link_split(h->address, host, &port) == 0 &&
        ((strcmp(host, "0.0.0.0") == 0 && strchr(from, '.') != NULL) || strcmp(host, "::") == 0))
        snprintf(h->address, sizeof h->address, strchr(from, ':') != NULL ? "[%s]:%u" : "%s:%u",
                 from, port);
}

/* An older member may write what the previous release no longer does, such as a table without a
 * lease. A node's lowest version shows how far it has seen upgrades finished. Either of the two may
 * lag behind, so it is enough that one of them has seen the previous upgrade end. */
static bool needs_stopped_upgrade(const struct cluster *c, const struct hello *h)
{
    return h->version_min < PEER_VERSION_MIN && h->version_max < PEER_VERSION_MAX &&
           !sodium_is_zero(h->cluster_id, sizeof h->cluster_id) &&
           !cluster_writes(c, PEER_VERSION_MIN);
}

/* Returns false when in is gone. */
static bool in_hello(struct peer_in *in, const struct peer_frame *f)
{
    alignas(8) uint8_t frame[HANDSHAKE_FRAME_MAX];
    struct cluster *c = in->p->c;
    struct handshake_self self;
    struct handshake_known stranger;
    struct welcome w = { .magic = HANDSHAKE_MAGIC, .node = c->config.node };
    struct refusal refusal;
    struct hello h;
    const char *wrong = handshake_get_hello(&h, f);
    int notes;

    if (wrong == NULL)
        wrong = link_identity(in->link, h.node);
    if (wrong != NULL) {
        in_turn_away(in, wrong);
        return false;
    }
    in->node = h.node;
    in_locate(in, &h);
    self = peers_self(in->p, sodium_is_zero(h.cluster_id, sizeof h.cluster_id));
    notes = handshake_check(&self, in_known(in, &h, &stranger), &h, &refusal);
    if ((notes >= 0 || refusal.code == REFUSAL_VERSION) && needs_stopped_upgrade(c, &h)) {
        notes = -EACCES;
        refusal = (struct refusal){ .code = REFUSAL_VERSION };
        snprintf(refusal.sentence, sizeof refusal.sentence,
                 "node %u has not finished an upgrade to 0.9, so it cannot run beside node %u: "
                 "stop all nodes and start them with the new release, or take node %u back",
                 h.node, self.node, self.node);
    }
    if (notes < 0) {
        in_refuse(in, &refusal);
        return false;
    }
    in->calls_only = (notes & HANDSHAKE_CALLS_ONLY) != 0;
    if (!in->calls_only && !in_supersede(in, &h)) {
        in_close(in, "it has a newer connection");
        return false;
    }
    in->process = h.process;
    in->connection = h.connection;
    w.version = handshake_version(&self, &h);
    memcpy(w.directory_id, self.directory_id, sizeof w.directory_id);
    if (!in_say(in, frame, handshake_put_welcome(frame, sizeof frame, self.epoch, &w))) {
        in_close(in, "it does not read the WELCOME");
        return false;
    }
    in->state = IN_UP;
    peer_decoder_accept(&in->decoder,
                        in->calls_only ? PEER_TYPE_SET(PEER_CALL) : PEER_TYPES_WELCOMED);
    if (in->calls_only) {
        in->p->handler->offered(c, &h);
    } else {
        log_time_heard(c, h.node, h.unix_s * NS_PER_S); /* before any vote of that node */
        peers_introduced(in->p, &h);
        in_dial_back(in);
        forward_lost(c, h.node); /* its previous connection may have lost answers */
        in_heard(in, h.epoch);
        repair_introduced(c, h.node);
        (void)recovery_hears(c, h.node, PEER_HELLO, h.epoch);
    }
    return true;
}

/* --- messages -----------------------------------------------------------------------------------
 */

static int in_take_raft(struct peer_in *in)
{
    const uint64_t now_ms = node_now_ns(in->p->c) / NS_PER_MS;
    struct peer_out *o = peers_out(in->p, in->node);
    unsigned taken = 0;
    int e = 0;

    assert(in->taken <= in->entries && !in->calls_only);
    if (o != NULL && in->raft.type == RAFT_APPEND_ENTRIES_RESULT &&
        in->raft.append_entries_result.rejected != 0)
        o->sent_to = 0;
    if (in->raft.type == RAFT_INSTALL_SNAPSHOT) /* taken at once: it does not come here again */
        e = peer_snapshot_take(&in->raft.install_snapshot, in->message);
    if (e == 0)
        e = consensus_receive(in->p->c, &in->raft, in->late_ms != 0 ? in->late_ms : now_ms,
                              in->entry + in->taken, &taken);
    if (e == -EAGAIN && in->late_ms == 0)
        in->late_ms = now_ms;
    in->taken += taken;
    assert(in->taken <= in->entries && (e != 0 || in->taken == in->entries));
    return e;
}

#define STRANGER_TERMS_MAX 1000u

/* May this message raise our term? A stranger's request for a vote does that, and an epoch has a
 * limited number of terms. So a stranger may raise the term only a little, and not often. (A pre-
 * vote raises nothing.) */
static bool in_is_modest(const struct peer_in *in)
{
    const struct cluster *c = in->p->c;
    const struct raft_message *m = &in->raft;
    const uint64_t now_ns = node_now_ns(c);
    uint64_t term = c->state.term;

    assert(!in->calls_only && in->state == IN_UP);
    if (m->type == RAFT_REQUEST_VOTE)
        term = m->request_vote.term;
    else if (m->type == RAFT_APPEND_ENTRIES)
        term = m->append_entries.term;
    else if (m->type == RAFT_INSTALL_SNAPSHOT)
        term = m->install_snapshot.term;
    if (term > c->state.term + STRANGER_TERMS_MAX)
        return false;
    if (term <= c->state.term || (m->type == RAFT_REQUEST_VOTE && m->request_vote.pre_vote) ||
        in->late_ms != 0) /* heard before, and has had to wait */
        return true;
    if (now_ns < in->p->stranger_ns)
        return false;
    in->p->stranger_ns = now_ns + c->raft.election_timeout * NS_PER_MS;
    return true;
}

/* If this node lags behind, the leader may be a node that it does not know as a member. So
 * strangers are heard, but not while this node leads or hears a leader that it knows. Otherwise a
 * removed node that still has its certificate could make the cluster elect leaders for ever, and
 * could fetch the log. */
static bool in_is_heard(const struct peer_in *in, uint32_t type)
{
    const struct cluster *c = in->p->c;
    const struct peer_out *o = peers_out(in->p, in->node);

    if ((o != NULL && o->member) || type == PEER_CALL || type == PEER_PING ||
        type == PEER_RECOVER || type == PEER_FETCHED || !c->raft_open)
        return true;
    return !consensus_leads(c) &&
           (consensus_leader(c) == in->node || consensus_leader(c) == 0 ||
            node_now_ns(c) >= (c->heard_ms + c->raft.election_timeout) * NS_PER_MS) &&
           (type >= PEER_POST_FIRST || in_is_modest(in));
}

/* Handles the message that has arrived. Returns 1 if it is done, 0 if it has to wait, -ECONNRESET
 * if `in` is gone, or a final error. */
static int in_take(struct peer_in *in)
{
    const struct peer_frame *f = &in->message->frame;
    struct cluster *c = in->p->c;
    int e = 0;

    if (!in->calls_only && f->epoch != in->epoch)
        in_heard(in, f->epoch);
    if (!in->calls_only &&
        (!recovery_hears(c, in->node, f->type, f->epoch) || !in_is_heard(in, f->type))) {
        in_forget_message(in);
        return 1;
    }
    if (f->type == PEER_CALL)
        call_received(in, f->head, f->head_bytes);
    else if (f->type >= PEER_POST_FIRST)
        e = in->p->handler->receive(c, in->node, (enum peer_type)f->type, f->head, f->head_bytes);
    else if (f->type != PEER_PING)
        e = in_take_raft(in);
    if (e == -EAGAIN) {
        in->waits = true;
        return 0;
    }
    if (e == -EBADMSG) {
        in_close(in, "it sends messages that are not valid");
        return -ECONNRESET;
    }
    if (e < 0)
        return e;
    in_forget_message(in);
    return 1;
}

static int in_message(struct peer_in *in)
{
    const struct peer_message *m = peer_decoder_message(&in->decoder);

    assert(in->message == NULL && !in->waits);
    if (in->state == IN_HELLO)
        return in_hello(in, &m->frame) ? 1 : -ECONNRESET;
    in->message = m;
    in->taken = in->entries = 0;
    in->raft = m->raft;
    in->raft.server_id = in->node;
    in->raft.server_address = "";
    if (m->frame.type == PEER_APPEND_ENTRIES) {
        in->entries = m->raft.append_entries.n_entries;
        for (unsigned i = 0; i < in->entries; i++)
            in->entry[i] = (struct proposal *)m->write[i];
    }
    return in_take(in);
}

/* Gives some bytes to the decoder, from the stage or from the connection. Returns 1, 0 if there are
 * none now, or -ECONNRESET if `in` is gone. *emptied: a read has returned all that the socket had,
 * so another one is not worth its time. */
static int in_feed(struct peer_in *in, bool *emptied, int *ret_got)
{
    void *to;
    size_t want = peer_decoder_want(&in->decoder, &to);
    ssize_t n;

    assert(want > 0);
    if (in->stage_at == in->stage_n && *emptied)
        return 0;
    if (in->stage_at == in->stage_n && want < DIRECT_BYTES) {
        n = link_read(in->link, in->stage, PEER_STAGE_BYTES);
        *emptied = in->link->tls == NULL && n < (ssize_t)PEER_STAGE_BYTES;
        if (n > 0) {
            in->stage_at = 0;
            in->stage_n = (size_t)n;
        }
    } else if (in->stage_at == in->stage_n) {
        n = link_read(in->link, to, want);
        if (n > 0)
            *ret_got = peer_decoder_got(&in->decoder, (size_t)n);
        return n > 0 ? 1 : n == -EAGAIN ? 0 : (in_close(in, link_error(in->link, n)), -ECONNRESET);
    } else {
        n = 1;
    }
    if (n == -EAGAIN)
        return 0;
    if (n <= 0) {
        in_close(in, in->state == IN_UP && n == 0 ? NULL : link_error(in->link, n));
        return -ECONNRESET;
    }
    assert(in->stage_at < in->stage_n && in->stage_n <= PEER_STAGE_BYTES);
    if (want > in->stage_n - in->stage_at)
        want = in->stage_n - in->stage_at;
    memcpy(to, in->stage + in->stage_at, want);
    in->stage_at += want;
    *ret_got = peer_decoder_got(&in->decoder, want);
    return 1;
}

/* Reads and handles what has arrived, PEER_READ_BYTES at most. Returns 1 if there may be more, 0 if
 * not, -ECONNRESET if `in` is gone, or a final error. */
static int in_read(struct peer_in *in)
{
    bool emptied = false;

    for (size_t done = 0; done < PEER_READ_BYTES / 64; done++) {
        int got = 0, e = in_feed(in, &emptied, &got);

        if (e <= 0)
            return e;
        if (got < 0) {
            in_close(in, peer_decoder_error(&in->decoder));
            return -ECONNRESET;
        }
        e = got == 1 ? in_message(in) : 1;
        if (e <= 0)
            return e;
        /* Only one call in a turn, because a short call can cost much, and any node may send one.
         */
        if (got == 1 && in->decoder.message.frame.type == PEER_CALL)
            return 1;
    }
    return 1;
}

static void in_ready(struct peer_link *l, int events)
{
    struct peer_in *in = l->owner;

    (void)events;
    assert(in->link == l);
    in->readable = true; /* the turn before the next sleep reads it */
}

/* The client wanted another port. It is told so, and the connection is closed. */
static bool in_is_missed(struct peer_in *in)
{
    const bool tls = in->link->tls != NULL;
    int e = in->looked
                ? 0
                : port_look(in->link->fd, PORT_PEER, tls ? PORT_FIRST_TLS : (uint8_t)PEER_MAGIC);

    if (e != -EPROTO) {
        in->looked |= e == 0;
        return false;
    }
    in_turn_away(in, tls ? "the peer does not speak TLS" : "this is not a frame of a Sluice node");
    return true;
}

static int in_secure(struct peer_in *in)
{
    int e = link_handshake(in->link);
    const char *wrong;
    uint8_t words[PORT_WORDS_MAX];

    if (e == -EAGAIN)
        return 0;
    wrong = e < 0 ? link_error(in->link, e) : link_identity(in->link, 0);
    if (wrong != NULL) {
        if (e == 0)
            (void)in_say(in, words, (int)port_words(PORT_PEER, words));
        in_turn_away(in, wrong);
        return -ECONNRESET;
    }
    in->state = IN_HELLO;
    return 1;
}

/* --- answers ------------------------------------------------------------------------------------
 */

static int in_write_answers(struct peer_in *in)
{
    while (in->answer_at < in->answer_n) {
        struct iovec iov = { in->answer + in->answer_at, in->answer_n - in->answer_at };
        ssize_t n = link_writev(in->link, &iov, 1);

        if (n == -EAGAIN)
            return 0;
        if (n < 0) {
            in_close(in, link_error(in->link, n));
            return -ECONNRESET;
        }
        in->answer_at += (size_t)n;
    }
    in->answer_at = in->answer_n = 0;
    if (in->answer_cap > ANSWER_MAX) {
        free(in->answer);
        in->answer = NULL;
        in->answer_cap = 0;
    }
    return 0;
}

/* Written by the next turn. */
void in_answer(struct peer_in *in, const void *frame, size_t n)
{
    static struct report_limit limit;

    assert(in->state == IN_UP && n > 0);
    /* During a copy the buffer never drains, so the written half is dropped. */
    if (in->answer_at > in->answer_n / 2) {
        in->answer_n -= in->answer_at;
        memmove(in->answer, in->answer + in->answer_at, in->answer_n);
        in->answer_at = 0;
    }
    if (in->answer_n + n > in->answer_cap) {
        const size_t unread_max = in->calls_only ? ANSWER_MAX : MEMBER_ANSWER_MAX;
        uint8_t *more = in->answer_n - in->answer_at + n > unread_max
                            ? NULL
                            : realloc(in->answer, in->answer_n + n);

        if (more == NULL) {
            report_every(&limit, NS_PER_S, REPORT_WARN, "peer_in",
                         "node %u: an answer is lost, because the node does not read earlier ones",
                         in->node);
            return;
        }
        in->answer = more;
        in->answer_cap = in->answer_n + n;
    }
    memcpy(in->answer + in->answer_n, frame, n);
    in->answer_n += n;
}

int in_turn(struct peer_in *in, uint64_t now_ns)
{
    int e = 0, work = 0;

    if (in->state != IN_UP && now_ns >= in->deadline_ns) {
        in_close(in, "no HELLO in time");
        return 1;
    }
    if (link_expired(in->link, in->p->c)) {
        in_close(in, "its certificate has expired");
        return 1;
    }
    if (in->readable && in->state != IN_UP && in_is_missed(in))
        return 1;
    if (in->readable && in->state == IN_TLS) {
        if (in->p->shook_hands)
            return 1; /* the next turn */
        in->p->shook_hands = true;
        e = in_secure(in);
        if (e < 0)
            return 1;
        in->readable = e == 1;
    }
    if (in->waits) {
        in->waits = false;
        e = in_take(in);
        work = e == 1;
    }
    if (e >= 0 && in->readable && !in->waits && in->state != IN_TLS) {
        e = in_read(in);
        work = 1;
        if (e == 0 && !in->waits) {
            in->readable = false;
            in->late_ms = 0;
        }
    }
    if (e == -ECONNRESET)
        return 1;
    if (e < 0)
        return e;
    if (in_write_answers(in) < 0)
        return 1;
    if (in->state != IN_TLS)
        link_poll(in->link, (in->waits ? 0 : UV_READABLE) | (in->answer_n > 0 ? UV_WRITABLE : 0));
    return work;
}
