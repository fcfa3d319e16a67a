/*
 * rule_test.c - `sluice rule test`: says what a rule would have delivered, by queries over the
 * past.
 *
 * The events are counted exactly. Their bytes are those of the first MEASURED_MAX, scaled up.
 */
#include <inttypes.h>
#include <pb_decode.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/output/buffer.h"
#include "cli/common/times.h"
#include "cli/common/type_names.h"
#include "cli/rule/rule.h"

#define MEASURED_MAX 1000u
#define WHAT(name)   sluice_v1_QueryRequest_What_##name

struct trial {
    const struct rule_options *o;
    enum event_shape shape;
    struct admin_request ask;
    uint64_t all, events, busiest_minute;
    uint64_t measured, bytes, json_bytes;
    struct buffer samples; /* for --json */
};

static int take_event(struct trial *t, const struct admin_event *e)
{
    const char *json = rule_event_json(e->event, e->event_bytes, t->shape);

    t->bytes += e->event_bytes;
    t->json_bytes += strlen(json);
    if (t->measured++ >= t->o->samples)
        return CLI_OK;
    if (!t->o->common.json)
        return rule_event_print(e->event, e->event_bytes);
    buffer_print(&t->samples, "%s%s", t->measured > 1 ? "," : "", json);
    return CLI_OK;
}

static int take(void *trial, const struct admin_response *r)
{
    struct trial *t = trial;
    pb_istream_t in = pb_istream_from_buffer(r->body, r->body_bytes);
    sluice_v1_QueryCount count;
    sluice_v1_QueryEnd end;
    struct admin_event e;

    if (r->which == ADMIN_BODY_EVENT && admin_event_decode(&e, r->body, r->body_bytes) == 0)
        return take_event(t, &e);
    if (r->which == ADMIN_BODY_QUERY_END && pb_decode(&in, sluice_v1_QueryEnd_fields, &end))
        return end.late ? cli_error(CLI_REFUSED,
                                    "the node's time for a query is over: try a later --from")
                        : CLI_OK;
    if (r->which != ADMIN_BODY_QUERY_COUNT || !pb_decode(&in, sluice_v1_QueryCount_fields, &count))
        return cli_unreadable();
    if (t->ask.query.what == WHAT(COUNT)) {
        t->all = count.events;
        return CLI_OK;
    }
    t->events += count.events;
    t->busiest_minute = count.events > t->busiest_minute ? count.events : t->busiest_minute;
    return CLI_OK;
}

static int query(struct trial *t, sluice_v1_QueryRequest_What what)
{
    t->ask.query.what = what;
    t->ask.query.limit = what == WHAT(EVENTS) ? MEASURED_MAX : 0;
    return cli_answers(&t->o->common, &t->ask, take, t);
}

static uint64_t scaled(const struct trial *t, uint64_t bytes)
{
    return t->measured > 0
               ? (uint64_t)((double)bytes / (double)t->measured * (double)t->events + 0.5)
               : 0;
}

static void print_figures(const struct trial *t, const struct rule_definition *d)
{
    char time[CLI_TIME_BYTES], json[CLI_BYTES_BYTES], protobuf[CLI_BYTES_BYTES];

    printf("%s would have delivered %" PRIu64 " of %" PRIu64 " events since %s\n", d->name,
           t->events, t->all,
           t->ask.query.from_ns != 0 ? cli_time(time, t->ask.query.from_ns) : "the log began");
    if (t->events == 0)
        return;
    printf("  %s%s as JSON, %s as protobuf; %" PRIu64 " events in the busiest minute\n",
           t->measured < t->events ? "about " : "", cli_bytes(json, scaled(t, t->json_bytes)),
           cli_bytes(protobuf, scaled(t, t->bytes)), t->busiest_minute);
    if (d->rate != 0 && t->busiest_minute > d->rate * 60ull)
        printf("  at its rate of %" PRIu32 " a second, it would have fallen behind\n", d->rate);
}

static int print_json(const struct trial *t, const struct rule_definition *d, const char *samples)
{
    return rule_json_print(
        json_pack("{s:s, s:I, s:I, s:I, s:I, s:I, s:b, s:I}", "name", d->name, "fromTimeNs",
                  (json_int_t)t->ask.query.from_ns, "allEvents", (json_int_t)t->all, "events",
                  (json_int_t)t->events, "jsonBytes", (json_int_t)scaled(t, t->json_bytes),
                  "protobufBytes", (json_int_t)scaled(t, t->bytes), "bytesEstimated",
                  t->measured < t->events, "busiestMinuteEvents", (json_int_t)t->busiest_minute),
        "samples", samples);
}

static int put_pattern(struct trial *t, const struct rule_definition *d)
{
    const bool is_wrapped = d->pattern != NULL && pattern_is_of_envelope(d->pattern) &&
                            yaml_child(d->node, "shape") != NULL;
    FILE *out = fmemopen(t->ask.query.pattern, sizeof t->ask.query.pattern, "w");

    if (out == NULL)
        return cli_error(CLI_REFUSED, "no memory");
    /* Perhaps only the key `shape` makes it a pattern for the envelope, and a query has none. */
    if (is_wrapped)
        fputs("{\"$or\":[{\"version\":[\"none\"]},", out);
    if (d->pattern != NULL) /* it was compiled, so it fits */
        (void)spec_json(out, yaml_child(d->node, "pattern"), 0);
    fputs(is_wrapped ? "]}" : "", out);
    fclose(out);
    return CLI_OK;
}

static int try_rule(const struct rule_options *o, const struct rule_definition *d)
{
    struct trial t = { .o = o,
                       .shape = d->shape,
                       .ask = { .which = ADMIN_QUERY, .query.as_sent = true } };
    int rc = CLI_OK;

    if (d->is_alarm)
        return cli_error(CLI_OK, "%s is an alarm, and the log has no past figures to try it with",
                         d->name);
    rc = times_from(&(struct times_source){ .zone = o->zone, .common = &o->common });
    if (rc == CLI_OK && (o->from == NULL || strcmp(o->from, "first") != 0))
        rc = times_read_past("from", o->from != NULL ? o->from : "1h", true, clock_unix_ns(),
                             &t.ask.query.from_ns);
    if (rc == CLI_OK && o->to != NULL)
        rc = times_read_past("to", o->to, true, clock_unix_ns(), &t.ask.query.to_ns);
    if (rc == CLI_OK)
        rc = query(&t, WHAT(COUNT));
    if (rc == CLI_OK && d->shape == EVENT_SHAPE_ENVELOPE)
        rc = type_names_envelope(&o->common);
    if (rc == CLI_OK)
        rc = put_pattern(&t, d);
    if (rc == CLI_OK)
        rc = query(&t, WHAT(BY_MINUTE));
    buffer_put_text(&t.samples, "[");
    if (rc == CLI_OK)
        rc = query(&t, WHAT(EVENTS));
    buffer_put_text(&t.samples, "]");
    if (t.samples.failed)
        rc = cli_error(CLI_REFUSED, "no memory");
    if (rc == CLI_OK && o->common.json)
        rc = print_json(&t, d, buffer_text(&t.samples));
    else if (rc == CLI_OK)
        print_figures(&t, d);
    buffer_fini(&t.samples);
    return rc;
}

int rule_test(const struct rule_options *o)
{
    struct rule_source s;
    uint64_t place;
    int rc = rule_source_read(&s, o);

    if (rc == CLI_OK && (o->file != NULL || o->key[KEY_TARGET] != NULL))
        rc = rule_check(o, &s, &place);
    for (size_t i = 0; i < s.n && rc == CLI_OK; i++)
        rc = try_rule(o, &s.rule[i]);
    rule_source_fini(&s);
    return rc;
}
