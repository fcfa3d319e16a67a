/*
 * outgoing.c - see outgoing.h.
 */
#include "deliver/target/outgoing.h"

#include <errno.h>

#include "client/sluice.h"
#include "proto/wire.pb.h"

int outgoing_make(struct outgoing *ret, struct target *t, struct delivery *d,
                  struct target_outcome *outcome)
{
    ret->n = 0;
    for (size_t i = 0; i < d->n; i++) {
        const size_t begin = t->out.bytes;

        if (!attempt_look(t, d, i))
            continue;
        attempt_put_marked(t, &d->event[i], false, &t->out);
        ret->event[ret->n] = &d->event[i];
        ret->bytes[ret->n++] = t->out.bytes - begin;
    }
    if (attempt_check_memory(t, outcome) < 0)
        return -EIO;
    for (size_t i = 0, at = 0; i < ret->n; at += ret->bytes[i++])
        ret->data[i] = t->out.at + at;
    return 0;
}

size_t outgoing_fit(const struct outgoing *o, size_t first, size_t n_max, size_t bytes_max)
{
    size_t n = 1, bytes = o->bytes[first] + OUTGOING_FRAMING_BYTES;

    while (first + n < o->n && n < n_max &&
           (bytes += o->bytes[first + n] + OUTGOING_FRAMING_BYTES) <= bytes_max)
        n++;
    return n;
}

static bool is_stored(const struct target *t, uint32_t reason)
{
    /* The cluster has such an event, with the error of an earlier failure or with none. */
    return reason == sluice_v1_Reason_REASON_NONE || reason == sluice_v1_Reason_DUPLICATE ||
           (reason == sluice_v1_Reason_ID_CONFLICT && t->role == ROLE_ON_FAILURE);
}

int outgoing_judge(const struct target *t, struct delivery *d, const struct outgoing *o,
                   size_t first, size_t n, struct target_outcome *outcome)
{
    int result = 0;

    for (size_t i = 0; i < n; i++) {
        struct delivery_event *e = o->event[first + i];
        const uint32_t reason = o->reason[i];

        if (is_stored(t, reason))
            e->delivered = true;
        else if (sluice_reason_is_transient(reason) || reason == sluice_v1_Reason_RATE_LIMITED)
            result = attempt_fail(outcome, "the other cluster cannot take events now: %s",
                                  sluice_reason_name(reason));
        else
            e->refused = sluice_reason_name(reason);
    }
    attempt_renew(d);
    return result;
}
