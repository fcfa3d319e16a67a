/*
 * withdrawn.c - reads and writes the settings of withdrawals, and searches their list.
 */
#include "store/withdrawn.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <pb_decode.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <xxhash.h>

#include "base/protobuf/event_extra.h"
#include "base/protobuf/wire.h"
#include "base/text.h"
#include "proto/event.pb.h"

#define WIDE_BYTES_MAX 127u /* the longest value that release 0.5 decodes */
#define SCOPE_BYTES    256u /* for the longest result of write_scope() */
#define EXTRA_BYTES    384u /* the shortest value that release 0.6 cannot decode */

static_assert(EXTRA_BYTES + 1 == pb_membersize(sluice_v1_Setting, value), "entry.options");

/* --- the setting ------------------------------------------------------------------------------ */

/* Reads a number and the character after it. Returns the rest, or NULL, which it also accepts. */
static const char *take_number(const char *text, uint64_t *ret, char after)
{
    text = text != NULL ? text_number(text, ret) : NULL;
    return text != NULL && *text == after ? text + 1 : NULL;
}

/* Skips these words. As take_number(). */
static const char *take_words(const char *text, const char *words)
{
    return text != NULL && strncmp(text, words, strlen(words)) == 0 ? text + strlen(words) : NULL;
}

/* Reads "N)=NAME". As take_number(). */
static const char *take_name(const char *text, char *ret, size_t bytes_max)
{
    uint64_t bytes = 0;

    text = take_words(take_number(text, &bytes, ')'), "=");
    if (text == NULL || bytes > bytes_max || bytes > strlen(text))
        return NULL;
    memcpy(ret, text, bytes);
    ret[bytes] = '\0';
    return text + bytes;
}

static const char *take_types(const char *text, struct withdrawal_scope *s)
{
    while (text != NULL && *text != ' ') {
        uint64_t type = 0;

        text = take_words(text, s->types > 0 ? "," : "");
        text = text != NULL ? text_number(text, &type) : NULL;
        if (type > WITHDRAWN_TYPE_LAST || s->types == WITHDRAWN_TYPES_MAX)
            return NULL;
        s->type[s->types++] = (uint8_t)type;
    }
    return text;
}

static const char *take_range(const char *text, struct withdrawal *w)
{
    text = take_number(take_number(text, &w->first_epoch, '-'), &w->first, ' ');
    text = take_number(take_number(text, &w->last_epoch, '-'), &w->last, ' ');
    return w->first > 0 && w->first <= w->last ? text : NULL;
}

static bool read_wide(const char *text, struct withdrawal *w)
{
    text = take_range(text, w);
    if (text == NULL || strlen(text) > WITHDRAWN_SOURCE_BYTES)
        return false;
    strcpy(w->source, text);
    return true;
}

static bool read_narrow(const char *text, struct withdrawal *w)
{
    struct withdrawal_scope *s = &w->scope;

    w->is_extra = strlen(text) == EXTRA_BYTES;
    text = take_range(take_words(text, "narrow "), w);
    text = take_name(take_words(text, "source("), w->source, WITHDRAWN_SOURCE_BYTES);
    s->by_symbol = take_words(text, " symbol(") != NULL;
    if (s->by_symbol)
        text = take_name(take_words(text, " symbol("), s->symbol, WITHDRAWN_SYMBOL_BYTES);
    text = take_types(take_words(text, " types="), s);
    text = take_words(take_number(take_words(text, " from="), &s->from_ns, ' '), "to=");
    text = text != NULL ? text_number(text, &s->to_ns) : NULL;
    return text != NULL && text[strspn(text, " ")] == '\0' &&
           (withdrawal_is_narrow(w) || w->is_extra) && s->from_ns <= withdrawal_last_ns(w);
}

static bool read_setting(const sluice_v1_Setting *s, struct withdrawal *w)
{
    const bool is_valid =
        strlen(s->value) > WIDE_BYTES_MAX ? read_narrow(s->value, w) : read_wide(s->value, w);

    w->source_bytes = (uint8_t)strlen(w->source);
    w->time_ns = s->time_ns;
    w->uid = s->uid;
    memcpy(w->by, s->by, sizeof w->by);
    return is_valid && w->source_bytes > 0;
}

/* Returns the length of the text. */
static size_t write_scope(char ret[SCOPE_BYTES], const struct withdrawal_scope *s)
{
    size_t n = 0;

    if (s->by_symbol)
        n = (size_t)snprintf(ret, SCOPE_BYTES, "symbol(%zu)=%s ", strlen(s->symbol), s->symbol);
    n += (size_t)snprintf(ret + n, SCOPE_BYTES - n, "types=");
    for (unsigned i = 0; i < s->types; i++)
        n += (size_t)snprintf(ret + n, SCOPE_BYTES - n, "%s%u", i > 0 ? "," : "", s->type[i]);
    return n + (size_t)snprintf(ret + n, SCOPE_BYTES - n, " from=%" PRIu64 " to=%" PRIu64,
                                s->from_ns, s->to_ns);
}

bool withdrawal_to_setting(const struct withdrawal *w, sluice_v1_Setting *ret)
{
    const size_t bytes_min = w->is_extra ? EXTRA_BYTES : WIDE_BYTES_MAX + 1;
    char range[4 * 21], scope[SCOPE_BYTES];
    size_t bytes;

    *ret = (sluice_v1_Setting){ .uid = w->uid, .time_ns = w->time_ns };
    memcpy(ret->by, w->by, sizeof ret->by);
    snprintf(ret->key, sizeof ret->key, WITHDRAWN_KEY "%" PRIu32, w->number);
    snprintf(range, sizeof range, "%" PRIu64 "-%" PRIu64 " %" PRIu64 "-%" PRIu64, w->first_epoch,
             w->first, w->last_epoch, w->last);
    if (!withdrawal_is_narrow(w)) {
        bytes = (size_t)snprintf(ret->value, sizeof ret->value, "%s %s", range, w->source);
        if (!w->is_extra || bytes > WIDE_BYTES_MAX)
            return bytes <= WIDE_BYTES_MAX;
    }
    write_scope(scope, &w->scope);
    bytes = (size_t)snprintf(ret->value, sizeof ret->value, "narrow %s source(%zu)=%s %s", range,
                             strlen(w->source), w->source, scope);
    if (bytes < bytes_min)
        memset(ret->value + bytes, ' ', bytes_min - bytes);
    return bytes < EXTRA_BYTES;
}

/* --- the list --------------------------------------------------------------------------------- */

static void mark_settled(struct withdrawn *list, size_t place)
{
    list->settled[place / 64] |= 1ull << place % 64;
}

/* Tables and the market's files store the digest, so its formula has to stay. */
static void append(struct withdrawn *list, struct withdrawal w, bool is_settled)
{
    const uint64_t facts[] = { withdrawn_digest(list), w.first, w.last };

    assert(list->n < list->room);
    w.is_extra = list->n >= WITHDRAWN_OLD_MAX;
    w.digest = XXH3_64bits_withSeed(w.source, w.source_bytes, XXH3_64bits(facts, sizeof facts));
    if (withdrawal_is_narrow(&w)) {
        char scope[SCOPE_BYTES];
        const size_t bytes = write_scope(scope, &w.scope);

        w.digest = XXH3_64bits_withSeed(scope, bytes, w.digest);
    }
    list->last = MAX(list->last, w.last);
    list->last_ns = MAX(list->last_ns, withdrawal_last_ns(&w));
    if (is_settled)
        mark_settled(list, list->n);
    list->at[list->n++] = w;
}

/* Returns 0 if the setting's key is not that of a withdrawal. */
static uint32_t number_of(const sluice_v1_Setting *setting)
{
    uint64_t number = 0;

    if (!withdrawn_is_key(setting->key) ||
        take_number(setting->key + strlen(WITHDRAWN_KEY), &number, '\0') == NULL)
        return 0;
    return number <= UINT32_MAX ? (uint32_t)number : 0;
}

/* Reads the withdrawal that a setting adds, or only the number of the one that it undoes. Returns
 * false if the setting changes nothing. */
static bool read_change(const struct withdrawn *list, const sluice_v1_Setting *setting,
                        uint64_t index, struct withdrawal *w)
{
    const bool adds = setting->value[0] != '\0';
    const uint32_t number = number_of(setting);
    sluice_v1_Setting saved;

    if (number == 0 || adds == (withdrawn_by_number(list, number) != NULL))
        return false;
    *w = (struct withdrawal){ .number = number };
    if (!adds)
        return true;
    if (!read_setting(setting, w) || w->last >= index)
        return false;
    /* An addition that release 0.6 has skipped must stay without effect. */
    if (!w->is_extra)
        return withdrawn_count(list) < WITHDRAWN_OLD_MAX;
    /* After an undo it may no longer be extra, so it has to fit the shorter form, too. */
    return withdrawn_count(list) < WITHDRAWN_MAX && withdrawal_to_setting(w, &saved);
}

struct withdrawal_entry withdrawal_entry_of(const void *payload, size_t bytes)
{
    pb_istream_t in = pb_istream_from_buffer(payload, bytes);
    sluice_v1_Setting setting;

    if (!pb_decode_ex(&in, sluice_v1_Setting_fields, &setting, PB_DECODE_NULLTERMINATED) ||
        !withdrawal_is_added_by(&setting))
        return (struct withdrawal_entry){ 0 };
    return (struct withdrawal_entry){ number_of(&setting), setting.time_ns };
}

const struct withdrawal *withdrawn_by_entry(const struct withdrawn *list,
                                            struct withdrawal_entry entry)
{
    const struct withdrawal *w = withdrawn_by_number(list, entry.number);

    return w != NULL && (w->time_ns == entry.time_ns || w->time_ns == 0) ? w : NULL;
}

/* Copies a list without the withdrawal of this number, and leaves room for additions. */
static struct withdrawn *copy_without(const struct withdrawn *list, uint32_t number)
{
    const uint32_t n = withdrawn_count(list), room = MIN(n + n / 8 + 4, WITHDRAWN_MAX);
    struct withdrawn *copy = malloc(sizeof *copy + room * sizeof *copy->own);

    if (copy == NULL)
        return NULL;
    *copy = (struct withdrawn){ .room = room, .at = copy->own };
    for (uint32_t i = 0; i < n; i++) {
        if (list->at[i].number != number)
            append(copy, list->at[i], withdrawn_is_settled(list, &list->at[i]));
    }
    return copy;
}

/* The new list shares the array, because the mark is no part of a withdrawal. */
static int settle(const struct withdrawn *list, uint32_t number, struct withdrawn **ret)
{
    const struct withdrawal *w = withdrawn_by_number(list, number);

    if (w == NULL)
        return -EINVAL;
    struct withdrawn *next = malloc(sizeof *next);

    if (next == NULL)
        return -ENOMEM;
    *next = *list;
    mark_settled(next, (size_t)(w - list->at));
    *ret = next;
    return 0;
}

int withdrawn_change(const struct withdrawn *list, const sluice_v1_Setting *setting, uint64_t index,
                     struct withdrawn **ret)
{
    const bool adds = setting->value[0] != '\0';
    /* Readers of `list` never look past its end, so an addition can use the same array. */
    const bool shares = adds && list != NULL && list->n < list->room;
    struct withdrawal w;

    if (strcmp(setting->value, WITHDRAWN_SETTLED) == 0)
        return settle(list, number_of(setting), ret);
    if (!read_change(list, setting, index, &w))
        return -EINVAL;
    struct withdrawn *next = shares ? malloc(sizeof *next) : copy_without(list, w.number);

    if (next == NULL)
        return -ENOMEM;
    if (shares)
        *next = *list;
    w.entry = index != UINT64_MAX ? index : 0;
    if (adds)
        append(next, w, setting->is_settled);
    *ret = next;
    return 0;
}

int withdrawn_replace(struct withdrawn **list, const sluice_v1_Setting *setting, uint64_t index)
{
    struct withdrawn *next;
    const int e = withdrawn_change(*list, setting, index, &next);

    if (e < 0)
        return e;
    if (*list != NULL && next->at == (*list)->at) {
        **list = *next;
        free(next);
    } else {
        free(*list);
        *list = next;
    }
    return 0;
}

bool withdrawn_meets(const struct withdrawn *list, uint64_t first, uint64_t last)
{
    if (list == NULL || first > list->last)
        return false;
    for (uint32_t i = 0; i < withdrawn_count(list); i++) {
        if (withdrawal_meets(&list->at[i], first, last))
            return true;
    }
    return false;
}

const struct withdrawal *withdrawn_by_number(const struct withdrawn *list, uint64_t number)
{
    for (uint32_t i = 0; i < withdrawn_count(list); i++) {
        if (list->at[i].number == number)
            return &list->at[i];
    }
    return NULL;
}

/* --- which events are hidden ------------------------------------------------------------------ */

static bool is_text(const char *text, const void *other, size_t bytes)
{
    return strlen(text) == bytes && (bytes == 0 || memcmp(text, other, bytes) == 0);
}

bool withdrawal_has_source(const struct withdrawal *w, const void *source, size_t bytes)
{
    return is_text(w->source, source, bytes);
}

bool withdrawal_has_type(const struct withdrawal *w, uint32_t type)
{
    return w->scope.types == 0 || (type <= WITHDRAWN_TYPE_LAST &&
                                   memchr(w->scope.type, (int)type, w->scope.types) != NULL);
}

bool withdrawal_covers(const struct withdrawal *w, const struct withdrawal *other)
{
    const struct withdrawal_scope *a = &w->scope, *b = &other->scope;

    for (uint32_t type = 0; type <= WITHDRAWN_TYPE_LAST; type++) {
        if (withdrawal_has_type(other, type) && !withdrawal_has_type(w, type))
            return false;
    }
    return strcmp(w->source, other->source) == 0 && w->first <= other->first &&
           w->last >= other->last && a->from_ns <= b->from_ns &&
           withdrawal_last_ns(w) >= withdrawal_last_ns(other) &&
           (!a->by_symbol || (b->by_symbol && strcmp(a->symbol, b->symbol) == 0));
}

/* The fields of an event that a withdrawal tests. */
struct tested {
    const uint8_t *source, *symbol;
    uint32_t source_bytes, symbol_bytes;
    uint64_t type, time_ns;
};

/* If a field is repeated, the last one counts. */
static bool read_event(struct tested *ret, const uint8_t *event, size_t bytes)
{
    struct wire w = wire_init(event, bytes);
    bool is_good = true;

    *ret = (struct tested){ 0 };
    while (is_good && wire_left(&w) > 0) {
        uint32_t field;
        unsigned type;

        if (!wire_tag(&w, &field, &type))
            return false;
        if (field == sluice_v1_Event_type_tag && type == WIRE_VARINT)
            is_good = wire_varint(&w, &ret->type);
        else if (field == sluice_v1_Event_timestamp_ns_tag && type == WIRE_FIXED64)
            is_good = wire_fixed64(&w, &ret->time_ns);
        else if (field == sluice_v1_Event_source_tag && type == WIRE_LENGTH)
            is_good = wire_bytes(&w, &ret->source, &ret->source_bytes);
        else if (field == sluice_v1_Event_symbol_tag && type == WIRE_LENGTH)
            is_good = wire_bytes(&w, &ret->symbol, &ret->symbol_bytes);
        else
            is_good = wire_skip(&w, type);
    }
    return is_good;
}

static bool has_fields(const struct withdrawal *w, const struct tested *t, bool at_any_time)
{
    return (at_any_time ||
            (t->time_ns >= w->scope.from_ns && t->time_ns <= withdrawal_last_ns(w))) &&
           (!w->scope.by_symbol || is_text(w->scope.symbol, t->symbol, t->symbol_bytes)) &&
           withdrawal_has_source(w, t->source, t->source_bytes) &&
           withdrawal_has_type(w, (uint32_t)t->type);
}

bool withdrawal_has_event(const struct withdrawal *w, uint64_t index, const uint8_t *event,
                          size_t bytes)
{
    struct tested t;

    return withdrawal_meets(w, index, index) && read_event(&t, event, bytes) &&
           has_fields(w, &t, false);
}

static const struct withdrawal *find_event(const struct withdrawn *list, uint64_t first,
                                           uint64_t last, const uint8_t *event, size_t bytes,
                                           bool at_any_time)
{
    struct tested t;

    if (!withdrawn_meets(list, first, last) || !read_event(&t, event, bytes) ||
        (!at_any_time && t.time_ns > list->last_ns))
        return NULL;
    for (const struct withdrawal *w = list->at; w < list->at + list->n; w++) {
        if (withdrawal_meets(w, first, last) && has_fields(w, &t, at_any_time))
            return w;
    }
    return NULL;
}

const struct withdrawal *withdrawn_find_event(const struct withdrawn *list, uint64_t first,
                                              uint64_t last, const uint8_t *event, size_t bytes)
{
    return find_event(list, first, last, event, bytes, false);
}

bool withdrawn_has_equivalent(const struct withdrawn *list, uint64_t index, const uint8_t *event,
                              size_t bytes)
{
    struct event_extra extra;
    bool is_assigned;

    if (!withdrawn_meets(list, index, index))
        return false;
    is_assigned = event_extra_of(&extra, event, bytes) && extra.timestamp_assigned;
    return find_event(list, index, index, event, bytes, is_assigned) != NULL;
}
