/*
 * lost_grants.c - see lost_grants.h.
 */
#include "serve/subscribe/lost_grants.h"

#include <errno.h>
#include <pb_decode.h>
#include <string.h>

#include "base/alloc.h"
#include "cluster/failover/orphan.h"
#include "query/follow/position.h"

#define KIND(name) sluice_v1_PositionChange_Kind_##name

struct search {
    struct lost_grants *found;
    sluice_v1_PositionChange like; /* all but the name; the time is that of the present record */
    uint64_t failover_ns;
    bool lacks_memory;
};

/* Finds the parting of the epoch in which the file begins, and the time of the failover. */
static int find_failover(struct search *s, uint64_t epoch, const struct record_source *log)
{
    const uint64_t history = log->history(log->arg);
    struct ingestion_id parting;
    struct follow_fault fault;
    struct log_record failover;
    struct epoch_end end;
    const void *payload;
    int e;

    s->found->epoch = position_last_epoch(log);
    if (s->found->epoch <= epoch || position_of_parting(log, epoch, &parting, &fault) != FOLLOW_OK)
        return -EAGAIN;
    e = log->epoch_end(log->arg, epoch, log->last(log->arg), &end)
            ?: log->get(log->arg, end.next, &failover, &payload);
    if (log->history(log->arg) != history)
        return -EAGAIN;
    if (e == -ENOENT)
        s->found->doubt = "retention has removed the failover's entry";
    if (e < 0 && e != -ENOENT)
        return e;
    s->failover_ns = e == 0 ? failover.time_ns : UINT64_MAX;
    s->like = (sluice_v1_PositionChange){ .kind = KIND(ROLL_BACK),
                                          .epoch = parting.epoch,
                                          .index = parting.index,
                                          .slot = parting.slot,
                                          .results_epoch = epoch };
    return 0;
}

/* Called for each change in a record. A name keeps its last grant. */
static bool note_grant(pb_istream_t *in, const pb_field_t *field, void **arg)
{
    struct search *s = *arg;
    struct lost_grants *g = s->found;
    sluice_v1_PositionChange c = sluice_v1_PositionChange_init_zero;
    size_t i = 0;

    if (!pb_decode(in, sluice_v1_PositionChange_fields, &c))
        return false;
    if (c.kind != KIND(HOLD) && c.kind != KIND(JOIN))
        return true;
    while (i < g->n && strcmp(g->change[i].name, c.name) != 0)
        i++;
    s->lacks_memory = !ALLOC_GROW(g->change, g->room, i + 1);
    if (s->lacks_memory)
        return false;
    g->n += i == g->n;
    g->change[i] = s->like;
    memcpy(g->change[i].name, c.name, sizeof c.name);
    return true;
}

static int note_record(struct search *s, const struct log_record *r, const void *payload)
{
    pb_istream_t in = pb_istream_from_buffer(payload, r->payload_bytes);
    sluice_v1_PositionChanges message = { .changes = { .funcs.decode = note_grant, .arg = s } };

    if (r->type != LOG_POSITIONS || r->time_ns < s->failover_ns)
        return 0;
    s->like.lost_grant_ns = r->time_ns;
    (void)pb_decode_ex(&in, sluice_v1_PositionChanges_fields, &message, PB_DECODE_NULLTERMINATED);
    return s->lacks_memory ? -ENOMEM : 0;
}

int lost_grants_find(struct lost_grants *ret, const char *dir, const char *name,
                     const struct record_source *log)
{
    struct search s = { .found = ret };
    struct orphan_reader *file = NULL;
    struct log_record record;
    const void *payload;
    int e = 0, got;

    *ret = (struct lost_grants){ 0 };
    got = orphan_reader_open_unchecked(&file, dir, name)
              ?: orphan_reader_next(file, &record, &payload);
    if (got == 1)
        e = find_failover(&s, record.term >> CLUSTER_EPOCH_SHIFT, log);
    /* Most files end before the failover, and need not be read. */
    while (e == 0 && got == 1 && orphan_reader_head(file)->last_time_ns >= s.failover_ns) {
        e = note_record(&s, &record, payload);
        got = orphan_reader_next(file, &record, &payload);
    }
    orphan_reader_close(file);
    if (got != -EILSEQ && got != -ENOENT)
        return got < 0 ? got : e;
    ret->doubt = got == -EILSEQ ? "the file is damaged" : "the file was moved away";
    return e;
}
