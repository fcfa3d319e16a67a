/*
 * asked.c - see asked.h.
 */
#include "daemon/answer/rule/asked.h"

#include <errno.h>
#include <inttypes.h>
#include <pb_encode.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"

#define SEARCH_NS (5 * NS_PER_S)
#define END_BYTES (sluice_v1_RuleAnswer_size + 4u)

/* --- the answer ------------------------------------------------------------------------------- */

static pb_ostream_t room_of(struct asked *a, size_t spare)
{
    const size_t room = sizeof a->out->data - a->out->bytes;

    return pb_ostream_from_buffer(a->out->data + a->out->bytes, room > spare ? room - spare : 0);
}

bool asked_put(struct asked *a, uint32_t tag, const pb_msgdesc_t *fields, const void *message)
{
    pb_ostream_t out = room_of(a, tag == sluice_v1_RuleResponse_answer_tag ? 0 : END_BYTES);

    if (!pb_encode_tag(&out, PB_WT_STRING, tag) || !pb_encode_submessage(&out, fields, message))
        return false;
    a->out->bytes += out.bytes_written;
    return true;
}

bool asked_put_event(struct asked *a)
{
    const struct event_out *e = &a->event.out;
    pb_ostream_t out = room_of(a, END_BYTES + sluice_v1_RuleEventStep_size + 4);

    if (!pb_encode_tag(&out, PB_WT_STRING, sluice_v1_RuleResponse_events_tag) ||
        !pb_encode_varint(&out, event_out_bytes(e)) || !pb_write(&out, e->event, e->event_bytes) ||
        !pb_write(&out, e->enrichment, e->enrichment_bytes))
        return false;
    a->out->bytes += out.bytes_written;
    return true;
}

void asked_event_id(const struct asked *a, char ret[41])
{
    const struct event_out *e = &a->event.out;
    int n = snprintf(ret, 41, "%" PRIu64 "-%" PRIu64 "-%" PRIu32, e->epoch, e->index, e->slot);

    assert(n < 41);
}

/* --- rules and the log ------------------------------------------------------------------------ */

int asked_rule(struct asked *a, const sluice_v1_RuleState **ret)
{
    *ret = rules_find(&a->rules, a->request->name);
    return *ret != NULL ? 0 : asked_refuse(a, -ENOENT, "there is no rule '%s'", a->request->name);
}

int asked_open_log(struct asked *a)
{
    int e = a->log != NULL ? 0 : committed_open(&a->log, a->p->cluster, a->p->store, a->p->log_dir);

    return e == 0 ? 0 : asked_refuse(a, e, "the log cannot be opened: %s", strerror(-e));
}

int asked_record(struct asked *a, uint64_t index, struct log_record *ret, const void **ret_payload)
{
    int e = asked_open_log(a);

    if (e < 0)
        return e;
    e = index < cluster_first_index(a->p->cluster) || index > cluster_commit_index(a->p->cluster)
            ? -ENOENT
            : committed_get(a->log, index, ret, ret_payload);
    return e == 0 ? 0
                  : asked_refuse(a, e, "record %" PRIu64 " cannot be read: %s", index,
                                 tiers_strerror(e));
}

int asked_event(struct asked *a, uint64_t place)
{
    const char *(*type_name)(unsigned type) = alarm_type_name;
    const sluice_v1_RuleState *alarm;
    const struct event_out *out = &a->event.out;
    struct log_record record;
    const void *payload;
    int e = asked_record(a, place_index(place), &record, &payload);

    if (e < 0)
        return e;
    e = rule_event_find(&a->event, &record, payload, place_slot(place), "deleted");
    if (e == 0 && record.type == LOG_EVENTS)
        type_name = a->type_name;
    else if (e == 0 && (alarm = rules_find_id(&a->rules, a->event.key.lo)) != NULL)
        e = rule_event_find(&a->event, &record, payload, place_slot(place), alarm->name);
    if (e == 0 && a->wants_risk &&
        (e = committed_add_risk(a->log, &record, payload, &a->event.out)) < 0)
        return asked_refuse(a, e, "the risk scores are not known now: %s", tiers_strerror(e));
    if (e == 0)
        e = event_view_init(&a->view, out->event, out->event_bytes, out->enrichment,
                            out->enrichment_bytes, type_name);
    return e == 0 ? 0 : asked_refuse(a, e, "record %" PRIu64 " has no such event", record.index);
}

int asked_place(struct asked *a, uint64_t *ret)
{
    struct ingestion_id id;
    int e = -ENOENT;

    if (ingestion_id_parse(&id, a->request->event) < 0)
        return asked_refuse(a, -EINVAL, "an event's id is <epoch>-<index>-<slot>");
    if (!pipeline_await_receipts(a->p, id.index))
        return asked_refuse(a, -EAGAIN, LIVE_BEHIND);
    *ret = place_make(id.index, id.slot);
    if (place_index(*ret) == id.index && place_slot(*ret) == id.slot)
        e = asked_event(a, *ret);
    if (e == -ENOENT || (e == 0 && a->event.out.epoch != id.epoch))
        return asked_refuse(a, -ENOENT, "the log has no event %s", a->request->event);
    return e;
}

int asked_definitions(struct asked *a)
{
    const char *text = a->rules.text;

    a->definition = calloc(a->rules.n + 1, sizeof *a->definition);
    if (a->definition == NULL)
        return asked_refuse(a, -ENOMEM, "no memory");
    for (uint32_t i = 0; i < a->rules.n; text += a->rules.rule[i++].definition_bytes) {
        struct rule_definition *d = &a->definition[i];
        struct text_fault fault;
        int e = rule_definition_parse(d, text, a->rules.rule[i].definition_bytes, &fault);

        if (e == -ENOMEM)
            return asked_refuse(a, e, "no memory");
        if (e < 0) {
            rule_definition_fini(d);
            d->is_alarm = true;
        }
        d->name = a->rules.rule[i].name;
    }
    return 0;
}

static void forget_definitions(struct asked *a)
{
    for (uint32_t i = 0; a->definition != NULL && i < a->rules.n; i++)
        rule_definition_fini(&a->definition[i]);
    free(a->definition);
    a->definition = NULL;
}

int asked_look_again(struct asked *a)
{
    forget_definitions(a);
    return bus_copy_rules(a->p->cluster, a->p->store, &a->rules) == 0
               ? 0
               : asked_refuse(a, -ESHUTDOWN, "this node is being stopped");
}

int64_t asked_commit(struct asked *a, const struct rule_entry *entry)
{
    char sentence[LOG_ERROR_BYTES];
    int64_t index;

    if (cluster_history(a->p->cluster) != a->history)
        return asked_refuse(a, -EAGAIN,
                            "a failover or a prune has changed this node's log: ask again");
    index = bus_commit(a->p->cluster, entry, CHANGE_NS, sentence);
    return index > 0 ? index : asked_refuse(a, (int)index, "%s", sentence);
}

void asked_begin_entry(struct asked *a, sluice_v1_RuleChange *change, struct rule_entry *ret)
{
    const sluice_v1_RuleHead head = { .epoch = a->epoch, .previous = a->rules.table.change_index };
    bool ok;

    memcpy(change->name, a->request->name, sizeof change->name);
    pipeline_actor(a->p, a->asker, change->actor, sizeof change->actor);
    rule_entry_begin(ret, &head);
    ok = rule_entry_add(ret, PART_CHANGE, change, 0);
    assert(ok);
}

/* --- the request ------------------------------------------------------------------------------ */

/* A change is checked with all rules that are committed. A look needs no leader. On a full disk,
 * there may be no room for the barrier: then a node that keeps up may still stop a rule. */
static int begin(struct asked *a, bool changes)
{
    char sentence[LOG_ERROR_BYTES];
    struct cluster_status status;
    const bool stops = a->request->kind == KIND(DISABLE) || a->request->kind == KIND(DELETE);
    const int64_t index = changes ? bus_catch_up(a->p->cluster, CHANGE_NS, sentence) : 0;

    a->history = cluster_history(a->p->cluster);
    cluster_status(a->p->cluster, &status);
    if (index < 0 && !(index == -ENOSPC && stops && status.lag_ns <= BEHIND_NS))
        return asked_refuse(a, (int)index, "%s", sentence);
    if (cluster_commit_index(a->p->cluster) == 0)
        return asked_refuse(
            a, -EAGAIN, "this node has no log open that is known as committed (see sluice status)");
    if (!changes && status.state != CLUSTER_LEADER && status.lag_ns > BEHIND_NS)
        snprintf(a->answer.note, sizeof a->answer.note, STATE_BEHIND_NOTE);
    a->epoch = status.epoch;
    a->type_name = pipeline_type_names(a->p);
    a->until_ns = clock_monotonic_ns() + SEARCH_NS;
    return asked_look_again(a);
}

int pipeline_rule(struct pipeline *p, const sluice_v1_RuleRequest *request,
                  const struct admin_asker *asker, struct admin_rule_answer *ret,
                  char error[ADMIN_ERROR_BYTES])
{
    static const struct {
        int (*answer)(struct asked *a);
        bool changes;
    } kinds[] = {
        [KIND(LIST)] = { rule_list, false },
        [KIND(HISTORY)] = { rule_history, false },
        [KIND(SET)] = { rule_change, true },
        [KIND(DELETE)] = { rule_change, true },
        [KIND(ENABLE)] = { rule_change, true },
        [KIND(DISABLE)] = { rule_change, true },
        [KIND(TRACE)] = { rule_trace, false },
        [KIND(STEPS)] = { rule_recent, false },
        [KIND(LETTERS)] = { rule_letters, false },
        [KIND(REDRIVE)] = { rule_letters, true },
        [KIND(DROP)] = { rule_letters, true },
        [KIND(FORMAT_LIST)] = { format_list, false },
        [KIND(FORMAT_SET)] = { format_change, true },
        [KIND(FORMAT_DELETE)] = { format_change, true },
        [KIND(SCHEMA_LIST)] = { format_list, false },
        [KIND(SCHEMA_SET)] = { schema_change, true },
        [KIND(SCHEMA_DELETE)] = { schema_change, true },
    };
    const unsigned kind = (unsigned)request->kind;
    struct asked *a = alloc_sparse(sizeof *a);
    int e;

    if (a == NULL)
        return -ENOMEM;
    a->p = p;
    a->request = request;
    a->asker = asker;
    a->error = error;
    a->out = ret;
    if (kind >= sizeof kinds / sizeof *kinds || kinds[kind].answer == NULL)
        e = asked_refuse(a, -EOPNOTSUPP, "this node does not know this request about rules");
    else if (request->name[0] != '\0' && !rules_name_is_good(request->name))
        e = asked_refuse(a, -EINVAL, "that is no name of a rule");
    else if ((e = begin(a, kinds[kind].changes)) == 0)
        e = kinds[kind].answer(a);
    if (e == 0)
        (void)asked_put(a, sluice_v1_RuleResponse_answer_tag, sluice_v1_RuleAnswer_fields,
                        &a->answer);
    forget_definitions(a);
    committed_close(a->log);
    alloc_sparse_free(a, sizeof *a);
    return e;
}
