/*
 * send_summary.c - prints the results of a run, for people and programs, and chooses the exit code.
 *
 * A run that ended early names the place from which another one can continue: that of the first
 * event that was neither stored nor refused for good. Events behind it may have been stored, too.
 * If they have ids, sending them again does no harm.
 */
#include "cli/send/send.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "cli/send/send_load.h"
#include "client/sluice.h"
#include "proto/wire.pb.h"

/* --- where to go on ------------------------------------------------------------------------- */

/* Is there nothing left to send? A generator without an end always counts as complete. */
static bool is_whole(const struct send_run *r, const struct send_totals *t)
{
    const struct send_options *o = r->options;

    if (o->from == SEND_FROM_GENERATOR && o->count == 0)
        return true;
    return r->ended && t->lost_place == UINT64_MAX;
}

static uint64_t place_to_go_on(const struct send_run *r, const struct send_totals *t)
{
    if (t->at_risk > 0) /* any earlier event may be gone */
        return r->options->from == SEND_FROM_GENERATOR ? r->options->start : 1;
    if (r->events.reversal.is_on) /* its first line is sent last */
        return r->options->from_line ?: 1;
    return t->lost_place < r->next_place ? t->lost_place : r->next_place;
}

/* Does a line say where to go on? */
static bool has_lines(const struct send_run *r)
{
    return r->events.members <= 1 && r->events.files <= 1 && r->options->files_n <= 1;
}

/* The error that has ended a run over files, now that all receipts are there. */
static void failure_print(const struct send_run *r, const struct send_totals *t)
{
    const uint64_t events = r->sent_before + (r->tcp ? t->accepted + t->duplicates : t->events);

    fprintf(stderr, "sluice send: %s: %s; ", r->events.name, r->events.error);
    if (events == 0)
        fprintf(stderr, "nothing was %s before\n", t->events > 0 ? "stored" : "sent");
    else
        fprintf(stderr, "%" PRIu64 " %s %s before that\n", events,
                events == 1 ? "event was" : "events were", r->tcp ? "sent and stored" : "sent");
    if (events > 0 && t->lines_bad > 0 && !r->options->skip_bad && !r->events.form.ambiguous &&
        has_lines(r))
        send_error(0,
                   "to go on, send the same input with --from-line %" PRIu64
                   ", and correct that row or add --skip-bad",
                   place_to_go_on(r, t));
}

static void rest_print(const struct send_run *r, const struct send_totals *t)
{
    const struct send_options *o = r->options;
    uint64_t at = place_to_go_on(r, t);
    const char *why = send_is_interrupted() ? "interrupted: " : "";

    const char *file = strcmp(r->events.name, "-") == 0 ? "the standard input" : r->events.name;

    if (t->at_risk > 0 && o->from != SEND_FROM_GENERATOR) {
        fprintf(stderr,
                "sluice send: %sstopped in %s; because events are at risk, start again from the "
                "first line\n",
                why, file);
    } else if (r->resume.is_saved) {
        fprintf(stderr, "sluice send: %sa second start goes on where this one has stopped\n", why);
    } else if (t->events == 0) {
        if (*why)
            fprintf(stderr, "sluice send: interrupted before any event was sent\n");
    } else if (has_lines(r) && r->events.reversal.is_on) {
        fprintf(stderr, "sluice send: %s%s is sent from its end, so repeat the whole command\n",
                why, file);
    } else if (!has_lines(r)) {
        fprintf(stderr, "sluice send: %sstopped in %s\n", why, file);
    } else if (o->from != SEND_FROM_GENERATOR)
        fprintf(stderr,
                "sluice send: %s%s is done up to line %" PRIu64
                "; to send the rest, add --from-line %" PRIu64 "\n",
                why, file, at - 1, at);
    else
        fprintf(stderr,
                "sluice send: %s%" PRIu64 " of %" PRIu64
                " events are done; to send the rest, add --run %" PRIu64 " --start-id %" PRIu64
                " --generate %" PRIu64 "\n",
                why, at - o->start, o->count, o->generate.run, at, o->count - (at - o->start));
    /* A run that ends in an outage cannot see how that ends. Saved progress checks the epoch. */
    if (r->tcp != NULL && !r->resume.is_saved && t->accepted + t->duplicates > 0 &&
        t->at_risk == 0 && t->lost_place != UINT64_MAX)
        send_error(0, "a forced failover or a restore may remove events that are done: after "
                      "either, send all of the input again instead of the rest");
}

/* --- the summary ---------------------------------------------------------------------------- */

static const char *filter_name(const struct send_run *r)
{
    return r->options->table.onlys > 0 ? "by --only or the format" : "by the format";
}

static uint64_t left_out(const struct send_run *r, const struct send_totals *t)
{
    return t->refused + t->lines_bad + r->events.filtered + r->events.footers;
}

static void part_print(const char *name, uint64_t n)
{
    if (n > 0)
        printf("  %-22s %" PRIu64 "\n", name, n);
}

/* The three counts in the words of somebody who has files. The reasons of refusals follow. */
static void files_print(const struct send_run *r, const struct send_totals *t)
{
    if (r->events.files > 1)
        printf("files       %u\n", r->events.files);
    printf("accepted    %" PRIu64 " (taken now)\nduplicates  %" PRIu64 " (there already)\n",
           t->accepted, t->duplicates);
    if (r->sent_before > 0)
        printf("sent before %" PRIu64 " (there already, from an earlier start)\n", r->sent_before);
    printf("left out    %" PRIu64 "%s%s\n", left_out(r, t),
           r->rejects && t->refused + t->lines_bad > 0 ? ", see " : "",
           r->rejects && t->refused + t->lines_bad > 0 ? r->options->rejects : "");
    part_print(filter_name(r), r->events.filtered);
    part_print("totals and notes", r->events.footers);
    part_print("bad lines", t->lines_bad);
    if (t->lines_bad > 0 && !r->options->skip_bad)
        printf("  (--skip-bad goes on after a bad line, and --rejects FILE also keeps it)\n");
}

static void plan_print(const struct send_run *r)
{
    (r->fill != NULL ? send_fill_print : send_replace_print)(r);
}

void send_summary_plan(const struct send_run *r)
{
    char warnings[CSV_NOTICE_JSON_BYTES];

    csv_notice_json_put(warnings, sizeof warnings, r->events.notices_said);
    if (r->options->json_summary)
        putchar('{');
    plan_print(r);
    if (r->options->json_summary)
        printf("%s}\n", warnings);
}

static void summary_json(const struct send_run *r, const struct send_totals *t, double s)
{
    const char *comma = "";
    char warnings[CSV_NOTICE_JSON_BYTES];

    printf("{\"sent\":%" PRIu64 ",\"batches\":%" PRIu64 ",\"bytes\":%" PRIu64
           ",\"accepted\":%" PRIu64 ",\"duplicates\":%" PRIu64 ",\"refused\":%" PRIu64
           ",\"unanswered\":%" PRIu64 ",\"unsent\":%" PRIu64 ",\"bad_lines\":%" PRIu64,
           t->events, t->batches, t->bytes, t->accepted, t->duplicates, t->refused, t->unanswered,
           t->unsent, t->lines_bad);
    printf(",\"refused_by_reason\":{");
    for (unsigned i = 1; i < SEND_REASONS; i++)
        if (t->by_reason[i] && i != sluice_v1_Reason_DUPLICATE) {
            printf("%s\"%s\":%" PRIu64, comma, sluice_reason_name(i), t->by_reason[i]);
            comma = ",";
        }
    printf("},\"unconfirmed\":%" PRIu64 ",\"degraded\":%" PRIu64
           ",\"seconds\":%.6f,\"events_per_s\":%.1f",
           t->unconfirmed, t->degraded, s, s > 0 ? (double)t->events / s : 0);
    if (t->at_risk > 0)
        printf(",\"at_risk\":%" PRIu64, t->at_risk);
    if (t->latency_ns.n)
        printf(",\"receipt_latency_us\":{\"p50\":%.1f,\"p99\":%.1f,\"p99.9\":%.1f,\"max\":%.1f}",
               (double)histogram_percentile(&t->latency_ns, 500) / 1e3,
               (double)histogram_percentile(&t->latency_ns, 990) / 1e3,
               (double)histogram_percentile(&t->latency_ns, 999) / 1e3,
               (double)t->latency_ns.max / 1e3);
    if (r->options->from == SEND_FROM_GENERATOR)
        printf(",\"run\":%" PRIu64 ",\"next_id\":%" PRIu64, r->options->generate.run,
               r->events.next);
    else if (!is_whole(r, t) && has_lines(r))
        printf(",\"next_line\":%" PRIu64, place_to_go_on(r, t));
    if (r->options->recognises)
        printf(",\"files\":%u,\"sent_before\":%" PRIu64 ",\"left_out\":%" PRIu64
               ",\"filtered\":%" PRIu64 ",\"footers\":%" PRIu64,
               r->events.files, r->sent_before, left_out(r, t), r->events.filtered,
               r->events.footers);
    if (r->replace != NULL || r->fill != NULL) {
        putchar(',');
        plan_print(r);
    }
    send_load_print_json(r->load);
    csv_notice_json_put(warnings, sizeof warnings, r->events.notices_said);
    fputs(warnings, stdout);
    printf(",\"interrupted\":%s", send_is_interrupted() ? "true" : "false");
    printf("}\n");
}

static void summary_text(const struct send_run *r, const struct send_totals *t, double s)
{
    bool receipts = r->tcp || r->options->udp_receipts;

    printf("sent        %" PRIu64 " events in %" PRIu64 " %s, %" PRIu64
           " bytes, in %.3f s: %.0f/s\n",
           t->events, t->batches, r->tcp ? "batches" : "datagrams", t->bytes, s,
           s > 0 ? (double)t->events / s : 0);
    if (receipts && r->options->recognises)
        files_print(r, t);
    else if (receipts)
        printf("accepted    %" PRIu64 "\nduplicates  %" PRIu64 "\nrefused     %" PRIu64 "\n",
               t->accepted, t->duplicates, t->refused);
    for (unsigned i = 1; i < SEND_REASONS; i++)
        if (i != sluice_v1_Reason_DUPLICATE)
            part_print(sluice_reason_name(i), t->by_reason[i]);
    if (t->unconfirmed)
        printf("unconfirmed %" PRIu64
               " (stored, but the other region has not confirmed them yet)\n",
               t->unconfirmed);
    if (t->by_reason[sluice_v1_Reason_TIMESTAMP_PAST])
        printf("  (%s)\n",
               r->tcp && send_tcp_has_history(r->tcp)
                   ? "this server is of a release that does not load history, or these "
                     "times are before 1971: is their unit right?"
               : r->tcp && r->options->recognises
                   ? "older than the setting skew.past_ms allows; an operator may load them, "
                     "as an admin or from the node's own machine"
                   : "older than the setting skew.past_ms allows; --history loads such "
                     "events");
    if (t->by_reason[sluice_v1_Reason_TYPE_UNKNOWN])
        puts("  (`sluice schema set` or `sluice config set type.NAME NUMBER` registers a type)");
    if (t->by_reason[sluice_v1_Reason_SOURCE_NOT_PERMITTED])
        puts("  (the nodes' identities say which sources this client may write)");
    if (t->by_reason[sluice_v1_Reason_DECODE_BOUNDS])
        printf("  (longer than the setting event.bytes_max allows: 16384 bytes by default, and "
               "%u at most)\n",
               SEND_EVENT_BYTES_MAX);
    if (t->by_reason[sluice_v1_Reason_UPGRADE_UNFINISHED])
        puts("  (such events wait for the end of an upgrade; sluice ledger says why)");
    if (t->by_reason[sluice_v1_Reason_WITHDRAWN])
        puts("  (events with these ids are withdrawn; --replace stores a corrected file)");
    if (t->degraded)
        printf("degraded    %" PRIu64 " (durable in the active region alone)\n", t->degraded);
    if (t->at_risk)
        printf("at risk     %" PRIu64 " (a failover or restore may have removed them)\n",
               t->at_risk);
    if (t->truncated)
        printf("  (%" PRIu64 " receipts had no room for reasons)\n", t->truncated);
    if (t->unanswered)
        printf("unanswered  %" PRIu64 "\n", t->unanswered);
    if (t->unsent)
        printf("not sent    %" PRIu64 "\n", t->unsent);
    if (r->events.filtered > 0 && !(receipts && r->options->recognises))
        printf("left out    %" PRIu64 " (%s)\n", r->events.filtered, filter_name(r));
    if (t->lines_bad && !(receipts && r->options->recognises))
        printf("bad lines   %" PRIu64 "%s\n", t->lines_bad,
               r->events.form.ambiguous ? " (nothing behind the last one was sent)"
               : r->options->skip_bad   ? ""
                                        : " (nothing behind it was sent; --skip-bad goes on)");
    if (t->latency_ns.n)
        printf("receipts    p50 %.3f ms, p99 %.3f ms, p99.9 %.3f ms, max %.3f ms\n",
               (double)histogram_percentile(&t->latency_ns, 500) / 1e6,
               (double)histogram_percentile(&t->latency_ns, 990) / 1e6,
               (double)histogram_percentile(&t->latency_ns, 999) / 1e6,
               (double)t->latency_ns.max / 1e6);
    if (r->replace != NULL || r->fill != NULL)
        plan_print(r);
    if (r->replace == NULL)
        send_load_print(r->load);
}

static void missing_ids_print(const struct send_run *r, const struct send_totals *t)
{
    const uint64_t undecided = t->by_reason[sluice_v1_Reason_NOT_LEADER] +
                               t->by_reason[sluice_v1_Reason_REGION_UNREACHABLE];

    if (undecided > 0 && r->tcp && r->options->allow_missing_ids &&
        r->options->retry_s < SEND_FOREVER_S)
        send_error(0, "refused events without ids were not retried, because they may be stored: "
                      "check with `sluice query` before you resend them. To wait for a failover, "
                      "give events ids, or use --retry forever, which assigns them");
}

int send_summary(struct send_run *r, int rc)
{
    static struct send_totals t;
    double s = (double)(r->end_ns - r->start_ns) / NS_PER_S;

    send_run_totals(r, &t);
    if (r->progress && r->progress_ns != r->start_ns)
        fputs("\r\033[K", stderr);
    if (r->failed)
        failure_print(r, &t);
    if (r->events.form.ambiguous)
        send_scaled_say(&r->events, &t);
    else if (!is_whole(r, &t) && !r->failed && r->replace == NULL && r->fill == NULL &&
             !send_load_is_refused(r->load) && t.by_reason[sluice_v1_Reason_WITHDRAWN] == 0)
        rest_print(r, &t);
    missing_ids_print(r, &t);
    utf8_make_plain(t.detail);
    if (t.by_reason[sluice_v1_Reason_BODY_INVALID] > 0)
        send_error(
            0,
            "bodies do not fit their schema%s%s. This run has not stored them. For events "
            "that a cluster has stored, use `sluice replay`, which also copies such bodies%s",
            t.detail[0] != '\0' ? ", for example: " : "", t.detail,
            r->events.options->table.type == NULL || r->events.is_converted
                ? ""
                : ". Columns become fields only if they are named in the first line of a "
                  "plain or gzip file");
    if (t.read_otherwise > 0)
        send_error(0,
                   "warning: %" PRIu64 " of the duplicates stay as release 0.3 or other options "
                   "have read them: bars without their volume or with another one, or futures and "
                   "their indexes under the symbol of spot. No load mends them: one with other "
                   "options may store them a second time, and queries then count both, unless the "
                   "first load is withdrawn",
                   t.read_otherwise);
    send_resume_fini(&r->resume, is_whole(r, &t));
    if (r->options->json_summary)
        summary_json(r, &t, s);
    else
        summary_text(r, &t, s);
    if (fflush(stdout) != 0 || ferror(stdout)) {
        fprintf(stderr, "sluice send: the summary cannot be written: %s\n", strerror(errno));
        rc = rc ? rc : SEND_SOME_REFUSED;
    }
    send_load_print_replacement(r->load);
    if (r->rejects && (fflush(r->rejects) != 0 || ferror(r->rejects))) {
        fprintf(stderr, "sluice send: %s lacks rows: it cannot be written\n", r->options->rejects);
        rc = rc ? rc : SEND_SOME_REFUSED;
    }
    if (send_is_interrupted() && !is_whole(r, &t))
        return SEND_INTERRUPTED;
    if (rc)
        return rc;
    if (t.lines_bad || (r->load && (r->load->repeats.has_doubt || r->load->repeats.revised_bars)))
        return SEND_BAD_INPUT;
    /* Generated events that were not sent when the user stopped the run are no loss. */
    if (t.unsent && !is_whole(r, &t))
        return SEND_SOME_REFUSED;
    if (t.refused || t.unanswered)
        return SEND_SOME_REFUSED;
    return t.unconfirmed ? SEND_UNCONFIRMED : SEND_OK;
}
