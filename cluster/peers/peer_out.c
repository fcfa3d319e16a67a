/*
 * peer_out.c - a node that this one dials: its queue of messages, and when to dial it again. The
 * cluster thread's; limits and memory are in peer.h.
 */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "cluster/failover/failover.h"
#include "cluster/peers/peer_internal.h"
#include "cluster/repair/readback.h"

#define FRAMES_MAX 32u        /* in one write */
#define TURN_BYTES (4u << 20) /* written to one node before the next one's turn */
/* The same limit in time, so that compressing a standby's backlog does not delay heartbeats. */
#define TURN_NS      (5 * NS_PER_MS)
#define COMPLAIN_NS  (10 * NS_PER_S)
#define ANSWER_BYTES (16u << 10) /* read at once of what comes back */

static const struct peer_decoder_memory no_entries; /* answers have none */

struct peer_out *out_new(struct peers *p)
{
    struct peer_out *o = calloc(1, sizeof *o);

    if (o == NULL)
        return NULL;
    o->p = p;
    o->backoff_ms = PEER_BACKOFF_MS_MIN;
    o->item = calloc(PEER_QUEUE_MAX, sizeof *o->item);
    if (o->item != NULL && peer_decoder_init(&o->decoder, &no_entries, PEER_TYPES_ANSWER) == 0)
        return o;
    free(o->item);
    free(o);
    return NULL;
}

static struct peer_item *out_first(struct peer_out *o) { return &o->item[o->item_head]; }

static void out_pop(struct peer_out *o)
{
    struct peer_item *item = out_first(o);

    assert(o->items > 0 && (item->bytes == NULL || o->bytes >= item->n));
    if (item->bytes != NULL)
        o->bytes -= item->n;
    free(item->bytes);
    item->bytes = NULL;
    o->item_head = (o->item_head + 1) % PEER_QUEUE_MAX;
    o->items--;
}

static void out_forget(struct peer_out *o)
{
    while (o->items > 0)
        out_pop(o);
    o->rest_at = o->rest_n = 0;
    o->sent_to = o->written_to = 0;
}

void out_free(struct peer_out *o)
{
    out_lost(o, NULL);
    out_forget_addresses(o);
    free(o->first);
    peer_decoder_fini(&o->decoder);
    free(o->rest);
    free(o->item);
    free(o);
}

void out_lost(struct peer_out *o, const char *error)
{
    uint64_t now = node_now_ns(o->p->c), wait_ms;

    if (o->state == OUT_UP && now - o->up_ns > NS_PER_S)
        o->backoff_ms = PEER_BACKOFF_MS_MIN;
    if (o->state == OUT_UP && o->call == 0)
        forward_lost(o->p->c, o->known.node);
    o->failures += o->state != OUT_UP;
    link_close(o->link);
    o->link = NULL;
    o->state = OUT_IDLE;
    out_forget(o);
    /* Half of it by chance, so that nodes do not dial in step. */
    node_random(o->p->c, &wait_ms, sizeof wait_ms);
    wait_ms = o->backoff_ms / 2 + wait_ms % (o->backoff_ms / 2 + 1);
    o->dial_ns = now + wait_ms * NS_PER_MS;
    o->backoff_ms =
        o->backoff_ms * 2 < PEER_BACKOFF_MS_MAX ? o->backoff_ms * 2 : PEER_BACKOFF_MS_MAX;
    call_lost(o->p, o);
    if (error == NULL)
        return;
    /* The same complaint not with every attempt. */
    if (strcmp(error, o->said) != 0)
        o->report = (struct report_limit){ 0 };
    snprintf(o->said, sizeof o->said, "%s", error);
    report_every(&o->report, COMPLAIN_NS, REPORT_WARN, "peer_out", "node %u at %s port %u: %s",
                 o->known.node, o->host, o->port, o->said);
}

void out_failed(struct peer_out *o, const char *format, ...)
{
    char sentence[HANDSHAKE_SENTENCE_MAX + 1];
    va_list args;

    va_start(args, format);
    vsnprintf(sentence, sizeof sentence, format, args);
    va_end(args);
    out_lost(o, sentence);
}

/* --- connecting ---------------------------------------------------------------------------------
 */

static void out_hello(struct peer_out *o)
{
    alignas(8) uint8_t frame[HANDSHAKE_FRAME_MAX];
    const struct cluster *c = o->p->c;
    const struct handshake_self self = peers_self(o->p, o->call != 0);
    struct hello h = {
        .magic = HANDSHAKE_MAGIC,
        .version_min = self.version_min,
        .version_max = self.version_max,
        .process = o->p->process,
        .connection = ++o->p->connection,
        .epoch = self.epoch,
        .node = self.node,
        .dialled = o->known.node,
        .region = c->config.region,
        .zone_bytes = (uint16_t)strlen(c->config.peering->zone),
        .unix_s = self.unix_s,
    };
    struct iovec iov = { frame, 0 };
    int n;

    /* If the node is dialled for a call only, the HELLO says that this node is of no cluster: it
     * offers no place, and takes none from the connection for messages that there may be. */
    if (o->call == 0) {
        memcpy(h.cluster_id, self.cluster_id, sizeof h.cluster_id);
        if (!c->state.copied) /* then it waits, and offers no place */
            memcpy(h.log_id, c->state.log_id, sizeof h.log_id);
    }
    memcpy(h.directory_id, self.directory_id, sizeof h.directory_id);
    memcpy(h.zone, c->config.peering->zone, h.zone_bytes);
    memcpy(h.address, o->p->advertise, sizeof h.address);
    n = handshake_put_hello(frame, sizeof frame, &h);
    assert(n > 0);
    iov.iov_len = (size_t)n;
    /* The first bytes of a connection always find room. */
    if (link_writev(o->link, &iov, 1) != n) {
        out_lost(o, "it takes no HELLO");
        return;
    }
    o->state = OUT_HELLO;
    peer_decoder_reset(&o->decoder, PEER_TYPES_ANSWER);
    link_poll(o->link, UV_READABLE);
}

static void out_secure(struct peer_out *o)
{
    int e = link_handshake(o->link);
    const char *wrong;

    if (e == -EAGAIN)
        return;
    wrong = e < 0 ? link_error(o->link, e) : link_identity(o->link, o->known.node);
    if (wrong == NULL) {
        out_hello(o);
        return;
    }
    out_failed(o, "%s", wrong);
    if (e == 0)
        call_refused(o->p, o); /* it is another, and remains it */
}

static void out_welcomed(struct peer_out *o, const struct peer_frame *f)
{
    struct handshake_self self = peers_self(o->p, o->call != 0);
    struct refusal refusal;
    struct welcome w;
    const char *wrong = handshake_get_welcome(&w, f);

    if (o->call != 0) /* as its HELLO said */
        memset(self.cluster_id, 0, sizeof self.cluster_id);
    if (wrong == NULL && handshake_check_welcome(&self, &o->known, &w, &refusal) < 0)
        wrong = refusal.sentence;
    if (wrong != NULL) {
        out_failed(o, "%s", wrong);
        call_refused(o->p, o);
        return;
    }
    /* It waits: our HELLO has offered it a place, and messages are for when it has begun. */
    if (o->call == 0 && f->epoch == 0) {
        out_lost(o, NULL);
        return;
    }
    if (!o->known.directory_known) {
        memcpy(o->known.directory_id, w.directory_id, sizeof o->known.directory_id);
        o->known.directory_known = true;
    }
    assert(o->state == OUT_HELLO && o->items == 0 && o->rest_n == 0);
    o->state = OUT_UP;
    if (o->call == 0)
        (void)recovery_hears(o->p->c, o->known.node, PEER_WELCOME, f->epoch);
    o->version = w.version;
    o->up_ns = node_now_ns(o->p->c);
    o->stuck_ns = 0;
    o->down_ns = 0;
    o->said[0] = '\0';
    peer_decoder_accept(&o->decoder, PEER_TYPE_SET(PEER_REPLY) | PEER_TYPE_SET(PEER_REFUSE));
    /* Once: whether it was done before a connection was lost is not known. */
    if (o->first != NULL && out_frame_owned(o, o->first, o->first_n) == 0)
        o->first = NULL;
    if (o->call == 0)
        report_info("peer_up", "node %u at %s port %u, protocol version %u", o->known.node, o->host,
                    o->port, w.version);
}

/* A release before 0.9 only names the versions. A node that has seen the upgrade to 0.9 finished
 * has no such peer, and a node without a cluster has nothing to upgrade. */
static const char *refusal_advice(const struct cluster *c, const struct refusal *r)
{
    return r->code == REFUSAL_VERSION && c->log != NULL && !cluster_writes(c, PEER_VERSION_MIN)
               ? "; stop all nodes and start them with the new release"
               : "";
}

static void out_told(struct peer_out *o, const struct peer_message *m)
{
    struct refusal refusal;
    const char *wrong;

    switch (m->frame.type) {
    case PEER_WELCOME:
        out_welcomed(o, &m->frame);
        break;
    case PEER_REPLY:
        call_answered(o->p, o, m->frame.head, m->frame.head_bytes);
        break;
    default:
        wrong = handshake_get_refusal(&refusal, &m->frame);
        out_failed(o, "it refuses: %s%s", wrong != NULL ? wrong : refusal.sentence,
                   wrong == NULL ? refusal_advice(o->p->c, &refusal) : "");
        call_refused(o->p, o);
        break;
    }
}

/* Reads the answers. */
static void out_read(struct peer_out *o)
{
    struct peer_link *link = o->link;
    size_t done = 0;

    while (o->link == link && done < PEER_READ_BYTES) {
        void *to;
        size_t want = peer_decoder_want(&o->decoder, &to);
        ssize_t n;
        int e;

        assert(want > 0);
        n = link_read(link, to, want < ANSWER_BYTES ? want : ANSWER_BYTES);
        if (n == -EAGAIN)
            return;
        if (n <= 0) {
            out_failed(o, "%s", link_error(link, n));
            return;
        }
        done += (size_t)n;
        e = peer_decoder_got(&o->decoder, (size_t)n);
        if (e < 0)
            out_failed(o, "%s", peer_decoder_error(&o->decoder));
        else if (e == 1)
            out_told(o, peer_decoder_message(&o->decoder));
    }
}

static void out_ready(struct peer_link *l, int events)
{
    struct peer_out *o = l->owner;
    socklen_t n = sizeof(int);
    int error = 0;

    assert(o->link == l);
    switch (o->state) {
    case OUT_CONNECTING:
        (void)getsockopt(l->fd, SOL_SOCKET, SO_ERROR, &error, &n);
        if (error != 0) {
            out_failed(o, "%s", strerror(error));
            return;
        }
        o->state = OUT_TLS;
        out_secure(o);
        break;
    case OUT_TLS:
        out_secure(o);
        break;
    case OUT_HELLO:
    case OUT_UP:
        if (events & (UV_READABLE | UV_DISCONNECT))
            out_read(o);
        if (o->link == l && (events & UV_WRITABLE))
            link_poll(l, UV_READABLE); /* the next turn writes */
        break;
    default:
        break;
    }
}

void out_connect(struct peer_out *o, const struct sockaddr *a, socklen_t n)
{
    int fd = socket(a->sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

    assert(o->link == NULL);
    if (fd < 0) {
        out_failed(o, "socket: %s", strerror(errno));
        return;
    }
    if (connect(fd, a, n) < 0 && errno != EINPROGRESS) {
        out_failed(o, "%s", strerror(errno));
        close(fd);
        return;
    }
    o->link = link_new(o->p, fd, false, out_ready, o);
    if (o->link == NULL) {
        out_lost(o, "no memory");
        return;
    }
    o->state = OUT_CONNECTING;
    link_poll(o->link, UV_WRITABLE);
}

/* --- the queue ----------------------------------------------------------------------------------
 */

static struct peer_item *out_room(struct peer_out *o)
{
    if (o->state != OUT_UP || o->items == PEER_QUEUE_MAX)
        return NULL;
    return &o->item[(o->item_head + o->items) % PEER_QUEUE_MAX];
}

/* When answers pause, as they do on a full line, the engine goes back to the last entry that was
 * confirmed. The copies would keep the line full. A connection loses nothing, and a node that has
 * dropped entries rejects the shortened message. Only one with a full disk is always sent them
 * again, because its rejections would make it look healthy. */
struct raft_append_entries out_unsent(const struct peer_out *o, const struct raft_append_entries *a)
{
    const struct peer_heard *heard = guard_heard_of(o->p->c, o->known.node);
    const uint64_t end = a->prev_log_index + a->n_entries;
    struct raft_append_entries rest = *a;

    if (a->n_entries == 0 || a->term != o->sent_term || a->prev_log_index >= o->sent_to ||
        (heard != NULL && heard->capacity == CAPACITY_FULL))
        return rest;
    rest.prev_log_index = end < o->sent_to ? end : o->sent_to;
    rest.prev_log_term = consensus_term(o->p->c, rest.prev_log_index);
    rest.n_entries = (unsigned)(end - rest.prev_log_index);
    assert(rest.prev_log_term >= a->prev_log_term && rest.prev_log_term <= a->term);
    return rest;
}

/* The other region gets its entries from peer_far.c, which keeps them only until the fastest node
 * there is far enough ahead. So a node whose connection is full cannot rely on that. */
bool out_needs_copy(const struct peer_out *o, uint64_t index)
{
    struct peer_entry entry;

    if (!o->member || o->state != OUT_UP || o->written_to >= index)
        return false;
    return !far_is(o) || o->stuck_ns != 0 || far_get(o->p, index, &entry) == -ENOENT;
}

int out_entries(struct peer_out *o, const struct raft_append_entries *a)
{
    struct peer_item *item = out_room(o);

    if (item == NULL)
        return -EAGAIN;
    assert(a->n_entries > 0 && consensus_leads(o->p->c));
    item->term = o->p->c->state.term;
    item->a = *a;
    o->sent_term = a->term;
    o->sent_to = a->prev_log_index + a->n_entries;
    item->bytes = NULL;
    item->n = 0;
    o->items++;
    return 0;
}

int out_frame_owned(struct peer_out *o, uint8_t *frame, size_t n)
{
    /* Entries in bulk would fill the queue, so they leave half of it to other messages. */
    const bool is_bulk = ((const struct peer_header *)(const void *)frame)->type == PEER_FETCHED;
    const size_t bytes_max = is_bulk ? PEER_QUEUE_BYTES_MAX / 2 : PEER_QUEUE_BYTES_MAX;
    struct peer_item *item = out_room(o);

    assert(n >= PEER_HEADER_BYTES && n <= PEER_HEADER_BYTES + PEER_BODY_MAX);
    if (item == NULL || (o->bytes > 0 && o->bytes + n > bytes_max))
        return -EAGAIN;
    item->bytes = frame;
    item->n = (uint32_t)n;
    o->items++;
    o->bytes += n;
    return 0;
}

int out_frame(struct peer_out *o, const void *frame, size_t n)
{
    struct peer_item *item = out_room(o);
    uint8_t *copy;
    int e;

    if (item == NULL)
        return -EAGAIN;
    if (n <= sizeof item->small) {
        memcpy(item->small, frame, n);
        item->bytes = NULL;
        item->n = (uint32_t)n;
        o->items++;
        return 0;
    }
    copy = malloc(n);
    if (copy == NULL)
        return -EAGAIN;
    memcpy(copy, frame, n);
    e = out_frame_owned(o, copy, n);
    if (e < 0)
        free(copy);
    return e;
}

/* --- writing ------------------------------------------------------------------------------------
 */

/* The part of the frames in iov that still has to be sent, after `sent` bytes. */
static int out_keep(struct peer_out *o, const struct iovec *iov, unsigned iovs, size_t sent)
{
    size_t total = 0;

    for (unsigned i = 0; i < iovs; i++)
        total += iov[i].iov_len;
    assert(sent <= total);
    if (sent == total)
        return 0;
    assert(o->rest_n == 0);
    if (o->rest_cap < total - sent) {
        free(o->rest);
        o->rest_cap = total - sent;
        o->rest = malloc(o->rest_cap);
        if (o->rest == NULL) {
            o->rest_cap = 0;
            out_lost(o, "no memory");
            return -EAGAIN;
        }
    }
    for (unsigned i = 0; i < iovs; i++) {
        size_t skip = sent < iov[i].iov_len ? sent : iov[i].iov_len;

        memcpy(o->rest + o->rest_n, (const uint8_t *)iov[i].iov_base + skip, iov[i].iov_len - skip);
        o->rest_n += iov[i].iov_len - skip;
        sent -= skip;
    }
    return -EAGAIN;
}

/* Returns the bytes written, or -EAGAIN: no more now. The frames are this function's to finish. */
static ssize_t out_write(struct peer_out *o, const struct iovec *iov, unsigned iovs)
{
    ssize_t n = link_writev(o->link, iov, (int)iovs);

    if (n < 0 && n != -EAGAIN) {
        out_failed(o, "%s", link_error(o->link, n));
        return -EAGAIN;
    }
    if (n > 0)
        o->stuck_ns = 0;
    if (out_keep(o, iov, iovs, n > 0 ? (size_t)n : 0) < 0)
        return -EAGAIN;
    return n;
}

static ssize_t out_write_rest(struct peer_out *o)
{
    struct iovec iov = { o->rest + o->rest_at, o->rest_n - o->rest_at };
    ssize_t n = link_writev(o->link, &iov, 1);

    if (n < 0) {
        if (n != -EAGAIN)
            out_failed(o, "%s", link_error(o->link, n));
        return -EAGAIN;
    }
    o->stuck_ns = 0;
    o->rest_at += (size_t)n;
    if (o->rest_at < o->rest_n)
        return -EAGAIN;
    o->rest_at = o->rest_n = 0;
    return n;
}

static ssize_t out_write_frames(struct peer_out *o)
{
    struct iovec iov[FRAMES_MAX] = { { NULL, 0 } };
    unsigned n = 0;
    size_t bytes = 0;
    ssize_t e;

    while (n < FRAMES_MAX && n < o->items && bytes < PEER_FRAME_BYTES) {
        struct peer_item *item = &o->item[(o->item_head + n) % PEER_QUEUE_MAX];

        if (item->n == 0)
            break;
        iov[n++] = (struct iovec){ item->bytes != NULL ? item->bytes : item->small, item->n };
        bytes += item->n;
    }
    assert(n > 0);
    e = out_write(o, iov, n);
    if (o->state == OUT_UP) {
        for (; n > 0; n--)
            out_pop(o);
    }
    return e;
}

/* For records from the disk: an old copy of a segment may contain good records that were replaced
 * since. */
static bool is_of_another_term(const struct cluster *c, const struct log_record *r)
{
    const uint64_t term = consensus_term(c, r->index);

    assert(r->index > 0);
    return term != 0 && term != r->term;
}

/* Collects the entries of the first item that go into one frame: as many as fit if they are in
 * memory or in the readback, but only one that this thread reads, because the next read overwrites
 * it. Returns how many, 0 while the first is being read or compressed, -EILSEQ if the first is
 * damaged, or another error, which is final. */
static int out_gather(struct peer_out *o, struct peer_entry entry[PEER_ENTRIES_MAX])
{
    struct cluster *c = o->p->c;
    const struct raft_append_entries *a = &out_first(o)->a;
    /* The key is in the log's first entries, and a node that has been connected for a second has
     * applied them. If it has not, it ends the connection, and everything is sent again. */
    const bool knows_key = node_now_ns(c) >= o->up_ns + NS_PER_S;
    size_t bytes = 0;
    unsigned n = 0;
    bool kept = true;

    o->p->compressor.hash_key = c->have_genesis && knows_key ? c->genesis_hash_key : NULL;
    while (kept && n < a->n_entries && n < PEER_ENTRIES_MAX && bytes < PEER_FRAME_BYTES) {
        uint64_t index = a->prev_log_index + 1 + n;
        int e = far_is(o) && knows_key ? far_get(o->p, index, &entry[n]) : -ENOENT;

        if (e == -EINPROGRESS)
            break;
        if (e == 0) {
            bytes += entry[n++].record->payload_bytes;
            continue;
        }
        e = entry_cache_get(c, index, &entry[n]);
        if (e < 0 && !entry_in_memory(c, index))
            e = readback_get(c, index, &entry[n]);
        kept = e == 0 || entry_in_memory(c, index);
        if (e == -EINPROGRESS || (!kept && n > 0))
            break;
        if (e < 0)
            e = entry_get(c, index, &entry[n]);
        if (e == 0 && is_of_another_term(c, entry[n].record))
            e = -EILSEQ;
        if (e == -EILSEQ)
            return n > 0 ? (int)n : e;
        if (e < 0)
            return cluster_fail(c, e, "log: index %" PRIu64 " cannot be read for node %u: %s",
                                index, o->known.node, strerror(-e));
        /* A compressed payload overwrites an older one, so a frame has no more than are kept at
         * once. */
        if (far_is(o))
            peer_compress(&o->p->compressor, &entry[n], knows_key);
        bytes += entry[n++].record->payload_bytes;
    }
    return (int)n;
}
static_assert(PEER_ENTRIES_MAX <= COMPRESS_KEPT, "the entries of one frame are kept");

static ssize_t out_write_entries(struct peer_out *o)
{
    alignas(8) uint8_t head[PEER_APPEND_BUF(PEER_ENTRIES_MAX)];
    struct peer_entry entry[PEER_ENTRIES_MAX];
    struct iovec iov[PEER_ENTRIES_MAX + 1];
    struct peer_item *item = out_first(o);
    struct raft_append_entries a = item->a;
    uint64_t last_term;
    ssize_t written;
    int n, iovs;

    /* While the message waited, its entries may have left the log: they are cut if this node no
     * longer leads in that term, or are removed from the log's beginning. To the engine, the
     * message is then lost. */
    if (item->term != o->p->c->state.term || !consensus_leads(o->p->c) ||
        a.prev_log_index < o->p->c->config.log.base.index) {
        out_pop(o);
        return 0;
    }
    n = out_gather(o, entry);
    if (n == -EILSEQ) { /* until it is mended, it gets nothing from here on */
        cluster_want_scrub(o->p->c, a.prev_log_index + 1);
        out_failed(o, "entry %llu is damaged here, and cannot be sent", a.prev_log_index + 1);
        return -EAGAIN;
    }
    if (n <= 0)
        return n < 0 ? o->p->final = n : -EINPROGRESS;
    a.n_entries = peer_entries_fit(entry, (unsigned)n);
    assert(a.n_entries > 0 && a.n_entries <= item->a.n_entries);
    last_term = entry[a.n_entries - 1].record->term;
    iovs = peer_encode_append_entries(head, sizeof head, a.term >> CLUSTER_EPOCH_SHIFT, &a, entry,
                                      iov, PEER_ENTRIES_MAX + 1);
    if (iovs < 0)
        return o->p->final = cluster_fail(o->p->c, iovs, "entry %llu cannot be sent: %s",
                                          a.prev_log_index + 1, strerror(-iovs));
    written = out_write(o, iov, (unsigned)iovs);
    if (o->state != OUT_UP)
        return written;
    item->a.prev_log_index += a.n_entries;
    o->written_to = item->a.prev_log_index;
    item->a.prev_log_term = last_term;
    item->a.n_entries -= a.n_entries;
    if (item->a.n_entries == 0)
        out_pop(o);
    return written;
}

static int out_flush(struct peer_out *o, uint64_t now_ns)
{
    uint64_t until_ns = 0;
    size_t done = 0;
    ssize_t n = 0;
    int work = 0;

    while (o->state == OUT_UP && done < TURN_BYTES && (o->rest_n > 0 || o->items > 0)) {
        n = o->rest_n > 0          ? out_write_rest(o)
            : out_first(o)->n == 0 ? out_write_entries(o)
                                   : out_write_frames(o);

        if (o->p->final < 0)
            return o->p->final;
        if (n < 0)
            break;
        done += (size_t)n;
        work = 1;
        until_ns = until_ns ?: node_now_ns(o->p->c) + TURN_NS;
        if (o->items > 0 && node_now_ns(o->p->c) >= until_ns)
            break;
    }
    if (o->state != OUT_UP)
        return work;
    if (o->rest_n == 0 && (o->items == 0 || n == -EINPROGRESS)) {
        o->stuck_ns = 0;
        link_poll(o->link, UV_READABLE);
    } else {
        if (o->stuck_ns == 0)
            o->stuck_ns = now_ns;
        link_poll(o->link, UV_READABLE | UV_WRITABLE);
    }
    return work;
}

/* Tells the other node our epoch if there is nothing else to send. A fenced node may know only
 * members that have nothing else to send to it. */
static void out_ping(struct peer_out *o, uint64_t now_ns)
{
    const uint64_t epoch = o->p->c->state.term >> CLUSTER_EPOCH_SHIFT;
    alignas(8) uint8_t frame[PEER_HEADER_BYTES];
    ssize_t n;

    if (o->state != OUT_UP || o->call != 0 || now_ns < o->ping_ns)
        return;
    o->ping_ns = now_ns + PEER_PING_MS * NS_PER_MS;
    if (epoch == 0 || o->items > 0)
        return;
    n = peer_encode_ping(frame, sizeof frame, epoch);
    assert(n > 0);
    (void)out_frame(o, frame, (size_t)n); /* without memory the next one says it */
}

int out_turn(struct peer_out *o, uint64_t now_ns)
{
    const uint64_t patience_ns = o->p->c->config.peering->user_timeout_ms * NS_PER_MS;

    if (o->state == OUT_IDLE && now_ns >= o->dial_ns) {
        o->down_ns = o->down_ns ?: now_ns;
        out_dial(o, now_ns);
        return 1;
    }
    if (o->state == OUT_RESOLVING && now_ns >= o->deadline_ns) {
        out_connect_found(o);
        return 1;
    }
    if (o->state != OUT_IDLE && o->state != OUT_UP && now_ns >= o->deadline_ns) {
        out_lost(o, o->state == OUT_HELLO ? "no answer to the HELLO" : "no connection in time");
        return 1;
    }
    if (o->state == OUT_UP && o->stuck_ns != 0 && now_ns >= o->stuck_ns + patience_ns) {
        out_lost(o, "it reads nothing");
        return 1;
    }
    if (o->state == OUT_UP && link_expired(o->link, o->p->c)) {
        out_lost(o, "its certificate has expired");
        return 1;
    }
    out_ping(o, now_ns);
    return out_flush(o, now_ns);
}

uint64_t out_deadline_ns(const struct peer_out *o)
{
    if (o->state == OUT_IDLE)
        return o->dial_ns;
    if (o->state != OUT_UP)
        return o->deadline_ns;
    if (o->stuck_ns != 0)
        return o->stuck_ns + o->p->c->config.peering->user_timeout_ms * NS_PER_MS;
    return o->call == 0 ? o->ping_ns : UINT64_MAX;
}
