/*
 * copy.c - reads the trail's lines from the log: the new ones, those after what a crash or a
 * failover has cut, and those of days that are in doubt. Other members give what a prune has taken.
 */
#include "audit/trail/copy.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "archive/access.h"
#include "base/report.h"

#define SAVE_NS    (60 * NS_PER_S) /* how often a position without new lines is saved */
#define LACKS_NS   (60 * NS_PER_S) /* for a member that may have the missing lines */
#define SPARES_NS  (5 * NS_PER_S)  /* for one whose lines only spare a download */
#define PASS_BYTES (4u << 20)      /* of one step */
#define BACK_DAYS  7u              /* of the archive that a new copy reads at most */

static void drop_lines(struct trail_copy *c)
{
    if (c->out != NULL)
        (void)fclose(c->out);
    free(c->text);
    c->out = NULL;
    c->text = NULL;
    c->bytes = 0;
}

static void end_pass(struct trail_copy *c)
{
    json_decref(c->pass.lines);
    c->pass = (struct trail_pass){ 0 };
}

static int write_position(struct trail_copy *c, const struct days_position *p)
{
    const int e = days_position_write(c->files.days.dir, p);

    if (e == 0) {
        c->saved_index = p->index;
        c->unsaved.index = 0;
    }
    return e;
}

static int save_position(struct trail_copy *c, const struct days_position *p)
{
    return trail_files_save(&c->files, p->index) ?: write_position(c, p);
}

static bool has_archived(const struct trail_copy *c)
{
    return c->log.archived(c->log.arg) >= c->log.kept(c->log.arg);
}

/* Finds the first record of that day that the log has. */
static int find_day(struct trail_copy *c, uint64_t day, uint64_t *ret)
{
    uint64_t index = 0;
    const int e = day > 0 ? c->log.since(c->log.arg, day * TRAIL_DAY_NS, &index) : 0;

    *ret = MAX(index, c->log.first(c->log.arg));
    return e ?: *ret == 0 ? -EAGAIN : 0;
}

/* Takes the lines of these records from another member. -ENODATA: none has given them in time. */
static int fetch(struct trail_copy *c, uint64_t from, uint64_t before, bool has_older,
                 uint64_t whole_day, uint64_t patience_ns)
{
    sluice_v1_TrailRequest request = { from, before, .has_older = has_older };
    const uint64_t now_ns = job_now_ns(c->job);
    struct ingestion_id at;
    int e = position_of_record(&c->log, c->log.last(c->log.arg), &at);

    assert(c->out == NULL);
    if (e < 0)
        return e;
    request.epoch = at.epoch;
    c->lacks_ns = c->share->lacks != 0 ? c->lacks_ns : now_ns;
    c->share->lacks = from;
    e = trail_share_fetch(c->cluster, c->job, &c->files, &request, whole_day);
    if (e == -EAGAIN && (now_ns < c->lacks_ns + patience_ns || job_stops(c->job)))
        return job_fail(c->job, e, "it asks the other nodes for the entries before index %" PRIu64,
                        before);
    return e == -EAGAIN ? -ENODATA : e;
}

/* --- as a consumer ---------------------------------------------------------------------------- */

/* A node without any file takes the lines of the archived records from a member that has
 * all of the day on which they end. Returns 1 if it has them. */
static int begin_with_others(struct trail_copy *c, const struct log_record *local)
{
    int e;

    if (local->index == 0 || c->files.digests.n > 0 || c->files.doubt != TRAIL_NO_DOUBT)
        return 0;
    e = fetch(c, 1, local->index, false, local->time_ns / TRAIL_DAY_NS, SPARES_NS);
    if (e < 0)
        return e == -ENODATA ? 0 : e;
    c->at.index = local->index - 1;
    return 1;
}

/* A first step that has failed leaves files without a position, and the last may lack its end.
 * Lowers *day to that one's, and returns 1 if it has. */
static int find_unfinished_day(struct trail_copy *c, uint64_t *day)
{
    struct days_set *set = calloc(1, sizeof *set);
    const int e = set != NULL ? days_list_local(&c->files.days, set) : -ENOMEM;
    const uint8_t *last = e == 0 ? memrchr(set->has, true, DAYS_MAX) : NULL;
    const bool lowers = last != NULL && last < set->has + *day;

    *day = lowers ? (uint64_t)(last - set->has) : *day;
    free(set);
    return e ?: lowers;
}

static void warn_unchecked(uint64_t index, const char *why)
{
    report_warn("audit_unchecked",
                "this node's audit trail begins with record %" PRIu64
                ", and the bucket may lack earlier days (%s): see docs/operate/audit.md",
                index, why);
}

/* Lowers *index to the oldest of the days from `day` to before `end` that has records, but no
 * object. These are mostly days without entries, so a failed search does not stop the copy. */
static void include_skipped_days(struct trail_copy *c, const struct days_set *uploaded,
                                 uint64_t day, uint64_t end, uint64_t *index)
{
    for (; day < MIN(end, DAYS_MAX); day++) {
        uint64_t first, next;

        if (uploaded->has[day])
            continue;
        if (find_day(c, day, &first) < 0 || find_day(c, day + 1, &next) < 0) {
            warn_unchecked(*index, "the archive cannot be read");
            return;
        }
        if (next > MAX(first, c->log.kept(c->log.arg)))
            *index = MIN(*index, first);
    }
}

/* Answers yes if that cannot be found out. */
static bool has_records_before(struct trail_copy *c, uint64_t day)
{
    uint64_t index;

    return find_day(c, day, &index) < 0 ||
           index > MAX(c->log.first(c->log.arg), c->log.kept(c->log.arg));
}

/* Moves *index from the beginning of `day` back over the days that the bucket lacks. The nodes that
 * have those days may leave the cluster before they upload them. */
static int include_unsent_days(struct trail_copy *c, uint64_t day, uint64_t *index)
{
    struct days d = { -1, c->access->bucket,
                      .call = { .stop = &c->job->thread.stop, .attempts = 2 } };
    const uint64_t lowest = day - MIN(day, BACK_DAYS), kept = c->log.kept(c->log.arg);
    struct days_set *uploaded;
    int e;

    if (day == 0 || day > DAYS_MAX || *index <= MAX(kept, 1) || !c->has_bucket)
        return 0;
    if (c->access->awaits_objects) {
        warn_unchecked(*index, "the archive is being moved");
        return 0;
    }
    uploaded = calloc(1, sizeof *uploaded);
    if (uploaded == NULL)
        return -ENOMEM;
    e = days_list_bucket(&d, uploaded);
    while (e == 0 && day > lowest && !uploaded->has[day - 1])
        day--;
    e = e < 0 ? job_fail(c->job, -EREMOTEIO, "%s", d.call.why) : find_day(c, day, index);
    if (e == 0)
        include_skipped_days(c, uploaded, lowest, day, index);
    if (e == 0 && lowest > 0 && !uploaded->has[lowest - 1] && has_records_before(c, lowest))
        warn_unchecked(*index, "only seven are checked");
    free(uploaded);
    return e;
}

/* Otherwise a new copy begins with the day of the first local record, if the bucket has the days
 * before: it would take long to fetch the older records. If the log has lost a part of that day, it
 * begins with the lost records. */
static int begin(struct trail_copy *c)
{
    struct log_record r = { 0 };
    const void *payload;
    uint64_t index, day;
    int goes_back;
    int e =
        has_archived(c) ? c->log.get(c->log.arg, c->log.archived(c->log.arg) + 1, &r, &payload) : 0;

    if ((e = e ?: begin_with_others(c, &r)) != 0)
        return MIN(e, 0);
    day = r.time_ns / TRAIL_DAY_NS;
    goes_back = find_unfinished_day(c, &day);
    e = MIN(goes_back, 0) ?: find_day(c, day, &index);
    if (e == 0 && !goes_back && c->files.digests.n == 0)
        e = include_unsent_days(c, day, &index);
    if (e == 0 && goes_back && index > c->log.first(c->log.arg)) { /* the cut removes that file */
        c->at = (struct days_position){ .index = index - 1, .day = day };
        e = write_position(c, &c->at);
    }
    e = e ?: index == 1 ? trail_files_clear(&c->files) : trail_files_cut(&c->files, index - 1);
    if (e == 0 && index > c->log.first(c->log.arg))
        c->at.index = index - 1;
    else if (e == 0 && index > 1)
        e = trail_files_save(&c->files, 0); /* or the digests would deny that loss */
    return e;
}

/* The hold has let a prune pass the position in the file, so going back there would be a loss. */
static int load(void *arg, struct consumer_place *ret)
{
    struct trail_copy *c = arg;
    const uint64_t term_mask = (1ull << CLUSTER_EPOCH_SHIFT) - 1;
    int e = c->unsaved.index != 0 ? write_position(c, &c->unsaved) : 0;

    if (e < 0)
        return e;
    drop_lines(c);
    end_pass(c);
    c->lost_from = 0;
    c->at = days_position_read(c->files.days.dir);
    c->saved_index = c->at.index;
    c->saved_day = c->at.day;
    e = c->at.index == 0 ? begin(c) : trail_files_cut(&c->files, c->at.index);
    *ret = (struct consumer_place){
        { c->at.term >> CLUSTER_EPOCH_SHIFT, c->at.index, POSITION_RECORD_END },
        .term = c->at.term & term_mask ? c->at.term : 0,
    };
    return e;
}

/* The position that is left has only an epoch, and no day, so no day counts as finished by it. If
 * it is not known where the logs have parted, all is read again that is cheap to read. They may
 * part before the epoch's end, unless its last record has the position's term: a failover may keep
 * records of a deposed leader. */
static int take_back(void *arg, enum follow_code why, uint64_t kept)
{
    struct trail_copy *c = arg;
    struct days_position to = { kept, c->at.term >> CLUSTER_EPOCH_SHIFT << CLUSTER_EPOCH_SHIFT, 0 };
    struct log_record r = { .term = c->at.term };
    struct cluster_status status;
    const void *payload;
    int e = why == FOLLOW_TAKEN_BACK && kept >= c->log.first(c->log.arg)
                ? c->log.get(c->log.arg, kept, &r, &payload)
                : 0;

    if (e < 0 && e != -EREMOTEIO)
        return e;
    r.term = e == 0 ? r.term : 0; /* its pack may never come back */
    e = 0;
    cluster_status(c->cluster, &status);
    if (why == FOLLOW_AHEAD && c->at.index <= status.last_index)
        return -EAGAIN;
    if (why != FOLLOW_TAKEN_BACK || r.term != c->at.term) {
        const uint64_t last = why == FOLLOW_TAKEN_BACK ? kept : c->at.index;

        e = find_day(c, has_archived(c) && c->at.day > 0 ? c->at.day - 1 : 0, &kept);
        to = (struct days_position){ .index = MIN(kept - 1, last) };
    }
    c->on_day(c, 0);
    c->saved_ns = 0;
    /* A loss that is cut has to be met again, also after a crash. So does one of records that the
     * log has again, because the failover has taken back their prune. */
    kept = MIN(to.index, c->log.first(c->log.arg) ?: UINT64_MAX);
    if ((e = e ?: trail_files_before_loss(&c->files, false, &kept)) == 0)
        kept = to.index;
    if ((e = e ?: trail_files_before_loss(&c->files, true, &kept)) > 0) {
        to = (struct days_position){ .index = kept };
        e = write_position(c, &to);
    }
    return e ?: trail_files_cut(&c->files, to.index) ?: write_position(c, &to);
}

/* Without older lines, the bucket stands in for the days that the other member lacks. It cannot for
 * the day of `first`, of which this node is about to make a file. */
static int missed(void *arg, uint64_t from, uint64_t first)
{
    struct trail_copy *c = arg;
    const bool has_older = from > 1 && c->files.digests.n > 0;
    struct log_record r = { .time_ns = DAYS_MAX * TRAIL_DAY_NS };
    const void *payload;
    int e = c->has_bucket && !has_older ? c->log.get(c->log.arg, first, &r, &payload) : 0;

    if (e < 0 && tiers_hole_at(first) == NULL)
        return job_fail(c->job, e == -ENOENT ? -EAGAIN : e, "index %" PRIu64 " cannot be read: %s",
                        first, tiers_strerror(e));
    e = fetch(c, from, first, has_older, r.time_ns / TRAIL_DAY_NS, LACKS_NS);
    if (e < 0 && e != -ENODATA)
        return e;
    c->lost_from = c->lost_from ?: e < 0 ? from : 0;
    c->saved_ns = 0;
    return 0;
}

/* One step has the lines of one day. */
static int take(void *arg, const struct log_record *r, const void *payload, uint32_t slot)
{
    struct trail_copy *c = arg;

    if (c->out != NULL && r->time_ns / TRAIL_DAY_NS != c->at.day && ftell(c->out) > 0)
        return CONSUMER_PAUSE;
    if (c->out == NULL && (c->out = open_memstream(&c->text, &c->bytes)) == NULL)
        return -ENOMEM;
    if (c->lost_from != 0)
        lines_print_loss(c->out, r, c->lost_from);
    c->lost_from = 0;
    lines_print(c->out, r, payload);
    /* It lets records leave the node, and a start after a crash must not need their pack. */
    if (r->type == LOG_BEGINS)
        c->saved_ns = 0;
    c->at = (struct days_position){ r->index, r->term, r->time_ns / TRAIL_DAY_NS };
    return 0;
}

static int save(void *arg, const struct consumer_place *place)
{
    struct trail_copy *c = arg;
    const uint64_t now_ns = job_now_ns(c->job);
    int e = c->out == NULL ? -EAGAIN : fflush(c->out) != 0 || ferror(c->out) ? -ENOMEM : 0;

    assert(e < 0 || (place->at.index == c->at.index && c->lost_from == 0));
    if (e == 0 && c->bytes > 0)
        e = trail_files_append(&c->files, c->at.day, c->text, c->bytes);
    if (e == 0 &&
        (c->bytes > 0 || c->at.day != c->saved_day || c->saved_ns == 0 ||
         now_ns > c->saved_ns + SAVE_NS || c->saved_index + 1 < c->log.first(c->log.arg))) {
        e = save_position(c, &c->at);
        c->saved_day = c->at.day;
        c->saved_ns = now_ns;
    } else if (e == 0) {
        c->unsaved = c->at;
    }
    drop_lines(c);
    if (e == 0)
        c->on_day(c, c->at.day);
    return e;
}

/* --- days in doubt ---------------------------------------------------------------------------- */

/* The pass begins with the last record before the first day in doubt. Archived records are only
 * fetched for a file that is known to be changed. */
static int begin_pass(struct trail_copy *c, uint64_t *ret_index)
{
    const uint64_t first = c->log.first(c->log.arg);
    const uint64_t low = c->files.is_changed ? first : MAX(first, c->log.archived(c->log.arg) + 1);
    uint64_t since;
    const int e = find_day(c, c->pass_day = c->files.doubt, &since);

    since = MIN(since, c->at.index + 1);
    *ret_index = since > low ? since - 1 : low;
    return e;
}

/* Makes the lines of the days in doubt again. Returns 1 if there is more to read. */
static int check_days(struct trail_copy *c)
{
    const struct consumers *all = c->consumer.all;
    struct log_record r;
    const void *payload;
    int e = 0;

    for (size_t bytes = 0; e == 0 && c->pass.last < c->at.index;) {
        uint64_t index = c->pass.last + 1;

        if (bytes >= PASS_BYTES)
            return 1;
        if (c->pass.first.index == 0)
            e = begin_pass(c, &index);
        else if (all != NULL && all->skip != NULL)
            index = all->skip(c->pass.last, c->at.index);
        e = e ?: c->log.get(c->log.arg, index, &r, &payload)
                     ?: trail_pass_add(&c->pass, &r, payload);
        bytes += e == 0 ? LOG_ALIGN + r.payload_bytes : 0;
    }
    /* A prune may have come between, or the log begins after the position. */
    if (e == -ENOENT || (e == 0 && c->pass.last != c->at.index))
        e = -EAGAIN;
    if (e == 0)
        e = trail_files_settle(&c->files, &c->pass, c->pass_day,
                               c->has_bucket && c->at.day > DAYS_LOCAL ? c->at.day - DAYS_LOCAL
                                                                       : 0);
    end_pass(c);
    return e ?: c->files.doubt != TRAIL_NO_DOUBT;
}

/* --- steps ------------------------------------------------------------------------------------ */

/* Takes the lines of archived records from a member, since their packs are large and may be lost.
 * A step up to record 0 checks the place first. Returns 1 if the place has moved. */
static int pass_archive(struct trail_copy *c)
{
    struct consumer *k = &c->consumer;
    const uint64_t archived = c->log.archived(c->log.arg);
    int e;

    if (c->reads_archive || archived == 0 || (k->is_loaded && c->at.index >= archived))
        return 0;
    if ((e = consumer_step(k, c->job, 0)) != 0 || c->at.index == 0 || c->at.index >= archived)
        return e;
    e = fetch(c, c->at.index + 1, archived + 1, false, c->at.day, SPARES_NS);
    k->is_loaded = c->reads_archive = e == -ENODATA;
    if (e < 0)
        return c->reads_archive ? 0 : e;
    c->at = (struct days_position){ .index = archived, .day = c->at.day };
    c->saved_ns = 0;
    return save_position(c, &c->at) ?: 1;
}

int trail_copy_step(struct trail_copy *c)
{
    struct consumer *k = &c->consumer;
    int e = pass_archive(c) ?: consumer_step(k, c->job, UINT64_MAX);

    c->reads_archive &= e > 0;
    if (k->is_loaded) {
        c->share->lacks = 0;
        c->on_day(c, c->at.day);
    }
    if (e == 0 && c->files.doubt != TRAIL_NO_DOUBT)
        e = check_days(c);
    trail_share_prepare(c->share, &c->files, c->has_bucket, &c->log, k->place.at.epoch,
                        k->is_loaded ? k->place.at.index : 0);
    if (c->files.doubt == TRAIL_NO_DOUBT)
        consumer_show(k, c->job);
    else if (k->is_loaded) /* no line is certain, but the hold is of this history */
        job_reach(c->job, k->history, 0);
    return e;
}

void trail_copy_init(struct trail_copy *c, struct consumers *all)
{
    static const struct consumer_kind kind = { "trail", true, load, take_back,
                                               missed,  take, save, true };

    consumer_init(&c->consumer, &kind, c, &c->log, all);
}

void trail_copy_fini(struct trail_copy *c)
{
    /* The records after the saved position may be archived at the next start. */
    if (c->consumer.is_loaded && c->unsaved.index != 0)
        (void)save_position(c, &c->unsaved);
    drop_lines(c);
    end_pass(c);
}
