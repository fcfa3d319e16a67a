/*
 * progress.c - writes and reads the summary's properties, and compares a position with the log.
 */
#include "table/progress.h"

#include <inttypes.h>
#include <sys/param.h>

#include "base/text.h"
#include "base/text_fault.h"
#include "cluster/cluster.h"

#define LOAD_ATTEMPTS   4u    /* a writer may remove files while they are read */
#define LAG_RECORDS_MAX 4096u /* that are read to find the next event */

enum {
    POSITION,
    EPOCH,
    PRUNED,
    EXPIRED,
    ROUNDED,
    TERMS,
    NODE,
    WITHDRAWN,
    UNSETTLED,
    SCHEMAS,
    BARS
};
static const char *const key[PROGRESS_PROPERTIES] = {
    "sluice.position",  "sluice.writer-epoch", "sluice.pruned",    "sluice.expired",
    "sluice.rounded",   "sluice.terms",        "sluice.node",      "sluice.withdrawn",
    "sluice.unsettled", "sluice.schemas",      "sluice.split-bars"
};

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

void rounded_note(struct rounded *r, const struct data_file *f, unsigned decimals)
{
    raise_to(&r->of[f->type].index, decimals > 0 ? f->last : 0);
    raise_to(&r->of[f->type].decimals, decimals);
}

void rounded_add(struct rounded *r, const struct rounded *more)
{
    for (unsigned type = 0; type < SETTINGS_TYPES; type++) {
        raise_to(&r->of[type].index, more->of[type].index);
        raise_to(&r->of[type].decimals, more->of[type].decimals);
    }
}

unsigned rounded_decimals(const struct rounded *r, const struct data_files *files)
{
    uint64_t decimals = 0;

    for (size_t i = 0; i < files->n; i++) {
        if (files->at[i].first <= r->of[files->at[i].type].index)
            raise_to(&decimals, r->of[files->at[i].type].decimals);
    }
    return (unsigned)decimals;
}

/* Appends TYPE:INDEX:NUMBER, to a list that has room for all types. */
static char *put_entry(char *to, unsigned type, uint64_t index, uint64_t number)
{
    *to = '\0';
    if (index == 0)
        return to;
    return to + snprintf(to, PROGRESS_ENTRY_BYTES + 1, "%u:%" PRIu64 ":%" PRIu64 ",", type, index,
                         number);
}

static void write_unsettled(const struct progress *p, char *to)
{
    to += snprintf(to, PROGRESS_ENTRY_BYTES + 1, "%" PRIu64 ",", p->settled);
    for (unsigned i = 0; i < p->unsettled.n; i++)
        to += snprintf(to, PROGRESS_ENTRY_BYTES + 1, "%d:%d,", p->unsettled.at[i].first,
                       p->unsettled.at[i].last);
}

static void write_revisions(const struct revisions *all, char *to)
{
    *to = '\0';
    for (unsigned type = SETTINGS_CUSTOM_MIN; type < SETTINGS_TYPES; type++) {
        const struct type_revision *r = &all->of[type];

        if (r->number > 0 || r->all_since > 0)
            to += snprintf(to, PROGRESS_REVISION_BYTES + 1,
                           "%u:%" PRIu64 ":%" PRIu64 ":%" PRIu64 ":%" PRIu64 ":%" PRIu64 ",", type,
                           r->number, r->reading, r->digest, r->all_since, r->unread_since);
    }
}

void progress_write(const struct progress *p, struct progress_text *ret)
{
    const char *const value[] = { ret->position,  ret->epoch,   ret->pruned, ret->expired,
                                  ret->rounded,   ret->terms,   ret->node,   ret->withdrawn,
                                  ret->unsettled, ret->schemas, "1" };
    char *expired = ret->expired, *rounded = ret->rounded, *terms = ret->terms;

    snprintf(ret->position, sizeof ret->position, "%" PRIu64 "-%" PRIu64 "-%" PRIu64, p->at.epoch,
             p->at.index, p->record_ns);
    snprintf(ret->epoch, sizeof ret->epoch, "%" PRIu64, p->writer_epoch);
    snprintf(ret->node, sizeof ret->node, "%" PRIu64, p->node);
    snprintf(ret->withdrawn, sizeof ret->withdrawn, "%" PRIu64, p->withdrawn);
    write_unsettled(p, ret->unsettled);
    write_revisions(&p->revisions, ret->schemas);
    snprintf(ret->pruned, sizeof ret->pruned, "%" PRIu64, p->removed.pruned);
    for (unsigned type = 0; type < SETTINGS_TYPES; type++) {
        expired = put_entry(expired, type, p->removed.expired[type].index,
                            p->removed.expired[type].record_ns);
        rounded = put_entry(rounded, type, p->rounded.of[type].index, p->rounded.of[type].decimals);
    }
    *terms = '\0';
    for (unsigned i = 0; i < p->terms; i++)
        terms += snprintf(terms, PROGRESS_ENTRY_BYTES + 1, "%" PRIu64 ":%" PRIu64 ",",
                          p->term[i].term, p->term[i].index);
    ret->properties = 0;
    for (unsigned i = 0; i < PROGRESS_PROPERTIES; i++) {
        if ((i != WITHDRAWN || p->withdrawn != 0) && (i != UNSETTLED || p->unsettled.n > 0) &&
            (i != SCHEMAS || ret->schemas[0] != '\0') && (i != BARS || p->splits_bars))
            ret->property[ret->properties++] = (struct iceberg_property){ key[i], value[i] };
    }
}

/* Reads a number, and the character after it. NULL stays NULL. */
static const char *take(const char *text, uint64_t *ret, char after)
{
    text = text != NULL ? text_number(text, ret) : NULL;
    return text != NULL && *text == after ? text + 1 : NULL;
}

/* Reads the type that an entry of a list begins with. */
static const char *take_type(const char *list, uint64_t *ret)
{
    list = take(list, ret, ':');
    return list != NULL && *ret < SETTINGS_TYPES ? list : NULL;
}

static bool read_unsettled(const char *list, struct progress *p)
{
    uint64_t first = 0, last = 0;

    for (list = take(list, &p->settled, ','); list != NULL && *list != '\0';) {
        list = take(take(list, &first, ':'), &last, ',');
        if (list == NULL || first > last || last > (uint64_t)data_day(UINT64_MAX))
            return false;
        day_ranges_add(&p->unsettled, (int32_t)first, (int32_t)last);
    }
    return list != NULL;
}

static bool read_revisions(const char *list, struct revisions *ret)
{
    uint64_t type = 0;

    while (list != NULL && *list != '\0' && (list = take_type(list, &type)) != NULL) {
        struct type_revision *r = &ret->of[type];

        list = take(take(take(list, &r->number, ':'), &r->reading, ':'), &r->digest, ':');
        list = take(take(list, &r->all_since, ':'), &r->unread_since, ',');
    }
    return list != NULL;
}

static bool read_summary(const struct iceberg *table, struct progress *p)
{
    const char *place = take(iceberg_summary(table, key[POSITION]), &p->at.epoch, '-');
    const char *list = iceberg_summary(table, key[EXPIRED]);
    uint64_t type = 0;

    while (list != NULL && *list != '\0' && (list = take_type(list, &type)) != NULL)
        list = take(take(list, &p->removed.expired[type].index, ':'),
                    &p->removed.expired[type].record_ns, ',');
    list = list != NULL ? iceberg_summary(table, key[ROUNDED]) ?: "" : NULL;
    while (list != NULL && *list != '\0' && (list = take_type(list, &type)) != NULL)
        list =
            take(take(list, &p->rounded.of[type].index, ':'), &p->rounded.of[type].decimals, ',');
    list = list != NULL ? iceberg_summary(table, key[TERMS]) ?: "" : NULL;
    for (; list != NULL && *list != '\0' && p->terms < PROGRESS_TERMS; p->terms++)
        list = take(take(list, &p->term[p->terms].term, ':'), &p->term[p->terms].index, ',');
    p->splits_bars = iceberg_summary(table, key[BARS]) != NULL;
    return list != NULL && take(take(place, &p->at.index, '-'), &p->record_ns, 0) &&
           read_unsettled(iceberg_summary(table, key[UNSETTLED]) ?: "0,", p) &&
           read_revisions(iceberg_summary(table, key[SCHEMAS]) ?: "", &p->revisions) &&
           take(iceberg_summary(table, key[NODE]) ?: "0", &p->node, 0) &&
           take(iceberg_summary(table, key[WITHDRAWN]) ?: "0", &p->withdrawn, 0) &&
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
    if (e < 0)
        return e;
    revisions_mark(&p.revisions, files);
    *ret = p;
    return 0;
}

int progress_withdrawals(const struct progress *p, const struct withdrawn *list)
{
    for (uint32_t i = 0; i < withdrawn_count(list); i++) {
        if (list->at[i].digest == p->withdrawn)
            return (int)i + 1;
    }
    return p->withdrawn == 0 ? 0 : -1;
}

void progress_move(struct progress *p, const struct record_source *log, struct ingestion_id at)
{
    struct log_record r;
    const void *payload;
    const bool is_read = at.index > 0 && log->get(log->arg, at.index, &r, &payload) == 0;

    p->at = at;
    p->record_ns = is_read ? r.time_ns : 0;
    while (p->terms > 0 && (p->term[p->terms - 1].index > at.index ||
                            (is_read && p->term[p->terms - 1].term == r.term)))
        p->terms--;
    if (!is_read)
        return;
    if (p->terms == PROGRESS_TERMS)
        memmove(p->term, p->term + 1, --p->terms * sizeof *p->term);
    p->term[p->terms++] = (struct progress_term){ r.term, at.index };
}

bool progress_is_of_copy(const struct progress *p, const struct progress *moved,
                         const struct record_source *log)
{
    const uint64_t first = log->first(log->arg);
    struct record_outline o;
    struct log_record r;
    const void *payload;

    if (p->record_ns == 0 || p->record_ns == moved->record_ns)
        return false;
    if (moved->record_ns != 0 && p->at.index >= first)
        return true;
    /* progress_check() has not seen the record, so a failover may have replaced it. */
    if (log->get(log->arg, log->last(log->arg), &r, &payload) < 0 ||
        r.term >> CLUSTER_EPOCH_SHIFT != p->at.epoch)
        return false;
    if (moved->record_ns != 0)
        return true;
    if (p->at.index < first) /* the times of one log never fall */
        return log->get(log->arg, first, &r, &payload) == 0 && r.time_ns < p->record_ns;
    return log->outline != NULL && log->outline(log->arg, p->at.index, &o) == 0 &&
           (p->record_ns < o.time_ns_min || p->record_ns > o.time_ns_max);
}

/* One leader writes all records of a term. So if the table had a position in a term, and the log
 * has a record of that term there or earlier, both are equal up to that record. */
static enum follow_code find_common(const struct progress *p, const struct record_source *log,
                                    uint64_t last, struct follow_fault *ret)
{
    const uint64_t first = log->first(log->arg);

    *ret = (struct follow_fault){ .code = FOLLOW_TAKEN_BACK, .error = -ESTALE };
    for (unsigned i = p->terms; i-- > 0 && MIN(p->term[i].index, last) >= first;) {
        const uint64_t index = MIN(p->term[i].index, last);
        struct log_record r;
        const void *payload;
        const int e = log->get(log->arg, index, &r, &payload);

        if (e < 0 && tiers_hole_at(index) == NULL)
            return fault_unreadable(ret, index, e);
        if (e == 0 && r.term == p->term[i].term) {
            ret->resume =
                (struct ingestion_id){ r.term >> CLUSTER_EPOCH_SHIFT, index, POSITION_RECORD_END };
            break;
        }
    }
    return ret->code;
}

enum follow_code progress_check(const struct progress *p, const struct record_source *log,
                                struct follow_fault *ret_fault)
{
    const uint64_t index = p->at.index, first = log->first(log->arg), last = log->last(log->arg);
    const enum follow_code code = index > 0 ? position_check(log, &p->at, ret_fault) : FOLLOW_OK;
    const struct progress_term *newest = p->terms > 0 ? &p->term[p->terms - 1] : NULL;
    const struct tiers_hole *hole = tiers_hole_at(index);
    struct record_outline o = { 0 };
    const bool is_in_bad_pack =
        code == FOLLOW_NOT_READY && position_is_in_bad_pack(log, index, ret_fault->error, &o);
    struct ingestion_id end;
    struct log_record r;
    const void *payload;
    int e;

    /* Rows in front of the log's first record leave the table anyway, whatever their history. */
    if (code == FOLLOW_TAKEN_BACK && ret_fault->resume.index >= first)
        return find_common(p, log, ret_fault->resume.index, ret_fault);
    if (index == 0 || index < first ||
        (code != FOLLOW_OK && !is_in_bad_pack && (hole == NULL || ret_fault->error != -EREMOTEIO)))
        return code;
    if ((e = position_of_record(log, last, &end)) < 0)
        return fault_unreadable(ret_fault, last, e);
    if (end.epoch == p->at.epoch)
        return FOLLOW_OK;
    if (is_in_bad_pack) /* see find_common() */
        return newest != NULL && newest->index == index && newest->term == o.later_term ? FOLLOW_OK
                                                                                        : code;
    if (hole != NULL)
        return hole->first > first ? find_common(p, log, hole->first - 1, ret_fault) : FOLLOW_OK;
    if ((e = log->get(log->arg, index, &r, &payload)) < 0)
        return fault_unreadable(ret_fault, index, e);
    /* A table of an earlier release knows only the record's time. */
    if (newest != NULL && newest->index == index ? newest->term == r.term
                                                 : p->record_ns == r.time_ns)
        return FOLLOW_OK;
    return find_common(p, log, index, ret_fault);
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
        if (e == -EREMOTEIO && tiers_hole_at(i) != NULL) {
            i = tiers_hole_at(i)->last;
            e = 0;
        }
        if (position_may_pass(log, i, e))
            e = 0;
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
