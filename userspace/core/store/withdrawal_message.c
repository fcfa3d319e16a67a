/*
 * withdrawal_message.c - see withdrawal_message.h.
 */
#include "store/withdrawal_message.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/text.h"
#include "base/utf8.h"

static_assert(pb_membersize(sluice_v1_Withdrawal, source) == WITHDRAWN_SOURCE_BYTES + 1 &&
                  pb_membersize(sluice_v1_Withdrawal, by) == pb_membersize(struct withdrawal, by) &&
                  pb_membersize(sluice_v1_WithdrawalScope, symbol) == WITHDRAWN_SYMBOL_BYTES + 1 &&
                  pb_arraysize(sluice_v1_WithdrawalScope, types) == WITHDRAWN_TYPES_MAX,
              "admin.options");

bool withdrawal_from_message(struct withdrawal *ret, const sluice_v1_Withdrawal *m)
{
    const sluice_v1_WithdrawalScope *s = &m->scope;

    *ret = (struct withdrawal){
        .first = m->first,
        .last = m->last,
        .first_epoch = m->first_epoch,
        .last_epoch = m->last_epoch,
        .number = m->number,
        .source_bytes = (uint8_t)strlen(m->source),
        .scope = { .from_ns = s->from_ns, .to_ns = s->to_ns, .by_symbol = s->by_symbol }
    };
    strcpy(ret->source, m->source);
    strcpy(ret->scope.symbol, s->symbol);
    for (pb_size_t i = 0; i < s->types_count; i++) {
        if (s->types[i] > WITHDRAWN_TYPE_LAST)
            return false;
        ret->scope.type[ret->scope.types++] = (uint8_t)s->types[i];
    }
    return s->from_ns <= withdrawal_last_ns(ret) && (s->by_symbol || s->symbol[0] == '\0');
}

sluice_v1_Withdrawal withdrawal_to_message(const struct withdrawal *w)
{
    const struct withdrawal_scope *s = &w->scope;
    sluice_v1_Withdrawal m = {
        .number = w->number,
        .first_epoch = w->first_epoch,
        .first = w->first,
        .last_epoch = w->last_epoch,
        .last = w->last,
        .time_ns = w->time_ns,
        .has_scope = withdrawal_is_narrow(w),
        .scope = { .from_ns = s->from_ns, .to_ns = s->to_ns, .by_symbol = s->by_symbol }
    };

    strcpy(m.source, w->source);
    strcpy(m.scope.symbol, s->symbol);
    for (unsigned i = 0; i < s->types; i++)
        m.scope.types[m.scope.types_count++] = s->type[i];
    strcpy(m.by, w->by);
    if (w->by[0] == '\0' && w->time_ns != 0)
        snprintf(m.by, sizeof m.by, "uid %" PRIu32, w->uid);
    return m;
}

char *withdrawal_put_type(char *to, uint32_t type)
{
    static const char *const built_in[] = { "0", "trade", "quote", "orderbook", "bar" };

    if (type < sizeof built_in / sizeof *built_in)
        return stpcpy(to, built_in[type]);
    return to + snprintf(to, WITHDRAWAL_TYPE_TEXT_BYTES, "%" PRIu32, type);
}

static char *put_bound(char *to, const char *word, uint64_t ns)
{
    char time[TEXT_TIME_BYTES_MAX];

    if (ns == 0)
        return to;
    text_time_put(time, ns);
    if (ns % NS_PER_S == 0)
        strcpy(time + strcspn(time, "."), "Z");
    return stpcpy(stpcpy(stpcpy(to, word), time), ",");
}

const char *withdrawal_scope_text(char ret[WITHDRAWAL_SCOPE_TEXT_BYTES],
                                  const sluice_v1_WithdrawalScope *s)
{
    char *const conditions = stpcpy(ret, "only"), *to = conditions;

    if (s->by_symbol)
        to = stpcpy(stpcpy(stpcpy(to, " symbol "), s->symbol[0] != '\0' ? s->symbol : "(none)"),
                    ",");
    for (pb_size_t i = 0; i < s->types_count; i++)
        to = stpcpy(withdrawal_put_type(stpcpy(to, i == 0 ? " type " : ""), s->types[i]), ",");
    to = put_bound(put_bound(to, " from ", s->from_ns), " before ", s->to_ns);
    *(to > conditions ? to - 1 : ret) = '\0';
    utf8_make_plain(ret);
    return ret;
}
