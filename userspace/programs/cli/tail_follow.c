/*
 * tail_follow.c - see tail_follow.h.
 */
#include "cli/tail_follow.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/protobuf/wire.h"
#include "cli/common/reach.h"
#include "cli/common/type_names.h"
#include "cli/print/event_line.h"
#include "net/heartbeat.h"
#include "query/follow/position.h"

/* These end one connection, as the exit codes do. */
enum {
    TAIL_MOVES = -2,     /* a better node has been chosen */
    TAIL_NOT_READY = -3, /* the node cannot continue the tail now */
};

struct tailing {
    const struct cli_options *options;
    struct admin_request *request;
    bool is_done, is_in_doubt;
    bool has_position; /* a node has given the request's position */
    bool is_waiting;   /* the user has been told that the node is not ready */
    /* Of the present connection. */
    bool has_heartbeat;
    bool has_drained; /* no input was waiting at some time since the last heartbeat */
    uint64_t printed;
    unsigned stale_heartbeats; /* in a row */
};

static void continue_after(struct tailing *t, const struct ingestion_id *at)
{
    sluice_v1_TailRequest *r = &t->request->tail;

    t->has_position = true;
    t->request->which = ADMIN_TAIL_WHERE;
    r->after_epoch = at->epoch;
    r->from_index = at->index;
    r->from_slot = at->slot + 1;
    r->takes_warning = true;
    if (r->log_epoch != 0)
        r->log_epoch = MAX(r->log_epoch, at->epoch);
}

/* A tail that does not follow stays, because another node's log has another end. */
static bool can_move(const struct tailing *t)
{
    return reach_has_others() && t->request->tail.follow && t->request->tail.from_index != 0;
}

static int position_of(const struct admin_response *response, struct ingestion_id *ret)
{
    char text[POSITION_TEXT_BYTES] = "";
    struct admin_event e;
    struct wire id;

    if (response->which != ADMIN_BODY_EVENT ||
        admin_event_decode(&e, response->body, response->body_bytes) < 0)
        return cli_unreadable();
    id = wire_find(wire_init(e.event, e.event_bytes), sluice_v1_Event_enrichment_tag);
    id = wire_find(id, sluice_v1_Enrichment_ingestion_id_tag);
    memcpy(text, id.at, MIN(wire_left(&id), sizeof text - 1));
    return ingestion_id_parse(ret, text) == 0 ? CLI_OK : cli_unreadable();
}

static int take_event(struct tailing *t, const struct admin_response *response)
{
    struct ingestion_id at = { 0 };
    const int rc = position_of(response, &at) ?: event_line_print(response, t->options->json);

    if (rc != CLI_OK)
        return rc;
    continue_after(t, &at);
    t->printed++;
    return CLI_OK;
}

static int take_warning(struct tailing *t, const struct admin_response *response)
{
    sluice_v1_QueryEnd end;
    const int rc = cli_decode(response, ADMIN_BODY_QUERY_END, sluice_v1_QueryEnd_fields, &end);

    if (rc != CLI_OK)
        return rc;
    fprintf(stderr, "sluice: warning: %s\n", end.warning);
    t->is_in_doubt |= !end.epoch_is_pruned && end.withdrawal == 0 && !end.has_misfits; /* no loss */
    return CLI_OK;
}

/* --max-lag-s waits for a second stale heartbeat, so that the probes of other nodes can answer. */
static int judge_node(struct tailing *t, const sluice_v1_Freshness *node)
{
    const uint64_t lag_s_max = t->options->lag_s_max;
    /* A heartbeat from a slow tail's backlog may be minutes old. Its lag is a reason to move only
     * if --max-lag-s would otherwise end the tail. */
    const bool stays = heartbeat_is_stale(node) && !t->has_drained && lag_s_max == 0;
    const bool moves = !stays && heartbeat_is_suspect(node) && can_move(t) && reach_better(node);

    t->has_drained = false;
    if (moves)
        return cli_error(TAIL_MOVES, "the node is behind its cluster: moving to a current node");
    if (!heartbeat_is_stale(node) && t->stale_heartbeats > 0)
        cli_error(CLI_OK, "the node has caught up with its cluster");
    t->stale_heartbeats = heartbeat_is_stale(node) ? t->stale_heartbeats + 1 : 0;
    if (t->stale_heartbeats == 1)
        cli_error(CLI_OK, "warning: the node is behind its cluster, so new events may be delayed");
    if (t->stale_heartbeats > 1 && lag_s_max != 0 && node->lag_ms > lag_s_max * 1000)
        return cli_error(CLI_REFUSED, "the node may be more than %" PRIu64 " s behind", lag_s_max);
    return CLI_OK;
}

static int take_heartbeat(struct tailing *t, const struct admin_response *response)
{
    const bool is_first = !t->has_heartbeat; /* a node that has just started knows no lag yet */
    sluice_v1_TailHeartbeat m;
    const int rc =
        cli_decode(response, ADMIN_BODY_TAIL_HEARTBEAT, sluice_v1_TailHeartbeat_fields, &m);

    if (rc != CLI_OK)
        return rc;
    t->has_heartbeat = true;
    t->is_waiting = false;
    t->request->tail.log_epoch = m.log_epoch;
    if (m.index != 0)
        continue_after(t, &(struct ingestion_id){ m.epoch, m.index, m.slot });
    return is_first || !t->request->tail.follow ? CLI_OK : judge_node(t, &m.freshness);
}

static int take_refusal(struct tailing *t, const struct admin_response *response)
{
    const char *why = response->error[0] != '\0' ? response->error : strerror((int)response->code);
    const uint64_t to_ns = t->request->tail.to_ns;
    const bool is_past_end = to_ns != 0 && clock_unix_ns() >= to_ns;

    if (response->code != EAGAIN || !can_move(t) || !t->has_position || is_past_end)
        return cli_error(response->code == ENOENT ? CLI_NEGATIVE : CLI_REFUSED, "%s", why);
    if (!t->is_waiting)
        cli_error(CLI_OK, "%s; the tail keeps trying", why);
    t->is_waiting = true;
    return TAIL_NOT_READY;
}

static int take_response(struct tailing *t, const struct admin_response *response)
{
    if (response->error[0] != '\0' || response->code != 0)
        return take_refusal(t, response);
    t->is_done = response->done;
    if (response->which == ADMIN_BODY_TAIL_HEARTBEAT)
        return take_heartbeat(t, response);
    if (response->which == ADMIN_BODY_QUERY_END)
        return take_warning(t, response);
    return response->which != ADMIN_BODY_NONE ? take_event(t, response) : CLI_OK;
}

static int take_next(struct tailing *t, struct admin_client *c)
{
    struct admin_response response;
    const int rc = cli_any_response_in(c, HEARTBEAT_SILENCE_MS, &response);

    if (rc == -1)
        return cli_error(CLI_UNREACHABLE, "the daemon has stopped answering");
    return rc ?: take_response(t, &response);
}

/* Follows the chosen node until the tail or the connection ends. */
static int follow_node(struct tailing *t)
{
    struct admin_client c;
    int rc = cli_ask(&c, t->options, t->request);

    if (t->request->tail.resumes) /* a failover may have given a type's number another name */
        type_names_from(t->options);
    t->has_heartbeat = false;
    t->stale_heartbeats = 0;
    t->printed = 0;
    while (rc == CLI_OK && !t->is_done) {
        if (!admin_client_ready(&c)) { /* no more output is there now */
            rc = cli_finish(CLI_OK);
            if (!t->has_drained)
                t->has_drained = poll(&(struct pollfd){ .fd = c.fd, .events = POLLIN }, 1, 0) == 0;
        }
        rc = rc ?: take_next(t, &c);
    }
    admin_client_close(&c);
    return cli_finish(rc);
}

/* Prepares the request for the next node, after a connection has ended with `why`. */
static int prepare_move(struct tailing *t, int why)
{
    sluice_v1_TailRequest *r = &t->request->tail;
    int rc = CLI_OK;

    if (r->count_max != 0) {
        r->count_max -= t->printed;
        t->is_done = r->count_max == 0;
    }
    if (why == TAIL_NOT_READY || !t->has_heartbeat)
        nanosleep(&(struct timespec){ .tv_sec = 1 }, NULL);
    if (why != TAIL_MOVES && !t->is_done)
        rc = reach_again(t->options);
    if (rc == CLI_OK && why == CLI_UNREACHABLE && !t->is_done)
        cli_error(CLI_OK, "the tail continues at a node that answers");
    if (r->follow_ns != 0) {
        const uint64_t now_ns = clock_unix_ns();

        r->follow_ns = r->to_ns > now_ns ? r->to_ns - now_ns : 1;
    }
    r->resumes = true;
    return rc;
}

static void tell_position(const sluice_v1_TailRequest *r)
{
    const struct ingestion_id at = { r->after_epoch, r->from_index, r->from_slot - 1 };
    char text[POSITION_TEXT_BYTES], epoch[32] = "";

    if (r->log_epoch != 0)
        snprintf(epoch, sizeof epoch, "@%" PRIu64, r->log_epoch);
    cli_error(CLI_OK, "to continue at any node, use --after %s%s", position_text(text, &at), epoch);
}

int tail_follow(const struct cli_options *o, struct admin_request *r, bool *ret_in_doubt)
{
    struct tailing t = { .options = o, .request = r };
    int rc = CLI_OK;

    r->tail.heartbeat_ms = HEARTBEAT_MS;
    while (rc == CLI_OK && !t.is_done) {
        rc = follow_node(&t);
        if (rc == TAIL_MOVES || rc == TAIL_NOT_READY || (rc == CLI_UNREACHABLE && can_move(&t)))
            rc = prepare_move(&t, rc);
    }
    if (rc == CLI_UNREACHABLE && t.has_position)
        tell_position(&r->tail);
    *ret_in_doubt = t.is_in_doubt;
    return rc;
}
