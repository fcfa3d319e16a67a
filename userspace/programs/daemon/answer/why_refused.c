/*
 * why_refused.c - collects refusals from the samples of all nodes, the newest first.
 */
#include <string.h>

#include "base/clock.h"
#include "daemon/answer/why.h"

#define ROWS_BYTES_MAX (sizeof((struct admin_rule_answer *)0)->data - 8192u)

static json_t *row_json(const sluice_v1_Refused *row, uint32_t node)
{
    const sluice_v1_Refusal *r = &row->refusal;
    char time[TEXT_TIME_BYTES_MAX];

    return json_pack(
        "{s:s, s:i, s:s, s:s, s:s, s:s, s:s, s:s, s:o, s:o, s:o, s:I}", "time",
        why_time(time, r->first_ns), "node", (int)node, "transport", r->transport, "address",
        r->address, "identity", r->identity, "reason", r->reason, "member", r->member, "message",
        r->message, "source", why_bytes_json(row->source.bytes, row->source.size), "id",
        why_id_json(row->id.bytes, row->id.size), "bytes",
        row->first.size > 0 ? why_bytes_json(row->first.bytes, row->first.size) : json_null(),
        "size", (json_int_t)row->size);
}

/* Gives every member its first page. This node's own needs no other thread, so it is never late. */
static void ask_all(struct why *w, const sluice_v1_NodeRequest *request, uint64_t timeout_ns)
{
    w->members = cluster_ask_all(w->p->cluster, request, timeout_ns, w->member, w->reply);
    for (int i = 0; i < w->members; i++) {
        if (w->member[i].node != w->node.node || w->reply[i].has_refused)
            continue;
        w->reply[i].has_refused = true;
        refusal_sample_find(&w->p->refused, &request->body.refused, &w->reply[i].refused);
    }
}

/* Returns the member whose next row is the newest, or -1. next: their places in their pages. */
static int newest(const struct why *w, const uint32_t *next)
{
    uint64_t best_ns = 0;
    int best = -1;

    for (int i = 0; i < w->members; i++) {
        const sluice_v1_RefusedPage *page = &w->reply[i].refused;

        if (next[i] < page->rows_count && page->rows[next[i]].refusal.first_ns >= best_ns) {
            best_ns = page->rows[next[i]].refusal.first_ns;
            best = i;
        }
    }
    return best;
}

void why_refused(struct why *w, const sluice_v1_RefusedFilter *filter, uint32_t limit,
                 uint64_t timeout_ns)
{
    sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_refused_tag,
                                      .body.refused = *filter };
    json_t *rows = json_array(), *nodes = json_array(), *silent = json_array();
    uint32_t next[CLUSTER_MEMBERS_MAX] = { 0 };
    bool more = false;
    size_t bytes = 0;

    request.body.refused.before = 0;
    ask_all(w, &request, timeout_ns);
    for (int i; !more && (i = newest(w, next)) >= 0;) {
        const sluice_v1_RefusedPage *page = &w->reply[i].refused;
        const sluice_v1_Refused *row = &page->rows[next[i]++];
        json_t *o = row_json(row, w->member[i].node);

        bytes += json_dumpb(o, NULL, 0, JSON_COMPACT) + 1;
        more = json_array_size(rows) == limit || bytes > ROWS_BYTES_MAX;
        if (!more)
            json_array_append(rows, o);
        json_decref(o);
        if (!more && next[i] == page->rows_count && page->more) {
            request.body.refused.before = row->number;
            next[i] = 0;
            (void)cluster_ask_node(w->p->cluster, (uint16_t)w->member[i].node, &request, timeout_ns,
                                   &w->reply[i]);
        }
    }
    for (int i = 0; i < w->members; i++)
        json_array_append_new(w->reply[i].has_refused ? nodes : silent,
                              json_integer(w->member[i].node));
    why_set(w, "refused", rows);
    why_set(w, "more", json_boolean(more));
    why_set(w, "bytesHidden", json_boolean(!filter->with_bytes));
    why_set(w, "nodes", nodes);
    why_set(w, "silent", silent);
}
