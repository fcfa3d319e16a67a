/*
 * redrive.c - delivers dead letters again, in the order in which they were given up, beside the
 * rule's new events. The events come from the log, so they have their ids, times and keys.
 *
 * Thread:  that of runner.redrive.lane. It ends after the rows that it was given.
 */
#include <errno.h>
#include <stdlib.h>

#include "deliver/lane.h"
#include "deliver/letters.h"

struct redrive {
    struct lane *lane;
    struct committed *log;
    struct letters letters;
    struct rule_event event;
    struct item *item[RULES_ROW_LETTERS]; /* by their bits */
};

static uint64_t log_begins(const struct redrive *d)
{
    return cluster_first_index(d->lane->runner->host->config->cluster);
}

/* Returns 0, also if the log has forgotten the event: then there is no item. */
static int read_event(struct redrive *d, unsigned bit)
{
    const uint64_t place = d->letters.at[bit].place;
    struct log_record record;
    const void *payload;
    int e = place_index(place) < log_begins(d)
                ? -ENOENT /* its segment may still be there */
                : committed_get(d->log, place_index(place), &record, &payload);

    if (e == 0)
        e = rule_event_find(&d->event, &record, payload, place_slot(place),
                            d->lane->runner->rule.name);
    if (e == 0 && rule_wants_risk(&d->lane->runner->definition))
        e = committed_add_risk(d->log, &record, payload, &d->event.out);
    if (e < 0)
        return e == -ENOENT ? 0 : e;
    d->item[bit] = item_make(&d->event.out, d->event.key, d->event.symbol_hash);
    return d->item[bit] != NULL ? 0 : -ENOMEM;
}

/* Adds to the results that the next report takes. A report may take some of a row's. */
static void tell(struct redrive *d, const sluice_v1_RuleLetterRow *row, uint64_t bits)
{
    struct runner *r = d->lane->runner;
    sluice_v1_RuleLetters *result;

    pthread_mutex_lock(&r->lock);
    if (r->redrive.results == 0 || r->redrive.result[r->redrive.results - 1].first != row->first)
        r->redrive.result[r->redrive.results++] =
            (sluice_v1_RuleLetters){ row->rule, row->first, 0, 0 };
    result = &r->redrive.result[r->redrive.results - 1];
    r->redrive.left[row - r->redrive.row] &= ~bits;
    for (; bits != 0; bits &= bits - 1) {
        const struct item *it = d->item[__builtin_ctzll(bits)];

        *(it == NULL || it->failed ? &result->failed : &result->bits) |= bits & -bits;
        if (it == NULL)
            runner_note(r, "a dead letter cannot be redriven: the log has forgotten its event");
    }
    lane_settle(d->lane);
    pthread_mutex_unlock(&r->lock);
}

static int redrive_row(struct redrive *d, const sluice_v1_RuleLetterRow *row)
{
    int e = letters_read(&d->letters, d->log, log_begins(d), row, row->redrive);

    for (uint64_t left = row->redrive; left != 0 && e == 0;) {
        struct item *batch[RULES_ROW_LETTERS];
        uint64_t bits = 0;
        size_t n = 0;

        for (; left != 0 && n < lane_batch(d->lane) && e == 0; left &= left - 1) {
            const unsigned bit = (unsigned)__builtin_ctzll(left);

            bits |= 1ull << bit;
            e = d->letters.found >> bit & 1 ? read_event(d, bit) : 0;
            if (d->item[bit] != NULL)
                batch[n++] = d->item[bit];
        }
        if (e == 0)
            e = lane_deliver(d->lane, batch, n, 0);
        if (e == 0)
            tell(d, row, bits);
    }
    for (unsigned bit = 0; bit < RULES_ROW_LETTERS; bit++) {
        item_free(d->item[bit]);
        d->item[bit] = NULL;
    }
    return e;
}

void redrive_main(void *lane)
{
    struct lane *l = lane;
    struct runner *r = l->runner;
    const struct bus_config *config = r->host->config;
    struct redrive *d = calloc(1, sizeof *d);
    int e = lane_begin(l) == 0 && d != NULL ? 0 : -ENOMEM;

    if (e == 0) {
        d->lane = l;
        e = committed_open(&d->log, config->cluster, config->store, config->log_dir);
    }
    for (unsigned i = 0; i < r->redrive.rows && e == 0; i++)
        e = redrive_row(d, &r->redrive.row[i]);
    if (e < 0 && e != -ECANCELED) /* the letters stay marked, and come again */
        runner_complain(r, false, "dead letters cannot be redriven now: %s", tiers_strerror(e));
    if (d != NULL)
        committed_close(d->log);
    free(d);
    lane_end(l);
}
