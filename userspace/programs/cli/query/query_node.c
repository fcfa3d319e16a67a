/*
 * query_node.c - `sluice query` from a running node, over the admin protocol.
 */
#include <errno.h>
#include <pb_decode.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "cli/common/type_names.h"
#include "cli/query/query.h"
#include "event/bar_columns.h"
#include "proto/event.pb.h"
#include "query/index/format/fields.h"
#include "query/market/event_list.h"
#include "query/bars/options.h"
#include "query/bars/warnings.h"

#define PROGRESS_MS 1000u
#define LAG_TOLD_NS NS_PER_S

struct reading {
    const struct query_options *o;
    sluice_v1_QueryEnd end;
    struct event_copy quote; /* of the trade that comes next */
    bool begun;
    bool is_written; /* the node sends a file in place of rows */
    int result;      /* of take() */
};

static bool decode(const struct admin_response *r, const pb_msgdesc_t *fields, void *ret)
{
    pb_istream_t in = pb_istream_from_buffer(r->body, r->body_bytes);

    return pb_decode(&in, fields, ret);
}

/* An event, with its enrichment in separate memory. */
static int give_event(struct reading *r, const struct admin_event *e)
{
    const struct query_options *o = r->o;
    struct index_fields fields;
    int result;
    struct event_out out = { .event = e->event,
                             .time_ns = e->time_ns,
                             .epoch = e->epoch,
                             .index = e->index,
                             .slot = e->slot,
                             .event_bytes = (uint32_t)e->event_bytes - e->enrichment_bytes,
                             .enrichment_bytes = e->enrichment_bytes };

    if (e->enrichment_bytes > sizeof out.enrichment)
        return -EBADMSG;
    memcpy(out.enrichment, e->event + out.event_bytes, e->enrichment_bytes);
    if (o->request.market == sluice_v1_QueryRequest_Market_WITH_QUOTE) {
        index_fields_read(&fields, out.event, out.event_bytes);
        if (fields.which == sluice_v1_Event_quote_tag)
            return event_copy_set(&r->quote, &out);
        out.quote = r->quote.out.index != 0 ? &r->quote.out : NULL;
    }
    result = o->event != NULL ? o->event(o->arg, &out) : query_print_event(o, &out, type_name);
    r->quote.out.index = 0;
    return result;
}

/* The node may have another zone of the same name, such as `local`. */
static bool begins_a_day(const struct zone *z, uint64_t ns)
{
    int64_t s = (int64_t)(ns / NS_PER_S);

    return z == NULL || zone_reached_s(z, (s + zone_offset_s(z, s)) / 86400 * 86400) == s;
}

/* Handles one response. Returns 0, 1 to end, or a negative errno. */
static int take(struct reading *reading, const struct admin_response *r)
{
    const struct query_options *o = reading->o;
    sluice_v1_QueryCount count = sluice_v1_QueryCount_init_zero;
    sluice_v1_QueryBar message = sluice_v1_QueryBar_init_zero;
    struct bar_out bar;
    struct admin_event e;

    switch (r->which) {
    case ADMIN_BODY_EVENT:
        if (admin_event_decode(&e, r->body, r->body_bytes) < 0)
            return -EBADMSG;
        return give_event(reading, &e);
    case ADMIN_BODY_QUERY_COUNT:
        if (!decode(r, sluice_v1_QueryCount_fields, &count))
            return -EBADMSG;
        return query_print_count(o, &count, type_name);
    case ADMIN_BODY_QUERY_BAR:
        if (!decode(r, sluice_v1_QueryBar_fields, &message) || bar_from_message(&bar, &message) < 0)
            return -EBADMSG;
        return o->request.bar_zone_is_default || begins_a_day(o->bar_zone, bar.time_ns)
                   ? query_print_bar(o, &bar)
                   : -EDOM;
    case ADMIN_BODY_QUERY_OUTPUT:
        return reading->is_written ? query_print_piece(r->body, r->body_bytes) : -EBADMSG;
    case ADMIN_BODY_QUERY_END:
        if (!decode(r, sluice_v1_QueryEnd_fields, &reading->end))
            return -EBADMSG;
        return reading->end.output_error[0] != '\0' ? -ERANGE : 0;
    default:
        return -EBADMSG;
    }
}

/* A cluster's node may not have the newest events yet. */
static void tell_lag(const sluice_v1_QueryEnd *end)
{
    if (end->lag_ns == UINT64_MAX)
        fputs("sluice: it is not known how far this node is behind its cluster\n", stderr);
    else if (end->lag_ns > LAG_TOLD_NS)
        fprintf(stderr, "sluice: this node is %.1f s behind its cluster\n",
                (double)end->lag_ns / NS_PER_S);
}

static int on_response(void *arg, const struct admin_response *response)
{
    struct reading *r = arg;

    if (!r->begun)
        r->is_written = response->which == ADMIN_BODY_QUERY_OUTPUT;
    if (!r->begun && !r->is_written && r->o->event == NULL)
        r->result = query_print_head(r->o);
    r->begun = true;
    if (r->result == 0)
        r->result = take(r, response);
    return r->result == 0 ? CLI_OK : CLI_REFUSED; /* query_node() looks at the result */
}

/* The days of a zone that the user has named are checked here, so such bars come as rows. So does
 * an answer that follows, which may have several connections. */
static bool wants_file(const struct query_options *o)
{
    return o->export != NULL && o->event == NULL && !o->request.follow &&
           (o->bar_zone == NULL || o->request.bar_zone_is_default);
}

static void make_request(struct admin_request *ask, const struct query_options *o)
{
    ask->which = ADMIN_QUERY;
    ask->query = o->request;
    ask->watch = o->watch;
    ask->times = o->times_table;
    ask->query.progress_ms = PROGRESS_MS;
    ask->query.allows_stale |= o->common.lag_s_max > 0; /* read_point() has checked that limit */
    if (o->request.market != sluice_v1_QueryRequest_Market_NO_MARKET)
        ask->query.what = ADMIN_QUERY_WHAT_MARKET;
    if (o->request.what == sluice_v1_QueryRequest_What_BARS &&
        (bars_have_options(&o->request) ||
         (o->request.types_count > 0 && o->request.types[0] != sluice_v1_EventType_TRADE)))
        ask->query.what = sluice_v1_QueryRequest_What_BARS_WITH_OPTIONS;
    if (o->request.bar_months > 0)
        ask->query.what = sluice_v1_QueryRequest_What_BARS_OF_MONTHS;
    if (o->request.bar_with_stored)
        ask->query.what = sluice_v1_QueryRequest_What_BARS_WITH_STORED;
    if (o->request.quote_ties != sluice_v1_QueryRequest_QuoteTies_DEFAULT_TIES ||
        markout_is_wanted(&o->request) || o->request.book_quotes || o->request.bar_local_midnight)
        ask->query.what = o->request.what == sluice_v1_QueryRequest_What_BARS
                              ? sluice_v1_QueryRequest_What_BARS_WITH_MARKET_OPTIONS
                              : sluice_v1_QueryRequest_What_EVENTS_WITH_MARKET_OPTIONS;
    if (o->request.withdrawal != 0)
        ask->query.what = sluice_v1_QueryRequest_What_WITHDRAWN_EVENTS;
    if (o->request.quote_age_ms_max > 0)
        ask->query.market = sluice_v1_QueryRequest_Market_WITH_RECENT_QUOTE;
    ask->query.has_output = wants_file(o);
    if (ask->query.has_output)
        query_print_describe(o, &ask->query.output);
}

int query_node(struct query_options *o)
{
    struct reading r = { .o = o };
    struct admin_request *ask;
    int rc = o->common.barrier ? CLI_OK : read_point(&o->common); /* see query_options_end() */

    if (rc != CLI_OK)
        return rc;
    ask = cli_alloc(sizeof *ask);
    make_request(ask, o);
    rc = o->request.follow ? query_follow(o, ask, on_response, &r)
                           : cli_answers(&o->common, ask, on_response, &r);
    free(ask);
    event_copy_fini(&r.quote);
    if (r.result == -EDOM)
        return cli_error(CLI_REFUSED,
                         "the node's days are not those of the time zone %s: it has another zone "
                         "of that name",
                         o->request.bar_zone);
    if (r.end.output_error[0] != '\0')
        return cli_error(CLI_NEGATIVE, "%s", r.end.output_error);
    if (r.result < 0 && r.result != -EBADMSG && r.is_written)
        return cli_error(CLI_REFUSED, "the output cannot be written: %s", strerror(-r.result));
    if (r.result < 0)
        return r.result == -EBADMSG ? cli_unreadable()
                                    : cli_error(r.result == -ERANGE ? CLI_NEGATIVE : CLI_REFUSED,
                                                "%s", query_print_error(o, strerror(-r.result)));
    o->last = r.end.last_index;
    o->events = r.end.events;
    if (rc == CLI_OK)
        tell_lag(&r.end);
    if (r.end.warning[0] != '\0' && !o->handles_doubt)
        fprintf(stderr, "sluice: warning: %s\n", r.end.warning);
    return rc == CLI_OK || r.result > 0 ? query_ended(o, &r.end, r.is_written) : rc;
}
