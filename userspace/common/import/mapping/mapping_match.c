/*
 * mapping_match.c - compares a value with the words and patterns of a mapping.
 *
 * In a pattern, * is any text, # a digit, {date} a date, {timeframe} a word, and any other {name} a
 * text that is not empty; {SYMBOL} takes no small letters. Elsewhere case does not count. Only the
 * last * or {name} is ever tried again.
 */
#include <ctype.h>
#include <strings.h>

#include "import/mapping/mapping_private.h"

static bool is_digit(char c) { return c >= '0' && c <= '9'; }

static bool is_same(struct text a, struct text b)
{
    return a.bytes == b.bytes &&
           (a.bytes == 0 || (a.at[0] == b.at[0] && memcmp(a.at, b.at, a.bytes) == 0));
}

/* Spreadsheets save a file with other spellings than it came with. */
struct text mapping_text_plain(struct text v)
{
    static const struct text truths[] = { { "true", 4 }, { "false", 5 } };
    uint32_t points = 0;

    if (v.bytes == 0 || !is_digit(v.at[0])) {
        const struct text truth = truths[v.bytes == 5];

        return v.bytes == truth.bytes && strncasecmp(v.at, truth.at, v.bytes) == 0 ? truth : v;
    }
    if (v.at[0] != '0' && v.at[v.bytes - 1] != '0')
        return v;
    for (uint32_t i = 0; i < v.bytes; i++) {
        if (!is_digit(v.at[i]) && (v.at[i] != '.' || points++ > 0))
            return v;
    }
    while (points > 0 && (v.at[v.bytes - 1] == '0' || v.at[v.bytes - 1] == '.'))
        points -= v.at[--v.bytes] == '.';
    for (; v.bytes > 1 && v.at[0] == '0' && v.at[1] != '.'; v.bytes--)
        v.at++;
    return v;
}

const struct mapping_word *mapping_word_find(struct mapping_words words, struct text v)
{
    for (const struct mapping_word *w = words.at; w != words.end; w++) {
        if (is_same(w->written, v))
            return w;
    }
    v = mapping_text_plain(v);
    for (const struct mapping_word *w = words.at; w != words.end; w++) {
        if (is_same(w->plain, v))
            return w;
    }
    return NULL;
}

uint32_t mapping_type_find(const struct mapping *m, struct text v)
{
    static const struct text names[] = {
        { "trade", 5 }, { "quote", 5 }, { "orderbook", 9 }, { "bar", 3 }, { EXTRA_BAR_NAME, 4 }
    };

    /* For a mapping without the fields of bars, "bar" is a name like any other. */
    for (uint32_t i = 0; i < (m->has_bars ? COUNT(names) : 3); i++) {
        if (v.bytes == names[i].bytes && strncasecmp(v.at, names[i].at, v.bytes) == 0)
            return i < 3 ? sluice_v1_EventType_TRADE + i : sluice_v1_EventType_BAR;
    }
    return 0;
}

static bool is_timeframe(const char *p) { return strncmp(p, "{timeframe}", 11) == 0; }

/* How many bytes the sign at `p` takes at least, or 0 if it does not fit. */
static size_t sign_bytes(const char *p, bool is_date, const char *at, const char *end)
{
    int32_t day;
    bool unsaid;

    if (at == end || *p == '\0')
        return 0;
    if (is_date) { /* 29MAR24 in a file's name is the expiry of a symbol */
        const size_t n = local_day_read(DATE_ORDER_UNSAID, at, (size_t)(end - at), &day, &unsaid);

        return local_has_full_year(at, n) ? n : 0;
    }
    if (*p == '{' && is_timeframe(p)) {
        size_t n = 0;

        while (at + n < end && isalnum((uint8_t)at[n]))
            n++;
        return n;
    }
    if (*p == '{')
        return p[1] != 'S' || !islower((uint8_t)*at);
    return *p == '#' ? is_digit(*at) : tolower((uint8_t)*p) == tolower((uint8_t)*at);
}

bool mapping_pattern_fits(const char *p, struct text v, const char *name, struct text *ret)
{
    const char *at = v.at, *const end = v.at + v.bytes;
    const char *again_p = NULL, *again_at = NULL; /* after the last part that can grow */
    struct text part = *ret;
    bool part_grows = false, is_capital = false;

    while (*p != '\0' || at < end) {
        const char *close = *p == '{' ? strchr(p, '}') : p;
        const bool is_date = *p == '{' && strncmp(p, "{date}", 6) == 0;
        const bool is_wanted =
            *p == '{' && (name == NULL || (strncasecmp(p + 1, name, strlen(name)) == 0 &&
                                           p + 1 + strlen(name) == close));
        const size_t bytes = *p == '*' ? 0 : sign_bytes(p, is_date, at, end);

        if (*p == '*' && p[1] == '\0')
            break;
        if (*p != '*' && bytes == 0) {
            if (again_p == NULL || again_at == end || (is_capital && islower((uint8_t)*again_at)))
                return false;
            p = again_p;
            at = ++again_at;
            part.bytes += part_grows;
            continue;
        }
        if (is_wanted)
            part = (struct text){ at, (uint32_t)bytes };
        at += bytes;
        if (*p == '*' || (*p == '{' && !is_date && !is_timeframe(p))) {
            again_p = close + 1;
            again_at = at;
            part_grows = is_wanted;
            is_capital = *p == '{' && p[1] == 'S';
        }
        p = close + 1;
    }
    *ret = part;
    return true;
}

bool mapping_file_fits(struct mapping_words patterns, const char *path, const char *name,
                       struct text *ret)
{
    for (const struct mapping_word *w = patterns.at; path != NULL && w != patterns.end; w++) {
        const char *at = path + strlen(path);
        unsigned folders = 0;

        for (const char *p = w->written.at; *p != '\0'; p++)
            folders += *p == '/';
        while (at > path && (at[-1] != '/' || folders-- > 0))
            at--;
        if (mapping_pattern_fits(w->written.at, mapping_text(at), name, ret))
            return true;
    }
    return false;
}
