/*
 * reports.c - see reports.h.
 */
#include "ingest/transport/reports.h"

#include <string.h>

#include "ingest/transport/sender.h"
#include "net/auth/identities.h"

#define ANSWER_BYTES (sluice_v1_FeedAnswer_size + 2 * FRAME_LENGTH_BYTES_MAX + 1)

static struct worker_report *item_at(const struct worker *w, uint32_t n)
{
    return &w->reports->item[n % (REPORTS_MAX + 1)];
}

/* A source may have slashes, so no beginning of a stream's name may be the source of others. A
 * source that is listed itself overrides the shorter ones. */
static bool is_permitted(const struct identities *i, uint32_t sender, const sluice_v1_FeedReport *r)
{
    const size_t bytes = strlen(r->source);
    const bool is_listed = i != NULL && !identities_permit(i, IDENTITY_NONE, r->source, bytes);

    for (pb_size_t k = 0; k < r->ranges_count; k++) {
        const char *name = r->ranges[k].stream;

        if (strncmp(name, r->source, bytes) != 0 || name[bytes] != '/')
            return false;
        for (size_t n = is_listed ? bytes : 1; i != NULL && name[n] != '\0'; n++) {
            if (name[n] == '/' && !identities_permit(i, sender, name, n) &&
                !identities_permit(i, IDENTITY_NONE, name, n))
                return false;
        }
    }
    return bytes > 0 && (i == NULL || identities_permit(i, sender, r->source, bytes));
}

static void send_answer(struct worker *w, struct connection *c, const sluice_v1_FeedAnswer *answer)
{
    uint8_t frame[ANSWER_BYTES];
    const ssize_t n = frame_put_feed_answer(frame, sizeof frame, answer);

    assert(n > 0);
    connection_write(w, c, frame, (size_t)n);
}

/* A report is not among c->requests, so a node that stops does not wait for its answer. */
int reports_take(struct worker *w, struct connection *c, const struct frame *f)
{
    struct worker_report *r = item_at(w, w->reports->taken);

    if (!connection_has_room(w, c, ANSWER_BYTES)) {
        connection_pause(w, c, PAUSE_OUTPUT);
        return -EAGAIN;
    }
    if (frame_get_feed_report(&r->report, f) < 0)
        return -EBADMSG;
    r->answer = (sluice_v1_FeedAnswer){ .request = r->report.request };
    if (c->reads || !is_permitted(w->stages.identities, sender_entry(w, c), &r->report)) {
        r->answer.result = sluice_v1_FeedAnswer_Result_FORBIDDEN;
    } else if (w->wc.on_report != NULL && w->reports->taken - w->reports->answered < REPORTS_MAX) {
        r->connection = connection_slot(w, c);
        r->generation = c->generation;
        c->reserved += ANSWER_BYTES;
        w->reports->taken++;
        w->wc.on_report(w->wc.report_arg);
        return 0;
    }
    send_answer(w, c, &r->answer);
    return 0;
}

void reports_answer(struct worker *w)
{
    while (reports_due(w)) {
        const struct worker_report *r = item_at(w, w->reports->answered++);
        struct connection *c = &w->tcp->connection[r->connection];

        if (c->generation == r->generation && c->state == CONN_OPEN) {
            c->reserved -= ANSWER_BYTES;
            send_answer(w, c, &r->answer);
        }
    }
}

struct worker_report *worker_report(struct worker *w)
{
    return w->reports->lent != w->reports->taken ? item_at(w, w->reports->lent++) : NULL;
}

void worker_report_done(struct worker *w)
{
    if (atomic_exchange(&w->reports->done, w->reports->lent) != w->reports->lent)
        wake_up(&w->link->wake);
}
