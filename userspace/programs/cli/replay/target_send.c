/*
 * target_send.c - replayed events for another Sluice over TCP, or as datagrams: with the code of
 * `sluice send` (cli/send/).
 *
 * Over TCP an event counts when its receipt is there. An event that is sent again after a crash is
 * a duplicate there, and is not stored twice. A cluster that gets its own events back would only
 * count duplicates, so that is refused unless an option allows it.
 */
#include "cli/replay/target.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/protobuf/event_type.h"
#include "base/utf8.h"
#include "cli/common/profile.h"
#include "cli/replay/origin.h"
#include "cli/replay/target_types.h"
#include "proto/wire.pb.h"

#define BATCH_EVENTS 500u

struct target_send {
    struct target target;
    struct send_options options;
    struct send_tcp *tcp; /* one of the two is used */
    struct send_udp *udp;
    struct send_batch batch;
    char addresses[PROFILE_NODES_MAX * (PROFILE_ADDRESS_MAX + 1)]; /* of a profile, with commas */
    struct target_types types;
    uint64_t unknown; /* events that were not sent, because the target lacks their type */
    struct {
        uint64_t events; /* that were sent, although they do not fit the target's schema */
        struct replay_event_text first;
        char why[BODY_SENTENCE_BYTES]; /* of the first one */
    } misfits;
};

static int send_flush(struct target *t)
{
    struct target_send *s = (struct target_send *)t;
    int rc = 0;

    if (s->batch.n > 0) {
        s->batch.due_ns = clock_monotonic_ns();
        rc = s->tcp != NULL ? send_tcp_batch(s->tcp, &s->batch) : send_udp_batch(s->udp, &s->batch);
    }
    s->batch.n = s->batch.bytes = 0;
    return rc == 0 && s->udp != NULL ? send_udp_flush(s->udp) : rc;
}

static int send_put(struct target *t, const struct event_out *event)
{
    struct send_batch *b = &((struct target_send *)t)->batch;
    int rc = 0;

    if (b->n == BATCH_EVENTS || b->bytes + event->event_bytes > SEND_BATCH_BYTES_MAX)
        rc = send_flush(t);
    if (rc != 0)
        return rc;
    if (event->event_bytes > SEND_BATCH_BYTES_MAX)
        return cli_error(CLI_REFUSED, "an event of %" PRIu32 " bytes is too long to be sent",
                         event->event_bytes);
    b->event[b->n] = memcpy(b->data + b->bytes, event->event, event->event_bytes);
    b->event_bytes[b->n++] = event->event_bytes;
    b->bytes += event->event_bytes;
    return 0;
}

/* --- over TCP --------------------------------------------------------------------------------- */

/* Waits for all receipts. A body that was refused ends the replay, so that the saved position stays
 * before its event. */
static int await_receipts(struct target_send *s)
{
    struct send_totals totals;
    int rc = send_flush(&s->target);

    if (rc == 0)
        rc = send_tcp_settle(s->tcp);
    send_tcp_totals(s->tcp, &totals);
    if (rc == 0 && (totals.lost_place != UINT64_MAX || totals.answered < totals.events))
        rc = cli_error(CLI_UNREACHABLE, "%s did not take all events in time", s->options.address);
    if (rc != 0 || totals.by_reason[sluice_v1_Reason_BODY_INVALID] == 0)
        return rc;
    utf8_make_plain(totals.detail);
    return cli_error(CLI_REFUSED,
                     "%s has refused %s%s, which does not fit its schema: %s. Only an admin may "
                     "copy such events: repeat the command with an admin's profile or certificate, "
                     "or without TLS on the target's machine",
                     s->options.address, s->misfits.events > 0 ? "the event " : "an event",
                     s->misfits.first.text, totals.detail);
}

/* The receipt of the first event that does not fit shows whether the target takes such events. */
static int note_misfit(struct target_send *s, const struct event_out *event, unsigned type)
{
    char why[BODY_SENTENCE_BYTES];

    if (target_types_fit(&s->types, event, type, why))
        return CLI_OK;
    s->misfits.events++;
    if (s->misfits.events > 1)
        return CLI_OK;
    s->misfits.first = replay_event_text(event);
    strcpy(s->misfits.why, why);
    return await_receipts(s);
}

static int tcp_put(struct target *t, const struct event_out *event)
{
    struct target_send *s = (struct target_send *)t;
    unsigned type = 0;
    int rc = target_types_find(&s->types, event, &type);

    if (rc != CLI_OK)
        return rc;
    if (type == 0) {
        s->unknown++;
        return CLI_OK;
    }
    rc = send_put(t, event);
    if (rc != CLI_OK || type < SETTINGS_CUSTOM_MIN)
        return rc;
    event_type_set(s->batch.data + s->batch.bytes - event->event_bytes, event->event_bytes, type);
    return note_misfit(s, event, type);
}

static int tcp_settle(struct target *t, struct replay_place *place)
{
    return (void)place, await_receipts((struct target_send *)t);
}

static void say_refused(const struct send_totals *totals)
{
    for (unsigned i = 1; i < SEND_REASONS; i++)
        if (totals->by_reason[i] > 0 && i != sluice_v1_Reason_DUPLICATE)
            fprintf(stderr, "  %" PRIu64 " %s%s\n", totals->by_reason[i], sluice_reason_name(i),
                    i == sluice_v1_Reason_TIMESTAMP_PAST ? ": --history sends events of any year"
                                                         : "");
}

static int tcp_end(struct target *t)
{
    struct target_send *s = (struct target_send *)t;
    struct send_totals totals;

    send_tcp_totals(s->tcp, &totals);
    totals.refused += s->unknown;
    totals.by_reason[sluice_v1_Reason_TYPE_UNKNOWN] += s->unknown;
    if (!s->options.quiet || totals.refused > 0)
        fprintf(stderr,
                "%s accepted %" PRIu64 " events; %" PRIu64
                " were there already; it refused %" PRIu64 "\n",
                s->options.address, totals.accepted, totals.duplicates, totals.refused);
    if (!s->options.quiet && totals.duplicates > 0 && totals.accepted == 0)
        fputs("  --new-ids lets a test cluster store the events again\n", stderr);
    say_refused(&totals);
    if (s->misfits.events > 0)
        cli_error(CLI_OK,
                  "warning: %" PRIu64 " events do not fit their schema at the target, which keeps "
                  "their raw bodies. The first is %s: %s",
                  s->misfits.events, s->misfits.first.text, s->misfits.why);
    return totals.refused > 0 ? SEND_SOME_REFUSED : totals.unconfirmed > 0 ? SEND_UNCONFIRMED : 0;
}

/* --- datagrams -------------------------------------------------------------------------------- */

static int udp_settle(struct target *t, struct replay_place *place)
{
    return (void)place, send_flush(t);
}

static int udp_end(struct target *t) { return send_udp_finish(((struct target_send *)t)->udp); }

/* --- opening ---------------------------------------------------------------------------------- */

static void send_close(struct target *t)
{
    struct target_send *s = (struct target_send *)t;

    send_tcp_close(s->tcp);
    send_udp_close(s->udp);
    target_types_fini(&s->types);
    free(s);
}

static struct target_send *open_any(struct target **ret, const struct replay_options *o,
                                    const char *address, const struct target_kind *kind)
{
    struct target_send *s = cli_alloc(sizeof *s);

    *ret = &s->target;
    s->target.kind = kind;
    s->options = (struct send_options){ .address = address,
                                        .producer = o->producer,
                                        .token_file = o->token_file,
                                        .insecure_token = o->insecure_token,
                                        .history = o->history,
                                        .is_replay = true,
                                        .quiet = o->quiet,
                                        .allow_missing_ids = true,
                                        .batch = BATCH_EVENTS,
                                        .datagram_bytes = 1432,
                                        .requests_in_flight = SLUICE_IN_FLIGHT_AUTO,
                                        .connect_timeout_s = 5,
                                        .give_up_s = o->retries_forever ? 0 : 30,
                                        .retry_s = o->retries_forever ? SEND_FOREVER_S : 30 };
    return s;
}

static int check_cluster(const struct target_send *s, const struct replay_options *o)
{
    uint8_t here[ORIGIN_ID_BYTES], there[ORIGIN_ID_BYTES];
    int rc;

    if (o->same_cluster || send_tcp_cluster_id(s->tcp, there) < 0)
        return 0;
    rc = origin_cluster_id(&o->query, here);
    if (rc != CLI_OK || memcmp(here, there, sizeof here) != 0)
        return rc;
    return cli_error(CLI_REFUSED,
                     "%s is of the cluster whose log is replayed, and has these events already; "
                     "--same-cluster sends them all the same",
                     s->options.address);
}

static int open_tcp(struct target_send *s, const struct replay_options *o)
{
    const int rc = send_tcp_open(&s->tcp, &s->options);

    s->types.options = o;
    s->types.tcp = s->tcp;
    return rc ?: check_cluster(s, o);
}

static const struct target_kind tcp_kind = { tcp_put, send_flush, tcp_settle, tcp_end, send_close };

int target_tcp_open(struct target **ret, const struct replay_options *o, const char *address)
{
    struct target_send *s = open_any(ret, o, address, &tcp_kind);

    s->options.tls = o->query.common.tls;
    if (cli_tls_files(&s->options.tls) % 3 != 0)
        return cli_usage("TLS needs all of --ca, --cert and --key (or $SLUICE_CA, "
                         "$SLUICE_CERT, $SLUICE_KEY)");
    return open_tcp(s, o);
}

/* Only the profile gives the files for TLS. The options and the environment are the source's. */
int target_profile_open(struct target **ret, const struct replay_options *o, const char *name)
{
    if (name[0] == '\0')
        return cli_usage("--target names no profile");
    const struct profile *p = profile_load_target(name);

    if (p == NULL)
        return CLI_USAGE;
    struct target_send *s = open_any(ret, o, NULL, &tcp_kind);
    char *end = s->addresses;

    for (const struct profile_node *n = p->node; n < p->node + p->nodes; n++) {
        if (n->ingest[0] != '\0')
            end = stpcpy(stpcpy(end, end > s->addresses ? "," : ""), n->ingest);
    }
    if (end == s->addresses)
        return cli_usage("the profile %s has no node with an `ingest` address", name);
    s->options.address = s->addresses;
    s->options.tls = p->tls;
    if (p->retries_forever) {
        s->options.give_up_s = 0;
        s->options.retry_s = SEND_FOREVER_S;
    }
    return open_tcp(s, o);
}

int target_udp_open(struct target **ret, const struct replay_options *o, const char *address)
{
    static const struct target_kind kind = { send_put, send_flush, udp_settle, udp_end,
                                             send_close };
    struct target_send *s = open_any(ret, o, address, &kind);

    return send_udp_open(&s->udp, &s->options);
}
