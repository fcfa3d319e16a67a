/*
 * quantity.c - see quantity.h.
 */
#include "config/quantity.h"

#include <assert.h>
#include <errno.h>
#include <string.h>
#include <strings.h>

#include "base/text.h"

/* Sizes are in bytes, and durations in milliseconds. */
static const struct unit {
    const char *name;
    const char *word; /* in the name of a key that counts this unit */
    bool is_size;
    uint64_t factor;
} units[] = {
    { NULL, "bytes", true, 1 },        { "KiB", NULL, true, 1ull << 10 },
    { "MiB", NULL, true, 1ull << 20 }, { "GiB", NULL, true, 1ull << 30 },
    { "TiB", NULL, true, 1ull << 40 }, { "PiB", NULL, true, 1ull << 50 },
    { "ms", "ms", false, 1 },          { "s", "s", false, 1000 },
    { "m", NULL, false, 60000 },       { "h", NULL, false, 3600000 },
    { "d", "days", false, 86400000 },
};
#define UNITS_END (units + sizeof units / sizeof *units)

/* NULL if the key counts something else. What follows "per" is not what it counts. */
static const struct unit *unit_of_key(const char *key)
{
    while (*key != '\0' && strncmp(key, "per_", 4) != 0) {
        const size_t n = strcspn(key, "._");

        for (const struct unit *u = units; u < UNITS_END; u++)
            if (u->word != NULL && strlen(u->word) == n && memcmp(u->word, key, n) == 0)
                return u;
        key += n + (key[n] != '\0');
    }
    return NULL;
}

int quantity_read(const char *key, const char *text, uint64_t *ret)
{
    const struct unit *to = unit_of_key(key), *from = units;
    unsigned __int128 value, divisor;
    struct text_decimal number;
    uint64_t whole;
    const char *end = text_number(text, &whole), *name;

    if (end != NULL && *end == '\0') {
        *ret = whole;
        return 0;
    }
    if (end == NULL || to == NULL)
        return -EINVAL;
    if (*end == '.')
        end += 1 + strspn(end + 1, "0123456789");
    name = end + (*end == ' ');
    while (from < UNITS_END && (from->name == NULL || strcmp(from->name, name) != 0))
        from++;
    if (from == UNITS_END || from->is_size != to->is_size || end[-1] == '.' ||
        text_decimal_round(text, (size_t)(end - text), TEXT_EXACT, &number) < 0)
        return -EINVAL;
    assert(!number.negative && number.scale <= 18); /* so neither product has over 114 bits */
    value = (unsigned __int128)number.digits * from->factor;
    for (divisor = to->factor; number.scale > 0; number.scale--)
        divisor *= 10;
    assert(divisor > 0);
    if (value % divisor != 0)
        return -EINVAL;
    if (value / divisor > UINT64_MAX)
        return -ERANGE;
    *ret = (uint64_t)(value / divisor);
    return 0;
}

bool quantity_switch(const char *text, bool *ret)
{
    static const char *const words[] = { "false", "true", "off", "on", "no", "yes", "0", "1" };

    for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
        if (strcasecmp(text, words[i]) == 0) {
            *ret = i % 2 == 1;
            return true;
        }
    }
    return false;
}
