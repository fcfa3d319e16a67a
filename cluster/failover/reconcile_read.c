/*
 * reconcile_read.c - see reconcile_read.h.
 */
#include "cluster/failover/reconcile_read.h"

#include <errno.h>
#include <pb_decode.h>
#include <stdlib.h>
#include <string.h>

#include "base/protobuf/event_type.h"
#include "cluster/cluster.h"
#include "cluster/log/block_join.h"
#include "cluster/log/gaps_head.h"
#include "cluster/log/record.h"
#include "proto/event.pb.h"

#define TURN_BYTES (1u << 20)

static bool is_output(const uint8_t *event, uint32_t event_bytes)
{
    static const char custom[] = "\x0a\x12" CLUSTER_FLOW_SCHEMA; /* its schema, and no body */
    struct wire w = wire_init(event, event_bytes);
    uint32_t number, bytes;
    const uint8_t *data;

    static_assert(sizeof CLUSTER_FLOW_SCHEMA - 1 == 0x12, "the schema's length");
    while (wire_next_bytes(&w, &number, &data, &bytes)) {
        if (number == sluice_v1_Event_custom_tag)
            return bytes == sizeof custom - 1 && memcmp(data, custom, bytes) == 0;
    }
    return false;
}

/* A block from producers names the node that has received it, also if another cluster's rule has
 * sent its outputs. */
static bool has_only_own_outputs(const struct block_view *v)
{
    bool all = v->header->node == 0;

    for (uint32_t i = 0; i < v->header->events && all; i++)
        all = is_output(v->payload + v->desc[i].offset, v->desc[i].bytes);
    return all;
}

uint32_t reconcile_name_bit(const sluice_v1_ReconcileRequest *request, const char *name)
{
    static_assert(sizeof request->names / sizeof *request->names <= 32, "a bit for each name");
    for (pb_size_t i = 0; i < request->names_count; i++) {
        if (strcmp(request->names[i], name) == 0)
            return 1u << i;
    }
    return 0;
}

void sieve_names_follow(struct sieve_names *n, const sluice_v1_Setting *change)
{
    const char *const name = change->key + strlen("type.");

    if (strncmp(change->key, "type.", strlen("type.")) != 0 || strlen(name) >= sizeof n->of[0])
        return;
    const unsigned long named = strtoul(change->value, NULL, 10) - SIEVE_TYPE_MIN;

    /* A number that has a name gets no other one, so such a change had no effect. */
    if (named < SIEVE_TYPES && n->of[named][0] != '\0')
        return;
    for (unsigned i = 0; i < SIEVE_TYPES; i++) {
        if (strcmp(n->of[i], name) == 0)
            n->of[i][0] = '\0';
    }
    if (named < SIEVE_TYPES)
        strcpy(n->of[named], name);
}

static void take_setting(struct reconcile_reader *r, const struct log_record *record,
                         const void *payload)
{
    pb_istream_t in = pb_istream_from_buffer(payload, record->payload_bytes);
    sluice_v1_Setting change;

    if (pb_decode_ex(&in, sluice_v1_Setting_fields, &change, PB_DECODE_NULLTERMINATED))
        sieve_names_follow(&r->names, &change);
}

int reconcile_read_open(struct reconcile_reader *r, const char *dir, const struct orphan_file *f)
{
    const int e = f->error ?: orphan_reader_open(&r->file, dir, f->name);

    if (e < 0 || r->sieve == NULL || r->sieve->names_before == NULL)
        return e;
    r->sieve->names_before(r->sieve->arg, f->head.first, &r->names);
    return f->may_have_schemas && !r->is_covered ? orphan_reader_open(&r->ahead, dir, f->name) : 0;
}

void reconcile_read_close(struct reconcile_reader *r)
{
    orphan_reader_close(r->file);
    orphan_reader_close(r->ahead);
    r->file = r->ahead = NULL;
    for (unsigned i = 0; i < SIEVE_TYPES; i++)
        free(r->schemas.of[i]);
    r->schemas = (struct sieve_schemas){ 0 };
}

/* Reads a turn's share of records for their schemas. Damage ends the search like the file's end,
 * because the records before it are still offered. */
static int look_ahead(struct reconcile_reader *r)
{
    sluice_v1_RuleChange change;
    int e = 0;

    for (uint32_t bytes = 0; e == 0 && bytes < TURN_BYTES;) {
        struct log_record record;
        const void *payload;
        const int next = orphan_reader_next(r->ahead, &record, &payload);

        if (next <= 0) {
            orphan_reader_close(r->ahead);
            r->ahead = NULL;
            return next == -EILSEQ ? 0 : next;
        }
        if (orphan_schema_change(&record, payload, &change) &&
            change.kind == sluice_v1_RuleChange_Kind_SCHEMA_SET)
            e = r->sieve->follow_schema(&r->schemas, change.definition);
        bytes += record_bytes(record.payload_bytes);
    }
    return e;
}

/* Finds the types that the events of a record are to have. Returns 0 or -ENOMSG. */
static int choose_types(struct reconcile_reader *r, const struct block_view *v)
{
    assert(r->ahead == NULL && v->header->events <= BLOCK_EVENTS_MAX);
    for (uint32_t i = 0; i < v->header->events; i++) {
        const unsigned own = v->desc[i].type - SIEVE_TYPE_MIN;

        r->type[i] = v->desc[i].type;
        if (own >= SIEVE_TYPES || r->sieve == NULL || r->sieve->choose_type == NULL)
            continue;
        const struct sieve_event event = { .data = v->payload + v->desc[i].offset,
                                           .bytes = v->desc[i].bytes,
                                           .type = v->desc[i].type,
                                           .name = r->names.of[own],
                                           .schema = r->schemas.of[own],
                                           .divert = r->request->divert };

        r->type[i] = (uint8_t)r->sieve->choose_type(r->sieve->arg, &event, r->why);
        if (r->type[i] == 0)
            return -ENOMSG;
    }
    return 0;
}

/* Gives these types to the block's events from `first` on. */
static void renumber(const struct reconcile_reader *r, struct block *b, uint32_t first)
{
    assert(first <= b->events);
    for (uint32_t i = first; i < b->events; i++) {
        if (b->type[i] < SIEVE_TYPE_MIN || b->type[i] == r->type[i - first])
            continue;
        assert(r->type[i - first] >= SIEVE_TYPE_MIN);
        b->type[i] = b->desc[i].type = r->type[i - first];
        event_type_set(block_payload(b) + b->desc[i].offset, b->desc[i].bytes, b->type[i]);
    }
}

/* Counts a record, and keeps its events or reports. Returns 0, -EILSEQ or -ENOMSG. */
static int take_record(struct reconcile_reader *r, const struct log_record *record,
                       const void *payload)
{
    char name[ORPHAN_NAME_BYTES];
    sluice_v1_RuleChange change;
    struct block_view v;

    assert(r->pending.header == NULL);
    orphan_reader_name(r->file, record, name);
    r->met |= reconcile_name_bit(r->request, name);
    r->others += record->type == LOG_SETTING || record->type == LOG_AUDIT ||
                 orphan_schema_change(record, payload, &change);
    if (!r->is_covered && gaps_has_reports(record, payload) &&
        record->payload_bytes <= pb_membersize(sluice_v1_NodeRequest_gaps_t, bytes)) {
        r->reports = (const struct gaps_head *)payload + 1;
        r->reports_bytes = record->payload_bytes - sizeof(struct gaps_head);
    }
    if (record->type == LOG_SETTING)
        take_setting(r, record, payload);
    if (record->type != LOG_EVENTS)
        return 0;
    if (block_view(&v, payload, record->payload_bytes) < 0)
        return -EILSEQ;
    r->events += v.header->events;
    if (has_only_own_outputs(&v))
        return 0;
    if (r->is_covered)
        r->covered += v.header->events;
    else if (choose_types(r, &v) < 0)
        return -ENOMSG;
    else
        r->pending = v;
    return 0;
}

/* Moves the pending record into the block, unless it has to begin the next one. */
static void join_pending(struct reconcile_reader *r, struct block *b)
{
    if (b->events == 0)
        r->mix = (struct sieve_mix){ 0 };
    if (r->sieve != NULL && r->sieve->mix != NULL)
        r->sieve->mix(&r->mix, &r->pending);
    if (b->events > 0 && ((r->mix.rows & r->mix.longs) != 0 || !block_join_fits(b, &r->pending)))
        return;
    block_join_record(b, &r->pending);
    renumber(r, b, b->events - r->pending.header->events);
    r->pending.header = NULL;
}

int reconcile_read(struct reconcile_reader *r, struct block *b)
{
    assert(r->file != NULL && r->reports == NULL);
    if (r->ahead != NULL)
        return look_ahead(r) ?: RECONCILE_READ_MORE;
    for (uint32_t bytes = 0; bytes < TURN_BYTES && r->reports == NULL;) {
        struct log_record record;
        const void *payload;
        int e;

        if (r->pending.header != NULL)
            join_pending(r, b);
        if (r->pending.header != NULL)
            return RECONCILE_READ_FULL;
        e = orphan_reader_next(r->file, &record, &payload);
        if (e <= 0)
            return e < 0 ? e : RECONCILE_READ_END;
        e = take_record(r, &record, payload);
        if (e < 0)
            return e;
        bytes += record_bytes(record.payload_bytes);
    }
    return RECONCILE_READ_MORE;
}
