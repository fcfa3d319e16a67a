/*
 * feeds.c - sets up what the workers share about feeds, and adds up their counts for the status.
 */
#include "ingest/feed/feeds.h"

#include <errno.h>

#include "base/alloc.h"
#include "base/clock.h"

static_assert(CONFIG_FEED_LINES_MAX == WINDOW_LINES_MAX, "a bit for each");

int feeds_open(struct feeds **ret, const struct config *config)
{
    const struct config_feeds *c = &config->ingest.feeds;
    struct feeds *f = c->n > 0 ? ALLOC_ALIGNED(struct feeds) : NULL;

    if (c->n > 0 && f == NULL)
        return -ENOMEM;
    if (f != NULL) {
        f->config = c;
        f->workers = config_workers(config);
        pthread_mutex_init(&f->lock, NULL);
    }
    for (uint32_t i = 0; i < c->n; i++) {
        if (window_init(&f->window[i], config->ingest.feed_window, c->at[i].lines,
                        config->ingest.feed_wait_ms * NS_PER_MS) < 0) {
            feeds_close(f);
            return -ENOMEM;
        }
    }
    *ret = f;
    return 0;
}

void feeds_close(struct feeds *f)
{
    if (f == NULL)
        return;
    for (uint32_t i = 0; i < f->config->n; i++)
        window_fini(&f->window[i]);
    pthread_mutex_destroy(&f->lock);
    free(f);
}

static void add_counts(const struct feeds *f, uint32_t line, sluice_v1_FeedLine *to)
{
    uint64_t last_ns = 0;

    for (uint32_t i = 0; i < f->workers; i++) {
        const struct line_counts *c = &f->counts[i][line];

        to->datagrams += c->datagrams;
        to->first += c->first;
        to->missed += c->missed;
        to->lag_sum_ns += c->lag_sum_ns;
        if (c->last_ns > last_ns) {
            last_ns = c->last_ns;
            to->lag_ns = c->lag_ns;
        }
    }
    to->silent_ns = last_ns != 0 ? clock_monotonic_ns() - last_ns : UINT64_MAX;
}

static void add_line(struct feeds *f, uint32_t line, uint64_t missed, sluice_v1_FeedLine *to)
{
    const struct config_line *c = &f->config->line[line];
    struct feed_line *l = &f->line[line];

    static_assert(sizeof to->feed == CONFIG_FEED_NAME_BYTES && sizeof to->line == sizeof c->name &&
                      sizeof to->group == CONFIG_ENDPOINT_BYTES &&
                      sizeof to->interface == sizeof c->interface &&
                      sizeof to->problem == sizeof l->problem,
                  "copied as they are");
    strcpy(to->feed, f->config->at[c->feed].name);
    strcpy(to->line, c->name);
    strcpy(to->interface, c->interface);
    config_endpoint_text(&c->group, to->group);
    pthread_mutex_lock(&f->lock);
    strcpy(to->problem, l->problem);
    to->join_failures = l->join_failures;
    to->missed = l->missed += missed;
    pthread_mutex_unlock(&f->lock);
    add_counts(f, line, to);
}

void feeds_status(struct feeds *f, sluice_v1_StatusResponse *r)
{
    static_assert(sizeof r->lines / sizeof *r->lines == CONFIG_LINES_MAX, "all of them");
    for (uint32_t i = 0; f != NULL && i < f->config->n; i++) {
        const struct config_feed *feed = &f->config->at[i];
        uint64_t missed[WINDOW_LINES_MAX] = { 0 };

        window_count_missed(&f->window[i], clock_monotonic_ns(), missed);
        for (uint32_t k = 0; k < feed->lines; k++)
            add_line(f, feed->first_line + k, missed[k], &r->lines[r->lines_count++]);
    }
}
