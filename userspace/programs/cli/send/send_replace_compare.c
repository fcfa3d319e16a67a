/*
 * send_replace_compare.c - finds out which rows of the files the cluster shows, and how many events
 * their cover has: steps 1 and 5 of a replacement (send_replace.h).
 */
#include <sys/param.h>

#include "base/protobuf/event_meaning.h"
#include "cli/send/send_replace.h"

void send_replace_compare_fini(struct send_replace *p)
{
    cover_fini(&p->rows.cover);
    digest_map_fini(&p->rows.contents);
    digest_map_fini(&p->rows.variants);
    tie_order_fini(&p->ties);
}

int send_replace_pass_begin(struct send_run *r)
{
    struct row_list *list = &r->replace->list;
    int e = 0;

    send_files_rewind(&r->events);
    send_compare_reset(r->compare);
    for (size_t at = 0; e == 0 && at < list->n;) {
        if (send_is_interrupted())
            return SEND_INTERRUPTED;
        e = row_list_ask(list, &r->compare->check, &at);
    }
    return e < 0 ? send_compare_fail(r, e) : 0;
}

int send_replace_find(struct send_run *r)
{
    struct send_compare *c = r->compare;

    return row_list_find(&r->replace->list, &c->check, c->row, r->batch->n, c->verdict);
}

/* Adds the batch's last event to the rows. Returns 1, or -EINVAL with events.error. */
static int row_add(struct send_run *r)
{
    struct send_replace *p = r->replace;
    struct send_events *e = &r->events;
    const size_t i = r->batch->n - 1;
    struct row_fields f;

    if (!row_fields_read(&f, r->batch->event[i], r->batch->event_bytes[i]) || f.id.n == 0)
        return text_refuse(e->error, sizeof e->error, "line %ju: has no valid type, id or time",
                           (uintmax_t)e->place);
    const struct row_digest d = row_digest_make(&f);
    const uint64_t meaning = event_meaning_digest(f.event.at, f.event.n) & FILE_ROW_MEANING;
    uint64_t *contents = digest_map_add(&p->rows.contents, d.name);

    if (*contents != 0 && (*contents & FILE_ROW_MEANING) != meaning)
        return text_refuse(e->error, sizeof e->error,
                           "line %ju: has the id of an earlier row, but other values",
                           (uintmax_t)e->place);
    *contents = *contents ?: (d.contents & ~(uint64_t)FILE_ROW_FLAGS) | meaning;
    cover_add(&p->rows.cover, &f, e->members);
    (void)digest_map_add(&p->rows.variants, file_rows_variant(&f));
    p->found.id_bytes_max = MAX(p->found.id_bytes_max, f.id.n);
    return 1;
}

static void verdict_take(struct send_replace *p, const struct row_fields *f,
                         const struct row_verdict *v)
{
    struct comparison *found = &p->found;

    if (v->state < ROW_COPIED) {
        found->missing_from_ns = MIN(found->missing_from_ns ?: f->ns, f->ns);
        found->missing_to_ns = MAX(found->missing_to_ns, f->ns);
        return;
    }
    uint64_t *row = digest_map_find(&p->rows.contents, row_digest_make(f).name);

    if (*row & FILE_ROW_SHOWN)
        return;
    *row |= FILE_ROW_SHOWN;
    found->shown++;
    found->kept += p->before == 0 || v->index <= p->before;
    found->first_index = MIN(found->first_index ?: v->index, v->index);
    found->shown_from_ns = MIN(found->shown_from_ns ?: f->ns, f->ns);
    if (f->ns >= found->shown_to_ns) {
        found->shown_to_ns = f->ns;
        found->shown_to_index = v->index;
    }
    if (p->before == 0)
        leftovers_add(&p->earlier, v->index, v->index);
    tie_order_add(&p->ties, f, v);
}

static int member_compare(struct send_run *r)
{
    const struct send_compare *c = r->compare;
    struct send_replace *p = r->replace;
    struct send_batch *b = r->batch;

    for (int more = 1; more > 0;) {
        b->n = b->bytes = 0;
        while (more > 0 && b->n < KNOWN_ROWS_MAX && b->bytes < SEND_BATCH_BYTES_MAX) {
            more = send_events_next(&r->events, b);
            more = more > 0 ? row_add(r) : more;
        }
        if (send_is_interrupted())
            return SEND_INTERRUPTED;
        if (more < 0)
            return send_error(SEND_BAD_INPUT, "%s: %s", r->events.name, r->events.error);
        const int e = send_compare_find(r);

        if (e < 0)
            return send_compare_fail(r, e);
        for (size_t i = 0; i < b->n; i++)
            verdict_take(p, &c->row[i], &c->verdict[i]);
    }
    return 0;
}

/* Adds the rows to the list. It leaves it to member_compare() to refuse those without an id. */
static int member_list(struct send_run *r)
{
    struct send_batch *b = r->batch;
    struct row_fields f;
    int more = 1;

    while (more > 0 && !send_is_interrupted()) {
        b->n = b->bytes = 0;
        more = send_events_next(&r->events, b);
        if (more > 0 && row_fields_read(&f, b->event[0], b->event_bytes[0]) && f.id.n > 0)
            row_list_add(&r->replace->list, &f);
    }
    if (send_is_interrupted())
        return SEND_INTERRUPTED;
    return more < 0 ? send_error(SEND_BAD_INPUT, "%s: %s", r->events.name, r->events.error) : 0;
}

/* Calls each() for every file, or member of an archive, and sends nothing. */
static int files_read(struct send_run *r, int (*each)(struct send_run *r))
{
    struct send_events *e = &r->events;
    int rc = send_replace_pass_begin(r);

    if (rc != 0)
        return rc;
    e->only_reads = true;
    int more = send_file_next(e);

    while (rc == 0 && more > 0) {
        more = send_member_next(e);
        if (more > 0)
            rc = each(r);
        else if (more == 0)
            more = send_file_next(e);
    }
    e->only_reads = false;
    return rc == 0 && more < 0 ? send_error(SEND_BAD_INPUT, "%s: %s", e->name, e->error) : rc;
}

int send_replace_list(struct send_run *r)
{
    const int rc = files_read(r, member_list);

    row_list_sort(&r->replace->list);
    return rc;
}

int send_replace_compare(struct send_run *r)
{
    struct send_replace *p = r->replace;

    send_replace_compare_fini(p);
    p->found = (struct comparison){ 0 };
    int rc = files_read(r, member_compare);

    if (rc != 0)
        return rc;
    cover_sort(&p->rows.cover);
    /* If the sources have nothing but the copies, no span needs a count of its own. */
    p->found.events = p->found.shown;
    rc = row_check_has_only(&r->compare->check, &p->rows.cover, p->found.events);
    if (rc == 0)
        rc = row_check_count(&r->compare->check, &p->rows.cover, NULL, &p->found.events);
    return rc < 0 ? send_compare_fail(r, rc) : 0;
}
