/*
 * verify.c - `sluice audit verify`: compares a data directory, a backup or a bucket with signed
 * checkpoints that were kept elsewhere. It trusts only these and the keys, not the hash chain.
 */
#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "audit/trail/check.h"
#include "cli/audit/audit.h"
#include "cli/audit/audited.h"
#include "cli/files/bucket_dir.h"
#include "cli/files/log_dir.h"
#include "cli/common/text_file.h"

#define DIFFERENCES_MAX 20u
#define ATTEMPTS_MAX    5u

struct kept {
    struct note note;
    int regions; /* that have signed it with the given keys */
};

struct verify {
    struct note_keys keys;
    struct kept *kept; /* by index */
    size_t n, room;
    struct audited log, copy;

    struct frontier begins, good; /* the tree before the first record, and at the last good one */
    size_t first, next;           /* the checkpoints from `first` up to `next` fit */
    json_t *sentences, *differences;
};

__attribute__((format(printf, 2, 3))) static void say(struct verify *v, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    json_array_append_new(v->sentences, json_vsprintf(format, arguments));
    va_end(arguments);
}

/* --- the checkpoints -------------------------------------------------------------------------- */

static int keep(struct verify *v, const char *path, const char *text, size_t bytes)
{
    char why[NOTE_WHY_BYTES];
    struct kept k;
    const char *wrong = note_parse_for(&k.note, text, bytes, &v->keys);

    if (wrong != NULL)
        return cli_error(CLI_NEGATIVE, "%s: %s", path, wrong);
    k.regions = note_verify(&k.note, v->keys.at, v->keys.n, why);
    if (k.regions < 0)
        return cli_error(CLI_NEGATIVE, "%s: record %" PRIu64 ": %s", path, k.note.index, why);
    if (v->n == v->room) {
        struct kept *more = reallocarray(v->kept, 2 * v->room + 64, sizeof k);

        if (more == NULL)
            return cli_error(CLI_REFUSED, "no memory");
        v->kept = more;
        v->room = 2 * v->room + 64;
    }
    v->kept[v->n++] = k;
    return CLI_OK;
}

/* A file may have many notes. Only the first line of each begins with the origin. */
static int load_file(struct verify *v, const char *path)
{
    struct text_file f;
    int rc = text_file_whole(&f, path);

    for (size_t at = 0, end = 0; rc == CLI_OK && (at == 0 || at < f.bytes); at = end) {
        const char *next = memmem(f.data + at, f.bytes - at, "\nsluice/", 8);

        end = next != NULL ? (size_t)(next + 1 - f.data) : f.bytes;
        rc = keep(v, path, f.data + at, end - at);
    }
    free(f.data);
    return rc;
}

static int load(struct verify *v, const char *path)
{
    DIR *dir = opendir(path);
    const struct dirent *d;
    int rc = CLI_OK;

    if (dir == NULL)
        return load_file(v, path);
    while (rc == CLI_OK && (d = readdir(dir)) != NULL) {
        char file[PATH_MAX];

        if (d->d_name[0] == '.')
            continue;
        snprintf(file, sizeof file, "%s/%s", path, d->d_name);
        rc = load_file(v, file);
    }
    closedir(dir);
    return rc;
}

static int by_index(const void *a, const void *b)
{
    const uint64_t x = ((const struct kept *)a)->note.index;
    const uint64_t y = ((const struct kept *)b)->note.index;

    return (x > y) - (x < y);
}

static int load_all(struct verify *v, const struct audit_options *o)
{
    int rc = CLI_OK;

    for (size_t i = 0; i < o->keys; i++) {
        const char *wrong = note_keys_load(&v->keys, o->key[i]);

        if (wrong != NULL)
            return cli_usage("--key %s: %s", o->key[i], wrong);
    }
    for (size_t i = 0; rc == CLI_OK && i < o->checkpoints; i++)
        rc = load(v, o->checkpoint[i]);
    for (int i = 1; rc == CLI_OK && i < o->common.words.args; i++)
        rc = load(v, o->common.words.arg[i]);
    if (rc != CLI_OK || v->n == 0)
        return rc ?: cli_usage("--checkpoint names no signed checkpoint");
    qsort(v->kept, v->n, sizeof *v->kept, by_index);
    return CLI_OK;
}

/* --- the logs --------------------------------------------------------------------------------- */

/* A bucket comes first, because only the first call chooses the process's bucket. */
static int open_logs(struct verify *v, const char *config)
{
    const bool copy_first = v->copy.name != NULL && bucket_dir_is(v->copy.name);
    struct audited *both[] = { copy_first ? &v->copy : &v->log, copy_first ? &v->log : &v->copy };

    if (copy_first && bucket_dir_is(v->log.name))
        return cli_usage("only one of the two may be a bucket");
    for (size_t i = 0; i < 2 && both[i]->name != NULL; i++) {
        int e = log_dir_or_bucket(both[i]->name, config, both[i]->path);

        if (e != CLI_OK)
            return e;
        e = audited_open(both[i]);
        if (e < 0)
            return cli_error(CLI_REFUSED, "%s: %s", both[i]->name,
                             e == -ENOENT ? "there is no log" : tiers_strerror(e));
    }
    return CLI_OK;
}

/* Goes on while the checkpoints fit. *good and *next follow those that do, and *f is the tree
 * at the end. */
static int walk(const struct verify *v, struct audited *a, struct frontier *good, size_t *next,
                struct frontier *f)
{
    for (*f = *good; *next < v->n; ++*next) {
        const int e = audited_advance(a, f, v->kept[*next].note.index);

        /* A copy may lack the last records of a checkpoint, if they have no events. */
        if ((e < 0 && e != -ENOENT) || !signed_fits(&v->kept[*next].note, f))
            return e;
        *good = *f;
    }
    return 0;
}

static void compare(struct verify *v)
{
    struct frontier good = v->good, f;
    size_t next = v->next;

    (void)walk(v, &v->copy, &good, &next, &f);
    if (next == v->next) {
        say(v, "The second copy does not fit that checkpoint either, so it cannot name the event.");
        return;
    }
    for (uint64_t i = v->good.index + 1; i <= good.index; i++) {
        struct ingestion_id at;
        const char *change = audited_difference(&v->log, &v->copy, i, &at);
        char id[64];

        if (change == NULL)
            continue;
        if (json_array_size(v->differences) == DIFFERENCES_MAX) {
            say(v, "More records differ, from record %" PRIu64 " on.", i);
            break;
        }
        snprintf(id, sizeof id, "%" PRIu64 "-%" PRIu64 "-%u", at.epoch, at.index, at.slot);
        json_array_append_new(v->differences,
                              json_pack("{s:s, s:s}", "ingestionId", id, "change", change));
        say(v, "The event %s was %s.", id, change);
    }
}

/* Root may have stated a frontier that includes the events of later records, and have removed them
 * there. So after a stated frontier, nothing is known before the first event. */
static uint64_t first_checked(const struct verify *v)
{
    return v->begins.size > 0 && v->log.first_events != 0 ? v->log.first_events
                                                          : v->begins.index + 1;
}

static void tell_good(struct verify *v)
{
    uint64_t both = 0;

    for (size_t i = v->first; i < v->next; i++)
        both = v->kept[i].regions == 2 ? v->kept[i].note.index : both;
    if (v->begins.index > 0)
        say(v,
            "The log lacks its beginning, so nothing up to record %" PRIu64 " is checked. "
            "Checkpoints left out for that: %zu.",
            first_checked(v) - 1, v->first);
    if (v->good.size == v->begins.size)
        return;
    say(v, "The %" PRIu64 " events in the records %" PRIu64 " to %" PRIu64 " are as signed.",
        v->good.size - v->begins.size, first_checked(v), v->good.index);
    if (both != 0)
        say(v, "Both regions have signed up to record %" PRIu64 ".", both);
    else
        say(v, "Only one region has signed them, as far as these keys show.");
}

/* Returns the kind of the finding. */
static const char *tell_bad(struct verify *v, const struct frontier *f, int e)
{
    const struct note *n = &v->kept[v->next].note;
    char time[CLI_TIME_BYTES];

    say(v, "FAILED: the log does not fit the checkpoint of %s at record %" PRIu64 ".",
        cli_time(time, n->time_ns), n->index);
    if (e == -ENOENT)
        say(v, "It ends with record %" PRIu64 ": it was rolled back, or this copy is older.",
            f->index);
    else if (e == -EUCLEAN)
        say(v,
            "In record %" PRIu64
            ", an event is filed under another time, type or symbol than it has.",
            f->index + 1);
    else if (e < 0)
        say(v, "Record %" PRIu64 " is damaged.", f->index + 1);
    else if (f->size != n->size)
        say(v,
            "Events were %s in the records %" PRIu64 " to %" PRIu64 ": the tree has %" PRIu64
            ", and %" PRIu64 " were signed.",
            f->size < n->size ? "removed" : "inserted", v->good.index + 1, n->index, f->size,
            n->size);
    else
        say(v, "Events were altered or reordered in the records %" PRIu64 " to %" PRIu64 ".",
            v->good.index + 1, n->index);
    if (e == 0 && note_signers(n) == 1 && v->log.record.term >> CLUSTER_EPOCH_SHIFT > n->epoch)
        say(v, "That checkpoint has one signature, and a forced failover may have cut it.");
    if (v->copy.name != NULL)
        compare(v);
    else
        say(v, "With --compare and a second copy, this command names the events.");
    return e == -ENOENT        ? "rolled back"
           : e == -EUCLEAN     ? "altered"
           : e < 0             ? "damaged"
           : f->size < n->size ? "removed"
           : f->size > n->size ? "inserted"
                               : "altered";
}

/* All checkpoints fit. Returns false if the log has more, or should have, than they have checked.
 * survey: the result of audited_survey(). */
static bool is_complete(struct verify *v, int survey)
{
    const struct audited *a = &v->log;
    const size_t said = json_array_size(v->sentences);

    if (survey < 0)
        say(v, "FAILED: the log goes on, but record %" PRIu64 " %s.", a->end,
            survey == -ENOENT ? "is missing" : "cannot be read");
    else if (a->first > a->begins)
        say(v,
            "FAILED: the records %" PRIu64 " to %" PRIu64
            " are missing, and the log does not say that retention has removed them.",
            a->begins, a->first - 1);
    if (a->unchecked != 0)
        say(v, "FAILED: the log has events up to record %" PRIu64 " that cannot be checked.",
            a->unchecked);
    return json_array_size(v->sentences) == said;
}

static void on_edited(void *v, const char *sentence) { say(v, "FAILED: %s.", sentence); }

/* The audit trail is not in the tree, so it is compared with the log. */
static const char *check_trail(struct verify *v)
{
    const size_t said = json_array_size(v->sentences);
    const int e =
        bucket_dir_is(v->log.name)
            ? 0
            : trail_check(&(struct trail_check){ v->log.path, TRAIL_ALL, on_edited, .arg = v });

    if (e < 0)
        say(v, "FAILED: the audit trail cannot be compared with the log: %s.", tiers_strerror(e));
    return e < 0 ? "incomplete" : json_array_size(v->sentences) > said ? "altered" : "ok";
}

static int print(struct verify *v, const char *result, bool json)
{
    const int code = strcmp(result, "ok") == 0 ? CLI_OK : CLI_NEGATIVE;
    json_t *suspect = json_null();

    if (!json) {
        for (size_t i = 0; i < json_array_size(v->sentences); i++)
            puts(json_string_value(json_array_get(v->sentences, i)));
        return cli_finish(code);
    }
    if (v->next < v->n)
        suspect = json_pack("{s:I, s:I}", "firstIndex", (json_int_t)v->good.index + 1, "lastIndex",
                            (json_int_t)v->kept[v->next].note.index);
    return cli_print_json(json_pack("{s:s, s:I, s:I, s:I, s:I, s:o, s:O, s:O}", "result", result,
                                    "checkpoints", (json_int_t)(v->next - v->first), "events",
                                    (json_int_t)(v->good.size - v->begins.size), "firstIndex",
                                    (json_int_t)first_checked(v), "lastIndex",
                                    (json_int_t)v->good.index, "suspect", suspect, "differences",
                                    v->differences, "sentences", v->sentences),
                          code);
}

/* Returns the exit code, or -EAGAIN if a prune has overtaken it. */
static int attempt(struct verify *v, bool json)
{
    const bool has_hole = log_dir_tell_holes(v->log.path);
    struct frontier f;
    int e = audited_beginning(&v->log, &v->begins), survey;

    if (e < 0 && audited_follow_prune(&v->log))
        return -EAGAIN;
    if (e < 0)
        return cli_error(CLI_NEGATIVE, "%s begins with record %" PRIu64 ", and %s", v->log.name,
                         v->log.first,
                         e == -ENOENT ? "has no signed checkpoint from which the tree can go on"
                                      : tiers_strerror(e));
    survey = audited_survey(&v->log, &v->begins);
    if (audited_follow_prune(&v->log))
        return -EAGAIN;
    v->first = 0;
    while (v->first < v->n && v->kept[v->first].note.index < v->begins.index)
        v->first++;
    /* A checkpoint follows its record in the log, so retention cannot have removed this one. */
    if (v->first > 0 && v->kept[v->first - 1].note.index + 1 >= v->log.first)
        return cli_error(CLI_NEGATIVE,
                         "%s has record %" PRIu64 ", but not the signed checkpoint that followed "
                         "it: the log was changed, or a failover has cut that checkpoint",
                         v->log.name, v->kept[v->first - 1].note.index);
    v->next = v->first;
    v->good = v->begins;
    e = walk(v, &v->log, &v->good, &v->next, &f);
    if (e < 0 && audited_follow_prune(&v->log))
        return -EAGAIN;
    if (e == -EREMOTEIO && has_hole && tiers_hole_at(f.index + 1) != NULL) {
        tell_good(v);
        say(v,
            "FAILED: the log is incomplete: record %" PRIu64
            " is lost, so nothing from record %" PRIu64 " on is checked.",
            f.index + 1, v->good.index + 1);
        v->n = v->next; /* no checkpoint contradicts the log */
        return print(v, "incomplete", json);
    }
    if (e < 0 && e != -ENOENT && e != -EILSEQ && e != -EBADMSG && e != -EUCLEAN)
        return cli_error(CLI_REFUSED, "%s: record %" PRIu64 ": %s", v->log.name, f.index + 1,
                         tiers_strerror(e));
    tell_good(v);
    if (v->next < v->n)
        return print(v, tell_bad(v, &f, e), json);
    if (v->good.size > v->begins.size) {
        const char *result = is_complete(v, survey) ? check_trail(v) : "incomplete";

        return strcmp(result, "ok") != 0 && audited_follow_prune(&v->log) ? -EAGAIN
                                                                          : print(v, result, json);
    }
    say(v, "FAILED: these checkpoints cover no event that can be checked here.");
    return print(v, "unchecked", json);
}

static int run(struct verify *v, bool json)
{
    for (unsigned i = 0; i < ATTEMPTS_MAX; i++) {
        const int rc = attempt(v, json);

        if (rc != -EAGAIN)
            return rc;
        json_array_clear(v->sentences);
    }
    return cli_error(
        CLI_REFUSED,
        "%s keeps losing its oldest records while they are read: verify a backup of it",
        v->log.name);
}

int audit_verify(const struct audit_options *o)
{
    struct verify *v;
    int rc;

    if (o->keys == 0 || o->checkpoints == 0)
        return cli_usage("verify needs --checkpoint and --key");
    v = cli_alloc(sizeof *v);
    v->log.name = o->common.words.arg[0];
    v->copy.name = o->compare;
    v->sentences = json_array();
    v->differences = json_array();
    rc = load_all(v, o) ?: open_logs(v, o->common.config) ?: run(v, o->common.json);
    audited_close(&v->log);
    audited_close(&v->copy);
    json_decref(v->sentences);
    json_decref(v->differences);
    free(v->kept);
    free(v);
    return rc;
}
