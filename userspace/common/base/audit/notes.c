/*
 * notes.c - joins equal notes in bounded tables, and gives them out at a bounded rate.
 */
#include "base/audit/notes.h"

#include <arpa/inet.h>
#include <assert.h>
#include <inttypes.h>
#include <pthread.h>
#include <stddef.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/job/job.h"
#include "base/text.h"

#define ROWS_MAX     256u /* of changes; successful ones are not joined while there is room */
#define JOINED_ROWS  24u
#define MEMBER_BYTES 64u /* of a name with its numbers */

struct row {
    struct audit_note note;
    uint64_t count, last_ns, serial, epoch;
};

static struct table {
    struct row row[ROWS_MAX], others;
    unsigned n;
    /* The taker's: what was given out in this minute. */
    uint64_t minute_end_ns;
    size_t lines, bytes;
} tables[AUDIT_CLASSES];

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct job *taker;
static bool taker_rests;
static uint64_t notes_at_turn;
static uint32_t own_node;
static uint64_t own_run;
static const _Atomic uint64_t *own_epoch;
static _Atomic uint64_t notes;
static _Atomic bool reads;
static pthread_cond_t turned = PTHREAD_COND_INITIALIZER;
static _Atomic uint64_t turns_asked, turns_done;

static_assert(2 * sizeof(struct audit_note) + 400 < AUDIT_LINE_BYTES, "with every byte escaped");
static_assert(JOINED_ROWS < AUDIT_MINUTE_LINES, "a whole table is given out in a minute");

void audit_notes_open(struct job *job, uint32_t node, uint64_t run)
{
    pthread_mutex_lock(&lock);
    taker = job;
    own_node = node;
    own_run = run;
    own_epoch = NULL;
    pthread_mutex_unlock(&lock);
}

void audit_notes_follow(const _Atomic uint64_t *epoch)
{
    pthread_mutex_lock(&lock);
    own_epoch = epoch;
    pthread_mutex_unlock(&lock);
}

void audit_record_reads(bool on) { atomic_store(&reads, on); }
bool audit_records_reads(void) { return atomic_load(&reads); }
uint64_t audit_notes_count(void) { return atomic_load(&notes); }

uint64_t audit_turn_begin(void) { return atomic_load(&turns_asked); }

bool audit_turn_end(uint64_t turn)
{
    bool is_busy;

    pthread_mutex_lock(&lock);
    assert(turn >= turns_done && turn <= turns_asked);
    turns_done = turn;
    pthread_cond_broadcast(&turned);
    is_busy = notes != notes_at_turn;
    for (unsigned i = 0; i < AUDIT_CLASSES; i++)
        is_busy |= tables[i].n > 0 || tables[i].others.count > 0;
    notes_at_turn = notes;
    taker_rests = !is_busy;
    pthread_mutex_unlock(&lock);
    return is_busy;
}

void audit_turn_wait(void)
{
    const uint64_t until_ns = clock_monotonic_ns() + NS_PER_S, turn = ++turns_asked;

    pthread_mutex_lock(&lock);
    if (taker != NULL)
        job_wake(taker);
    while (taker != NULL && turns_done < turn && thread_wait(&turned, &lock, until_ns)) {
    }
    pthread_mutex_unlock(&lock);
}

static bool are_equal(const struct audit_note *a, const struct audit_note *b)
{
    return strcmp(a->from, b->from) == 0 && strcmp(a->actor, b->actor) == 0 &&
           strcmp(a->action, b->action) == 0 && strcmp(a->result, b->result) == 0 &&
           strcmp(a->detail, b->detail) == 0 && strcmp(a->message, b->message) == 0;
}

static struct row *find_row(enum audit_class class, const struct audit_note *n)
{
    static const char *const action[] = { "other changes", "other requests", "login",
                                          "read events" };
    static const char *const result[] = { "started", "refused", "refused", "ok" };
    struct table *t = &tables[class];
    const bool is_full = t->n == (class == AUDIT_CHANGE ? ROWS_MAX : JOINED_ROWS);
    const bool may_join = class != AUDIT_CHANGE || is_full || strcmp(n->result, "ok") != 0;

    assert(t->n <= ROWS_MAX);
    for (unsigned i = 0; i < t->n && may_join; i++) {
        if (are_equal(&t->row[i].note, n))
            return &t->row[i];
    }
    if (!is_full) {
        t->row[t->n] = (struct row){ .note = *n };
        return &t->row[t->n++];
    }
    if (t->others.count == 0) {
        t->others.note = (struct audit_note){ .detail = "too many to be listed one by one" };
        AUDIT_SET(t->others.note.action, "%s", action[class]);
        AUDIT_SET(t->others.note.result, "%s", result[class]);
    }
    return &t->others;
}

void audit_note(enum audit_class class, const struct audit_note *n)
{
    const uint64_t time_ns = n->time_ns != 0 ? n->time_ns : clock_unix_ns();

    assert(class < AUDIT_CLASSES && n->action[0] != '\0' && n->result[0] != '\0');
    pthread_mutex_lock(&lock);
    if (taker != NULL) {
        struct row *r = find_row(class, n);
        const uint64_t serial = atomic_fetch_add(&notes, 1);

        if (r->note.pid != n->pid)
            r->note.pid = 0;
        r->last_ns = time_ns;
        if (r->count++ == 0) {
            r->note.time_ns = time_ns;
            r->serial = serial;
            r->epoch = own_epoch != NULL && class == AUDIT_CHANGE ? atomic_load(own_epoch) : 0;
        }
        if (taker_rests)
            job_wake(taker);
        taker_rests = false;
    }
    pthread_mutex_unlock(&lock);
}

void audit_address(struct audit_note *n, const struct in6_addr *ip)
{
    const bool v4 = IN6_IS_ADDR_V4MAPPED(ip);

    static_assert(sizeof n->from >= INET6_ADDRSTRLEN, "any address");
    (void)inet_ntop(v4 ? AF_INET : AF_INET6, ip->s6_addr + (v4 ? 12 : 0), n->from, sizeof n->from);
}

void audit_login(const char *actor, const struct in6_addr *ip, const char *port, const char *why)
{
    struct audit_note n = { .action = "login", .result = "refused" };

    AUDIT_SET(n.actor, "%s", actor);
    AUDIT_SET(n.detail, "%s", port);
    AUDIT_SET(n.message, "%s", why);
    audit_address(&n, ip);
    audit_note(AUDIT_LOGIN, &n);
}

void audit_read(const char *actor, const struct in6_addr *ip, const char *what)
{
    struct audit_note n = { .action = "read events", .result = "ok" };

    if (!audit_records_reads())
        return;
    AUDIT_SET(n.actor, "%s", actor);
    AUDIT_SET(n.detail, "%s", what);
    audit_address(&n, ip);
    audit_note(AUDIT_READ, &n);
}

static char *put_member(char *to, const char *name, char *text)
{
    utf8_make_plain(text);
    to += snprintf(to, MEMBER_BYTES, ",\"%s\":", name);
    return to + text_json_put(to, text, strlen(text));
}

static size_t put_line(char line[AUDIT_LINE_BYTES], struct row *r)
{
    struct audit_note *n = &r->note;
    char time[TEXT_TIME_BYTES_MAX], from[sizeof n->from + 16], *to = line;

    AUDIT_SET(from, n->pid != 0 ? "%s pid %" PRIu32 : "%s", n->from, n->pid);
    to += snprintf(to, MEMBER_BYTES, "{\"key\":\"%" PRIx64 "-%" PRIx64, own_run, r->serial);
    to += snprintf(to, MEMBER_BYTES, r->epoch != 0 ? "@%" PRIu64 "\"" : "\"", r->epoch);
    text_time_put(time, n->time_ns);
    to = put_member(put_member(put_member(to, "time", time), "actor", n->actor), "from", from);
    to += snprintf(to, MEMBER_BYTES, ",\"node\":%" PRIu32, own_node);
    to = put_member(put_member(to, "action", n->action), "detail", n->detail);
    to = put_member(put_member(to, "result", n->result), "message", n->message);
    to += snprintf(to, MEMBER_BYTES, ",\"count\":%" PRIu64, r->count);
    text_time_put(time, r->last_ns);
    if (r->count > 1)
        to = put_member(to, "lastTime", time);
    if (n->entry_type != 0)
        to += snprintf(to, MEMBER_BYTES, ",\"covers\":%" PRIu32 ",\"since\":%" PRIu64,
                       n->entry_type, n->since_index);
    to = stpcpy(to, "}\n");
    assert(to < line + AUDIT_LINE_BYTES);
    return (size_t)(to - line);
}

/* Copies row i, of which the last is that of the others. With `removes`, i is 0, and the others go
 * first, because a flood keeps the table full. */
static bool get_row(struct table *t, unsigned i, bool removes, struct row *ret)
{
    pthread_mutex_lock(&lock);
    assert(!removes || i == 0);
    *ret = (struct row){ 0 };
    if (removes ? t->others.count > 0 : i == t->n) {
        *ret = t->others;
        t->others.count = removes ? 0 : t->others.count;
    } else if (i < t->n) {
        *ret = t->row[i];
        if (removes)
            memmove(t->row, t->row + 1, --t->n * sizeof *t->row);
    }
    pthread_mutex_unlock(&lock);
    return ret->count > 0;
}

void audit_notes_print(FILE *out, enum audit_take how, uint64_t now_ns)
{
    char line[AUDIT_LINE_BYTES];
    struct row r;

    for (unsigned class = 0; class < AUDIT_CLASSES; class ++) {
        struct table *t = &tables[class];
        const bool is_limited = how == AUDIT_TAKE_DUE && class != AUDIT_CHANGE;
        const unsigned rows = class == AUDIT_CHANGE ? ROWS_MAX : JOINED_ROWS;

        if (now_ns >= t->minute_end_ns)
            t->lines = t->bytes = 0;
        for (unsigned i = 0; i <= rows; i++) {
            if (is_limited && (t->lines >= AUDIT_MINUTE_LINES ||
                               t->bytes + AUDIT_LINE_BYTES > AUDIT_MINUTE_BYTES))
                break;
            if (!get_row(t, how == AUDIT_COPY_ALL ? i : 0, how != AUDIT_COPY_ALL, &r))
                break;
            const size_t bytes = put_line(line, &r);

            (void)fwrite(line, 1, bytes, out);
            if (is_limited && t->lines++ == 0)
                t->minute_end_ns = now_ns + 60 * NS_PER_S;
            t->bytes += is_limited ? bytes : 0;
        }
    }
}
