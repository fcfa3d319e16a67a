/*
 * plan_volume.c - finds the volume of bars under a name with its unit, such as "Volume BTC".
 *
 * A volume counts what was bought. The column beside it that counts what was paid is the turnover.
 */
#include <ctype.h>
#include <string.h>

#include "import/file/plan.h"

#define UNIT_BYTES 24u

/* Writes the rest of a name such as Volume BTC, vol_btc or baseVolume, in small letters. */
static bool unit_find(const char *name, char ret[UNIT_BYTES])
{
    const char *word = strcasestr(name, "vol");
    const size_t bytes = word != NULL && strncasecmp(word, "volume", 6) == 0 ? 6 : 3;
    size_t n = 0;

    if (word == NULL || (bytes == 3 && islower((unsigned char)word[3])))
        return false;
    for (const char *at = name; *at != '\0' && n + 1 < UNIT_BYTES; at++) {
        if (isalnum((unsigned char)*at) && (at < word || at >= word + bytes))
            ret[n++] = (char)tolower((unsigned char)*at);
    }
    ret[n] = '\0';
    return n > 1;
}

static bool is_paid(const char *unit, const char *symbol)
{
    const size_t bytes = strlen(symbol), unit_bytes = strlen(unit);

    return survey_is_among(unit, " quote quoteasset to currency ccy usd usdt usdc busd eur gbp "
                                 "jpy krw ") ||
           (bytes > unit_bytes && strcasecmp(symbol + bytes - unit_bytes, unit) == 0);
}

/* The higher, the surer it is that the unit is what was bought. 1: only beside a turnover. */
static unsigned bought_points(const char *name, const char *unit, const char *symbol)
{
    const char *code = strcasestr(name, unit);

    if (strncasecmp(symbol, unit, strlen(unit)) == 0)
        return 3;
    if (is_paid(unit, symbol))
        return 0;
    if (survey_is_among(unit, " base baseasset from shares contracts real traded btc xbt eth "))
        return 2;
    return code != NULL && strspn(code, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789") == strlen(unit);
}

void plan_volume_find(struct plan *p)
{
    const struct survey_column *column = plan_column(p, "symbol"), *bought = NULL, *paid = NULL;
    const char *symbol = column != NULL && column->longest > 0 ? column->first
                         : p->options.symbol != NULL           ? p->options.symbol
                                                               : "";
    unsigned best = 0, equals = 0;

    for (unsigned i = 0; i < p->survey.columns; i++) {
        const struct survey_column *c = &p->survey.column[i];
        char unit[UNIT_BYTES];

        if (p->field[i] != NULL || c->looks == NUMBER_NONE || !unit_find(c->name, unit))
            continue;
        const unsigned points = bought_points(c->name, unit, symbol);

        paid = paid == NULL && points == 0 && is_paid(unit, symbol) ? c : paid;
        equals = points > best ? 0 : equals + (points == best);
        bought = points > best ? c : bought;
        best = points > best ? points : best;
    }
    if (bought == NULL || equals > 0 || (best == 1 && paid == NULL))
        return;
    p->options.volume_column = 1 + (unsigned)(bought - p->survey.column);
    p->options.turnover_column = paid != NULL ? 1 + (unsigned)(paid - p->survey.column) : 0;
}

bool plan_id_lacks_volume(const struct plan *p)
{
    return p->options.volume_column > 0 && p->options.row_ids && plan_column(p, "id") == NULL;
}
