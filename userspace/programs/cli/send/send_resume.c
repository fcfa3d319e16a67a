/*
 * send_resume.c - notes how many events of a file are stored, so that a second start goes on there.
 *
 * A note is one line in a file below $XDG_STATE_HOME/sluice/send:
 *
 *   1 DEVICE INODE BYTES MTIME CTIME EVENTS whole|part
 *
 * 1 is its version. Its name is a hash of the cluster's id and epoch, the file's path, the release,
 * and all options that change what a row becomes. So it is not found for another cluster or
 * meaning, nor after a failover, which may have lost events. It does not fit a file that has
 * changed. It counts only events up to the first one that has no receipt or was refused. A note
 * that is lost or late costs only duplicates, so it is not synced.
 */
#include "cli/send/send.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <xxhash.h>

#include "base/file.h"
#include "base/private_file.h"
#include "base/text.h"
#include "client/sluice.h"
#include "import/mapping/mapping_set.h"

#define NOTE_AGE_S_MAX (14 * 86400)

static void state_remove_old(const char *folder, time_t age_s_max)
{
    DIR *dir = opendir(folder);
    struct stat st;

    for (struct dirent *d; dir != NULL && (d = readdir(dir)) != NULL;) {
        if (fstatat(dirfd(dir), d->d_name, &st, AT_SYMLINK_NOFOLLOW) == 0 && S_ISREG(st.st_mode) &&
            time(NULL) - st.st_mtime > age_s_max)
            unlinkat(dirfd(dir), d->d_name, 0);
    }
    if (dir != NULL)
        closedir(dir);
}

static void state_folder(char ret[PATH_MAX], const char *name)
{
    const char *state = getenv("XDG_STATE_HOME"), *home = getenv("HOME");

    ret[0] = '\0';
    if (state != NULL && *state == '/')
        snprintf(ret, PATH_MAX, "%s/sluice/%s", state, name);
    else if (home != NULL && *home == '/')
        snprintf(ret, PATH_MAX, "%s/.local/state/sluice/%s", home, name);
}

void send_resume_init(struct send_resume *s, const struct send_options *o)
{
    if (!o->recognises || o->replaces || o->fill != NULL || o->from_line != 0 || o->count != 0)
        return;
    state_folder(s->folder, "send");
    state_remove_old(s->folder, NOTE_AGE_S_MAX); /* of runs that nobody has finished */
}

static uint64_t text_digest(const char *text, uint64_t before)
{
    return XXH3_64bits_withSeed(text, strlen(text) + 1, before);
}

uint64_t send_meaning_digest(const struct send_events *e, const char *source)
{
    const struct send_options *o = e->options;
    const struct table_options *t = &o->table;
    const char *const texts[] = { source,         o->list,
                                  o->format_name, o->format != NULL ? e->own_text : NULL,
                                  t->type,        t->symbol,
                                  t->date,        t->time_zone,
                                  t->columns,     t->bar_length };
    const int numbers[] = {
        o->from,       o->now,      o->allow_missing_ids, o->text_ids,      o->base64_ids,
        o->numbers,    o->round.on, o->round.decimals,    o->time_unit,     t->has_time_unit,
        t->date_order, t->rest,     t->price_decimals,    t->decimal_comma, t->numbers.mark,
        t->row_ids,    t->separator
    };
    uint64_t digest = XXH3_64bits(numbers, sizeof numbers);

    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        digest = text_digest(texts[i] ?: "", digest);
    for (unsigned i = 0; i < t->maps; i++)
        digest = text_digest(t->map[i].column, digest);
    for (unsigned i = 0; i < t->symbol_parts; i++)
        digest = text_digest(t->symbol_part[i], digest);
    for (unsigned i = 0; i < t->onlys; i++)
        digest = text_digest(t->only[i].values, text_digest(t->only[i].column, digest));
    if (t->bar_time == TABLE_BAR_END)
        digest = text_digest("end", digest);
    if (o->market == SEND_SAID_FUTURES)
        digest = text_digest("futures", digest);
    else if (o->market == SEND_SAID_SPOT)
        digest = text_digest("spot", digest);
    if (t->signed_sizes)
        digest = text_digest("signed", digest);
    return XXH3_64bits_withSeed(o->choice.group, o->choice.n * sizeof *o->choice.group, digest);
}

static bool name_make(struct send_resume *s, const struct send_events *e)
{
    char path[PATH_MAX], *key = NULL;
    uint8_t cluster[16];
    uint64_t epoch;
    size_t bytes;
    FILE *out;

    if (s->folder[0] == '\0' || !e->unpack.is_file || strcmp(e->path, "-") == 0 ||
        realpath(e->path, path) == NULL || send_tcp_cluster_id(e->tcp, cluster) < 0 ||
        (epoch = send_tcp_epoch(e->tcp)) == 0 || (out = open_memstream(&key, &bytes)) == NULL)
        return false;
    fwrite(cluster, sizeof cluster, 1, out);
    fwrite(&epoch, sizeof epoch, 1, out);
    fprintf(out, "%s%c%s%c", path, '\0', basename(e->path), '\0'); /* a link's name may say more */
    fprintf(out, "%s %" PRIu64 " %d %u ", SLUICE_VERSION,
            send_meaning_digest(e, e->options->source), e->options->durability,
            e->options->generation);
    fputc(e->options->row_order, out);
    fwrite(mapping_ready_list, mapping_ready_list_bytes, 1, out);
    if (fclose(out) == 0) {
        const XXH128_hash_t hash = XXH3_128bits(key, bytes);

        s->name[text_hex_put(s->name, (const uint8_t *)&hash, sizeof hash)] = '\0';
    }
    free(key);
    return s->name[0] != '\0';
}

static const char *path_of(char ret[PATH_MAX + 64], const struct send_resume *s, const char *name)
{
    snprintf(ret, PATH_MAX + 64, "%s/%.40s", s->folder, name);
    return ret;
}

void send_resume_load(struct send_resume *s, const struct send_events *e, bool may_be_withdrawn)
{
    const struct stat *st = &e->file_stat;
    char path[PATH_MAX + 64], line[sizeof s->identity + 64], *names;
    const char *rest;
    uint64_t events;

    s->name[0] = '\0';
    s->events = s->saved = 0;
    s->is_whole = false;
    if (!name_make(s, e) || (names = realloc(s->names, s->names_bytes + sizeof s->name)) == NULL)
        return;
    s->names = names;
    memcpy(s->names + s->names_bytes, s->name, sizeof s->name);
    s->names_bytes += sizeof s->name;
    snprintf(s->identity, sizeof s->identity, "1 %ju %ju %jd %jd.%09ld %jd.%09ld ",
             (uintmax_t)st->st_dev, (uintmax_t)st->st_ino, (intmax_t)st->st_size,
             (intmax_t)st->st_mtim.tv_sec, st->st_mtim.tv_nsec, (intmax_t)st->st_ctim.tv_sec,
             st->st_ctim.tv_nsec);
    if (e->options->restart)
        unlink(path_of(path, s, s->name));
    if (!file_read_line(path_of(path, s, s->name), line, sizeof line) ||
        strncmp(line, s->identity, strlen(s->identity)) != 0 ||
        (rest = text_number(line + strlen(s->identity), &events)) == NULL ||
        (strcmp(rest, " whole") != 0 && strcmp(rest, " part") != 0))
        return;
    if (may_be_withdrawn) {
        send_error(0,
                   "%s: is sent from its beginning, since a withdrawal may hide what an earlier "
                   "start has stored",
                   e->path);
        unlink(path);
        return;
    }
    s->events = s->saved = events;
    s->is_whole = strcmp(rest, " whole") == 0;
    s->is_saved = true;
}

static void state_make(char *path)
{
    for (char *slash = path; (slash = strchr(slash + 1, '/')) != NULL; *slash = '/') {
        *slash = '\0';
        mkdir(path, 0700);
    }
}

void send_resume_save(struct send_resume *s, uint64_t events, bool is_whole)
{
    char path[PATH_MAX + 64], temporary[PATH_MAX + 96];
    FILE *out;

    if (s->name[0] == '\0' || events == 0 || (events <= s->saved && !is_whole))
        return;
    snprintf(temporary, sizeof temporary, "%s.%d", path_of(path, s, s->name), (int)getpid());
    if (!s->is_saved)
        state_make(path);
    out = private_fopen(temporary, "w");
    if (out != NULL)
        fprintf(out, "%s%" PRIu64 " %s\n", s->identity, events, is_whole ? "whole" : "part");
    if (out != NULL && fclose(out) == 0 && rename(temporary, path) == 0) {
        s->saved = events;
        s->is_saved = true;
        return;
    }
    fprintf(stderr, "sluice send: warning: %s: %s; a second start may send events again\n",
            s->folder, strerror(errno));
    unlink(temporary);
    s->name[0] = s->folder[0] = '\0';
    s->is_saved = false;
}

void send_resume_fini(struct send_resume *s, bool is_done)
{
    char path[PATH_MAX + 64];

    for (size_t at = 0; is_done && s->is_saved && at < s->names_bytes; at += sizeof s->name)
        unlink(path_of(path, s, s->names + at));
    free(s->names);
    s->names = NULL;
}
