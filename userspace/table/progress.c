/*
 * progress.c - writes and reads the summary's properties, and compares a position with the log.
 */
#include "table/progress.h"

#include <inttypes.h>

#include "base/text.h"
#include "base/text_fault.h"

#define LOAD_ATTEMPTS   4u    /* a writer may remove files while they are read */
#define LAG_RECORDS_MAX 4096u /* that are read to find the next event */

enum { POSITION, EPOCH, PRUNED, EXPIRED };
static const char *const key[PROGRESS_PROPERTIES] = { "sluice.position", "sluice.writer-epoch",
                                                      "sluice.pruned", "sluice.expired" };

static void raise_to(uint64_t *at, uint64_t value) { *at = value > *at ? value : *at; }

void removed_note(struct removed *r, const struct expiry *x, uint8_t type, uint64_t index,
                  uint64_t record_ns)
{
    if (record_ns < x->since_ns[type]) {
        raise_to(&r->expired[type].index, index);
        raise_to(&r->expired[type].record_ns, record_ns);
    } else {
        raise_to(&r->pruned, index + 1);
    }
}

void removed_add(struct removed *r, const struct removed *more)
{
    raise_to(&r->pruned, more->pruned);
    for (unsigned type = 0; type < SETTINGS_TYPES; type++) {
        raise_to(&r->expired[type].index, more->expired[type].index);
        raise_to(&r->expired[type].record_ns, more->expired[type].record_ns);
    }
}

bool removed_is_back(const struct removed *r, const struct expiry *x)
{
    for (uint8_t type = 0; type < SETTINGS_TYPES; type++) {
        if (r->expired[type].index != 0 &&
            expiry_sees(x, r->expired[type].index, r->expired[type].record_ns, type))
            return true;
    }
    return r->pruned > x->first;
}

void progress_write(const struct progress *p, struct progress_text *ret)
{
    const char *const value[] = { ret->position, ret->epoch, ret->pruned, ret->expired };
    char *to = ret->expired;

    snprintf(ret->position, sizeof ret->position, "%" PRIu64 "-%" PRIu64 "-%" PRIu64, p->at.epoch,
             p->at.index, p->record_ns);
    snprintf(ret->epoch, sizeof ret->epoch, "%" PRIu64, p->writer_epoch);
    snprintf(ret->pruned, sizeof ret->pruned, "%" PRIu64, p->removed.pruned);
    *to = '\0';
    for (unsigned type = 0; type < SETTINGS_TYPES; type++) {
        if (p->removed.expired[type].index != 0)
            to += snprintf(to, (size_t)(ret->expired + sizeof ret->expired - to),
                           "%u:%" PRIu64 ":%" PRIu64 ",", type, p->removed.expired[type].index,
                           p->removed.expired[type].record_ns);
    }
    for (unsigned i = 0; i < PROGRESS_PROPERTIES; i++)
        ret->property[i] = (struct iceberg_property){ key[i], value[i] };
}

/* Reads a number, and the character after it. NULL stays NULL. */
static const char *take(const char *text, uint64_t *ret, char after)
{
    text = text != NULL ? text_number(text, ret) : NULL;
    return text != NULL && *text == after ? text + 1 : NULL;
}

static bool read_summary(const struct iceberg *table, struct progress *p)
{
    const char *place = take(iceberg_summary(table, key[POSITION]), &p->at.epoch, '-');
    const char *list = iceberg_summary(table, key[EXPIRED]);

    while (list != NULL && *list != '\0') {
        uint64_t type = 0;

        list = take(list, &type, ':');
        if (type >= SETTINGS_TYPES)
            return false;
        list = take(take(list, &p->removed.expired[type].index, ':'),
                    &p->removed.expired[type].record_ns, ',');
    }
    return list != NULL && take(take(place, &p->at.index, '-'), &p->record_ns, 0) &&
           take(iceberg_summary(table, key[EPOCH]), &p->writer_epoch, 0) &&
           take(iceberg_summary(table, key[PRUNED]), &p->removed.pruned, 0);
}

int progress_load(struct iceberg *table, struct bucket_call *c, struct progress *ret,
                  struct data_files *files)
{
    struct progress p = { .at.slot = POSITION_RECORD_END };
    int e = -ESTALE;

    files->n = 0;
    for (unsigned i = 0; e == -ESTALE && i < LOAD_ATTEMPTS; i++)
        e = iceberg_load(table, c);
    if (e == 0 && iceberg_state(table).version > 0 && !read_summary(table, &p))
        e = text_fail(c->why, sizeof c->why, -EUCLEAN,
                      "the newest snapshot of %s does not have Sluice's position",
                      iceberg_state(table).location);
    e = e ?: data_files_read(files, table, c);
    if (e == 0)
        *ret = p;
    return e;
}

int progress_lag(const struct ingestion_id *at, const struct record_source *log,
                 struct last_event *memo, uint64_t *ret_entries, uint64_t *ret_since_ns)
{
    const uint64_t first = log->first(log->arg);
    const uint64_t from = at->index < first ? first : at->index + 1;
    struct log_record record = { 0 };
    uint64_t entries = 0;
    const void *payload;
    int e = first > 0 ? position_find_last_event(log, log->last(log->arg), memo) : -EAGAIN;

    if (e == 0 && memo->at.index >= from)
        entries = memo->at.index - at->index;
    for (uint64_t i = from; e == 0 && i <= memo->at.index && i < from + LAG_RECORDS_MAX; i++) {
        e = log->get(log->arg, i, &record, &payload);
        if (record.type == LOG_EVENTS)
            break;
    }
    if (e < 0)
        return e;
    /* The search for the last event gives up in a long run of other records. */
    if (record.type != LOG_EVENTS && memo->at.epoch == 0)
        entries = record.time_ns = 0;
    *ret_entries = entries;
    *ret_since_ns = record.time_ns;
    return 0;
}
