/*
 * files.c - appends to the days' files, cuts them, keeps their digests, and replaces edited ones.
 */
#include "audit/trail/files.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/audit/notes.h"
#include "base/file.h"
#include "base/report.h"
#include "base/text_fault.h"

static void doubt(struct trail_files *f, uint64_t day)
{
    f->is_changed |= day < f->doubt && digests_find(&f->digests, day) != NULL;
    f->doubt = MIN(f->doubt, day);
    f->doubts++;
}

static int open_day(const struct trail_files *f, uint64_t day)
{
    char name[DAYS_NAME_BYTES];
    int fd;

    days_name(day, name);
    fd = openat(f->days.dir, name, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    return fd >= 0 ? fd : -errno;
}

/* --- looking ---------------------------------------------------------------------------------- */

static void look_at_size(struct trail_files *f, uint64_t day)
{
    const struct day_digest *digest = digests_find(&f->digests, day);
    char name[DAYS_NAME_BYTES];
    struct stat st;

    days_name(day, name);
    if ((fstatat(f->days.dir, name, &st, 0) == 0 ? (uint64_t)st.st_size : 0) !=
        (digest != NULL ? digest->bytes : 0))
        doubt(f, day);
}

void trail_files_look(struct trail_files *f)
{
    pthread_mutex_lock(&f->lock);
    for (size_t i = 0; i < f->digests.n; i++)
        look_at_size(f, f->digests.at[i].day);
    pthread_mutex_unlock(&f->lock);
}

int trail_files_read(struct days *d, uint64_t day, struct buffer *to)
{
    struct trail_files *f = d->arg;
    const struct day_digest *digest;
    char name[DAYS_NAME_BYTES];
    int e;

    days_name(day, name);
    pthread_mutex_lock(&f->lock);
    digest = digests_find(&f->digests, day);
    e = days_read_local(d, day, to);
    if (e == 0 && digest != NULL && !digests_fit(digest, to)) {
        e = text_fail(d->call.why, sizeof d->call.why, -EILSEQ,
                      DAYS_FOLDER "/%s was edited, and this node has not yet made it anew from the "
                                  "log: try again later, or ask another node",
                      name);
        f->is_changed = true;
    }
    if (e == -EILSEQ || (e == 0 && to->bytes != (digest != NULL ? digest->bytes : 0)))
        doubt(f, day);
    pthread_mutex_unlock(&f->lock);
    return e;
}

int trail_files_read_sure(struct days *d, uint64_t day, struct buffer *to)
{
    const int e = trail_files_read(d, day, to);

    return e == 0 && ((struct trail_files *)d->arg)->doubt <= day ? -EAGAIN : e;
}

void trail_files_init(struct trail_files *f, int dir)
{
    struct days_set *set = calloc(1, sizeof *set);

    f->days = (struct days){ .dir = dir, .arg = f };
    pthread_mutex_init(&f->lock, NULL);
    f->doubt =
        digests_load(&f->digests, dir) || days_position_read(dir).index == 0 ? TRAIL_NO_DOUBT : 0;
    if (set != NULL)
        (void)days_list_local(&f->days, set);
    for (uint64_t day = 0; set != NULL && day < DAYS_MAX; day++) {
        struct buffer text = { 0 };

        if (set->has[day])
            (void)trail_files_read(&f->days, day, &text);
        free(text.data);
    }
    free(set);
    trail_files_look(f);
}

void trail_files_fini(struct trail_files *f)
{
    if (f->days.dir >= 0)
        close(f->days.dir);
    pthread_mutex_destroy(&f->lock);
    free(f->digests.at);
}

/* --- changing --------------------------------------------------------------------------------- */

int trail_files_append(struct trail_files *f, uint64_t day, const char *text, size_t bytes)
{
    const int fd = open_day(f, day);
    struct day_digest *digest;
    struct stat st;
    int e;

    if (fd < 0)
        return fd;
    pthread_mutex_lock(&f->lock);
    look_at_size(f, day);
    e = fstat(fd, &st) < 0 ? -errno : file_write(fd, text, bytes, (uint64_t)st.st_size);
    e = e ?: file_sync(fd) ?: st.st_size == 0 ? file_sync_dir(f->days.dir) : 0;
    if (e == 0 && day < f->doubt) {
        digest = digests_find(&f->digests, day) ?: digests_reset(&f->digests, day);
        if (digest != NULL)
            digests_extend(digest, text, bytes);
    }
    pthread_mutex_unlock(&f->lock);
    close(fd);
    return e;
}

/* With the lock. */
static int save(struct trail_files *f, uint64_t index, bool durably)
{
    for (size_t i = 0; i < f->digests.n; i++) {
        struct day_digest *d = &f->digests.at[i];

        d->index = d->day < f->doubt ? index : MIN(d->index, index);
    }
    /* Without the file, the next start doubts all days again, also those that have no file. */
    return f->doubt == 0 && f->digests.n == 0 ? 0 : digests_save(&f->digests, f->days.dir, durably);
}

int trail_files_save(struct trail_files *f, uint64_t index)
{
    int e;

    pthread_mutex_lock(&f->lock);
    e = save(f, index, false);
    pthread_mutex_unlock(&f->lock);
    return e;
}

/* The digest goes first, because after a crash it must not cover more than the file has. No empty
 * file stays: the copy may go on at a later day, and it would stand for a day without entries. */
static int cut_day(struct trail_files *f, uint64_t day, const struct buffer *text, size_t kept,
                   uint64_t index)
{
    struct day_digest *digest = digests_find(&f->digests, day);
    char name[DAYS_NAME_BYTES];
    int fd, e = 0;

    days_name(day, name);
    if (digest != NULL && !digests_fit(digest, text))
        doubt(f, day);
    else if (kept == 0 && day < f->doubt)
        digests_remove(&f->digests, day);
    else if (digest != NULL && kept < digest->bytes)
        digests_extend(digests_reset(&f->digests, day), text->data, kept);
    if (digest != NULL)
        e = save(f, index, true);
    if (e == 0 && kept == 0 && digests_find(&f->digests, day) == NULL)
        return file_remove(f->days.dir, name) ?: file_sync_dir(f->days.dir);
    if (e < 0 || (e = fd = open_day(f, day)) < 0)
        return e;
    e = file_truncate(fd, kept) ?: file_sync(fd);
    close(fd);
    return e;
}

static int cut(struct trail_files *f, uint64_t index, bool keeps_empty)
{
    struct days_set *set = calloc(1, sizeof *set);
    struct buffer text = { 0 };
    bool is_done = false;
    int e = set != NULL ? days_list_local(&f->days, set) : -ENOMEM;

    pthread_mutex_lock(&f->lock);
    for (uint64_t left = DAYS_MAX; e == 0 && !is_done && left > 0; left--) {
        const uint64_t day = left - 1;
        const struct day_digest *digest = digests_find(&f->digests, day);
        size_t kept;

        text.bytes = 0;
        if (!set->has[day] || (e = days_read_local(&f->days, day, &text)) < 0)
            continue;
        kept = lines_bytes_before((const char *)text.data, text.bytes, index + 1, 0);
        /* Only a file that nobody has edited proves that the earlier days need no cut. */
        is_done = kept > 0 && day < f->doubt && (digest == NULL || digests_fit(digest, &text));
        if (kept < text.bytes || (text.bytes == 0 && !keeps_empty))
            e = cut_day(f, day, &text, kept, index);
    }
    /* The digests may be ahead of the position, and would deny a loss that is added next. */
    if (e == 0 && f->digests.n > 0)
        e = save(f, index, true);
    pthread_mutex_unlock(&f->lock);
    free(text.data);
    free(set);
    return e;
}

int trail_files_cut(struct trail_files *f, uint64_t index) { return cut(f, index, false); }

int trail_files_clear(struct trail_files *f) { return cut(f, 0, true); }

int trail_files_before_loss(struct trail_files *f, bool with_holes, uint64_t *index)
{
    struct days_set *set = calloc(1, sizeof *set);
    struct buffer text = { 0 };
    bool has_loss = false;
    uint64_t kept = 0;
    int e = set != NULL ? days_list_local(&f->days, set) : -ENOMEM;

    for (uint64_t left = DAYS_MAX; e == 0 && kept == 0 && left > 0; left--) {
        text.bytes = 0;
        if (set->has[left - 1] && (e = days_read_local(&f->days, left - 1, &text)) == 0)
            has_loss |=
                lines_lose_after((const char *)text.data, text.bytes, *index, with_holes, &kept);
    }
    if (e == 0 && has_loss)
        *index = kept;
    free(text.data);
    free(set);
    return e ?: has_loss;
}

void trail_files_remove(struct trail_files *f, uint64_t day)
{
    char name[DAYS_NAME_BYTES];

    days_name(day, name);
    pthread_mutex_lock(&f->lock);
    if (file_remove(f->days.dir, name) == 0 && digests_find(&f->digests, day) != NULL) {
        digests_remove(&f->digests, day);
        (void)digests_save(&f->digests, f->days.dir, false);
    }
    pthread_mutex_unlock(&f->lock);
}

/* --- comparing with the log ------------------------------------------------------------------- */

static int replace(struct trail_files *f, uint64_t day, const struct buffer *file,
                   const struct buffer *right)
{
    struct audit_note n = { .action = "trail edited",
                            .result = "failed",
                            .message = "the node's copy differed from the log, and is made anew" };
    char name[DAYS_NAME_BYTES], evidence[DAYS_NAME_BYTES + 8];
    int e = 0;

    days_name(day, name);
    snprintf(evidence, sizeof evidence, "%s.edited", name);
    if (file->bytes > 0)
        e = file_replace(f->days.dir, "day.new", evidence, file->data, file->bytes, false);
    e = e ?: file_replace(f->days.dir, "day.new", name, right->data, right->bytes, true);
    if (e < 0)
        return e;
    report_error("audit_edited",
                 DAYS_FOLDER "/%s was edited or removed, and is made anew from the log: see "
                             "docs/operate/audit.md",
                 name);
    AUDIT_SET(n.detail, DAYS_FOLDER "/%s", name);
    audit_note(AUDIT_CHANGE, &n);
    return 0;
}

static int settle_day(struct trail_files *f, const struct trail_pass *p, uint64_t day, bool is_kept)
{
    struct buffer file = { 0 }, right = { 0 };
    struct day_digest *digest = digests_find(&f->digests, day);
    int e = days_read_local(&f->days, day, &file);

    if (e == -ENOENT && !is_kept) {
        digests_remove(&f->digests, day);
        return 0;
    }
    e = (e == -ENOENT ? 0 : e) ?: trail_pass_day(p, day, &file, digest, &right);
    if (e == 0 && (file.bytes != right.bytes ||
                   (file.bytes > 0 && memcmp(file.data, right.data, file.bytes) != 0)))
        e = replace(f, day, &file, &right);
    if (e == 0 && (digest = digests_reset(&f->digests, day)) == NULL)
        e = -ENOMEM;
    if (e == 0)
        digests_extend(digest, right.data, right.bytes);
    free(file.data);
    free(right.data);
    return e;
}

int trail_files_settle(struct trail_files *f, const struct trail_pass *p, uint64_t day,
                       uint64_t kept_day)
{
    struct days_set *set = calloc(1, sizeof *set);
    int e = set != NULL ? days_list_local(&f->days, set) : -ENOMEM;

    pthread_mutex_lock(&f->lock);
    if (e == 0 && f->doubt == day) {
        trail_pass_days(p, &f->digests, set);
        for (; e == 0 && day < DAYS_MAX; day++)
            e = set->has[day] ? settle_day(f, p, day, day >= kept_day) : 0;
        if (e == 0) {
            f->doubt = TRAIL_NO_DOUBT;
            f->is_changed = false;
            e = save(f, p->last, true);
        }
    }
    pthread_mutex_unlock(&f->lock);
    free(set);
    return e;
}
