/*
 * metrics_subscriptions.c - see metrics_subscriptions.h.
 */
#include "serve/health/metrics_subscriptions.h"

#include "serve/shares.h"
#include "store/state/groups.h"

static void begin_share(struct writer *w, const sluice_v1_NamedPosition *at)
{
    char share[16];

    snprintf(share, sizeof share, "%" PRIu32, at->share);
    fprintf(w->out, "sluice_%s{", w->name);
    put_label(w->out, "subscription", at->name);
    fputc(',', w->out);
    put_label(w->out, "share", share);
    fputs("} ", w->out);
}

static void sample_subscription(struct writer *w, const sluice_v1_NamedPosition *at, uint64_t n)
{
    begin_share(w, at);
    fprintf(w->out, "%" PRIu64 "\n", n);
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

/* Only this family has the names, because each restart of a member may begin a new series. */
static void put_names(struct writer *w, const struct metrics_of *m)
{
    family(w, GAUGE, "group_member_shares",
           "Shares that a member of a consumer group holds, with the member's number and name.");
    for (struct shares s = { 0 }; shares_next(&s, m->shares, m->shares_count);) {
        const char *name[POSITIONS_SHARES_MAX + 1];
        uint32_t held[POSITIONS_SHARES_MAX + 1] = { 0 }; /* by the member's number */

        for (uint32_t k = 0; k < s.n; k++) {
            const uint32_t member = shares_member(s, k);

            name[member] = s.at[k].position.member_name;
            held[member]++;
        }
        for (uint32_t member = 1; member <= s.n && held[member] > 0; member++) {
            fprintf(w->out, "sluice_%s{", w->name);
            put_label(w->out, "subscription", s.at->position.name);
            fprintf(w->out, ",member=\"%" PRIu32 "\",", member);
            put_label(w->out, "name", name[member]);
            fprintf(w->out, "} %" PRIu32 "\n", held[member]);
        }
    }
}

static void put_group_shares(struct writer *w, const struct metrics_of *m)
{
    const sluice_v1_SubscriptionEntry *const end = m->shares + m->shares_count;

    family(w, GAUGE, "group_share_lag_events",
           "Events of a consumer group's share after its position, also those that its pattern "
           "excludes.");
    for (const sluice_v1_SubscriptionEntry *e = m->shares; e < end; e++) {
        if (share_is_of_group(&e->position) && e->has_own_lag)
            sample_subscription(w, &e->position, e->own_lag.events);
    }
    family(w, GAUGE, "group_share_lag_seconds",
           "Time since the first event after the position of a consumer group's share was stored.");
    for (const sluice_v1_SubscriptionEntry *e = m->shares; e < end; e++) {
        if (!share_is_of_group(&e->position) || !e->has_own_lag)
            continue;
        begin_share(w, &e->position);
        put_seconds(w->out, e->own_lag.ns);
    }
    family(w, GAUGE, "group_share_stuck",
           "1 if one member after another fails at the position of a consumer group's share.");
    for (const sluice_v1_SubscriptionEntry *e = m->shares; e < end; e++) {
        if (share_is_of_group(&e->position))
            sample_subscription(w, &e->position, e->stuck);
    }
}

void metrics_put_subscriptions(struct writer *w, const struct metrics_of *m)
{
    put_shares(w, m);
    put_groups(w, m);
    put_names(w, m);
    put_group_shares(w, m);
}
