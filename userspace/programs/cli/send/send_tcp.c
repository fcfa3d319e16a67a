/*
 * send_tcp.c - `sluice send` over TCP: passes batches to libsluice, and counts receipts, or writes
 * them to a file.
 *
 * Thread:  batches come from the caller's, receipts on the client's; totals are under a mutex.
 * Memory:  a copy of each batch in flight.
 */
#include "cli/send/send.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/private_file.h"
#include "cli/print/print_event.h"
#include "cli/send/send_load.h"
#include "cli/send/send_tcp.h"
#include "client/feed_report.h"
#include "client/format.h"
#include "proto/wire.pb.h"
#include "trades/trade_check.h"

#define SEND_WAIT_MS      100  /* how often a blocked sender checks whether to give up */
#define FINISH_S_MAX      10   /* after an interrupt, */
#define FINISH_SILENCE_MS 3000 /* of a server that says nothing */
#define SEARCH_S_MAX      60   /* that a node may need to find its bucket silent */
#define UNREADABLE        "a pack of their time is frozen, missing or damaged"

/* --- on the client's thread ----------------------------------------------------------------- */

/* Was the event stored, but not confirmed by the other region? */
static bool is_stored_only(const struct sluice_outcome *o)
{
    return o->reason == sluice_v1_Reason_REGION_UNREACHABLE && o->index > 0;
}

static uint32_t reason_of(const struct pending *p, size_t i, const struct sluice_outcome *o)
{
    return p->keeps_old_ids && (!p->checked || p->checked->event[i].known.likeness == TRADE_NEW) &&
                   o->reason == sluice_v1_Reason_ID_CONFLICT
               ? sluice_v1_Reason_DUPLICATE
               : o->reason;
}

/* Writes `id index slot reason`, a line for each event. Flushed, so that it survives a kill of this
 * process. */
static void receipts_write(struct send_tcp *t, const struct pending *p,
                           const struct sluice_receipt *r)
{
    for (size_t i = 0, at = 0; i < p->n; at += p->bytes[i++]) {
        const struct wire id =
            wire_find(wire_init(p->events + at, p->bytes[i]), sluice_v1_Event_id_tag);
        const struct sluice_outcome none = { 0 };
        const struct sluice_outcome *o = r->status == 0 ? &r->outcome[i] : &none;

        if (o->id)
            event_print_id(t->receipts, o->id, o->id_bytes);
        else
            event_print_id(t->receipts, id.at, wire_left(&id));
        fprintf(t->receipts, " %llu %u %s\n", (unsigned long long)o->index, o->slot,
                r->status != 0      ? "NO_RECEIPT"
                : is_stored_only(o) ? "UNCONFIRMED"
                                    : sluice_reason_name(reason_of(p, i, o)));
    }
    if (fflush(t->receipts) == 0 || t->receipts_errno != 0)
        return;
    t->receipts_errno = errno;
    if (errno == EPIPE)
        kill(getpid(), SIGPIPE); /* for the main thread, because this one blocks signals */
}

/* Remembers the first place from which events have to be sent again. With the mutex. */
static void is_lost_from(struct send_tcp *t, uint64_t place)
{
    if (place < t->totals.lost_place)
        t->totals.lost_place = place;
}

/* With the mutex. */
static void is_missing(struct send_tcp *t, uint64_t ordinal)
{
    if (ordinal < t->first_missing)
        t->first_missing = ordinal;
}

static void rejects_write(struct send_tcp *t, const struct pending *p,
                          const struct sluice_receipt *r)
{
    for (size_t i = 0; i < r->outcomes; i++) {
        const struct sluice_outcome *o = &r->outcome[i];

        if (o->reason != 0 && reason_of(p, i, o) != sluice_v1_Reason_DUPLICATE &&
            !is_stored_only(o))
            send_rows_reject(t->rejects, p->rows, i, sluice_reason_name(o->reason), o->detail);
    }
}

static void receipt_count(struct send_tcp *t, const struct sluice_receipt *r)
{
    struct pending *p = r->user;
    const uint64_t welcome_epoch = r->status == 0 && r->epoch == 0 ? send_tcp_epoch(t) : 0;
    uint64_t now_ns = clock_monotonic_ns(), stored = 0;

    if (t->load)
        send_load_receipt(t->load, p, r);
    if (p->is_judged)
        repeats_add(&t->load->repeats, p->events, p->bytes, r);
    pthread_mutex_lock(&t->mutex);
    TAILQ_REMOVE(&t->in_flight, p, link);
    if (r->status == 0) {
        t->totals.answered += r->outcomes;
        /* Latency counts from the time when the batch was due, so it includes the time in which the
         * server takes nothing. */
        histogram_add(&t->totals.latency_ns, now_ns - p->due_ns, 1);
    } else {
        t->totals.unanswered += p->n;
        is_lost_from(t, p->place);
        is_missing(t, p->ordinal);
    }
    for (size_t i = 0; i < r->outcomes; i++) {
        uint32_t reason = reason_of(p, i, &r->outcome[i]);

        t->totals.twins += p->checked && !p->checked->event[i].is_compared &&
                           p->checked->event[i].known.likeness == TRADE_SAME;
        t->totals.read_otherwise += reason != r->outcome[i].reason;
        if (reason == 0 || reason == sluice_v1_Reason_DUPLICATE) {
            stored++;
            t->totals.degraded += r->durability == SLUICE_DEGRADED;
            t->totals.scaled += p->scaled[i];
        } else {
            is_missing(t, p->ordinal + i);
        }
        if (is_stored_only(&r->outcome[i])) {
            t->totals.unconfirmed++;
            continue;
        }
        if (reason == sluice_v1_Reason_ARCHIVE_UNREADABLE && t->totals.by_reason[reason] == 0)
            fprintf(stderr, "sluice: %s\n",
                    p->checked && p->checked->event[i].known.likeness != TRADE_NEW
                        ? "a collector may have stored these trades, and " UNREADABLE
                        : t->sentence); /* it names the pack */
        if (r->outcome[i].detail != NULL && t->totals.detail[0] == '\0')
            snprintf(t->totals.detail, sizeof t->totals.detail, "%s", r->outcome[i].detail);
        t->totals.by_reason[reason < SEND_REASONS ? reason : SEND_REASONS - 1]++;
        if (reason == 0)
            t->totals.accepted++;
        else if (reason == sluice_v1_Reason_DUPLICATE)
            t->totals.duplicates++;
        else
            t->totals.refused++;
        if (sluice_reason_is_transient(reason))
            is_lost_from(t, p->place);
    }
    send_rollback_welcome(&t->rollback, welcome_epoch);
    send_rollback_receipt(&t->rollback, r, stored);
    pthread_mutex_unlock(&t->mutex);
    pthread_mutex_lock(&t->files_mutex);
    if (t->receipts)
        receipts_write(t, p, r);
    if (p->rows)
        rejects_write(t, p, r);
    pthread_mutex_unlock(&t->files_mutex);
    free(p->checked);
    free(p->rows);
    free(p);
}

/* Counts a receipt, adding an outcome for each trade that its verdict kept from being sent. */
static void on_receipt(void *arg, const struct sluice_receipt *r)
{
    struct sluice_outcome outcome[SEND_BATCH_EVENTS_MAX];
    struct sluice_receipt whole = *r;
    struct pending *p = r->user;
    struct send_tcp *t = arg;

    if (p->checked)
        trade_check_receipt(&t->check, p->checked->due_ns, r);
    if (p->checked && r->status == -ETIME) {
        pthread_mutex_lock(&t->mutex);
        p->checked->is_back = true;
        pthread_mutex_unlock(&t->mutex);
        return;
    }
    for (size_t i = 0, sent = 0; p->checked && r->status == 0 && i < p->n; i++) {
        const struct trade_verdict *v = &p->checked->event[i].known;

        outcome[i] =
            v->likeness == TRADE_NEW ? r->outcome[sent++]
            : v->likeness == TRADE_SAME
                ? (struct sluice_outcome){ sluice_v1_Reason_DUPLICATE, v->slot, .index = v->index }
                : (struct sluice_outcome){ .reason = trade_verdict_reason(v) };
        whole.durability = v->is_degraded ? SLUICE_DEGRADED : whole.durability;
        whole.outcome = outcome;
        whole.outcomes = p->n;
    }
    receipt_count(t, &whole);
}

static bool is_stale(void *tcp, void *pending)
{
    const struct checked *c = ((struct pending *)pending)->checked;

    return c != NULL && trade_check_is_stale(&((struct send_tcp *)tcp)->check, c->due_ns);
}

static void on_state(void *arg, int connected, const char *sentence)
{
    struct send_tcp *t = arg;

    pthread_mutex_lock(&t->mutex);
    /* Reports the first error after a loss, and the new connection, but no attempt between. */
    if (t->ever_connected && t->connected != (connected != 0) && !t->options->quiet)
        fprintf(stderr, "sluice: %s\n", sentence);
    t->connected = connected;
    t->ever_connected |= connected != 0;
    snprintf(t->sentence, sizeof(t->sentence), "%s", sentence);
    pthread_mutex_unlock(&t->mutex);
}

/* --- on the caller's ------------------------------------------------------------------------ */

static int give_up(struct send_tcp *t, const char *what)
{
    if (t->given_up) /* that was reported before */
        return t->lacks_leader ? SEND_SOME_REFUSED : SEND_UNREACHABLE;
    t->given_up = true;
    pthread_mutex_lock(&t->mutex);
    fprintf(stderr, "sluice: %s%s%s\n", t->connected ? "no answer in time" : what,
            t->sentence[0] ? ": " : "", t->sentence);
    pthread_mutex_unlock(&t->mutex);
    return SEND_UNREACHABLE;
}

/* A feed cannot be read again, so the time limits begin when the writer has closed its pipe. */
bool send_tcp_is_outlasting(struct send_tcp *t)
{
    const struct send_options *o = t->options;

    if (!o->outlasts || t->input_fd == NULL || t->client == NULL)
        return false;
    if (t->closed_ns == 0 && poll(&(struct pollfd){ *t->input_fd, POLLRDHUP, 0 }, 1, 0) > 0)
        t->closed_ns = clock_monotonic_ns();
    if (t->closed_ns == 0 || (double)(clock_monotonic_ns() - t->closed_ns) < o->give_up_s * 1e9)
        return true;
    if (o->retries_on)
        sluice_stop_retrying(t->client);
    return false;
}

/* True if no server has answered for too long, with a connection or without. */
static bool is_lost(struct send_tcp *t, bool *ret_connected)
{
    const bool is_refused = sluice_is_refused(t->client) && sluice_failed(t->client) == 0;
    double patience_s = t->options->give_up_s;
    double silence_s = (double)sluice_silence_ms(t->client) / 1e3;

    pthread_mutex_lock(&t->mutex);
    if (!t->ever_connected) {
        const bool goes_on = !t->options->limits_connecting && sluice_has_untried(t->client);

        patience_s = goes_on ? 0 : t->options->connect_timeout_s;
        silence_s = (double)(clock_monotonic_ns() - t->begun_ns) / (double)NS_PER_S;
    }
    send_refusal_check(&t->is_refusal_reported, t->ever_connected && is_refused);
    send_stall_check(&t->stall, t->options, &t->totals);
    if (ret_connected)
        *ret_connected = t->connected;
    pthread_mutex_unlock(&t->mutex);
    return !send_tcp_is_outlasting(t) && patience_s > 0 && silence_s > patience_s;
}

static bool connection_wait(struct send_tcp *t)
{
    bool connected = false;

    while (!is_lost(t, &connected) && !connected && !send_is_interrupted() &&
           !sluice_failed(t->client))
        send_wait(-1, 0, clock_monotonic_ns() + NS_PER_MS);
    return connected;
}

static int wait_connected(struct send_tcp *t)
{
    if (connection_wait(t))
        return 0;
    if (send_is_interrupted())
        return give_up(t, "interrupted before it was connected");
    /* The client does not report a connection that has not timed out yet. */
    pthread_mutex_lock(&t->mutex);
    if (!t->sentence[0])
        snprintf(t->sentence, sizeof(t->sentence), "%s: no answer in %.3g s", t->options->address,
                 t->options->connect_timeout_s);
    pthread_mutex_unlock(&t->mutex);
    return give_up(t, "cannot connect");
}

static int client_open(struct send_tcp *t)
{
    const struct send_options *o = t->options;
    struct sluice_options options;

    send_client_options(&options, o);
    options.retry_transient = 1;
    options.durability = o->durability;
    options.requests_in_flight_max = o->requests_in_flight;
    options.allow_missing_ids = t->rollback.may_lack_ids = o->allow_missing_ids;
    options.history = t->history;
    options.mark_batches = o->is_replay;
    options.on_receipt = on_receipt;
    options.on_state = on_state;
    options.arg = t;
    t->client_options = options;
    t->begun_ns = clock_monotonic_ns();
    const bool is_live = !o->history && !o->replaces && o->producer[0] != '\0' && o->files_n > 0 &&
                         send_file_is_pipe(o->files[0]);
    int rc = o->is_replay ? sluice_open_for_copies(&t->client, &options)
             : is_live    ? sluice_open_for_feed(&t->client, &options, o->format_name)
                          : sluice_open_for_format(&t->client, &options, o->format_name);

    if (rc == 0) {
        sluice_recall_if(t->client, is_stale);
        return 0;
    }
    if (t->sentence[0]) { /* from the files for TLS, or that with the token */
        fprintf(stderr, "sluice: %s\n", t->sentence);
        return SEND_USAGE;
    }
    fprintf(stderr, "sluice: %s: %s\n", o->address,
            rc == -EINVAL ? "an address is HOST:PORT, or several with commas between them"
                          : strerror(-rc));
    return SEND_USAGE;
}

int send_tcp_open(struct send_tcp **ret, const struct send_options *o)
{
    struct send_tcp *t = calloc(1, sizeof(*t));
    int rc;

    *ret = t;
    if (!t) {
        fprintf(stderr, "sluice: no memory\n");
        return SEND_USAGE;
    }
    t->options = o;
    t->totals.lost_place = UINT64_MAX;
    t->history = o->history || o->recognises || o->replaces || o->fill != NULL;
    t->first_missing = UINT64_MAX;
    TAILQ_INIT(&t->in_flight);
    pthread_mutex_init(&t->mutex, NULL);
    pthread_mutex_init(&t->files_mutex, NULL);
    if (o->receipts_file) {
        t->receipts =
            strcmp(o->receipts_file, "-") == 0 ? stdout : private_fopen(o->receipts_file, "a");
        if (!t->receipts) {
            fprintf(stderr, "sluice: %s: %s\n", o->receipts_file, strerror(errno));
            return SEND_USAGE;
        }
    }
    rc = client_open(t);
    /* A file may be of any year, but one of today needs no operator. */
    if (rc == 0 && t->history && !o->history && !connection_wait(t) &&
        sluice_failed(t->client) == -EACCES) {
        sluice_close(t->client);
        t->client = NULL;
        t->history = false;
        t->sentence[0] = '\0';
        rc = client_open(t);
    }
    return rc ? rc : wait_connected(t);
}

void send_tcp_rejects(struct send_tcp *t, FILE *rejects) { t->rejects = rejects; }

void send_tcp_load(struct send_tcp *t, struct send_load *load) { t->load = load; }

void send_tcp_feed(struct send_tcp *t, const int *fd)
{
    if (t->input_fd == NULL && t->options->retries_on)
        sluice_retry_on(t->client);
    t->input_fd = fd;
}

bool send_tcp_has_history(const struct send_tcp *t) { return t->history; }

void send_tcp_stored_set(struct send_tcp *t, uint64_t events)
{
    pthread_mutex_lock(&t->mutex);
    t->handed = events;
    t->first_missing = UINT64_MAX;
    pthread_mutex_unlock(&t->mutex);
}

uint64_t send_tcp_stored(struct send_tcp *t)
{
    uint64_t events;

    pthread_mutex_lock(&t->mutex);
    events = TAILQ_EMPTY(&t->in_flight) ? t->handed : TAILQ_FIRST(&t->in_flight)->ordinal;
    events = events < t->first_missing ? events : t->first_missing;
    pthread_mutex_unlock(&t->mutex);
    return events;
}

const char *send_tcp_format(struct send_tcp *t) { return sluice_format_mapping(t->client); }

/* Once the cluster has a name for its type, a second start would take the line for an event, and
 * count it among the stored ones. */
void send_tcp_bad_line(struct send_tcp *t, uint64_t ordinal)
{
    pthread_mutex_lock(&t->mutex);
    if (t->lacks_type)
        is_missing(t, ordinal);
    pthread_mutex_unlock(&t->mutex);
}

/* A row that the log has under another id is treated like a trade with a twin. */
static struct trade_verdict verdict_of_row(const struct row_verdict *v)
{
    if (v->state != ROW_COPIED)
        return (struct trade_verdict){ .likeness =
                                           v->state == ROW_DIFFERS ? TRADE_DIFFERS : TRADE_NEW };
    return (struct trade_verdict){ v->index, v->slot, .likeness = TRADE_SAME,
                                   .is_degraded = v->is_degraded };
}

static struct pending *pending_make(struct send_tcp *t, const struct send_batch *batch, size_t from,
                                    size_t n)
{
    const bool is_checked = t->is_checked || batch->verdict != NULL;
    const bool is_judged = t->load && t->load->via && t->load->can_compare && !t->options->replaces;
    const bool has_copy = is_checked || is_judged || t->receipts != NULL;
    struct pending *p =
        malloc(sizeof *p + n * (sizeof *p->bytes + sizeof *p->source + sizeof *p->scaled) +
               has_copy * batch->bytes);
    struct checked *c = is_checked ? calloc(1, sizeof *c + n * sizeof *c->event) : NULL;

    if (!p || (is_checked && !c)) {
        free(p);
        free(c);
        return NULL;
    }
    p->source = (uint8_t *)(p->bytes + n);
    p->scaled = (bool *)(p->source + n);
    p->events = has_copy ? (uint8_t *)(p->scaled + n) : NULL;
    p->is_judged = is_judged;
    for (size_t i = 0, at = 0; has_copy && i < n; at += p->bytes[i++]) {
        p->bytes[i] = (uint32_t)batch->event_bytes[from + i];
        memcpy(p->events + at, batch->event[from + i], p->bytes[i]);
    }
    for (size_t i = 0, at = 0; c && i < n; at += p->bytes[i++]) {
        if (batch->verdict != NULL)
            c->event[i].known = verdict_of_row(&batch->verdict[from + i]);
        c->event[i].is_compared = c->event[i].known.likeness != TRADE_NEW;
        c->event[i].data = p->events + at;
    }
    p->checked = c;
    p->due_ns = batch->due_ns;
    p->place = batch->place;
    p->ordinal = batch->ordinal + from;
    p->rows = send_rows_copy(batch, from, n);
    p->n = n;
    p->keeps_old_ids = batch->keeps_old_ids;
    if (t->load)
        send_load_sources(t->load, batch, from, n, p->source);
    memcpy(p->scaled, batch->scaled + from, n * sizeof(p->scaled[0]));
    pthread_mutex_lock(&t->mutex);
    TAILQ_INSERT_TAIL(&t->in_flight, p, link);
    pthread_mutex_unlock(&t->mutex);
    return p;
}

static void pending_drop(struct send_tcp *t, struct pending *p)
{
    pthread_mutex_lock(&t->mutex);
    TAILQ_REMOVE(&t->in_flight, p, link);
    pthread_mutex_unlock(&t->mutex);
    free(p->checked);
    free(p->rows);
    free(p);
}

/* Tries at least once, because events that were read from a pipe cannot be read again. */
static int pending_send(struct send_tcp *t, struct pending *p, const void *const *event,
                        const size_t *bytes, size_t n)
{
    const uint64_t fence = p->checked && p->checked->due_ns != UINT64_MAX ? t->check.fence : 0;
    int rc;

    while ((rc = sluice_send_fenced(t->client, event, bytes, n, p, SEND_WAIT_MS, fence)) ==
               -EAGAIN &&
           !is_lost(t, NULL) && !send_is_interrupted())
        trade_check_tend(&t->check, false);
    return rc;
}

static void unchecked_warn(struct send_tcp *t, const char *why)
{
    if (!t->has_warned)
        send_error(0, "trades that a stream or daily file has stored already may count twice: %s",
                   why);
    t->has_warned = true;
}

/* Sends the trades that the log lacks. Only a collector's sources require a readable archive. */
static int checked_send(struct send_tcp *t, struct pending *p, bool is_new)
{
    struct trade_verdict v[SEND_BATCH_EVENTS_MAX];
    const void *event[SEND_BATCH_EVENTS_MAX] = { 0 };
    size_t bytes[SEND_BATCH_EVENTS_MAX] = { 0 }, n = 0;
    struct checked *c = p->checked;

    for (size_t i = 0; i < p->n; i++) {
        event[i] = c->event[i].data;
        bytes[i] = p->bytes[i];
    }
    int rc = trade_check(&t->check, event, bytes, p->n, !is_new, v);

    if (rc == -ETIMEDOUT || (rc == -EREMOTEIO && t->check.is_collected)) {
        t->lacks_leader = t->check.fault == FAULT_KIND(NODE_BEHIND);
        t->given_up |= rc == -EREMOTEIO || t->lacks_leader;
        send_error(0, "cannot ask which of these trades a stream or daily file has stored: %s",
                   t->check.error);
        return -EAGAIN;
    }
    if (rc < 0) {
        unchecked_warn(t, t->check.error);
        t->check.question.sources_count = 0;
    }
    for (size_t i = 0; i < p->n; i++) {
        if (c->event[i].is_compared)
            continue;
        if (v[i].likeness == TRADE_UNREADABLE && !t->check.is_collected)
            unchecked_warn(t, UNREADABLE);
        else if (trade_verdict_reason(&v[i]) != 0 || rc == 0) /* replaces an older verdict */
            c->event[i].known = trade_verdict_reason(&v[i]) ? v[i] : (struct trade_verdict){ 0 };
        event[n] = event[i];
        bytes[n] = bytes[i];
        n += c->event[i].known.likeness == TRADE_NEW;
    }
    c->due_ns = n > 0 && rc == 0 ? t->check.due_ns : UINT64_MAX;
    if (n == 0) {
        if (is_new && (t->receipts || t->rejects)) /* keeps both files in the input's order */
            (void)send_tcp_settle(t);
        on_receipt(t, &(struct sluice_receipt){ .user = p });
        return 0;
    }
    t->check.in_flight += c->due_ns == TRADE_LEASED;
    if ((rc = pending_send(t, p, event, bytes, n)) < 0)
        t->check.in_flight -= c->due_ns == TRADE_LEASED;
    return rc;
}

/* Checks and sends each batch with is_back again. After an error, the rest fail with that error. */
static int recalled_send(struct send_tcp *t, int rc)
{
    struct pending *p;

    for (t->check.is_recalled = false; !t->check.is_recalled;) {
        pthread_mutex_lock(&t->mutex);
        for (p = TAILQ_FIRST(&t->in_flight); p && !(p->checked && p->checked->is_back);)
            p = TAILQ_NEXT(p, link);
        pthread_mutex_unlock(&t->mutex);
        if (p == NULL)
            break;
        p->checked->is_back = false;
        if (rc < 0 || (rc = checked_send(t, p, false)) < 0)
            receipt_count(t, &(struct sluice_receipt){ .user = p, .status = rc });
    }
    return rc;
}

/* Sends events from .. from + n of the batch, in halves if this server takes no more at once. */
static int part_send(struct send_tcp *t, const struct send_batch *batch, size_t from, size_t n)
{
    struct pending *p = pending_make(t, batch, from, n);
    int rc = !p           ? -ENOMEM
             : p->checked ? checked_send(t, p, true)
                          : pending_send(t, p, batch->event + from, batch->event_bytes + from, n);

    if (rc < 0 && p)
        pending_drop(t, p);
    if (rc == -EMSGSIZE && n > 1) {
        rc = part_send(t, batch, from, n / 2);
        if (rc == 0)
            return part_send(t, batch, from + n / 2, n - n / 2);
        from += n / 2; /* the other half is not sent, either */
        n -= n / 2;
    }
    pthread_mutex_lock(&t->mutex);
    if (rc == 0) {
        t->handed = batch->ordinal + from + n;
        t->totals.batches++;
        t->totals.events += n;
        for (size_t i = from; i < from + n; i++)
            t->totals.bytes += batch->event_bytes[i];
    } else {
        t->totals.unsent += n;
        is_lost_from(t, batch->place);
        is_missing(t, batch->ordinal + from);
    }
    pthread_mutex_unlock(&t->mutex);
    return rc;
}

uint64_t send_tcp_epoch(struct send_tcp *t) { return sluice_welcome_epoch(t->client); }

uint64_t send_tcp_withdrawn_last(struct send_tcp *t) { return sluice_withdrawn_last(t->client); }

int send_tcp_cluster_id(struct send_tcp *t, uint8_t *ret_id)
{
    return sluice_cluster_id(t->client, ret_id);
}

/* --- trades that the log has under other ids ------------------------------------------------ */

/* Returns true to end the check's wait: after --give-up and, while a node answers, --retry too. */
static bool check_gives_up(void *tcp, uint64_t waited_ms)
{
    struct send_tcp *t = tcp;
    const struct send_options *o = t->options;
    bool connected = true;                      /* is_lost() sees no silence while no batch waits */
    const bool is_finished = t->client == NULL; /* some questions follow the last receipt */
    const bool answers = (is_finished || !is_lost(t, &connected)) && connected &&
                         t->check.fault != FAULT_KIND(REGION_UNCONFIRMED);
    const bool is_behind = answers && t->check.fault == FAULT_KIND(NODE_BEHIND);
    const bool may_search = answers && !is_behind;
    const double waited_s = (double)waited_ms / 1000;

    if (send_is_interrupted() && waited_ms > (may_search ? FINISH_S_MAX * 1000 : FINISH_SILENCE_MS))
        return true;
    return !send_tcp_is_outlasting(t) && (o->give_up_s > 0 || (is_behind && t->input_fd == NULL)) &&
           waited_s > o->give_up_s + (may_search ? SEARCH_S_MAX : 0) &&
           (!answers || waited_s > o->retry_s);
}

static uint64_t missing_count(struct send_tcp *t)
{
    pthread_mutex_lock(&t->mutex);
    const uint64_t n = t->totals.refused + t->totals.unanswered + t->totals.unsent;

    pthread_mutex_unlock(&t->mutex);
    return n;
}

struct trade_check *send_tcp_check_begin(struct send_tcp *t)
{
    trade_check_init(&t->check, &t->client_options, check_gives_up, t);
    for (unsigned i = sluice_welcome_address(t->client); i > 0; i--) /* skips silent nodes */
        t->check.address_at += strcspn(t->options->address + t->check.address_at, ",") + 1;
    t->missing_before = missing_count(t);
    t->epoch_before = send_tcp_epoch(t);
    return &t->check;
}

/* Awaits an input's receipts, so that later checks find its trades, and reports filled gaps. */
int send_tcp_check_end(struct send_tcp *t, struct send_events *e)
{
    const int rc = t->is_checked ? send_tcp_settle(t) : 0;
    struct feed_report report = { .epoch = t->epoch_before };
    struct feed_gaps gaps;
    int error = 0;

    if (rc != 0 || send_is_interrupted() || missing_count(t) > t->missing_before)
        e->ranges = 0;
    for (size_t i = 0; i < e->ranges && error == 0; i += report.ranges) {
        strcpy(report.source, e->covered_source);
        report.ranges = e->ranges - i < FEED_REPORT_RANGES ? e->ranges - i : FEED_REPORT_RANGES;
        memcpy(report.range, e->range + i, report.ranges * sizeof *e->range);
        error = sluice_feed_report(t->client, &report, FINISH_S_MAX * 1000, &gaps);
    }
    if (error < 0 && error != -EOPNOTSUPP)
        send_error(0,
                   "%s: gaps of %s that it has filled may still be open: %s; "
                   "--restart sends it again",
                   e->name, report.source, strerror(-error));
    e->covered_source = NULL;
    e->overlap = 0;
    trade_check_tend(&t->check, true);
    t->is_checked = false;
    e->ranges = t->settled_pairs = t->check.question.sources_count = 0;
    return rc;
}

/* --- batches, and the end ------------------------------------------------------------------- */

int send_tcp_batch(struct send_tcp *t, const struct send_batch *batch)
{
    t->is_checked |= t->check.question.sources_count > 0;
    int rc = part_send(t, batch, 0, batch->n);
    bool is_connected;

    /* Waits for receipts before old pairs are forgotten: a batch's second check needs them. */
    if (rc == 0 &&
        (t->check.is_recalled || t->check.pairs.n - t->settled_pairs > TRADE_PAIRS_MAX / 4)) {
        t->settled_pairs = t->check.pairs.n;
        return send_tcp_settle(t);
    }
    if (rc == -EAGAIN && send_is_interrupted())
        return 0;
    if (rc == 0 && !t->given_up && !is_lost(t, &is_connected)) {
        t->has_late_batch = !is_connected;
        return 0;
    }
    if (rc == 0 || rc == -EAGAIN)
        return give_up(t, "the connection is lost");
    if (rc == -EACCES || rc == -EPROTO)
        return give_up(t, "refused for good");
    fprintf(stderr, "sluice: a batch of %zu events, %zu bytes: %s\n", batch->n, batch->bytes,
            strerror(-rc));
    return SEND_SOME_REFUSED;
}

void send_tcp_tend(struct send_tcp *t, struct send_events *e)
{
    while (t->is_checked && !send_is_interrupted() && !send_events_ready(e)) {
        const bool is_idle = sluice_flush(t->client, 0) == 0;

        if (t->check.is_recalled ? send_tcp_settle(t) != 0
                                 : is_idle && t->check.holder.state == HOLDER_FREE)
            break;
        if (!send_wait(e->fd, POLLIN, clock_monotonic_ns() + SEND_WAIT_MS * NS_PER_MS))
            trade_check_tend(&t->check, false);
    }
}

/* Waits for the receipts as long as a server answers, and for a shorter time after a signal. */
int send_tcp_settle(struct send_tcp *t)
{
    uint64_t until_ns = 0;

    for (int rc;
         (rc = sluice_flush(t->client, SEND_WAIT_MS)) == -ETIMEDOUT || t->check.is_recalled;) {
        if (t->given_up || is_lost(t, NULL) || (rc == 0 && recalled_send(t, 0) < 0))
            return give_up(t, "the connection is lost");
        trade_check_tend(&t->check, false);
        if (!send_is_interrupted())
            continue;
        if (until_ns == 0) {
            until_ns = clock_monotonic_ns() + FINISH_S_MAX * NS_PER_S;
            sluice_stop_retrying(t->client);
        }
        if (clock_monotonic_ns() > until_ns || sluice_silence_ms(t->client) > FINISH_SILENCE_MS)
            break;
    }
    /* A batch that was queued during the retries of refused credentials fails like a later one. */
    if (t->has_late_batch && sluice_failed(t->client) == -EACCES && missing_count(t) > 0)
        return give_up(t, "refused for good");
    return 0;
}

int send_tcp_finish(struct send_tcp *t)
{
    int rc = send_tcp_settle(t);

    trade_check_tend(&t->check, true);
    const uint64_t welcome_epoch = send_tcp_epoch(t);

    sluice_close(t->client);
    t->client = NULL;
    send_rollback_welcome(&t->rollback, welcome_epoch);
    (void)recalled_send(t, -ECANCELED);
    if (t->receipts_errno != 0) {
        fprintf(stderr, "sluice: %s lacks receipts: %s\n", t->options->receipts_file,
                strerror(t->receipts_errno));
        rc = rc != 0 ? rc : SEND_SOME_REFUSED;
    }
    return rc;
}

void send_tcp_totals(struct send_tcp *t, struct send_totals *ret)
{
    pthread_mutex_lock(&t->mutex);
    *ret = t->totals;
    ret->at_risk = t->rollback.at_risk;
    pthread_mutex_unlock(&t->mutex);
}

void send_tcp_close(struct send_tcp *t)
{
    if (!t)
        return;
    sluice_close(t->client);
    t->client = NULL;
    if (t->receipts && t->receipts != stdout)
        fclose(t->receipts);
    t->receipts = NULL;
    pthread_mutex_destroy(&t->mutex);
    free(t);
}
