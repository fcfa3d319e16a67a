/*
 * metrics_subscriptions.c - see metrics_subscriptions.h.
 */
#include "serve/health/metrics_subscriptions.h"

#include "serve/shares.h"

static void sample_subscription(struct writer *w, const sluice_v1_NamedPosition *at, uint64_t n)
{
    char share[16];

    snprintf(share, sizeof share, "%" PRIu32, at->share);
    fprintf(w->out, "sluice_%s{", w->name);
    put_label(w->out, "subscription", at->name);
    fputc(',', w->out);
    put_label(w->out, "share", share);
    fprintf(w->out, "} %" PRIu64 "\n", n);
}

/* Entries are counted, and not events, because that needs no index. */
static void put_shares(struct writer *w, const struct metrics_of *m)
{
    family(w, GAUGE, "subscription_lag_entries",
           "Log entries from the position of a named subscription to the last event. An entry has "
           "up to 256 KiB of events. It is 0 when all events are acknowledged.");
    for (uint32_t i = 0; i < m->shares_count; i++) {
        const sluice_v1_NamedPosition *name = &m->shares[i].position;
        const struct ingestion_id at = { name->epoch, name->index, name->slot };

        sample_subscription(w, name,
                            position_lag_entries(&at, &m->last_event, m->status.first_index));
    }
    family(w, GAUGE, "subscription_read", "1 if a program reads the subscription now.");
    for (uint32_t i = 0; i < m->shares_count; i++)
        sample_subscription(w, &m->shares[i].position, m->shares[i].held);
}

/* A member's address is no label, because each reconnection would begin a new series. */
static void put_groups(struct writer *w, const struct metrics_of *m)
{
    family(w, GAUGE, "group_members", "Members of a consumer group that hold a share.");
    for (struct shares s = { 0 }; shares_next(&s, m->shares, m->shares_count);) {
        if (shares_are_group(s))
            sample(w, "subscription", s.at->position.name, shares_count_members(s));
    }
    family(w, GAUGE, "group_share_member",
           "The member that holds a share of a consumer group, as numbered by sluice subscription "
           "list. It is 0 if no member holds the share.");
    for (struct shares s = { 0 }; shares_next(&s, m->shares, m->shares_count);) {
        if (!shares_are_group(s))
            continue;
        for (uint32_t k = 0; k < s.n; k++)
            sample_subscription(w, &s.at[k].position, shares_member(s, k));
    }
}

void metrics_put_subscriptions(struct writer *w, const struct metrics_of *m)
{
    put_shares(w, m);
    put_groups(w, m);
}
