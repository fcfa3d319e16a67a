/*
 * share.c - both ends of a TrailRequest (node.proto).
 */
#include "audit/trail/share.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define ASK_NS  (2 * NS_PER_S) /* for an answer, and for the other node to read its file */
#define POLL_NS (20 * NS_PER_MS)
#define KEPT_NS NS_PER_S /* an answer that is being fetched gives way to no other */

#define FETCH_BYTES_MAX (512u << 20)

static_assert(sizeof((sluice_v1_TrailPage *)0)->lines.bytes >= 4096, "a page has a whole line");

/* --- giving ----------------------------------------------------------------------------------- */

static void forget(struct trail_share *s)
{
    free(s->lines.data);
    s->lines = (struct buffer){ 0 };
    s->state = SHARE_FREE;
}

void trail_share_open(struct trail_share *s, struct job *job)
{
    pthread_mutex_lock(&s->lock);
    s->job = job;
    forget(s);
    pthread_mutex_unlock(&s->lock);
}

static bool is_same(const sluice_v1_TrailRequest *a, const sluice_v1_TrailRequest *b)
{
    return a->from == b->from && a->before == b->before && a->epoch == b->epoch &&
           a->day == b->day && a->has_older == b->has_older;
}

static int put_page(struct trail_share *s, uint64_t offset, sluice_v1_TrailPage *ret)
{
    const size_t left = s->lines.bytes - MIN(offset, s->lines.bytes);
    size_t n = MIN(left, sizeof ret->lines.bytes);
    const int e = s->result;

    while (n > 0 && s->lines.data[offset + n - 1] != '\n')
        n--;
    *ret = (sluice_v1_TrailPage){ .day = s->day, .lines.size = (pb_size_t)n, .more = n < left };
    if (n > 0)
        memcpy(ret->lines.bytes, s->lines.data + offset, n);
    if (e < 0 || !ret->more)
        forget(s);
    return e;
}

int trail_share_answer(void *arg, const sluice_v1_TrailRequest *request, sluice_v1_TrailPage *ret)
{
    struct trail_share *s = arg;
    const uint64_t now_ns = clock_monotonic_ns();
    const uint64_t lacks_from = s->lacks;
    const bool lacks = lacks_from != 0 && lacks_from < request->before;
    int e = -EINPROGRESS;

    pthread_mutex_lock(&s->lock);
    if (s->job == NULL || lacks) {
        e = lacks ? -ENODATA : -EAGAIN;
    } else if (s->state == SHARE_READY && is_same(&s->asked, request)) {
        s->used_ns = now_ns;
        e = put_page(s, request->offset, ret);
    } else if (s->state == SHARE_FREE ||
               (s->state == SHARE_READY && now_ns > s->used_ns + KEPT_NS)) {
        forget(s);
        s->asked = *request;
        s->used_ns = now_ns;
        s->state = SHARE_ASKED;
        job_wake(s->job);
    }
    pthread_mutex_unlock(&s->lock);
    return e;
}

/* *ret_from: where the lines that are asked for begin. */
static int read_day(struct days *d, uint64_t day, const sluice_v1_TrailRequest *q,
                    struct buffer *text, size_t *ret_from)
{
    int e;

    text->bytes = 0;
    e = trail_files_read_sure(d, day, text);
    *ret_from = lines_bytes_before((const char *)text->data, text->bytes, q->from, 1);
    return e;
}

/* With a bucket, a node may lack its oldest days without a word. So only an older line shows that
 * it has all from there on. An asker without older lines lists the days before from the bucket. */
static int find_first_day(struct days *d, const struct days_set *set, bool has_bucket,
                          const sluice_v1_TrailRequest *q, struct buffer *text, uint64_t *ret)
{
    size_t from = 0;
    int e = 0;

    for (*ret = DAYS_MAX; e == 0 && from == 0 && *ret > 0;)
        e = set->has[--*ret] ? read_day(d, *ret, q, text, &from) : 0;
    return e == 0 && from == 0 && has_bucket && q->has_older ? -ENODATA : e;
}

/* A copy has all of its oldest file's day, and it never begins after the day of the first record on
 * this disk. A day without entries has no file. */
static uint64_t first_whole_day(const struct days_set *set, const struct record_source *log)
{
    const uint64_t local = MAX(log->first(log->arg), log->archived(log->arg) + 1);
    struct log_record r;
    const void *payload;
    const bool has_local = log->get(log->arg, local, &r, &payload) == 0;
    uint64_t day = 0;

    while (day < DAYS_MAX && !set->has[day])
        day++;
    return has_local ? MIN(day, r.time_ns / TRAIL_DAY_NS) : day;
}

/* Finds the next day with such lines. Without one, the text stays empty, and *day is the first one
 * from which this node has all. */
static int find_lines(struct days *d, bool has_bucket, const struct record_source *log,
                      const sluice_v1_TrailRequest *q, struct buffer *text, uint64_t *day)
{
    struct days_set *set = calloc(1, sizeof *set);
    size_t from, bytes = 0;
    int e = set != NULL ? days_list_local(d, set) : -ENOMEM;

    *day = q->day;
    if (e == 0 && *day == 0)
        e = find_first_day(d, set, has_bucket, q, text, day);
    for (; e == 0 && *day < DAYS_MAX; ++*day) {
        if (!set->has[*day] || (e = read_day(d, *day, q, text, &from)) < 0 || from == text->bytes)
            continue;
        memmove(text->data, text->data + from, text->bytes -= from);
        if (!lines_are_whole((const char *)text->data, text->bytes, q->from, UINT64_MAX))
            e = -ENODATA;
        else if ((bytes = lines_bytes_before((char *)text->data, text->bytes, q->before, 0)) > 0)
            break;
    }
    if (e == 0 && bytes == 0)
        *day = first_whole_day(set, log);
    text->bytes = bytes;
    free(set);
    return e;
}

void trail_share_prepare(struct trail_share *s, struct trail_files *f, bool has_bucket,
                         const struct record_source *log, uint64_t epoch, uint64_t index)
{
    struct days d = { .dir = f->days.dir, .arg = f };
    struct buffer text = { 0 };
    uint64_t day = 0;
    bool is_asked;
    int e;

    pthread_mutex_lock(&s->lock);
    is_asked = s->state == SHARE_ASKED; /* then nobody else changes it */
    pthread_mutex_unlock(&s->lock);
    if (!is_asked)
        return;
    trail_files_look(f);
    e = f->doubt != TRAIL_NO_DOUBT || epoch < s->asked.epoch || index < s->asked.before
            ? -EAGAIN
            : find_lines(&d, has_bucket, log, &s->asked, &text, &day);
    pthread_mutex_lock(&s->lock);
    s->result = e == 0 || e == -ENODATA ? e : -EAGAIN;
    s->lines = text;
    s->day = day;
    s->state = SHARE_READY;
    pthread_mutex_unlock(&s->lock);
}

/* --- fetching --------------------------------------------------------------------------------- */

struct fetch {
    sluice_v1_NodeStatus self;
    sluice_v1_NodeRequest request;
    sluice_v1_NodeReply reply;
    /* The files change only when a member has given all lines. */
    struct buffer lines;
    uint32_t bytes_of_day[DAYS_MAX];
};

static int ask_page(struct cluster *cluster, struct job *j, uint16_t node, struct fetch *x)
{
    const uint64_t until_ns = job_now_ns(j) + ASK_NS;
    int e;

    while ((e = cluster_ask_node(cluster, node, &x->request, ASK_NS, &x->reply)) == -EINPROGRESS &&
           job_now_ns(j) < until_ns && job_sleep_until(j, job_now_ns(j) + POLL_NS)) {
    }
    job_progress(j);
    if (e == -EOPNOTSUPP || e == -ENODATA)
        return -ENODATA;
    return e < 0 || job_stops(j) ? -EAGAIN : 0;
}

static int fetch_from(struct cluster *cluster, struct job *j, uint16_t node, struct fetch *x)
{
    const struct byte_sink sink = byte_sink_memory(&x->lines);
    sluice_v1_TrailRequest *q = &x->request.body.trail_lines;
    const sluice_v1_TrailPage *page = &x->reply.trail_lines;
    const char *text = (const char *)page->lines.bytes;
    int e;

    x->lines.bytes = 0;
    memset(x->bytes_of_day, 0, sizeof x->bytes_of_day);
    while ((e = ask_page(cluster, j, node, x)) == 0) {
        if (page->lines.size == 0)
            return x->reply.has_trail_lines && !page->more ? 0 : -ENODATA;
        if (page->day < q->day || page->day >= DAYS_MAX || x->lines.bytes > FETCH_BYTES_MAX ||
            !lines_are_whole(text, page->lines.size, q->from, q->before))
            return -ENODATA;
        if ((e = sink.write(sink.arg, text, page->lines.size, x->lines.bytes)) < 0)
            break;
        x->bytes_of_day[page->day] += page->lines.size;
        q->offset = page->more ? q->offset + page->lines.size : 0;
        q->day = page->more ? q->day : page->day + 1;
    }
    return e;
}

/* A copy without a position may have some of these lines. After a failure, no empty file may stay,
 * since it would pass for a day without entries. */
static int write_lines(struct trail_files *f, const struct fetch *x, uint64_t from)
{
    const char *text = (const char *)x->lines.data;
    struct days_set *had = calloc(1, sizeof *had);
    int e = had != NULL ? days_list_local(&f->days, had) ?: trail_files_cut(f, from - 1) : -ENOMEM;
    uint64_t day = 0;

    for (; e == 0 && day < DAYS_MAX; text += x->bytes_of_day[day++])
        e = x->bytes_of_day[day] > 0 ? trail_files_append(f, day, text, x->bytes_of_day[day]) : 0;
    while (e < 0 && day-- > 0) {
        if (x->bytes_of_day[day] > 0 && !had->has[day])
            trail_files_remove(f, day);
    }
    free(had);
    return e;
}

int trail_share_fetch(struct cluster *cluster, struct job *j, struct trail_files *f,
                      const sluice_v1_TrailRequest *request, uint64_t whole_day)
{
    struct fetch *x = calloc(1, sizeof *x);
    int result = -ENODATA;

    assert(request->from > 0 && request->from < request->before);
    if (x == NULL)
        return -ENOMEM;
    if (cluster_self(cluster, &x->self, NULL) < 0 || x->self.members_count == 0)
        result = -EAGAIN;
    for (pb_size_t i = 0; i < x->self.members_count; i++) {
        int e;

        if (x->self.members[i].node == x->self.node)
            continue;
        x->request.which_body = sluice_v1_NodeRequest_trail_lines_tag;
        x->request.body.trail_lines = *request;
        e = fetch_from(cluster, j, (uint16_t)x->self.members[i].node, x);
        if (e == 0 && x->reply.trail_lines.day > whole_day)
            e = -ENODATA;
        if (e == 0 && x->lines.bytes > 0)
            e = write_lines(f, x, request->from) ?: trail_files_save(f, request->before - 1);
        result = e != -ENODATA ? e : result;
        if (e != -ENODATA && e != -EAGAIN)
            break;
    }
    free(x->lines.data);
    free(x);
    return result;
}
