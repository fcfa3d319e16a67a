/*
 * http_format.c - chooses between a mapping and the strict form, and names the sender's source.
 * For a ready format of trades, it asks what `sluice send` would ask.
 */
#include "ingest/protocol/http_format.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "base/utf8.h"
#include "ingest/blocks/blocks.h"
#include "ingest/core/core.h"
#include "ingest/transport/connection.h"
#include "ingest/transport/sender.h"
#include "net/auth/auth.h"
#include "net/auth/identities.h"
#include "net/http/http_cors.h"

#define ANONYMOUS "anonymous"
#define PLACE_NS  (10 * NS_PER_S) /* that a body waits for a place to ask */

_Static_assert(BODY_EVENTS_MAX == BATCH_EVENTS_MAX, "a question has room for a body");

/* A browser sends such a request for any web page, without asking the node first. */
static bool is_from_a_foreign_page(const struct worker *w, const struct http_request *r)
{
    const struct http_text origin = http_header(r, HEADER_ORIGIN);

    return origin.at != NULL && !http_cors_allows(&w->config->http.cors, origin);
}

bool http_format_is_default(const struct worker *w)
{
    return mapping_is_named(w->config->http.format);
}

unsigned http_format_choose(const struct worker *w, struct http_form *form,
                            const struct http_request *r, const char **ret_error)
{
    const bool is_strict = form->has_options || form->media == MEDIA_PROTOBUF;
    const char *usual = w->config->http.format;

    if (form->format[0] == '\0' && !is_strict)
        *(char *)mempcpy(form->format, usual, strnlen(usual, MAPPING_NAME_MAX)) = '\0';
    if (strcmp(form->format, MAPPING_STRICT) == 0)
        form->format[0] = '\0';
    if (form->format[0] == '\0')
        return 0;
    *ret_error = "a mapping reads JSON or CSV, not protobuf, and has its own keys in place of "
                 "text-ids, time-unit, numbers and round";
    if (is_strict)
        return 400;
    *ret_error = "http.cors.origins does not list the origin of this web page";
    return form->media == MEDIA_UNKNOWN && is_from_a_foreign_page(w, r) ? 403 : 0;
}

const struct mapping *http_format_find(const struct worker *w, const char *name,
                                       struct http_events *ret)
{
    const struct named_mapping *n = mapping_set_find(w->stages.admission->mappings, name);
    char names[256];

    if (n != NULL && n->mapping != NULL && w->stages.old_member == 0)
        return n->mapping;
    /* The client is not at fault if the node's own default is missing. */
    *ret = (struct http_events){ .status = 503 };
    if (n == NULL && strcmp(name, w->config->http.format) != 0)
        ret->status = 400;
    if (n == NULL && mapping_vendor_names(name, names, sizeof names) > 0)
        snprintf(ret->error, sizeof ret->error, "%.48s has several formats: %s", name, names);
    else if (n == NULL)
        snprintf(ret->error, sizeof ret->error,
                 "there is no format \"%s\"; `sluice format list` shows the cluster's formats",
                 name);
    else if (n->mapping == NULL)
        snprintf(ret->error, sizeof ret->error, "this node cannot use the format %.400s", n->error);
    else
        snprintf(ret->error, sizeof ret->error, "%s: formats need all nodes, with this release",
                 cluster_lack(w->stages.old_member).text);
    return NULL;
}

static void news_tell(struct worker *w)
{
    w->http->has_news = true;
    wake_up(&w->link->wake);
}

static void question_run(void *question)
{
    struct http_question *q = question;
    struct worker *w = q->worker;

    w->wc.ask_trades(w->wc.take_http_arg, &q->body);
    q->is_answered = true;
    news_tell(w);
    while (sem_wait(&q->ends) < 0) {
    }
    q->body.lease.takes = 0;
    w->wc.ask_trades(w->wc.take_http_arg, &q->body);
    q->runs = false;
    news_tell(w);
}

void http_format_question_end(struct http_question *q)
{
    if (q == NULL || q->connection == NULL)
        return;
    q->connection = NULL;
    sem_post(&q->ends);
}

static struct http_question *question_find(const struct http *h)
{
    for (unsigned i = 0; i < HTTP_QUESTIONS_MAX; i++)
        if (!h->question[i].runs)
            return &h->question[i];
    return NULL;
}

bool http_format_is_answered(const struct worker *w, const struct http_exchange *x)
{
    return x->question != NULL ? x->question->is_answered
                               : w->http->question == NULL || question_find(w->http) ||
                                     w->now_ns > x->asked_ns + PLACE_NS;
}

static uint64_t refuse(struct worker *w, const char *why)
{
    w->http->events = (struct http_events){ .status = 503 };
    snprintf(w->http->events.error, sizeof w->http->events.error,
             "cannot ask which of these trades a stream or daily file has stored: %s", why);
    return 0;
}

static bool may_write(struct worker *w, struct connection *c, const char *source)
{
    return w->stages.identities == NULL ||
           identities_permit(w->stages.identities, sender_entry(w, c), source, strlen(source));
}

/* Fills in the trades and their symbol, and returns the times of the first and the last one. */
static void trades_read(const struct worker *w, struct body_question *q, uint64_t ms[2])
{
    struct trade_fields f;
    struct trade_field first = { 0 };

    for (uint32_t i = 0; i < w->http->events.n; i++) {
        const struct slice *e = &w->blocks->slices[i];
        const struct trade_field *symbol = &f.event[sluice_v1_Event_symbol_tag],
                                 *time = &f.event[sluice_v1_Event_timestamp_ns_tag];

        if (!trade_fields_read(&f, e->data, e->bytes) || time->n / 2 > w->now_unix_ns)
            continue;
        ms[0] = MIN(ms[0], time->n / NS_PER_MS);
        ms[1] = MAX(ms[1], time->n / NS_PER_MS + 1);
        if (q == NULL)
            continue;
        if (q->n == 0)
            q->lease.symbol = trade_question_symbol(&q->where, first = *symbol);
        else if (symbol->n != first.n || memcmp(symbol->at, first.at, first.n) != 0)
            q->lease.symbol = q->where.symbols_count = 0;
        q->trade[q->n] = trade_digest_make(&f);
        q->trade[q->n++].place = (uint16_t)i;
    }
}

static uint64_t question_begin(struct worker *w, struct connection *c, struct http_question *q)
{
    thread_join(&q->thread);
    sem_init(&q->ends, 0, 0);
    q->worker = w;
    q->generation = c->generation;
    q->events = w->http->events.n;
    q->bytes = w->http->events.bytes;
    q->is_answered = false;
    q->runs = true;
    if (thread_start(&q->thread, "sluice-ask", question_run, q) < 0) {
        q->runs = false;
        return refuse(w, "no thread can be started");
    }
    q->connection = c;
    http_exchange_of(w, c)->question = q;
    return 0;
}

uint64_t http_format_fence(struct worker *w, struct connection *c, const struct http_form *form,
                           bool names_source)
{
    const struct trade_kin *k = trade_kin_find(form->format);
    struct http_exchange *x = http_exchange_of(w, c);
    struct http_question *q = x->question;
    struct http *h = w->http;
    uint64_t ms[2] = { UINT64_MAX, 0 };

    if (q != NULL && (q->events != h->events.n || q->bytes != h->events.bytes))
        return refuse(w, "the format has changed meanwhile");
    if (q != NULL)
        return q->body.error[0] != '\0' ? refuse(w, q->body.error) : q->body.fence;
    if (k != NULL && w->wc.ask_trades != NULL && may_write(w, c, form->source))
        trades_read(w, NULL, ms);
    if (ms[1] == 0)
        return 0;
    const uint32_t source = trade_source_hash(form->source, strlen(form->source));
    const bool is_live = !k->is_file && ms[0] > w->now_unix_ns / NS_PER_MS - KNOWN_FRESH_MS;

    if (is_live && x->fenced == 0)
        return trade_fence_live(source, ms[0]);
    if (h->question == NULL && (h->question = calloc(HTTP_QUESTIONS_MAX, sizeof *q)) == NULL)
        return refuse(w, "there is no memory");
    x->asked_ns = x->asked_ns ?: w->now_ns;
    if ((q = question_find(h)) == NULL && w->now_ns > x->asked_ns + PLACE_NS)
        return refuse(w, "too many bodies wait for that");
    x->state = HTTP_ASK;
    if (q == NULL)
        return 0;
    memset(&q->body, 0, sizeof q->body);
    q->body.lease = (struct trade_lease){ .writes = source,
                                          .until_s = is_live ? 0 : trade_until_s(ms[1]),
                                          .first_day = (uint16_t)(ms[0] / KNOWN_DAY_MS),
                                          .last_day = (uint16_t)(ms[1] / KNOWN_DAY_MS),
                                          .ids = k->is_file ? (uint16_t)(k - trade_kins + 1) : 0,
                                          .takes = (uint8_t)(1 + 4 * x->fenced) };
    trades_read(w, &q->body, ms);
    q->body.durability = x->durability;
    trade_question_source(&q->body.where, form->source);
    for (size_t i = 0; i < 3 && (!names_source || strcmp(form->source, k->format) == 0); i++) {
        const char *other = trade_kin_source(k, i, mapper_columns(http_reader_mapper(h->reader)));

        if (other != NULL && strcmp(other, form->source) != 0 && may_write(w, c, other))
            trade_question_source(&q->body.where, other);
    }
    return question_begin(w, c, q);
}

/* The first one in the alphabet, so that all nodes choose the same. */
static void listed_source(const struct identities *all, uint32_t entry, char ret[HTTP_SOURCE_BYTES])
{
    bool found = false;

    for (uint32_t i = 0; i <= all->source_mask; i++) {
        const struct identity_source *s = &all->source[i];
        char name[HTTP_SOURCE_BYTES];

        if (!s->used || s->owner != entry)
            continue;
        *(char *)mempcpy(name, s->text, s->bytes) = '\0';
        if (!found || strcmp(name, ret) < 0)
            strcpy(ret, name);
        found = true;
    }
}

void http_format_source(const struct worker *w, const struct connection *c,
                        char ret[HTTP_SOURCE_BYTES])
{
    const struct identities *all = w->auth != NULL ? auth_identities(w->auth) : NULL;
    const char *name = c->who.name[0] != '\0' ? c->who.name : ANONYMOUS;
    const size_t bytes = strlen(name);
    uint32_t entry;

    if (bytes < HTTP_SOURCE_BYTES) {
        memcpy(ret, name, bytes + 1);
    } else {
        snprintf(ret, HTTP_SOURCE_BYTES, "%.47s", name);
        utf8_end_whole(ret);
        snprintf(ret + strlen(ret), 18, "-%016jx", (uintmax_t)XXH3_64bits(name, bytes));
    }
    entry = all != NULL ? auth_entry(w->auth, &c->who, &c->ip) : IDENTITY_NONE;
    if (entry != IDENTITY_NONE && all->at[entry].has_sources &&
        !identities_permit(all, entry, ret, strlen(ret)))
        listed_source(all, entry, ret);
}
