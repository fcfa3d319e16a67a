/*
 * survey_evidence.c - notes those facts about a column's values that only the doubts need.
 */
#include <assert.h>
#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "base/date.h"
#include "base/decimal.h"
#include "import/csv/local_time.h"
#include "import/file/column_names.h"
#include "import/file/survey.h"

#define DIGITS           "0123456789"
#define BID_OR_ASK_WORDS " bid ask offer bids asks bestbid bestask best_bid best_ask "
#define NIGHT_S_MAX      (12 * 3600) /* between two rows on either side of midnight */
#define BOND_PRICE_MIN   40          /* percent of the face value */
#define BOND_PRICE_MAX   250

/* --- times ---------------------------------------------------------------------------------- */

static bool is_short_stamp(const char *text, size_t bytes)
{
    char full[16] = "20";
    int32_t day;

    if (bytes != 10 && bytes != 12)
        return false;
    memcpy(full + 2, text, bytes);
    return memcmp(text + 6, "24", 2) < 0 && text[8] < '6' && text[10] < '6' &&
           local_is_packed(full, bytes + 2, &day);
}

/* Returns the two digits after a colon at the text's start, or 0. */
static int clock_part(const char *text)
{
    return text[0] == ':' && isdigit((unsigned char)text[1]) && isdigit((unsigned char)text[2])
               ? (text[1] - '0') * 10 + text[2] - '0'
               : 0;
}

/* Returns the seconds since midnight. `rest` begins at the colon after the hour. */
static int colon_clock_s(int hour, const char *rest)
{
    const bool is_pm = strcasestr(rest, "PM") != NULL;
    const bool is_am = strcasestr(rest, "AM") != NULL && strchr(rest, '/') == NULL;

    return (is_am || is_pm ? hour % 12 + 12 * is_pm : hour) * 3600 + clock_part(rest) * 60 +
           clock_part(rest + 3);
}

int survey_number_clock_s(const char *text, size_t bytes, unsigned reading)
{
    static const uint64_t per_s[] = { [FORM_TIME_NS] = 1000000000,
                                      [FORM_TIME_US] = 1000000,
                                      [FORM_TIME_MS] = 1000,
                                      [FORM_TIME_S] = 1 };
    uint64_t number = 0;
    size_t digits = 0;

    assert(reading < SURVEY_READINGS);
    for (; digits < bytes && isdigit((unsigned char)text[digits]); digits++)
        number = 10 * number + (unsigned)(text[digits] - '0');
    if (digits == 0 || digits > strlen("235959999999999"))
        return -1;
    if (reading != SURVEY_READ_CLOCK)
        return number / per_s[reading] < DAY_S ? (int)(number / per_s[reading]) : -1;
    if (digits < 6 || digits % 3 != 0)
        return -1;
    const int hhmmss = (int)(number / decimal_power((unsigned)digits - 6));

    return hhmmss < 240000 ? hhmmss / 10000 * 3600 + hhmmss / 100 % 100 * 60 + hhmmss % 100 : -1;
}

/* Counts the step from the previous time of day. */
static void clock_step_add(struct survey_clock *c, int clock_s)
{
    const int step_s = c->has_begun ? clock_s - c->last_s : 0;

    if (abs(step_s) >= DAY_S - NIGHT_S_MAX)
        (step_s < 0 ? &c->later : &c->earlier)->over_midnight++;
    else if (step_s != 0)
        (step_s > 0 ? &c->later : &c->earlier)->plain++;
    c->has_begun = true;
    c->last_s = clock_s;
}

/* The survey comes before the plan, which chooses the reading, so this notes all of them. */
static void number_clocks_add(struct survey_column *c, const char *text, size_t bytes)
{
    for (unsigned reading = 0; reading < SURVEY_READINGS; reading++) {
        const int clock_s = survey_number_clock_s(text, bytes, reading);

        if (clock_s >= 0)
            clock_step_add(&c->clock[reading], clock_s);
    }
}

/* Notes the hour of a time of day. Returns SURVEY_AFTER_MIDNIGHT or 0. */
static unsigned hour_add(struct survey_column *c, const char *text, size_t bytes)
{
    const int hour = local_hour_find(text, bytes);

    if (hour < 0)
        return 0;
    const char *rest = strchr(text, ':');
    /* In UTC, an Asian market's day passes 6 and 7 o'clock, and is over before noon. */
    const bool is_near_noon =
        c->last_hour == 12 || (c->last_hour >= 9 && c->last_hour < 12 && (c->hours & 3u << 6) == 0);

    if (strlen(rest) > strlen(":30:00.") && rest[6] == '.') {
        c->fraction_digits |= 1u << strspn(rest + 7, DIGITS) % 32;
        c->has_padded_fraction |= rest[7] == '0' && isdigit((unsigned char)rest[8]);
    }
    c->has_hour_wrapped |= is_near_noon && hour >= 1 && hour <= 5;
    clock_step_add(&c->clock[SURVEY_READ_CLOCK], colon_clock_s(hour, rest));
    c->last_hour = hour;
    c->hours |= 1u << hour;
    return hour > 0 || isdigit((unsigned char)rest[strspn(rest, "0:.")]) ? SURVEY_AFTER_MIDNIGHT
                                                                         : 0;
}

/* Returns the kinds of a number like 034200 or 034200250, or 0 if it is no count within a day. */
static unsigned padded_kinds(const char *text)
{
    const size_t digits = strspn(text, DIGITS);

    if (digits < 6 || digits % 3 != 0 || memcmp(text, "086400", 6) >= 0)
        return 0;
    return SURVEY_PADDED | (text[2] > '5' || text[4] > '5' ? SURVEY_NO_CLOCK : 0);
}

/* Most counts are no valid HHMMSS, so a long column shows them by such a value. A short one shows
 * them if it begins at a half hour as markets do, but at an odd minute as HHMMSS. */
bool survey_has_padded_counts(const struct survey_column *c)
{
    char digits[7] = "";
    const int first = atoi(memcpy(digits, c->first, 6));

    return (c->common_kinds & SURVEY_PADDED) != 0 &&
           ((c->kinds & SURVEY_NO_CLOCK) != 0 ||
            (c->runs <= 60 && first % 1800 < 60 && first / 100 % 5 != 0));
}

/* --- numbers -------------------------------------------------------------------------------- */

unsigned survey_bond_price(const char *text, size_t bytes)
{
    const char *end = text + bytes;
    unsigned whole = 0, fraction = 0;

    for (; text < end && isdigit((unsigned char)*text) && whole <= BOND_PRICE_MAX; text++)
        whole = 10 * whole + (unsigned)(*text - '0');
    if (whole < BOND_PRICE_MIN || whole > BOND_PRICE_MAX ||
        (text < end && *text != '.' && *text != ','))
        return 0;
    for (int i = 1; i <= 2; i++)
        fraction = 10 * fraction + (i < end - text ? (unsigned)(text[i] - '0') : 0);
    return fraction < 32 ? 100 * whole + fraction : 0;
}

/* Notes a number that is not 0. Returns SURVEY_NO_32NDS or 0. */
static unsigned bond_price_add(struct survey_column *c, const char *text, size_t bytes)
{
    const unsigned price = survey_bond_price(text, bytes), whole = price / 100;

    if (price == 0)
        return SURVEY_NO_32NDS;
    c->hundredths |= 1u << price % 100;
    c->wholes |= UINT64_C(1) << whole % 64;
    c->whole_runs += whole != c->last_whole;
    c->last_whole = whole;
    return 0;
}

static unsigned number_kinds(const char *text, size_t bytes, enum number_look look)
{
    if (text[bytes - 1] == 'K' || text[bytes - 1] == 'k')
        return SURVEY_K;
    if (text[bytes - 1] == 'M' && look == NUMBER_WHOLE)
        return SURVEY_WHOLE_M;
    if (look == NUMBER_WHOLE && bytes > 4 && strchr(text, ' ') == text + bytes - 4 &&
        isdigit((unsigned char)*text) && memcmp(text + bytes - 3, "32", 2) < 0)
        return SURVEY_SPACED;
    return strstr(text, "E+") != NULL ? SURVEY_EXPONENT : padded_kinds(text);
}

static void number_add(struct survey_column *c, unsigned record, double number)
{
    if (c->values > 0 && number < c->previous)
        c->step[record] = SURVEY_FALLS;
    if (record < SURVEY_NUMBERS_MAX)
        c->record_number[record] = number;
    c->previous = number;
    c->lowest = c->values == 0 || number < c->lowest ? number : c->lowest;
    c->highest = c->values == 0 || number > c->highest ? number : c->highest;
    if (c->values < SURVEY_NUMBERS_MAX) {
        c->sum += number;
        c->last_number = number;
    }
}

unsigned survey_steps(const struct survey_column *c, enum survey_step step)
{
    unsigned steps = 0;

    for (unsigned i = 0; i < SURVEY_STEPS_MAX; i++)
        steps += c->step[i] == step;
    return steps;
}

/* --- any value ------------------------------------------------------------------------------ */

static void word_add(struct survey_column *c, const char *text, size_t bytes)
{
    for (unsigned i = 0; i < c->words; i++) {
        if (strcasecmp(c->word[i], text) == 0)
            return;
    }
    if (bytes >= SURVEY_WORD_BYTES || c->words == SURVEY_WORDS_MAX)
        c->words = SURVEY_WORDS_MAX + 1;
    else
        strcpy(c->word[c->words++], text);
}

bool survey_has_only(const struct survey_column *c, const char *words)
{
    bool are_all = c->words > 0 && c->words <= SURVEY_WORDS_MAX;

    for (unsigned i = 0; are_all && i < c->words; i++)
        are_all = survey_is_among(c->word[i], words);
    return are_all;
}

unsigned survey_evidence_add(struct survey_column *c, unsigned record, const char *text,
                             enum number_look look, unsigned kinds)
{
    const size_t bytes = strlen(text);
    const uint64_t digest = XXH3_64bits(text, bytes);
    const bool is_word = isalpha((unsigned char)*text);

    kinds |= look == NUMBER_NONE ? hour_add(c, text, bytes) : number_kinds(text, bytes, look);
    if (strchr(text, ':') == NULL)
        number_clocks_add(c, text, bytes);
    if (look != NUMBER_NONE && (kinds & SURVEY_SET) != 0)
        kinds |= bond_price_add(c, text, bytes);
    if (look != NUMBER_NONE && (*text == '-' || strpbrk(text, "123456789") == NULL))
        kinds |= SURVEY_NOT_POSITIVE;
    if ((kinds & SURVEY_EPOCH) != 0 && is_short_stamp(text, bytes))
        kinds |= SURVEY_SHORT_STAMP;
    if (is_word && digest != c->last_digest)
        kinds |= (column_name_has(text, SURVEY_NO_TRADE_WORDS) ? SURVEY_NO_TRADE : 0) |
                 (column_name_has(text, SURVEY_BOOKING_WORDS) ? SURVEY_BOOKING : 0);
    if (look == NUMBER_NONE && !isdigit((unsigned char)*text) && digest != c->last_digest &&
        column_name_has_price_unit(text))
        kinds |= SURVEY_PRICE_UNIT;
    if (digest != c->last_digest && c->words <= SURVEY_WORDS_MAX)
        word_add(c, text, bytes);
    if (look != NUMBER_NONE && strchr(text, '.') != NULL)
        *(number_whole_bytes(text, bytes) < bytes ? &c->has_point_zero : &c->has_other_point) =
            true;
    c->letters |= is_word && bytes == 1 ? SURVEY_LETTER(toupper(*text)) : SURVEY_NO_LETTER;
    if (strchr("AaBbOo", *text) != NULL && survey_is_among(text, BID_OR_ASK_WORDS))
        kinds |= SURVEY_BID_OR_ASK;
    if (record < SURVEY_NUMBERS_MAX)
        c->record_digest[record] = (uint16_t)(digest | 1);
    if (record < SURVEY_STEPS_MAX && c->values > 0)
        c->step[record] = digest == c->last_digest ? SURVEY_STAYS : SURVEY_RISES;
    if (record < SURVEY_STEPS_MAX && look != NUMBER_NONE)
        number_add(c, record, number_roughly((struct number_style){ 0 }, text, bytes));
    if (record < SURVEY_NUMBERS_MAX)
        c->record_look[record] = (uint8_t)look;
    if (record < SURVEY_NUMBERS_MAX && look == NUMBER_MAY_COMMA)
        c->record_number[record] =
            number_roughly((struct number_style){ .mark = '.' }, text, bytes);
    c->common_kinds = c->values == 0 ? kinds : c->common_kinds & kinds;
    c->runs += digest != c->last_digest;
    c->last_digest = digest;
    c->digest = 31 * c->digest + digest;
    c->values++;
    return kinds;
}
