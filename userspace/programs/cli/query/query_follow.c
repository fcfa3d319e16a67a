/*
 * query_follow.c - `sluice query --follow`. It holds rows back until their mark has come, so after
 * a lost connection it continues at that mark's position, and prints nothing twice.
 */
#include "cli/query/query.h"

#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "cli/common/reach.h"
#include "cli/common/type_names.h"
#include "query/answer/following.h"

#define RETRY_NS       (120 * NS_PER_S) /* it gives up after so long without progress */
#define RETRY_PAUSE_NS (200 * NS_PER_MS)

struct follow {
    const struct query_options *o;
    sluice_v1_QueryRequest *request;
    cli_take take;
    void *arg;
    struct buffer held;     /* each row's response, followed by its body */
    sluice_v1_QueryEnd end; /* the last one of this connection */
    unsigned marks;         /* of this connection */
    bool has_history;
};

int query_follow_options(struct query_options *o)
{
    sluice_v1_QueryRequest *r = &o->request;

    if (o->dir != NULL)
        return cli_usage("--follow is for a running node, because a directory gets no new events");
    if (o->format == QUERY_CHART || o->format == QUERY_PARQUET || o->format == QUERY_ARROW)
        return cli_usage("--follow takes the format table, json or csv");
    /* A text that is cut off here is no position. */
    snprintf(r->follow_after, sizeof r->follow_after, "%s", o->after ?: "");
    r->allows_stale |= o->common.lag_s_max > 0;
    o->after = NULL;
    return CLI_OK;
}

static int print_held(struct follow *f)
{
    int rc = CLI_OK;

    for (size_t at = 0; rc == CLI_OK && at < f->held.bytes;) {
        struct admin_response row;

        memcpy(&row, f->held.data + at, sizeof row);
        row.body = f->held.data + at + sizeof row;
        at += sizeof row + row.body_bytes;
        rc = f->take(f->arg, &row);
    }
    f->held.bytes = 0;
    return rc;
}

static int take_mark(struct follow *f, const struct admin_response *response)
{
    const sluice_v1_QueryMark *mark = &f->end.mark;
    int rc = cli_decode(response, ADMIN_BODY_QUERY_END, sluice_v1_QueryEnd_fields, &f->end);

    if (rc == CLI_OK && !f->end.has_mark)
        return cli_error(CLI_REFUSED, "this node's release cannot follow a query");
    if (rc != CLI_OK || following_mark_ends(mark))
        return rc;
    /* The mark itself prints the names of the columns, if there was no row. */
    rc = print_held(f) ?: f->take(f->arg, response) ?: cli_finish(CLI_OK);
    strcpy(f->request->follow_after, mark->position);
    f->marks++;
    if (mark->message[0] != '\0')
        cli_error(CLI_OK, "warning: %s", mark->message);
    if (rc == CLI_OK && mark->is_live && !f->has_history)
        rc = query_ended(f->o, &f->end, true);
    f->has_history |= mark->is_live;
    return rc;
}

static int on_response(void *arg, const struct admin_response *response)
{
    struct follow *f = arg;

    cli_kept_error = NULL;
    if (response->which == ADMIN_BODY_QUERY_END)
        return take_mark(f, response);
    buffer_put(&f->held, response, sizeof *response);
    buffer_put(&f->held, response->body, response->body_bytes);
    return f->held.failed ? cli_error(CLI_REFUSED, "no memory for the rows") : CLI_OK;
}

/* Follows one connection. An attempt that reaches no node leaves its error in `kept`, unless that
 * is NULL. */
static int follow_node(struct follow *f, const struct admin_request *ask, char *kept)
{
    f->held.bytes = f->marks = 0;
    f->end.mark = (sluice_v1_QueryMark){ 0 };
    cli_kept_error = kept;
    int rc = kept != NULL && reach_has_others() ? reach_again(&f->o->common) : CLI_OK;

    type_names_from(&f->o->common); /* a failover may have given a type's number another name */
    rc = rc ?: cli_answers(&f->o->common, ask, on_response, f);
    cli_kept_error = NULL;
    return rc;
}

static int tell_end(const struct follow *f, int rc, const char *kept)
{
    const sluice_v1_QueryMark *mark = &f->end.mark;
    const bool has_lost = mark->reason == sluice_v1_QueryMark_Reason_RETENTION;
    const bool may_pass = rc == CLI_UNREACHABLE || mark->reason == sluice_v1_QueryMark_Reason_RETRY;
    const char *position = may_pass ? f->request->follow_after : rc == CLI_OK ? mark->position : "";

    if (rc == CLI_OK)
        rc = cli_error(has_lost ? CLI_NEGATIVE : CLI_REFUSED, "%s", mark->message);
    else if (kept[0] != '\0')
        cli_error(rc, "%s", kept);
    if (position[0] != '\0')
        cli_error(rc, "to continue, repeat the query with --after %s", position);
    return rc;
}

int query_follow(const struct query_options *o, struct admin_request *ask, cli_take take, void *arg)
{
    struct follow f = { .o = o, .request = &ask->query, .take = take, .arg = arg };
    char kept[CLI_ERROR_BYTES] = "";
    int rc = follow_node(&f, ask, NULL);
    const bool has_worked = f.marks > 0;
    uint64_t until_ns = clock_monotonic_ns() + RETRY_NS;

    while (has_worked && clock_monotonic_ns() < until_ns &&
           (rc == CLI_UNREACHABLE || f.end.mark.reason == sluice_v1_QueryMark_Reason_RETRY)) {
        if (f.marks > 0)
            cli_error(CLI_OK, "%s%sthe query keeps trying, after %s",
                      rc == CLI_OK ? f.end.mark.message : "", rc == CLI_OK ? "; " : "",
                      f.request->follow_after);
        nanosleep(&(struct timespec){ .tv_nsec = RETRY_PAUSE_NS }, NULL);
        kept[0] = '\0';
        rc = follow_node(&f, ask, kept);
        until_ns = f.marks > 0 ? clock_monotonic_ns() + RETRY_NS : until_ns;
    }
    buffer_fini(&f.held);
    return tell_end(&f, rc, kept);
}
