/*
 * positions.c - see positions.h.
 */
#include "store/state/positions.h"

#include <assert.h>
#include <errno.h>
#include <pb_decode.h>
#include <pb_encode.h>
#include <string.h>

#include "store/state/groups.h"
#include "store/state/share_rollback.h"
#include "store/state/stuck.h"

#define KIND(name) sluice_v1_PositionChange_Kind_##name

static_assert(sizeof((sluice_v1_PositionChange *)0)->name ==
                      sizeof((sluice_v1_NamedPosition *)0)->name &&
                  sizeof((sluice_v1_PositionChange *)0)->holder ==
                      sizeof((sluice_v1_NamedPosition *)0)->holder &&
                  sizeof((sluice_v1_PositionChange *)0)->member_name == MEMBER_NAME_MAX + 1,
              "entry.options");

/* An entry that is being applied. */
struct applying {
    struct positions *p;
    const struct log_record *record;
    const sluice_v1_PositionChanges *message; /* its epoch comes before its changes */
};

bool positions_name_is_good(const char *name)
{
    size_t n = strspn(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-");

    return n > 0 && n <= POSITIONS_NAME_MAX && name[n] == '\0';
}

size_t positions_encode(uint64_t epoch, const sluice_v1_PositionChange *change, size_t *n,
                        uint8_t *to, size_t room)
{
    pb_ostream_t out = pb_ostream_from_buffer(to, room);
    size_t i = 0;
    bool ok;

    assert(*n > 0 && room >= POSITIONS_ROOM_MIN);
    ok = pb_encode_tag(&out, PB_WT_VARINT, sluice_v1_PositionChanges_epoch_tag) &&
         pb_encode_varint(&out, epoch);
    while (ok && i < *n && (i == 0 || room - out.bytes_written >= POSITIONS_ROOM_MIN))
        ok = pb_encode_tag(&out, PB_WT_STRING, sluice_v1_PositionChanges_changes_tag) &&
             pb_encode_submessage(&out, sluice_v1_PositionChange_fields, &change[i++]);
    assert(ok);
    *n = i;
    return out.bytes_written;
}

size_t positions_copy(const sluice_v1_NamedPosition *source, const sluice_v1_PositionChange *like,
                      sluice_v1_PositionChange *ret)
{
    const sluice_v1_NamedPosition *slowest = source;

    for (uint32_t k = 0; k < source->shares; k++) {
        sluice_v1_PositionChange *hold = &ret[2 * k], *release = hold + 1;

        if (!position_is_before(slowest, source[k].index, source[k].slot))
            slowest = &source[k];
        *hold = *like;
        hold->kind = KIND(HOLD);
        hold->share = k;
        hold->shares = source->shares;
        strcpy(hold->holder, "copy");
        *release = *hold;
        release->kind = KIND(RELEASE);
        release->epoch = source[k].epoch;
        release->index = source[k].index;
        release->slot = source[k].slot;
    }
    ret->epoch = slowest->epoch;
    ret->index = slowest->index;
    ret->slot = slowest->slot;
    return 2 * (size_t)source->shares;
}

/* The place of a name's first share, or the place where it would be inserted. */
static uint32_t place_of(const struct positions *p, const char *name)
{
    uint32_t low = 0, high = p->n;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;

        if (strcmp(p->at[middle].name, name) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

const sluice_v1_NamedPosition *positions_find(const struct positions *p, const char *name)
{
    uint32_t i = place_of(p, name);

    return i < p->n && strcmp(p->at[i].name, name) == 0 ? &p->at[i] : NULL;
}

void position_move(sluice_v1_NamedPosition *at, const struct log_record *r,
                   const sluice_v1_PositionChange *c)
{
    at->epoch = c->epoch;
    at->index = c->index;
    at->slot = c->slot;
    at->moved_ns = r->time_ns;
    stuck_note_move(at);
}

void position_hold(sluice_v1_NamedPosition *at, const struct log_record *r,
                   const sluice_v1_PositionChange *c)
{
    const size_t pattern_bytes = strlen(c->pattern);

    at->continued = at->session == c->session;
    if (!at->continued || at->holder[0] == '\0')
        at->held_ns = r->time_ns;
    at->session = c->session;
    at->renewed_ns = r->time_ns;
    memcpy(at->holder, c->holder, sizeof at->holder);
    memcpy(at->member_name, c->member_name, sizeof at->member_name);
    at->pattern_cut = pattern_bytes >= sizeof at->pattern;
    memset(at->pattern, 0, sizeof at->pattern);
    if (!at->pattern_cut)
        memcpy(at->pattern, c->pattern, pattern_bytes);
}

/* Replaces the `had` positions of a name at i with room for `shares` positions. */
static bool make_room(struct positions *p, uint32_t i, uint32_t had, uint32_t shares)
{
    assert(i + had <= p->n);
    if (p->n - had + shares > CLUSTER_POSITIONS_MAX)
        return false;
    memmove(&p->at[i + shares], &p->at[i + had], (p->n - i - had) * sizeof p->at[0]);
    p->n = p->n - had + shares;
    return true;
}

/* Takes a share out of its group, for a change that finds it awaiting this rollback, or 0. */
static void reset(sluice_v1_NamedPosition *at, const struct log_record *r,
                  const sluice_v1_PositionChange *c, uint64_t rollback_epoch)
{
    group_forget(at);
    stuck_forget(at);
    if (c->keeps_rollbacks)
        at->term = r->term;
    if (rollback_epoch != 0 && (c->keeps_rollbacks || c->kind != KIND(HOLD)))
        share_rollback_await(at, rollback_epoch);
}

/* All shares of a name begin at one place: the place in the change, or the earliest one that they
 * had while there was another number of shares. */
static bool begin(const struct applying *a, uint32_t i, uint32_t had,
                  const sluice_v1_PositionChange *c)
{
    struct positions *p = a->p;
    const uint64_t rollback_epoch = share_rollback_epoch(&p->at[i], had);
    sluice_v1_NamedPosition first = { .shares = c->shares };

    if (had == 0)
        position_move(&first, a->record, c);
    /* A copy, which begins with a HOLD, and a group that a failover has removed have results. */
    if (had == 0 && c->keeps_rollbacks && c->kind != KIND(HOLD) && c->results_epoch == 0)
        first.began_entry = a->record->index;
    for (uint32_t k = 0; k < had; k++) {
        if (k == 0 || !position_is_before(&first, p->at[i + k].index, p->at[i + k].slot))
            first = p->at[i + k];
    }
    if (!make_room(p, i, had, c->shares))
        return false;
    reset(&first, a->record, c, rollback_epoch);
    first.shares = c->shares;
    first.session = first.held_ns = first.renewed_ns = 0;
    memset(first.holder, 0, sizeof first.holder);
    memset(first.member_name, 0, sizeof first.member_name);
    memcpy(first.name, c->name, sizeof first.name);
    for (uint32_t k = 0; k < c->shares; k++) {
        first.share = k;
        p->at[i + k] = first;
    }
    return true;
}

static void hold(const struct applying *a, uint32_t i, uint32_t had,
                 const sluice_v1_PositionChange *c)
{
    uint64_t now_ns = a->record->time_ns;
    sluice_v1_NamedPosition *at;

    if (had != c->shares) {
        for (uint32_t k = 0; k < had; k++) {
            if (position_is_held(&a->p->at[i + k], now_ns))
                return;
        }
        for (uint32_t k = 0; c->keeps_rollbacks && k < had; k++)
            share_rollback_note_use(&a->p->at[i + k], a->record);
        if (!begin(a, i, had, c))
            return;
    }
    at = &a->p->at[i + c->share];
    if (at->session != c->session && position_is_held(at, now_ns))
        return;
    if (c->keeps_rollbacks)
        share_rollback_note_use(at, a->record);
    reset(at, a->record, c, share_rollback_epoch(at, 1));
    position_hold(at, a->record, c);
}

/* Moves a position, if the program still holds it. A change by an earlier holder comes too late. */
static void go_on(const struct applying *a, sluice_v1_NamedPosition *at,
                  const sluice_v1_PositionChange *c)
{
    const bool is_overtaken = share_rollback_overtakes(at, a->record, c);

    if (at->holder[0] == '\0' || at->session != c->session)
        return;
    if (c->kind == KIND(RELEASE) && strcmp(at->holder, c->holder) == 0)
        memset(at->holder, 0, sizeof at->holder); /* otherwise, it already reads at another node */
    else
        at->renewed_ns = a->record->time_ns;
    if (is_overtaken)
        return;
    if (c->keeps_rollbacks)
        share_rollback_note_move(at, a->record, c);
    if (c->index != 0 && position_is_before(at, c->index, c->slot))
        position_move(at, a->record, c);
}

/* An operator's change, for all shares. */
static void seek_or_remove(const struct applying *a, uint32_t i, uint32_t had,
                           const sluice_v1_PositionChange *c)
{
    for (uint32_t k = 0; k < had; k++) {
        if (position_is_held(&a->p->at[i + k], a->record->time_ns))
            return;
    }
    if (c->kind == KIND(REMOVE)) {
        (void)make_room(a->p, i, had, 0);
        return;
    }
    for (uint32_t k = 0; k < had; k++) {
        position_move(&a->p->at[i + k], a->record, c);
        stuck_forget(&a->p->at[i + k]);
        group_forget_report(&a->p->at[i + k]);
        a->p->at[i + k].session = a->p->at[i + k].generation = 0;
        a->p->at[i + k].began_index = a->p->at[i + k].began_slot = 0;
        memset(a->p->at[i + k].holder, 0, sizeof a->p->at[i + k].holder);
    }
}

/* Stores what a member's change tells operators. A LEAVE that is written twice counts once, because
 * the first one ends the holds. */
static void note_member(sluice_v1_NamedPosition *first, const struct log_record *r,
                        const sluice_v1_PositionChange *c)
{
    for (sluice_v1_NamedPosition *at = first; at < first + first->shares; at++) {
        if (share_member(at) != c->session || strcmp(at->holder, c->holder) != 0)
            continue;
        if (c->member_name[0] != '\0')
            memcpy(at->member_name, c->member_name, sizeof at->member_name);
        if (c->kind == KIND(LEAVE) && (c->failed & share_bit(at->share)) != 0)
            stuck_add_failure(at, r);
    }
}

/* A member's change. It makes the name, or divides it anew while nobody uses it. */
static void change_group(const struct applying *a, uint32_t i, uint32_t had,
                         const sluice_v1_PositionChange *c)
{
    sluice_v1_NamedPosition *first = &a->p->at[i];

    if (c->holder[0] == '\0' || c->pattern_digest == 0)
        return;
    if (had != 0)
        group_age(first, a->record, c);
    if (had != c->shares) {
        const bool may_begin = had != 0 ? !group_is_in_use(first) : c->generation == 0;

        if (c->kind == KIND(LEAVE) || !may_begin || !begin(a, i, had, c))
            return;
    }
    note_member(first, a->record, c);
    if (!group_has_other_pattern(first, c->pattern_digest))
        group_apply(first, a->record, c);
}

static void apply_change(const struct applying *a, const sluice_v1_PositionChange *c)
{
    uint32_t i = place_of(a->p, c->name), had = 0;

    if (i < a->p->n && strcmp(a->p->at[i].name, c->name) == 0)
        had = a->p->at[i].shares;
    if (!positions_name_is_good(c->name) || c->index >= a->record->index)
        return;
    if (c->kind == KIND(SEEK) || c->kind == KIND(REMOVE)) {
        seek_or_remove(a, i, had, c);
        return;
    }
    if (c->kind == KIND(SKIP) && had != 0)
        stuck_add_skip(&a->p->at[i], c);
    if (c->kind == KIND(ROLL_BACK) && had != 0)
        share_rollback_repeat(&a->p->at[i], a->record, c);
    if (c->session == 0 || c->shares == 0 || c->shares > POSITIONS_SHARES_MAX ||
        c->share >= c->shares)
        return;
    if (c->kind == KIND(HOLD) && c->holder[0] != '\0')
        hold(a, i, had, c);
    else if ((c->kind == KIND(MOVE) || c->kind == KIND(RELEASE)) && had == c->shares)
        go_on(a, &a->p->at[i + c->share], c);
    else if (c->kind == KIND(WANT) || c->kind == KIND(JOIN) || c->kind == KIND(LEAVE))
        change_group(a, i, had, c);
}

/* Called for each change in the entry. */
static bool decode_change(pb_istream_t *s, const pb_field_t *field, void **arg)
{
    const struct applying *a = *arg;
    sluice_v1_PositionChange c = sluice_v1_PositionChange_init_zero;

    (void)field;
    if (!pb_decode(s, sluice_v1_PositionChange_fields, &c))
        return false;
    if (a->message->epoch != a->record->term >> CLUSTER_EPOCH_SHIFT)
        return true;
    apply_change(a, &c);
    return true;
}

struct join_search {
    const char *name;
    bool is_found;
};

static bool find_join(pb_istream_t *s, const pb_field_t *field, void **arg)
{
    struct join_search *search = *arg;
    sluice_v1_PositionChange c = sluice_v1_PositionChange_init_zero;

    if (!pb_decode(s, sluice_v1_PositionChange_fields, &c))
        return false;
    search->is_found |= c.kind == KIND(JOIN) && strcmp(c.name, search->name) == 0;
    return true;
}

bool positions_has_join(const struct log_record *r, const void *payload, const char *name)
{
    pb_istream_t in = pb_istream_from_buffer(payload, r->payload_bytes);
    struct join_search search = { .name = name };
    sluice_v1_PositionChanges message = { .changes = { .funcs.decode = find_join,
                                                       .arg = &search } };

    return r->type == LOG_POSITIONS &&
           pb_decode_ex(&in, sluice_v1_PositionChanges_fields, &message,
                        PB_DECODE_NULLTERMINATED) &&
           search.is_found;
}

int positions_apply(struct positions *p, const struct log_record *r, const void *payload)
{
    pb_istream_t in = pb_istream_from_buffer(payload, r->payload_bytes);
    sluice_v1_PositionChanges message = sluice_v1_PositionChanges_init_zero;
    struct applying a = { p, r, &message };

    message.changes = (pb_callback_t){ .funcs.decode = decode_change, .arg = &a };
    /* The payload is padded with zeros, and a zero tag ends the message. */
    return pb_decode_ex(&in, sluice_v1_PositionChanges_fields, &message, PB_DECODE_NULLTERMINATED)
               ? 0
               : -EBADMSG;
}
