/*
 * withdrawn.h - the list of withdrawals. Each hides the events of one source in a range of records
 * from all readers (docs/design/withdraw.md).
 *
 * The log and its checkpoints have each one as a setting, and an empty value undoes it:
 *
 *   withdrawn.NUMBER = EPOCH-FIRST EPOCH-LAST SOURCE
 *
 * The value `settled` says that a withdrawal's events need no replacement. A checkpoint has that in
 * Setting.is_settled instead.
 *
 * A narrow withdrawal has a scope. N is the length of a name, and the symbol is optional:
 *
 *   withdrawn.NUMBER = narrow EPOCH-FIRST EPOCH-LAST source(N)=SOURCE symbol(N)=SYMBOL
 *                      types=1,2 from=NS to=NS
 *
 * Spaces pad that value to at least 128 bytes. Release 0.5 cannot decode such a long value, and
 * reports an error. It would silently skip a shorter one, and show the events.
 *
 * Release 0.6 would likewise skip a withdrawal beyond its limit of 256. Such an "extra" withdrawal
 * always has the second form, and is padded to 384 bytes, which 0.6 cannot decode.
 *
 * Thread:  any, because a list never changes. NULL is an empty list.
 * Memory:  about 300 bytes for each withdrawal.
 */
#ifndef SLUICE_STORE_WITHDRAWN_H
#define SLUICE_STORE_WITHDRAWN_H

#include <stdint.h>

#include "cluster/log/withdrawn_key.h"
#include "proto/entry.pb.h"

#define WITHDRAWN_SETTLED      "settled"
#define WITHDRAWN_SOURCE_BYTES 64u
#define WITHDRAWN_SYMBOL_BYTES 80u
#define WITHDRAWN_TYPES_MAX    16u
#define WITHDRAWN_TYPE_LAST    127u

/* Which events of the source a withdrawal hides. A scope of zeros has all events. */
struct withdrawal_scope {
    uint64_t from_ns, to_ns;                  /* to_ns is not included; 0: no end */
    uint8_t types, type[WITHDRAWN_TYPES_MAX]; /* no types: all */
    bool by_symbol;
    char symbol[WITHDRAWN_SYMBOL_BYTES + 1];
};

struct withdrawal {
    uint64_t first, last; /* the indexes of its first and its last record */
    uint64_t first_epoch, last_epoch;
    uint64_t digest; /* of the list up to and including this withdrawal */
    uint64_t entry;  /* the index of the record that has added it; 0: it is from a checkpoint */
    uint32_t number;
    bool is_extra; /* at least WITHDRAWN_OLD_MAX withdrawals precede it in the list */
    uint8_t source_bytes;
    char source[WITHDRAWN_SOURCE_BYTES + 1];
    struct withdrawal_scope scope;
    /* When and by whom it was added, as in its setting. time_ns 0: that is not known. */
    uint64_t time_ns;
    uint32_t uid;
    char by[pb_membersize(sluice_v1_Setting, by)];
};

struct withdrawn {
    struct withdrawn *older; /* lets the owner keep earlier lists, which readers may still use */
    uint64_t last, last_ns;  /* no later record, and no later timestamp, is hidden */
    uint32_t n, room;
    uint64_t settled[WITHDRAWN_MAX / 64]; /* a bit for each place in `at` */
    struct withdrawal *at; /* in the order of addition; it is `own` of this or an earlier list */
    struct withdrawal own[];
};

static inline uint32_t withdrawn_count(const struct withdrawn *list)
{
    return list != NULL ? list->n : 0;
}

/* w is one of the list's withdrawals. */
static inline bool withdrawn_is_settled(const struct withdrawn *list, const struct withdrawal *w)
{
    const size_t place = (size_t)(w - list->at);

    return (list->settled[place / 64] >> place % 64 & 1) != 0;
}

/* Does a setting with a withdrawal's key ask to add one? */
static inline bool withdrawal_is_added_by(const sluice_v1_Setting *setting)
{
    return setting->value[0] != '\0' && strcmp(setting->value, WITHDRAWN_SETTLED) != 0;
}

/* Identifies the list, for results that were computed with it. An empty list has 0. */
static inline uint64_t withdrawn_digest(const struct withdrawn *list)
{
    return withdrawn_count(list) > 0 ? list->at[list->n - 1].digest : 0;
}

static inline bool withdrawal_meets(const struct withdrawal *w, uint64_t first, uint64_t last)
{
    return w->first <= last && w->last >= first;
}

static inline bool withdrawal_is_narrow(const struct withdrawal *w)
{
    return w->scope.types > 0 || w->scope.from_ns > 0 || w->scope.to_ns > 0 || w->scope.by_symbol;
}

/* The latest timestamp in the scope. */
static inline uint64_t withdrawal_last_ns(const struct withdrawal *w)
{
    return w->scope.to_ns != 0 ? w->scope.to_ns - 1 : UINT64_MAX;
}

bool withdrawal_has_source(const struct withdrawal *w, const void *source, size_t bytes);
bool withdrawal_has_type(const struct withdrawal *w, uint32_t type);
/* Does it hide this serialized event of the record at `index`? */
bool withdrawal_has_event(const struct withdrawal *w, uint64_t index, const uint8_t *event,
                          size_t bytes);
/* Does `w` hide every event that `other` hides, whatever the log contains? */
bool withdrawal_covers(const struct withdrawal *w, const struct withdrawal *other);

/* Makes the list that follows from a setting in the record at `index`. The caller frees it. Returns
 * 0, -ENOMEM, or -EINVAL if the setting changes nothing: it is malformed, its number is taken or
 * unknown, the list is full, or the range reaches the record itself.
 *
 * The new list may share the array of `list`, which must outlive it and not be changed again. */
int withdrawn_change(const struct withdrawn *list, const sluice_v1_Setting *setting, uint64_t index,
                     struct withdrawn **ret);
/* The same for a list that nobody else uses, which it replaces. */
[[nodiscard]] int withdrawn_replace(struct withdrawn **list, const sluice_v1_Setting *setting,
                                    uint64_t index);

/* What a LOG_SETTING asks to add. If two requests compete for a number, the later entry changes
 * nothing, and only the time tells them apart. */
struct withdrawal_entry {
    uint32_t number; /* 0: the entry adds no withdrawal */
    uint64_t time_ns;
};

struct withdrawal_entry withdrawal_entry_of(const void *payload, size_t bytes);
/* Returns NULL if the entry has had no effect, or its withdrawal is undone. */
const struct withdrawal *withdrawn_by_entry(const struct withdrawn *list,
                                            struct withdrawal_entry entry);

/* Writes the whole setting. Returns false if the value is too long. */
bool withdrawal_to_setting(const struct withdrawal *w, sluice_v1_Setting *ret);

/* Does a withdrawal of any source have one of these records? */
bool withdrawn_meets(const struct withdrawn *list, uint64_t first, uint64_t last);

/* The following functions return NULL if there is no such withdrawal. */
const struct withdrawal *withdrawn_by_number(const struct withdrawn *list, uint64_t number);
/* Finds a withdrawal that would hide a serialized event in one of these records. The event is
 * parsed only if a range has such a record. */
const struct withdrawal *withdrawn_find_event(const struct withdrawn *list, uint64_t first,
                                              uint64_t last, const uint8_t *event, size_t bytes);

/* Would an event with the meaning of this one be hidden in the record at `index`? Timestamps that
 * Sluice has assigned do not count for the meaning, so such an event may have any time. */
bool withdrawn_has_equivalent(const struct withdrawn *list, uint64_t index, const uint8_t *event,
                              size_t bytes);

/* Is this event of the record at `index` hidden? */
static inline bool withdrawn_has(const struct withdrawn *list, uint64_t index, const uint8_t *event,
                                 size_t bytes)
{
    return list != NULL && withdrawn_find_event(list, index, index, event, bytes) != NULL;
}

#endif
