/*
 * groups.c - compares groups with the lines of a feed. Two lines have the same message under each
 * number, and a higher number has no earlier time. Only ITCH is compared in this way, because IEX's
 * header names its protocol and its channel.
 */
#include "import/multicast/groups.h"

#include <assert.h>
#include <stdio.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/date.h"
#include "base/hash.h"

#define TRIAL_AGREEMENTS  64u   /* datagrams, after which a group on trial is a line */
#define PARDON_AGREEMENTS 8u    /* in a row, after which a refuted group is on trial again */
#define SAMPLED_WHOLE     1024u /* after this number, only a datagram's first message is a sample */
#define DISORDER_NS_MAX   (100 * NS_PER_MS)
#define DAY_SHIFT_S       (19 * 3600) /* makes a day begin at 05:00 UTC, at night in New York */

enum likeness { LIKENESS_UNKNOWN, LIKENESS_SAME, LIKENESS_OTHER };

static bool is_taken(const struct group *group)
{
    return group->state == GROUP_LINE || group->state == GROUP_ON_TRIAL;
}

/* Returns the value of sequencer_datagram.group for a group. */
static unsigned number_of(const struct groups *all, const struct group *group)
{
    assert(group >= all->group && group < all->group + all->n);
    return (unsigned)(group - all->group) + 1;
}

static void state_set(struct group *group, enum group_state state)
{
    assert(group->state != GROUP_LINE);
    group->state = state;
    group->agreements = 0;
}

/* --- comparing messages; a block is a message after its length -------------------------------- */

static const uint8_t *block_next(const uint8_t *block) { return block + 2 + decoder_big(block, 2); }

/* Are at least half of the messages of the protocol? MoldUDP64 carries other protocols, too. */
static bool shows_protocol(const struct sequencer_datagram *g)
{
    const uint8_t *block = g->at;
    uint32_t known = 0;

    if (g->is_iex)
        return true;
    for (uint32_t i = 0; i < g->messages; i++, block = block_next(block))
        known += sequencer_is_itch(block);
    return known > 0 && 2 * known >= g->messages;
}

static struct group_sample sample_of(uint64_t session, uint64_t number, const uint8_t *block)
{
    if (!sequencer_is_itch(block))
        return (struct group_sample){ 0 };
    const uint8_t *time = block + 7;

    return (struct group_sample){ session, number, decoder_big(time, 6),
                                  crc32c(block[2], time, (size_t)(block_next(block) - time)) };
}

static enum likeness samples_compare(const struct group_sample *a, const struct group_sample *b)
{
    if (a->session == 0 || a->session != b->session)
        return LIKENESS_UNKNOWN;
    if (a->number == b->number)
        return a->digest == b->digest ? LIKENESS_SAME : LIKENESS_OTHER;
    const struct group_sample *low = a->number < b->number ? a : b, *high = low == a ? b : a;

    return low->time_ns > high->time_ns + DISORDER_NS_MAX ? LIKENESS_OTHER : LIKENESS_UNKNOWN;
}

/* Leaves a group out. If some of its messages were decoded, the session's books end here. */
static void refute(struct groups *all, struct group *group, struct sequencer_session *s)
{
    char address[CONFIG_ENDPOINT_BYTES];
    bool was_decoded = false;

    if (is_taken(group)) {
        group->left_out++;
        was_decoded = sequencer_withdraw(s, number_of(all, group));
    }
    state_set(group, GROUP_OTHER_MESSAGES);
    if (!was_decoded)
        return;
    config_endpoint_text(&group->address, address);
    decoder_fault(&s->decoder,
                  "session %s has taken messages of %s, which then proved to be "
                  "another feed",
                  s->name, address);
    decoder_miss(&s->decoder, 0);
}

/* Puts a group on trial. Its datagrams that were left out of this session were only copies. */
static void admit(struct group *group, const struct sequencer_session *s)
{
    state_set(group, GROUP_ON_TRIAL);
    if (memcmp(group->session, s->id, sizeof s->id) == 0)
        group->left_out = 0;
}

static void likeness_note(struct groups *all, struct group *group, struct sequencer_session *s,
                          enum likeness likeness)
{
    group->agreements += likeness == LIKENESS_SAME;
    if (likeness == LIKENESS_OTHER)
        refute(all, group, s);
    else if (group->state == GROUP_ON_TRIAL && group->agreements >= TRIAL_AGREEMENTS)
        state_set(group, GROUP_LINE);
    else if (group->state == GROUP_OTHER_MESSAGES && group->agreements >= PARDON_AGREEMENTS)
        admit(group, s);
}

/* Compares a datagram of a group that is no line with the samples of the lines. */
static enum likeness datagram_compare(const struct groups *all, struct group *group,
                                      const struct sequencer_session *s,
                                      const struct sequencer_datagram *g)
{
    enum likeness likeness = LIKENESS_UNKNOWN;
    const uint8_t *block = g->at;

    for (uint64_t n = g->first; n < g->first + g->messages; n++, block = block_next(block)) {
        const struct group_sample own = sample_of(s->serial, n, block);
        const struct group_sample *known = &all->sample[n % GROUPS_SAMPLES];
        const enum likeness one = samples_compare(&own, known->number == n ? known : &all->last);

        if (one == LIKENESS_OTHER)
            return one;
        if (one == LIKENESS_SAME)
            likeness = one;
        else if (n > all->last.number && group->ahead.session != s->serial)
            group->ahead = own;
    }
    return likeness;
}

/* Compares a line's datagram with the message by which another group was ahead of the lines. */
static void ahead_compare(struct groups *all, struct group *group, struct sequencer_session *s,
                          const struct sequencer_datagram *g)
{
    const uint8_t *block = g->at;
    uint64_t n = g->first;

    for (; n < group->ahead.number && n + 1 < g->first + g->messages; n++)
        block = block_next(block);
    const struct group_sample own = sample_of(s->serial, n, block);
    const enum likeness likeness = samples_compare(&own, &group->ahead);

    if (n >= group->ahead.number || likeness == LIKENESS_OTHER)
        group->ahead.session = 0;
    likeness_note(all, group, s, likeness);
}

static void samples_keep(struct groups *all, const struct sequencer_session *s,
                         const struct sequencer_datagram *g)
{
    const uint64_t end = g->first + (g->first <= SAMPLED_WHOLE ? g->messages : 1);
    const uint8_t *block = g->at;

    for (uint64_t n = g->first; n < end; n++, block = block_next(block))
        all->last = all->sample[n % GROUPS_SAMPLES] = sample_of(s->serial, n, block);
}

/* --- datagrams ------------------------------------------------------------------------------ */

/* Judges the other groups first, so that none of their held datagrams follows this one. */
static enum groups_verdict line_put(struct groups *all, const struct sequencer_datagram *g)
{
    const enum sequencer_protocol protocol = sequencer_protocol_of(g);
    const bool has_samples = !g->is_iex && g->messages > 0;
    struct sequencer_session *s;

    assert(all->has_line[protocol]);
    for (struct group *other = all->group; other < all->group + all->n; other++) {
        if (other->protocol != protocol || other->state == GROUP_LINE)
            continue;
        if (other->state == GROUP_OTHER_SESSION && !g->is_end)
            state_set(other, GROUP_OTHER_MARKET);
        if (!has_samples || other->ahead.session == 0 || g->first <= all->last.number)
            continue;
        s = sequencer_find(all->sequencer, g);
        if (s != NULL)
            ahead_compare(all, other, s, g);
    }
    s = sequencer_put(all->sequencer, g);
    if (s == NULL)
        return GROUPS_STRAY;
    if (has_samples && g->time_ns >= s->begun_ns)
        samples_keep(all, s, g);
    return GROUPS_TAKEN;
}

/* A group that keeps continuing the session becomes a line, because the lines may be dead. */
static enum groups_verdict trial_put(struct groups *all, struct group *group,
                                     const struct sequencer_datagram *g)
{
    const struct sequencer_session *before = sequencer_find(all->sequencer, g);
    const uint64_t number = before != NULL ? before->decoder.number : 0;
    struct sequencer_session *s = sequencer_put(all->sequencer, g);

    assert(group->state == GROUP_ON_TRIAL && all->has_line[group->protocol]);
    if (s == NULL)
        return GROUPS_STRAY;
    if (s->decoder.number > number)
        likeness_note(all, group, s, LIKENESS_SAME);
    return GROUPS_TAKEN;
}

/* Were the lines last heard on another day, and not just before its end? Joined captures may have
 * their days in any order. */
static bool is_other_day(const struct groups *all, enum sequencer_protocol protocol)
{
    const uint64_t from_ns = MIN(all->heard_ns[protocol], all->sequencer->now_ns);
    const uint64_t to_ns = MAX(all->heard_ns[protocol], all->sequencer->now_ns);

    return to_ns - from_ns >= all->takeover_ns &&
           (from_ns / NS_PER_S + DAY_SHIFT_S) / DAY_S != (to_ns / NS_PER_S + DAY_SHIFT_S) / DAY_S;
}

/* May a group that is not taken begin a session? */
static bool may_lead(const struct groups *all, const struct group *group)
{
    const bool has_iex = all->has_line[SEQUENCER_TOPS] || all->has_line[SEQUENCER_DEEP];
    const bool has_other_exchange =
        group->protocol == SEQUENCER_ITCH ? has_iex : all->has_line[SEQUENCER_ITCH];

    if (group->role == GROUP_ANSWERS || (all->has_one_source && has_other_exchange))
        return false;
    if (!all->has_line[group->protocol])
        return true;
    if (group->role == GROUP_FOUND)
        return group->state == GROUP_UNKNOWN && is_other_day(all, group->protocol);
    return (group->state == GROUP_UNKNOWN || group->state == GROUP_OTHER_SESSION) &&
           all->sequencer->now_ns >= all->heard_ns[group->protocol] + all->takeover_ns;
}

/* Makes a group the only line. Earlier lines have to agree with it if they return, because it may
 * be of another market. */
static void lead(struct groups *all, struct group *group)
{
    for (struct group *other = all->group; other < all->group + all->n; other++) {
        if (other->protocol == group->protocol && is_taken(other))
            other->state = GROUP_UNKNOWN;
    }
    state_set(group, GROUP_LINE);
    all->takeovers += all->has_line[group->protocol];
    all->has_line[group->protocol] = true;
}

/* Sets the state of a group that is no line, by a datagram that shows its protocol. */
static void judge(struct groups *all, struct group *group, const struct sequencer_datagram *g)
{
    struct sequencer_session *s = sequencer_find(all->sequencer, g);

    /* A session without a message may stem from the heartbeats of any group. */
    if (s == NULL || !all->has_line[group->protocol] || (!g->is_iex && s->origin_ns == 0)) {
        if (may_lead(all, group))
            lead(all, group);
        else if (group->state == GROUP_UNKNOWN)
            state_set(group, GROUP_OTHER_SESSION);
        return;
    }
    if (!is_taken(group) && group->state != GROUP_OTHER_MESSAGES)
        admit(group, s);
    if (g->is_iex)
        state_set(group, GROUP_LINE);
    else if (g->time_ns >= s->begun_ns)
        likeness_note(all, group, s, datagram_compare(all, group, s, g));
}

/* Finds a datagram's group. Stray traffic adds none, so it cannot fill the table. */
static struct group *group_get(struct groups *all, const struct config_endpoint *to,
                               enum group_role role, const struct sequencer_datagram *g)
{
    const enum sequencer_protocol protocol = sequencer_protocol_of(g);
    struct group *group = all->group;

    for (; group < all->group + all->n; group++) {
        if (group->protocol == protocol && memcmp(&group->address, to, sizeof *to) == 0)
            return group;
    }
    if (!shows_protocol(g))
        return NULL;
    if (all->n == GROUPS_MAX) {
        all->beyond_limit++;
        return NULL;
    }
    all->n++;
    *group = (struct group){ .address = *to, .protocol = protocol, .role = role };
    memcpy(group->session, g->session, sizeof group->session);
    return group;
}

enum groups_verdict groups_put(struct groups *all, const struct config_endpoint *to,
                               enum group_role role, struct sequencer_datagram *g)
{
    struct group *group = group_get(all, to, role, g);

    if (group == NULL)
        return GROUPS_STRAY;
    if (group->state != GROUP_LINE && shows_protocol(g))
        judge(all, group, g);
    else if (group->state == GROUP_ON_TRIAL && g->messages > 0)
        state_set(group, GROUP_UNKNOWN);
    if (group->state == GROUP_UNKNOWN)
        return GROUPS_STRAY;
    if (!is_taken(group)) {
        if (group->left_out == 0)
            memcpy(group->session, g->session, sizeof group->session);
        /* Another protocol may share a few types with ITCH. Its other types outweigh those. */
        if (g->messages > 0 && shows_protocol(g))
            group->left_out++;
        else if (g->messages > 0 && group->left_out > 0)
            group->left_out--;
        return GROUPS_OTHER_FEED;
    }
    g->group = number_of(all, group);
    all->heard_ns[group->protocol] = all->sequencer->now_ns;
    return group->state == GROUP_LINE ? line_put(all, g) : trial_put(all, group, g);
}

struct sequencer_session *groups_put_trusted(struct groups *all, const struct sequencer_datagram *g)
{
    const enum sequencer_protocol protocol = sequencer_protocol_of(g);
    struct sequencer_session *s = sequencer_put(all->sequencer, g);

    all->has_line[protocol] |= s != NULL && g->messages > 0;
    all->heard_ns[protocol] = all->sequencer->now_ns;
    return s;
}

/* --- the list ------------------------------------------------------------------------------- */

static bool is_listed(const struct group *group)
{
    return group->role != GROUP_ANSWERS && (is_taken(group) || group->left_out > 0);
}

bool groups_have_other(const struct groups *all)
{
    for (const struct group *group = all->group; group < all->group + all->n; group++) {
        if (is_listed(group) && group->left_out > 0)
            return true;
    }
    return all->beyond_limit > 0;
}

static bool is_same_feed(const struct group *a, const struct group *b)
{
    if (!is_listed(b) || a->protocol != b->protocol || (a->left_out == 0) != (b->left_out == 0))
        return false;
    return a->left_out == 0 || memcmp(a->session, b->session, sizeof a->session) == 0;
}

void groups_list(const struct groups *all, char *ret, size_t bytes)
{
    char name[SEQUENCER_NAME_BYTES], address[CONFIG_ENDPOINT_BYTES];
    FILE *out = fmemopen(memset(ret, 0, bytes), bytes - 1, "w");
    bool is_said[GROUPS_MAX] = { false };

    if (out == NULL)
        return;
    for (unsigned i = 0; i < all->n; i++) {
        const struct group *first = &all->group[i];

        if (is_said[i] || !is_listed(first))
            continue;
        sequencer_name(name, first->session, first->protocol);
        fprintf(out, "%s--group ", ftell(out) > 0 ? "; " : "");
        for (unsigned k = i; k < all->n; k++) {
            if (!is_same_feed(first, &all->group[k]))
                continue;
            is_said[k] = true;
            config_endpoint_text(&all->group[k].address, address);
            fprintf(out, "%s%s", k > i ? "," : "", address);
        }
        fprintf(out, " (%s, session %s) is %s", first->protocol == SEQUENCER_ITCH ? "ITCH" : "IEX",
                name, first->left_out > 0 ? "left out" : "read");
    }
    if (all->beyond_limit > 0)
        fprintf(out, "; all groups after the first %u are left out", GROUPS_MAX);
    fclose(out);
}
