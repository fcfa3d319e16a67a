/*
 * reader.c - see reader.h.
 */
#include "serve/subscribe/reader.h"

#include <arpa/inet.h>
#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <netinet/in.h>
#include <pb_decode.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/protobuf/wire.h"
#include "config/config.h"
#include "net/frame.h"
#include "net/keep_alive.h"
#include "pattern/pattern.h"
#include "serve/output.h"
#include "serve/subscribe/member_stream.h"
#include "trades/load_search.h"
#include "trades/row_search.h"

#define FRAME_BODY_MAX (256u * 1024)
#define HEAD_ROOM      16u  /* a frame's head is written last, before its body */
#define ACK_MAX        128u /* the frame of an Ack */

static_assert(FRAME_BODY_MAX >= SUBSCRIPTION_ROOM_MIN, "the largest event fits into a frame");
static_assert(PATTERN_BYTES_MAX + 1 == sizeof((sluice_v1_Subscribe *)0)->pattern, "wire.options");

/* A producer's question about trades, rows or loads, which a task answers on its own thread. */
struct search_task {
    struct task task;
    struct trade_search trades;
    bool is_of_rows, is_of_loads;
    struct row_search rows;
    struct load_search loads;
    const struct config *local_config; /* NULL unless the client is on this machine */
};

struct reader {
    int fd;
    struct tls *tls;              /* NULL: none */
    sluice_v1_Subscribe *request; /* NULL: the subscription is open, or will never be opened */
    sluice_v1_Error refusal;      /* of a request that is beyond a limit; code 0: it is not */
    struct subscription *subscription;
    struct search_task *search; /* takes the place of the subscription, or is NULL */
    bool has_searched;
    struct roster *roster;
    struct member_stream *member; /* takes the place of the subscription, or is NULL */
    bool is_stopped;              /* the node stops */
    struct holds *holds;
    struct hold *hold;   /* of a subscription with a name */
    uint64_t watch_ns;   /* when watch_holder() looks next */
    uint8_t in[ACK_MAX]; /* a part of an Ack */
    size_t in_bytes;
    bool made_heartbeat; /* in the last turn */
    bool closing;        /* no new frames are made */
    bool broken;         /* nothing can be sent any more */
    struct identity who;
    size_t out_at, out_bytes;
    uint8_t out[HEAD_ROOM + FRAME_BODY_MAX];
    struct output output;
};

/* Tells `sluice send --replace` where the admin socket is. That grants no access to it. */
static void socket_name(const struct config *config, struct rows_known *known)
{
    char path[CONFIG_PATH_BYTES], absolute[PATH_MAX];

    config_admin_socket(config, path);
    if (realpath(path, absolute) != NULL && strlen(absolute) < sizeof known->admin_socket)
        strcpy(known->admin_socket, absolute);
}

static void search_run(struct task *t)
{
    struct search_task *s = (struct search_task *)t;

    if (s->is_of_loads)
        load_search_answer(&s->loads, &s->trades);
    else if (s->is_of_rows)
        row_search_answer(&s->rows, &s->trades);
    else
        trade_search_answer(&s->trades);
    if (s->rows.question.kind == ROWS_COUNT && s->local_config != NULL)
        socket_name(s->local_config, &s->rows.known);
}

static void search_free(struct task *t) { free(t); }

/* Returns the task for a question, or NULL if the question is malformed or there is no memory. */
static struct search_task *search_make(const sluice_v1_TradesQuestion *q)
{
    struct search_task *s = calloc(1, sizeof *s);

    if (s == NULL)
        return NULL;
    s->is_of_rows = q->rows.size > 0 && !q->is_of_loads;
    s->is_of_loads = q->is_of_loads;
    if (s->is_of_loads  ? !load_search_read(&s->loads, q)
        : s->is_of_rows ? !row_search_read(&s->rows, q)
                        : !trade_search_read(&s->trades, q)) {
        free(s);
        return NULL;
    }
    s->task = (struct task){ .run = search_run, .free = search_free };
    s->trades.on_cold = task_goes_cold;
    s->trades.cold_arg = &s->task;
    return s;
}

/* Refuses a pattern or a name that decoding would reject without a reason, or would cut at a NUL.
 * Returns 0 or an ErrorCode. */
static unsigned check_texts(struct wire body, sluice_v1_Error *ret_error)
{
    const struct wire pattern = wire_find(body, sluice_v1_Subscribe_pattern_tag);
    const struct wire name = wire_find(body, sluice_v1_Subscribe_name_tag);
    const unsigned code = sluice_v1_ErrorCode_ERROR_SUBSCRIPTION;

    if (wire_left(&pattern) > PATTERN_BYTES_MAX)
        return subscription_fail(ret_error, code,
                                 "a pattern has at most %u bytes, and this one %zu",
                                 PATTERN_BYTES_MAX, wire_left(&pattern));
    if (memchr(pattern.at, '\0', wire_left(&pattern)) != NULL)
        return subscription_fail(ret_error, code, "a pattern is JSON, which has no NUL");
    if (wire_left(&name) > POSITIONS_NAME_MAX || memchr(name.at, '\0', wire_left(&name)) != NULL)
        return subscription_fail(ret_error, code,
                                 "a name has 1 to 64 letters, digits, '.', '_' and '-'");
    return 0;
}

int reader_open(struct reader **ret, int fd, struct tls *tls, const struct identity *who,
                const uint8_t *body, uint32_t body_bytes, struct holds *holds,
                struct roster *roster)
{
    pb_istream_t in = pb_istream_from_buffer(body, body_bytes);
    struct reader *r = calloc(1, sizeof *r);

    if (r == NULL)
        return -ENOMEM;
    r->request = calloc(1, sizeof *r->request);
    if (r->request == NULL) {
        free(r);
        return -ENOMEM;
    }
    r->fd = fd;
    r->tls = tls;
    r->who = *who;
    r->holds = holds;
    r->roster = roster;
    const bool is_good = check_texts(wire_init(body, body_bytes), &r->refusal) == 0 &&
                         pb_decode(&in, sluice_v1_Subscribe_fields, r->request);

    if (!is_good || r->request->has_known) {
        r->search = is_good ? search_make(&r->request->known) : NULL;
        free(r->request);
        r->request = NULL;
    }
    *ret = r;
    return 0;
}

void reader_search_in(struct reader *r, struct tasks *tasks, const struct readers_config *c)
{
    if (r->search != NULL) {
        r->search->task.all = tasks;
        r->search->loads.may_read = (r->who.roles & ROLE_READER) != 0;
        r->search->local_config = r->who.is_local ? c->node_config : NULL;
        r->search->trades.node = (struct trade_node){ .parts = c->parts,
                                                      .cluster = c->cluster,
                                                      .store = c->store,
                                                      .stop = &r->search->task.stop,
                                                      .is_durable = c->trade_is_durable,
                                                      .arg = c->type_names_arg };
    }
}

void reader_give_back(struct reader *r)
{
    if (r->search != NULL)
        task_leave(&r->search->task);
    hold_release(r->hold);
    member_stream_close(r->member, r->is_stopped || (r->closing && !r->broken));
    subscription_close(r->subscription);
    free(r->request);
    free(r);
}

void reader_close(struct reader *r)
{
    tls_free(r->tls);
    close(r->fd);
    reader_give_back(r);
}

static bool has_output(const struct reader *r)
{
    return r->out_at < r->out_bytes || output_waits(&r->output, r->tls);
}

static bool has_name(const struct reader *r) { return r->hold != NULL || r->member != NULL; }

static void put_error(struct reader *r, sluice_v1_Error *error)
{
    ssize_t n;

    error->closing = true;
    n = frame_put_error(r->out, sizeof r->out, error);
    assert(n > 0 && r->out_at == r->out_bytes);
    r->out_at = 0;
    r->out_bytes = (size_t)n;
    r->closing = true;
}

static void put_code(struct reader *r, sluice_v1_ErrorCode code, const char *sentence)
{
    sluice_v1_Error error = sluice_v1_Error_init_zero;

    error.code = code;
    snprintf(error.message, sizeof error.message, "%s", sentence);
    put_error(r, &error);
}

/* "127.0.0.1:5000". A program's owner can find it by that. */
static void name_address(int fd, char ret[INET6_ADDRSTRLEN + 8])
{
    struct sockaddr_in6 peer = { .sin6_family = AF_UNSPEC };
    char host[INET6_ADDRSTRLEN] = "?";
    socklen_t bytes = sizeof peer;
    const void *ip = &peer.sin6_addr;
    bool v4;

    if (getpeername(fd, (struct sockaddr *)&peer, &bytes) < 0)
        peer.sin6_family = AF_UNSPEC;
    v4 = peer.sin6_family == AF_INET6 && IN6_IS_ADDR_V4MAPPED(&peer.sin6_addr);
    if (peer.sin6_family == AF_INET)
        ip = &((const struct sockaddr_in *)(const void *)&peer)->sin_addr;
    else if (v4)
        ip = peer.sin6_addr.s6_addr + 12;
    if (peer.sin6_family != AF_UNSPEC)
        (void)inet_ntop(v4 ? AF_INET : peer.sin6_family, ip, host, sizeof host);
    snprintf(ret, INET6_ADDRSTRLEN + 8, strchr(host, ':') != NULL ? "[%s]:%u" : "%s:%u", host,
             ntohs(peer.sin6_port)); /* the port is at the same place in both */
}

static void ask_for_name(struct reader *r, const struct record_source *log)
{
    char address[INET6_ADDRSTRLEN + 8];
    struct ingestion_id begin;

    keep_alive_watch(r->fd);
    name_address(r->fd, address);
    subscription_begun(r->subscription, &begin);
    r->hold = hold_ask(r->holds, r->request, address, &begin, log->history(log->arg));
    if (r->hold == NULL)
        put_code(r, sluice_v1_ErrorCode_ERROR_NOT_READY, "no memory for the subscription");
}

/* Ends the subscription with its error. If the program has missed events, the name's position moves
 * past them, so the program continues there when it subscribes again, also after a restart. */
static void put_fault(struct reader *r, const struct record_source *log, sluice_v1_Error *error)
{
    struct ingestion_id at;

    if (r->hold != NULL && subscription_skips(r->subscription, &at))
        hold_move(r->hold, &at, log->history(log->arg));
    if (r->hold != NULL)
        hold_note_told(r->hold, subscription_told_epoch(r->subscription));
    put_error(r, error);
}

/* Returns false if the name's position is not known yet, or if the subscription is refused. */
static bool begin_named(struct reader *r, const struct record_source *log)
{
    struct subscription_name name;
    sluice_v1_Error error;
    enum hold_state state;

    if (r->hold == NULL)
        ask_for_name(r, log);
    state = r->hold != NULL ? hold_look(r->hold, &name, &error) : HOLD_ASKED;
    if (state == HOLD_REFUSED)
        put_error(r, &error);
    if (state != HOLD_HELD)
        return false;
    if (subscription_resume(r->subscription, log, &name, &error) != 0) {
        put_fault(r, log, &error);
        return false;
    }
    hold_note_told(r->hold, subscription_told_epoch(r->subscription));
    return true;
}

/* Returns false if it is not open yet, or if it is refused, with an error for the client. */
static bool open_subscription(struct reader *r, const struct record_source *log)
{
    sluice_v1_Error error;

    if (r->refusal.code != 0) {
        put_error(r, &r->refusal);
        return false;
    }
    if (r->request == NULL) {
        put_code(r, sluice_v1_ErrorCode_ERROR_MALFORMED_FRAME, "this is not a Subscribe");
        return false;
    }
    if (r->subscription == NULL &&
        subscription_open(&r->subscription, log, r->request, &error) != 0) {
        put_error(r, &error);
        return false;
    }
    if (r->request->name[0] != '\0' && !begin_named(r, log))
        return false;
    free(r->request);
    r->request = NULL;
    return true;
}

/* Has another program, or an operator, taken the name? */
static bool has_lost_name(struct reader *r)
{
    struct subscription_name name;
    sluice_v1_Error error;

    if (r->hold == NULL || hold_state(r->hold) != HOLD_REFUSED)
        return false;
    (void)hold_look(r->hold, &name, &error);
    put_error(r, &error);
    return true;
}

/* The name moves to the end, past the events that the program does not want. */
static void close_if_over(struct reader *r, const struct record_source *log)
{
    const uint64_t history = log->history(log->arg);
    struct ingestion_id end;

    if (!subscription_is_over(r->subscription))
        return;
    if (r->hold != NULL && subscription_end(r->subscription, log, &end))
        hold_move(r->hold, &end, history);
    r->closing = true;
}

/* A frame's head goes right in front of its body. */
static void put_head(struct reader *r, size_t bytes)
{
    const ssize_t head = frame_put_events_head(NULL, 0, (uint32_t)bytes);

    assert(head > 0 && (size_t)head <= HEAD_ROOM);
    r->out_at = HEAD_ROOM - (size_t)head;
    (void)frame_put_events_head(r->out + r->out_at, (size_t)head, (uint32_t)bytes);
    r->out_bytes = HEAD_ROOM + bytes;
}

static bool search_is_due(const struct reader *r)
{
    return r->has_searched ? !task_runs(&r->search->task) : task_may_start(&r->search->task);
}

/* Starts the search, or answers when it has ended. */
static void search_work(struct reader *r, const struct record_source *log)
{
    struct trade_search *s = &r->search->trades;
    const struct row_search *rows = r->search->is_of_rows ? &r->search->rows : NULL;
    const struct load_search *loads = r->search->is_of_loads ? &r->search->loads : NULL;
    const void *known = loads != NULL  ? loads->encoded
                        : rows != NULL ? (const void *)&rows->known
                                       : &s->known;
    const size_t bytes =
        loads != NULL  ? loads->bytes
        : rows != NULL ? rows_known_bytes(&rows->question)
                       : offsetof(struct trades_known, verdict) + s->n * sizeof *s->known.verdict;
    uint8_t *const body = r->out + HEAD_ROOM;

    if (!r->has_searched) {
        s->node.log = log;
        r->has_searched = true;
        if (task_start(&r->search->task) < 0)
            s->query.result = -EAGAIN;
    } else if (s->query.result < 0) {
        sluice_v1_Error error = { .code = sluice_v1_ErrorCode_ERROR_NOT_READY,
                                  .kind = s->query.fault };

        snprintf(error.message, sizeof error.message, "%.*s", (int)sizeof error.message - 1,
                 s->query.error[0] != '\0' ? s->query.error : strerror(-s->query.result));
        put_error(r, &error);
    } else {
        uint8_t *to = wire_put_number(body, sluice_v1_Events_end_tag, 1);

        *to++ = sluice_v1_Events_known_tag << 3 | WIRE_LENGTH;
        to = mempcpy(wire_put_varint(to, bytes), known, bytes);
        put_head(r, (size_t)(to - body));
        r->closing = true;
    }
}

static void put_heartbeat(struct reader *r, const struct record_source *log, uint64_t now_ns)
{
    put_head(r, subscription_heartbeat(r->subscription, log, now_ns, r->out + HEAD_ROOM,
                                       FRAME_BODY_MAX));
}

/* Sends heartbeats until a leader grants the name, so that the reader can judge this node. */
static void wait_for_name(struct reader *r, const struct record_source *log, uint64_t now_ns)
{
    assert(r->hold != NULL);
    subscription_start_heartbeats(r->subscription, now_ns);
    if (subscription_heartbeat_is_due(r->subscription, now_ns))
        put_heartbeat(r, log, now_ns);
}

static void join_group(struct reader *r, const struct record_source *log, uint64_t now_ns)
{
    char address[INET6_ADDRSTRLEN + 8];
    sluice_v1_Error error;

    keep_alive_watch(r->fd);
    name_address(r->fd, address);
    if (member_stream_open(&r->member, r->roster, log, r->request, address, now_ns, &error) != 0)
        put_error(r, &error);
    free(r->request);
    r->request = NULL;
}

static void make_member_frame(struct reader *r, const struct record_source *log, uint64_t now_ns)
{
    sluice_v1_Error error;
    size_t bytes;

    if (member_stream_fill(r->member, log, now_ns, r->out + HEAD_ROOM, FRAME_BODY_MAX, &bytes,
                           &error) != 0)
        put_error(r, &error);
    else if (bytes > 0)
        put_head(r, bytes);
}

static void make_frame(struct reader *r, const struct record_source *log, uint64_t now_ns)
{
    sluice_v1_Error error;
    size_t bytes;

    if (r->search != NULL) {
        if (search_is_due(r))
            search_work(r, log);
        return;
    }
    if (r->request != NULL && r->request->has_group) {
        join_group(r, log, now_ns);
        return;
    }
    if (r->member != NULL) {
        make_member_frame(r, log, now_ns);
        return;
    }
    if ((r->subscription == NULL || r->request != NULL) && !open_subscription(r, log)) {
        if (!r->closing)
            wait_for_name(r, log, now_ns);
        return;
    }
    if (has_lost_name(r))
        return;
    /* Heartbeats take at most every other turn, so events still flow if turns are seconds apart. */
    r->made_heartbeat =
        !r->made_heartbeat && subscription_heartbeat_is_due(r->subscription, now_ns);
    if (r->made_heartbeat) {
        put_heartbeat(r, log, now_ns);
        return;
    }
    if (!subscription_is_due(r->subscription, log, now_ns))
        return;
    if (subscription_fill(r->subscription, log, now_ns, r->out + HEAD_ROOM, FRAME_BODY_MAX, &bytes,
                          &error) != 0) {
        put_fault(r, log, &error);
        return;
    }
    if (bytes == 0)
        return;
    put_head(r, bytes);
    close_if_over(r, log);
}

static void send_some(struct reader *r)
{
    if (!r->broken)
        r->broken = output_send(&r->output, r->fd, r->tls, r->out, &r->out_at, r->out_bytes) < 0;
}

/* Takes an Ack. One for a place that another connection has given, or that a failover has taken
 * back, changes nothing. Returns false for any other frame. */
static bool take_ack(struct reader *r, const struct record_source *log, const struct frame *f,
                     uint64_t now_ns)
{
    struct ingestion_id at;
    sluice_v1_Ack ack;

    if (f->kind != CLIENT_ACK || frame_get_ack(&ack, f) < 0)
        return false;
    if (r->member != NULL)
        return member_stream_ack(r->member, log, &ack, now_ns);
    if (ingestion_id_parse(&at, ack.position) < 0)
        return false;
    if (!subscription_ack(r->subscription, log, &at))
        return true;
    hold_move(r->hold, &at, log->history(log->arg));
    close_if_over(r, log);
    return true;
}

/* Takes Acks, in pieces of any size. */
static bool take_bytes(struct reader *r, const struct record_source *log, const uint8_t *from,
                       size_t n, uint64_t now_ns)
{
    struct frame f;
    int e = -EAGAIN;

    if (!has_name(r) || r->request != NULL)
        return n == 0;
    while (n > 0) {
        size_t room = sizeof r->in - r->in_bytes, piece = n < room ? n : room, at = 0;

        memcpy(r->in + r->in_bytes, from, piece);
        r->in_bytes += piece;
        from += piece;
        n -= piece;
        while ((e = frame_parse_client(&f, r->in + at, r->in_bytes - at,
                                       ACK_MAX - FRAME_LENGTH_BYTES_MAX)) == 0) {
            if (!take_ack(r, log, &f, now_ns))
                return false;
            at += f.frame_bytes;
        }
        if (e != -EAGAIN)
            return false;
        memmove(r->in, r->in + at, r->in_bytes - at);
        r->in_bytes -= at;
    }
    return true;
}

/* Takes the client's input. A client with a name acknowledges. All others only close the
 * connection. */
static void take_input(struct reader *r, const struct record_source *log, uint64_t now_ns)
{
    uint8_t buf[1024];
    ssize_t n = recv(r->fd, buf, sizeof buf, MSG_DONTWAIT);
    bool good = true;

    if (n < 0) {
        r->broken |= errno != EAGAIN && errno != EINTR;
        return;
    }
    if (n == 0 || r->closing) {
        r->broken |= n == 0;
        return;
    }
    if (r->tls == NULL) {
        good = take_bytes(r, log, buf, (size_t)n, now_ns);
    } else { /* or a close_notify, or the renewal of a key */
        (void)tls_feed(r->tls, buf, (size_t)n);
        while (good && (n = tls_read(r->tls, buf, sizeof buf)) > 0)
            good = take_bytes(r, log, buf, (size_t)n, now_ns);
        r->broken |= n <= 0 && n != -EAGAIN;
    }
    if (!good && !has_output(r))
        put_code(r, sluice_v1_ErrorCode_ERROR_MALFORMED_FRAME,
                 !has_name(r) ? "a client that has subscribed sends nothing more"
                              : "this is no Ack with a position");
    else
        r->broken |= !good;
}

/* Before each frame: has the client's permission ended? */
static void look(struct reader *r, struct auth_view *auth)
{
    const uint64_t unix_ns = clock_unix_ns();

    if (auth != NULL)
        auth_renew(auth);
    if ((int64_t)(unix_ns / NS_PER_S) >= r->who.until_s ||
        !auth_holds(auth, &r->who, ROLE_READER) || (r->tls != NULL && tls_peer_withdrawn(r->tls)))
        put_code(r, sluice_v1_ErrorCode_ERROR_TOKEN_EXPIRED, AUTH_ENDED);
    else if (r->tls != NULL && tls_peer_expired(r->tls, unix_ns))
        put_code(r, sluice_v1_ErrorCode_ERROR_NOT_PERMITTED, "the certificate has expired");
}

/* Ends the connection of a named reader whose machine has gone, which frees the name. The kernel
 * alone would retransmit for a quarter of an hour. */
static void watch_holder(struct reader *r, uint64_t now_ns)
{
    struct tcp_info info = { 0 };
    socklen_t bytes = sizeof info;

    if (!has_name(r) || now_ns < r->watch_ns)
        return;
    r->watch_ns = now_ns + NS_PER_S / 2;
    (void)getsockopt(r->fd, IPPROTO_TCP, TCP_INFO, &info, &bytes);
    r->broken |= keep_alive_has_gone(&info);
}

/* Ends the connection of a reader that has lost its name while its socket is full. An error would
 * wait behind the backlog, which the program would process beside the new holder. */
static void drop_if_replaced(struct reader *r, uint64_t now_ns)
{
    if (r->member != NULL && has_output(r) && member_stream_has_ended(r->member, now_ns))
        r->broken = true;
    if (r->hold != NULL && !r->closing && has_output(r) && hold_state(r->hold) == HOLD_REFUSED)
        r->broken = true;
}

void reader_stop(struct reader *r)
{
    r->is_stopped = true;
    if (r->broken || r->closing || has_output(r))
        return;
    put_code(r, sluice_v1_ErrorCode_ERROR_STOPPING, "the server is stopping");
    send_some(r);
}

bool reader_work(struct reader *r, const struct record_source *log, struct auth_view *auth,
                 uint64_t now_ns)
{
    take_input(r, log, now_ns);
    watch_holder(r, now_ns);
    drop_if_replaced(r, now_ns);
    if (!r->broken && !r->closing && !has_output(r) &&
        (r->request != NULL || r->subscription != NULL || r->member != NULL))
        look(r, auth);
    if (!r->broken && !r->closing && !has_output(r))
        make_frame(r, log, now_ns);
    send_some(r);
    if (r->closing && !r->broken && !has_output(r)) {
        if (r->tls != NULL && tls_close_notify(r->tls) == 0)
            send_some(r);
        /* With an Ack unread, a close alone would reset the connection instead of ending it. */
        if (has_name(r))
            (void)shutdown(r->fd, SHUT_WR);
        return false;
    }
    return !r->broken;
}

bool reader_is_due(const struct reader *r, const struct record_source *log, uint64_t now_ns)
{
    if (has_output(r))
        return false;
    if (r->search != NULL)
        return search_is_due(r);
    if (r->member != NULL)
        return member_stream_is_due(r->member, log, now_ns);
    if (r->hold != NULL && hold_state(r->hold) != HOLD_HELD)
        return hold_state(r->hold) == HOLD_REFUSED ||
               subscription_heartbeat_is_due(r->subscription, now_ns);
    return r->subscription == NULL || r->request != NULL ||
           subscription_heartbeat_is_due(r->subscription, now_ns) ||
           subscription_is_due(r->subscription, log, now_ns);
}

int reader_fd(const struct reader *r) { return r->fd; }
short reader_events(const struct reader *r) { return has_output(r) ? POLLIN | POLLOUT : POLLIN; }
