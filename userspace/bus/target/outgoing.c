/*
 * outgoing.c - see outgoing.h.
 */
#include "bus/target/outgoing.h"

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

int outgoing_judge(const struct target *t, struct delivery_event *e, uint32_t reason,
                   struct target_outcome *outcome)
{
    if (reason == sluice_v1_Reason_REASON_NONE || reason == sluice_v1_Reason_DUPLICATE)
        return 0;
    /* The cluster has this event, with the error of an earlier failure or with none. */
    if (reason == sluice_v1_Reason_ID_CONFLICT && t->role == ROLE_ON_FAILURE)
        return 0;
    if (sluice_reason_is_transient(reason) || reason == sluice_v1_Reason_RATE_LIMITED)
        return attempt_fail(outcome, "the other cluster cannot take events now: %s",
                            sluice_reason_name(reason));
    e->refused = sluice_reason_name(reason);
    return 0;
}
