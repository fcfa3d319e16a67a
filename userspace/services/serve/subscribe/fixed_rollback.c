/*
 * fixed_rollback.c - see fixed_rollback.h.
 */
#include "serve/subscribe/fixed_rollback.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <sys/param.h>

#include "cluster/log/epoch.h"

void fixed_rollback_plan(struct fixed_rollback *ret, const struct record_source *log,
                         const struct fixed_reader *reader, struct follower *f,
                         struct follow_fault *fault)
{
    const uint64_t epoch = reader->rollback_epoch;
    struct follow_fault unknown;
    struct ingestion_id parting = reader->stored;

    assert(epoch != 0);
    if (epoch < f->name.epoch && position_of_parting(log, epoch, &parting, &unknown) != FOLLOW_OK) {
        *fault = unknown;
        return;
    }
    /* A position that this log has stored proves that the entries in doubt before it were read. */
    if (reader->stored.epoch <= epoch && position_is_after(&reader->stored, &parting))
        parting = reader->stored;
    const struct ingestion_id last = { parting.epoch, parting.index, POSITION_RECORD_END - 1 };

    ret->is_known = reader->after.index != 0 &&
                    (!reader->has_lost_grant || reader->after.epoch <= epoch) &&
                    (reader->after_epoch <= epoch || position_is_after(&reader->after, &last));
    if (ret->is_known)
        return;
    ret->parting = position_is_after(&parting, &last) ? last : parting;
    ret->cause =
        epoch_restore_between(epoch, f->name.epoch) ? FOLLOW_CAUSE_RESTORE : FOLLOW_CAUSE_FAILOVER;
    f->last = MIN(f->last, parting.index);
}

void fixed_rollback_check(const struct fixed_rollback *r, const struct follower *f,
                          const struct ingestion_id *at, struct follow_fault *fault)
{
    const bool has_missed = fault->code == FOLLOW_PRUNED || fault->code == FOLLOW_EXPIRED;
    const bool has_read_all = fault->code == FOLLOW_OK && f->ended && f->next > r->parting.index;

    if (r->parting.index == 0)
        return;
    if (has_read_all || (fault->code == FOLLOW_PRUNED && !position_is_after(&r->parting, at))) {
        *fault = (struct follow_fault){
            .code = FOLLOW_TAKEN_BACK,
            .error = -ESTALE,
            .resume = { r->parting.epoch, r->parting.index, POSITION_RECORD_END },
            .cause = r->cause,
        };
    } else if (has_missed && position_is_after(&fault->resume, &r->parting)) {
        char text[POSITION_TEXT_BYTES];

        fault->resume = r->parting;
        snprintf(fault->message, sizeof fault->message,
                 "retention has removed events before they were read: continue after %s",
                 position_text(text, &r->parting));
    }
}

void fixed_rollback_warn_of_new_name(struct follow_fault *ret)
{
    *ret = (struct follow_fault){
        .code = FOLLOW_TAKEN_BACK,
        .message = "this name is new. If it existed before a failover or restore, its consumer may "
                   "have processed events that are lost, and may skip others",
    };
}
