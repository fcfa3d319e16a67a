/*
 * bucket_dir.c - reads a bucket's chain into a temporary directory, and explains its faults.
 */
#include "cli/files/bucket_dir.h"

#include <ftw.h>
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "archive/prefetch.h"
#include "base/clock.h"
#include "base/file.h"
#include "cli/common/cli.h"
#include "cli/common/confirm.h"
#include "cli/common/incomplete.h"
#include "cluster/disk/tiers.h"

#define TRIES_MAX 4u /* while a cluster replaces its recent packs */

static bool has(const char *dir, const char *name)
{
    char path[PATH_MAX];

    return snprintf(path, sizeof path, "%s/%s", dir, name) < PATH_MAX && access(path, F_OK) == 0;
}

bool bucket_dir_is(const char *name)
{
    return strncmp(name, "s3://", 5) == 0 || strncmp(name, "file://", 7) == 0 ||
           (!has(name, "log") && (has(name, CATALOG_OWNER) || has(name, CATALOG_PACKS)));
}

/* --- the temporary directory ------------------------------------------------------------------ */

static int lifeline = -1;
static pid_t cleaner;

static int remove_file(const char *path, const struct stat *st, int kind, struct FTW *at)
{
    (void)remove(path);
    return 0;
}

static void end_cleaner(void)
{
    close(lifeline);
    (void)waitpid(cleaner, NULL, 0);
}

/* A child removes it when the pipe closes, so no signal leaves it there. */
static int make_temporary(char ret[PATH_MAX])
{
    const char *tmp = getenv("TMPDIR");
    int ends[2];
    char byte;

    snprintf(ret, PATH_MAX, "%.4000s/sluice-XXXXXX", tmp != NULL && tmp[0] != '\0' ? tmp : "/tmp");
    if (mkdtemp(ret) == NULL || pipe2(ends, O_CLOEXEC) < 0 || (cleaner = fork()) < 0)
        return cli_error(CLI_REFUSED,
                         "cannot make the temporary directory %s: %s (TMPDIR sets its location)",
                         ret, strerror(errno));
    if (cleaner == 0) {
        (void)setsid();
        (void)dup2(ends[0], STDIN_FILENO);
        file_close_from(STDIN_FILENO + 1);
        while (read(STDIN_FILENO, &byte, 1) < 0 && errno == EINTR) {
        }
        (void)nftw(ret, remove_file, 4, FTW_DEPTH | FTW_PHYS);
        _exit(0);
    }
    close(ends[0]);
    lifeline = ends[1];
    atexit(end_cleaner);
    return CLI_OK;
}

/* --- messages --------------------------------------------------------------------------------- */

void bucket_dir_progress(void *arg, uint64_t done, uint64_t all)
{
    struct bucket_dir *b = arg;
    const bool is_terminal = isatty(STDERR_FILENO);
    const uint64_t now_ns = clock_monotonic_ns();
    char left[TIME_LEFT_TEXT_BYTES];

    if (done >= all || all - done > b->left.newest.remaining) /* a step ends, or another begins */
        b->left = (struct time_left){ 0 };
    if (done < all)
        time_left_note(&b->left, now_ns, all - done);
    if (done >= all && is_terminal)
        fputs("\r\033[K", stderr);
    if (done >= all || now_ns < b->told_ns + (is_terminal ? NS_PER_S / 10 : 10 * NS_PER_S))
        return;
    b->told_ns = now_ns;
    fprintf(stderr, "%s%s: %" PRIu64 " of %" PRIu64 " %s, %s%s", is_terminal ? "\r" : "",
            b->log.work, done, all, b->log.unit, time_left_text(&b->left, left),
            is_terminal ? "\033[K" : "\n");
}

int bucket_dir_refuse(const struct bucket_dir *b, int e)
{
    if (isatty(STDERR_FILENO))
        fputs("\r\033[K", stderr);
    cli_error(CLI_REFUSED, "%s: %s", b->name, b->log.chain.call.why);
    return e == -EILSEQ || e == -EXDEV || e == -ENODATA ? incomplete_note("damaged") : CLI_REFUSED;
}

static int refuse_broken(const struct bucket_dir *b)
{
    const struct pack_chain *c = &b->log.chain;
    char before[96] = "", after[96] = "";

    if (c->n > 0)
        snprintf(before, sizeof before,
                 "; `sluice restore --at %" PRIu64 "` takes the records before it",
                 c->at[c->n - 1].range.last);
    if (c->resumes > 0)
        snprintf(after, sizeof after, "; `sluice restore --since %" PRIu64 "` takes those after it",
                 c->resumes);
    if (c->is_cut)
        cli_error(CLI_NEGATIVE, "%s is incomplete until its cluster uploads again: %s%s", b->name,
                  c->problem, before);
    else
        cli_error(CLI_NEGATIVE, "%s has a gap: %s%s%s", b->name, c->problem, before, after);
    return incomplete_note(c->is_cut ? "abandoned" : "gap");
}

static int refuse_lost(const struct bucket_dir *b)
{
    const uint64_t first = b->log.chain.at[0].range.first;

    cli_error(CLI_NEGATIVE,
              "%s lacks its beginning: no pack has the records %" PRIu64 " to %" PRIu64
              ", and retention has not removed them; `sluice restore --since %" PRIu64
              "` takes those after them",
              b->name, b->log.chain.lost, first - 1, first);
    return incomplete_note("beginning");
}

json_t *bucket_dir_holes(const struct bucket_dir *b, FILE *out)
{
    json_t *holes = json_array();

    for (size_t i = 0; i < b->log.chain.n && (i <= b->log.last || b->point == NULL); i++) {
        const struct pack_range *r = &b->log.chain.at[i].range;
        char amount[CONFIRM_TEXT_BYTES];

        if (!b->log.chain.at[i].object.has[CATALOG_LOST])
            continue;
        fprintf(
            out, "the records %" PRIu64 " to %" PRIu64 " are lost, with %s\n", r->first, r->last,
            confirm_amount(amount, r->events, "event", "taken", r->first_time_ns, r->last_time_ns));
        json_array_append_new(
            holes, json_pack("{s:I, s:I, s:I}", "firstIndex", (json_int_t)r->first, "lastIndex",
                             (json_int_t)r->last, "events", (json_int_t)r->events));
    }
    return holes;
}

/* --- the chain -------------------------------------------------------------------------------- */

static int attempt(struct bucket_dir *b, const char *temporary, unsigned number)
{
    struct disk *d = NULL;
    int e;

    snprintf(b->path, sizeof b->path, "%.4050s/%u", temporary, number);
    e = mkdir(b->path, 0700) < 0 ? -errno : disk_real_open_beside(&d, b->path);
    if (e < 0) {
        snprintf(b->log.chain.call.why, BUCKET_WHY_BYTES, "%.400s: %s", b->path, strerror(-e));
        return e;
    }
    e = bucket_log_write(&b->log, d);
    d->ops->fini(d);
    return e;
}

int bucket_dir_make(struct bucket_dir *b, const struct archive_access *access)
{
    char temporary[PATH_MAX], before[BUCKET_WHY_BYTES] = "";
    struct pack_chain *c = &b->log.chain;
    int e = make_temporary(temporary);

    if (e != CLI_OK)
        return e;
    *c = (struct pack_chain){ access->bucket,
                              access->ring,
                              .progress = bucket_dir_progress,
                              .arg = b,
                              .threads = (unsigned)b->parallel ?: PREFETCH_THREADS_MAX,
                              .visitor = b->visitor,
                              .is_selection =
                                  has(b->name, CATALOG_PACKS) && !has(b->name, "catalog") };
    c->point_index = b->point != NULL ? b->point->index : 0;
    c->point_ns = b->point != NULL ? b->point->ns ?: 1 : 0;
    c->call.has_no_node = true;
    b->told_ns = clock_monotonic_ns();
    for (unsigned i = 0; i < TRIES_MAX; i++) {
        const char *problem;

        e = attempt(b, temporary, i);
        problem = e == -ENOENT ? c->call.why : e > 0 ? c->problem : before;
        if (strcmp(problem, before) == 0)
            break;
        strcpy(before, problem);
    }
    if (e < 0)
        return bucket_dir_refuse(b, e);
    if (c->lost > 0)
        return refuse_lost(b);
    if (e > 0 && !c->is_broken)
        return cli_error(CLI_REFUSED, "%s has no packs%s: is that the cluster's archive.url?",
                         b->name, b->log.since > 0 ? " from that record on" : "");
    if (e > 0)
        return refuse_broken(b);
    if (b->log.for_queries && b->point == NULL && b->log.last + 1 < c->n) {
        cli_error(CLI_NEGATIVE, "%s: the records after %" PRIu64 " are lost", b->name,
                  c->at[b->log.last].range.last);
        incomplete_note("lost");
    }
    if (b->log.for_queries && c->at[0].range.first > 1)
        fprintf(stderr, "%s begins with record %" PRIu64 ": it has no older ones\n", b->name,
                c->at[0].range.first);
    if (c->problem[0] != '\0' && !c->is_broken && b->log.last + 1 == c->n)
        fprintf(stderr, "an upload that no node had verified is left out: %s\n", c->problem);
    return CLI_OK;
}
