/*
 * set_sieve.c - the types and symbols that any clause wants, so that most other events are passed
 * over by their descriptors: see pattern_set_may_match().
 */
#include "base/hash.h"
#include "pattern/set_private.h"
#include "proto/event.pb.h"

/* The users' own types share the bit 0. Every clause may want them, as their names can change. */
static const char *const type_name[] = { [sluice_v1_EventType_TRADE] = "trade",
                                         [sluice_v1_EventType_QUOTE] = "quote",
                                         [sluice_v1_EventType_ORDERBOOK] = "orderbook" };

#define TYPES (sizeof type_name / sizeof *type_name)

static uint8_t types_of(const struct pattern *p)
{
    uint8_t bits = 1;

    for (unsigned type = 1; type < TYPES; type++)
        bits |= (uint8_t)(pattern_may_match_type(p, type_name[type]) << type);
    return bits;
}

/* The only symbols that the clause takes, or NULL. */
static const struct condition *symbols_of(const struct set_clause *c, const struct set_key *symbol)
{
    for (uint32_t i = 0; i < c->tests; i++)
        if (c->test[i]->key == symbol && c->test[i]->others == 0 && !c->test[i]->may_be_absent)
            return c->test[i]->field->conditions;
    return NULL;
}

void set_sieve_make(struct pattern_set *s, const struct pattern *const *pattern,
                    const struct set_clause *first)
{
    const struct set_key *symbol = &s->member[event_member_find("symbol", strlen("symbol"))];
    uint32_t last = UINT32_MAX; /* the clauses of a pattern follow each other */
    uint8_t of_any_symbol = 0, types = 0;

    for (const struct set_clause *c = first; c != NULL; last = c->pattern, c = c->next) {
        const struct condition *k = symbols_of(c, symbol);

        if (c->pattern != last)
            types = types_of(pattern[c->pattern]);
        of_any_symbol |= k == NULL ? types : 0;
        for (; k != NULL; k = k->next)
            s->sieve[hash_symbol(k->value.text, k->value.bytes) % SET_SIEVE_BYTES] |= types;
    }
    for (uint32_t i = 0; i < SET_SIEVE_BYTES; i++)
        s->sieve[i] |= of_any_symbol;
}

bool pattern_set_may_match(const struct pattern_set *s, unsigned type, uint32_t symbol_hash)
{
    return s->sieve[symbol_hash % SET_SIEVE_BYTES] >> (type < TYPES ? type : 0) & 1;
}
