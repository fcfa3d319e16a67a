/*
 * withdrawals.c - proposes withdrawals, and keeps a model of their list for each committed entry.
 * Checked here: each node has that list after each entry, and no repeat of a hidden event is
 * answered as a duplicate or a conflict. reader_checks.c and tables.c check the readers.
 */
#include "tests/sim/withdrawals.h"

#include <inttypes.h>
#include <pb_decode.h>
#include <sys/param.h>

#define NUMBERS   4u /* few, so that taken and unknown numbers are proposed, too */
#define LISTS_MAX 1024u

/* No event is within a nanosecond of this time, so a repeat with another time is on the same
 * side. */
#define EARLY_NS (20000 * 86400 * NS_PER_S + 200 * NS_PER_MS + 500)

static const char *const sources[] = { "sim", "two" };
static const struct withdrawal_scope scopes[6] = {
    { .types = 1, .type = { TYPE_QUOTE } },
    { .to_ns = EARLY_NS },
    { .from_ns = EARLY_NS }, /* the other three have all events */
};

struct withdrawals {
    struct {
        uint64_t first, last; /* last 0: the number is free */
        bool is_of_second, only_quotes, only_early, only_late;
    } of[NUMBERS + 1];
    uint64_t digest; /* as the nodes have it */
};

static struct withdrawals lists[LISTS_MAX];
static unsigned lists_n;

static bool is_of_second(uint32_t number)
{
    return withdrawals_are_in(sim.seed) && number % 3 == 0;
}

const char *withdrawals_source(uint32_t number) { return sources[is_of_second(number)]; }

/* Most ranges end near the log's end, where readers and repeats are. Some reach past it. */
void withdrawals_send(struct sim_node *leader)
{
    const uint64_t end = log_last_index(leader->c->log) + 1;
    const uint64_t back = chance(75) ? 20 : end, last = end - draw(MIN(back, end));
    const uint64_t first = last - draw(MIN(last, 150));
    struct withdrawal w = { .first = first,
                            .last = last,
                            .first_epoch = 1,
                            .last_epoch = 1,
                            .number = (uint32_t)between(1, NUMBERS),
                            .scope = scopes[(first + last) % 6] };
    const bool adds = chance(60);
    sluice_v1_Setting s;

    strcpy(w.source, sources[adds ? draw(2) : 0]);
    (void)withdrawal_to_setting(&w, &s);
    client_set_text(leader, s.key, adds ? s.value : "");
}

static void note_setting(struct committed_entry *e, const struct log_record *r, const void *payload)
{
    pb_istream_t in = pb_istream_from_buffer(payload, r->payload_bytes);
    struct withdrawals next = e->withdrawals != NULL ? *e->withdrawals : (struct withdrawals){ 0 };
    uint64_t first = 0, last = 0;
    sluice_v1_Setting s;
    char source[4] = "";
    unsigned number;
    bool adds;

    if (!pb_decode_ex(&in, sluice_v1_Setting_fields, &s, PB_DECODE_NULLTERMINATED) ||
        sscanf(s.key, "withdrawn.%u", &number) != 1)
        return;
    adds = sscanf(s.value, "1-%" SCNu64 " 1-%" SCNu64 " %3s", &first, &last, source) == 3 ||
           sscanf(s.value, "narrow 1-%" SCNu64 " 1-%" SCNu64 " source(3)=%3s", &first, &last,
                  source) == 3;
    if (adds == (next.of[number].last != 0) || last >= r->index)
        return;
    if (lists_n == LISTS_MAX)
        violation("more withdrawals than the simulator holds");
    trace("entry %" PRIu64 " sets %s to \"%s\"", r->index, s.key, s.value);
    next.of[number].first = first;
    next.of[number].last = last;
    next.of[number].is_of_second = strcmp(source, sources[1]) == 0;
    next.of[number].only_quotes = strstr(s.value, " types=2") != NULL;
    next.of[number].only_early = strstr(s.value, " to=1") != NULL;
    next.of[number].only_late = strstr(s.value, " from=1") != NULL;
    lists[lists_n] = next;
    e->withdrawals = &lists[lists_n++];
}

void withdrawals_note(struct history *h, const struct log_record *r, const void *payload)
{
    struct committed_entry *e = &h->entry[r->index];
    struct block_view v;

    e->withdrawals = h->entry[r->index - 1].withdrawals;
    if (r->type == LOG_SETTING)
        note_setting(e, r, payload);
    if (r->type != LOG_EVENTS || block_view(&v, payload, r->payload_bytes) < 0)
        return;
    for (uint32_t i = 0; i < v.header->events; i++) {
        e->early |= (uint32_t)(v.desc[i].timestamp_ns < EARLY_NS) << i;
        e->of_second_source |=
            (uint32_t)is_of_second(client_event_read(v.payload + v.desc[i].offset).number) << i;
    }
}

void withdrawals_check_applied(const struct sim_node *n, const struct committed_entry *e)
{
    static const struct withdrawals none;
    const struct withdrawals *model = e->withdrawals ?: &none;
    struct expiry x;

    if (!withdrawals_are_in(sim.seed))
        return;
    store_expiry(n->store, &x);
    for (unsigned i = 1; i <= NUMBERS; i++) {
        const struct withdrawal *w = withdrawn_by_number(x.withdrawn, i);

        if (w == NULL ? model->of[i].last != 0
                      : w->first != model->of[i].first || w->last != model->of[i].last ||
                            (w->scope.types > 0) != model->of[i].only_quotes ||
                            (w->scope.to_ns > 0) != model->of[i].only_early ||
                            (w->scope.from_ns > 0) != model->of[i].only_late ||
                            strcmp(w->source, sources[model->of[i].is_of_second]) != 0)
            violation("node %u differs from its log in withdrawal %u", number_of(n), i);
    }
    if (e->withdrawals != NULL)
        e->withdrawals->digest = withdrawn_digest(x.withdrawn);
}

void withdrawals_check_admitted(struct sim_node *n, const struct block *b)
{
    const struct history *h = history_of(n, n->c->state.term);

    for (uint32_t i = b->exceptions_before; i < b->exceptions; i++) {
        const struct block_exception *x = &b->exception[i];
        const bool is_hidden =
            withdrawals_hidden(withdrawals_at(n, h), h, x->first_index) >> x->first_slot & 1;

        if (x->reason != sluice_v1_Reason_ARCHIVE_UNREADABLE &&
            is_hidden != (x->reason == sluice_v1_Reason_WITHDRAWN))
            violation("node %u gives reason %u for a repeat of entry %" PRIu64
                      " slot %u, which is %s",
                      number_of(n), x->reason, x->first_index, x->first_slot,
                      is_hidden ? "hidden" : "visible");
    }
}

/* After a start, the store has the list of its checkpoint while it applies earlier entries. */
const struct withdrawals *withdrawals_at(const struct sim_node *n, const struct history *h)
{
    return h->entry[MAX(n->c->applied_index, n->c->origin.index)].withdrawals;
}

const struct withdrawals *withdrawals_of_digest(uint64_t digest)
{
    for (unsigned i = 0; i < lists_n; i++) {
        if (lists[i].digest == digest)
            return &lists[i];
    }
    if (digest != 0)
        violation("the table names withdrawals that no log has had");
    return NULL;
}

uint32_t withdrawals_hidden(const struct withdrawals *list, const struct history *h, uint64_t index)
{
    const struct committed_entry *e = &h->entry[index];
    uint32_t hidden = 0;

    for (unsigned i = 1; list != NULL && i <= NUMBERS; i++) {
        uint32_t events = list->of[i].is_of_second ? e->of_second_source : ~e->of_second_source;

        events &= list->of[i].only_quotes ? e->quotes : UINT32_MAX;
        events &= list->of[i].only_early ? e->early : UINT32_MAX;
        events &= list->of[i].only_late ? ~e->early : UINT32_MAX;
        if (index >= list->of[i].first && index <= list->of[i].last)
            hidden |= events;
    }
    return hidden & ((1u << e->events) - 1);
}
