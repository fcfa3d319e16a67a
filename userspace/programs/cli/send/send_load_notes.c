/*
 * send_load_notes.c - remembers in which records each file was stored, and with which options.
 *
 * A file's note is $XDG_STATE_HOME/sluice/loads/XX/HASH. The hash covers the cluster's id, and
 * the file's name, size, beginning and end, so a second download has the same note. The name counts
 * because it may give the symbol or the day.
 *
 * The lines have the members of struct load_range, with the source in hexadecimal:
 *
 *   1 RUN PART MEANING GENERATION IS_OPEN EPOCH FIRST EPOCH LAST EVENTS SOURCE.
 *
 * Lines are only appended, so runs at the same time need no lock. A later line replaces one with
 * the same run, part and source. The full stop shows that a line is whole.
 *
 * Each line is also appended to the note of the file's path, followed by the file's size and the
 * name of its own note. That identifies the earlier loads of a file that has grown or was edited.
 *
 * Errors:  a note that cannot be read or written is like that of another machine: it is not known.
 */
#include "cli/send/send_load.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/private_file.h"
#include "base/text.h"

#define NOTE_VERSION   1u
#define NOTE_AGE_S_MAX (400 * 86400)
#define SAMPLE_BYTES   65536u
#define NAME_BYTES     pb_membersize(struct load_file, note)
#define PATH_BYTES     (PATH_MAX + 64)

struct load_range *send_load_range_add(struct send_load *l, const struct load_range *range)
{
    if (!ALLOC_GROW(l->range, l->range_room, l->ranges + 1))
        return NULL;
    l->range[l->ranges] = *range;
    return &l->range[l->ranges++];
}

static void name_hash(char ret[NAME_BYTES], const void *data, size_t bytes, uint64_t seed)
{
    const XXH128_hash_t hash = XXH3_128bits_withSeed(data, bytes, seed);

    ret[text_hex_put(ret, (const uint8_t *)&hash, sizeof hash)] = '\0';
}

/* Makes the name of the note for the file's first `size` bytes, unless they cannot be read. */
static void name_make(char ret[NAME_BYTES], const char *path, uint64_t size, uint64_t seed)
{
    static uint8_t sample[2 * SAMPLE_BYTES];
    const size_t bytes = size < SAMPLE_BYTES ? size : SAMPLE_BYTES;
    const int fd = open(path, O_RDONLY | O_CLOEXEC);

    if (fd < 0)
        return;
    seed = XXH3_64bits_withSeed(basename(path), strlen(basename(path)), seed);
    if ((file_read(fd, sample, bytes, 0) ?: file_read(fd, sample + bytes, bytes, size - bytes)) ==
        0)
        name_hash(ret, sample, 2 * bytes, seed + size);
    close(fd);
}

/* Leaves the names empty for a pipe, which must not be opened twice. */
static void names_make(struct load_file *file, const char *path, uint64_t seed)
{
    char absolute[PATH_MAX];
    struct stat st;

    if (strcmp(path, "-") == 0 || stat(path, &st) < 0 || !S_ISREG(st.st_mode))
        return;
    file->bytes = (uint64_t)st.st_size;
    name_make(file->note, path, file->bytes, seed);
    if (realpath(path, absolute) != NULL)
        name_hash(file->path_note, absolute, strlen(absolute), ~seed);
}

static char *path_of(char ret[PATH_BYTES], const struct send_load *l, const char *note)
{
    snprintf(ret, PATH_BYTES, "%s/%.2s/%.40s", l->folder, note, note);
    return ret;
}

static bool line_parse(const char *at, struct load_range *r)
{
    uint64_t version = 0, is_open = 0;
    uint64_t *const numbers[] = { &version,       &r->run,        &r->part,        &r->meaning,
                                  &r->generation, &is_open,       &r->first.epoch, &r->first.index,
                                  &r->last.epoch, &r->last.index, &r->events };

    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++, at++) {
        at = text_number(at, numbers[i]);
        if (at == NULL || *at != ' ')
            return false;
    }
    const size_t digits = strcspn(at, ".");
    const ssize_t bytes = text_hex(at, digits, (uint8_t *)r->source, sizeof r->source - 1);

    r->is_open = is_open != 0;
    return version == NOTE_VERSION && at[digits] == '.' && bytes > 0 &&
           r->generation <= SEND_GENERATION_MAX;
}

/* Adds a range, or replaces its earlier state among the ranges from `begin` on. */
static void range_take(struct send_load *l, size_t begin, const struct load_range *r)
{
    size_t same = begin;

    while (same < l->ranges && (l->range[same].run != r->run || l->range[same].part != r->part ||
                                strcmp(l->range[same].source, r->source) != 0))
        same++;
    if (same < l->ranges)
        l->range[same] = *r;
    else
        (void)send_load_range_add(l, r);
}

void send_load_note_parse(struct send_load *l, unsigned file, FILE *in)
{
    const size_t begin = l->ranges;
    char line[512];

    while (fgets(line, sizeof line, in) != NULL) {
        struct load_range r = { .file = file };

        if (line_parse(line, &r))
            range_take(l, begin, &r);
    }
}

static FILE *note_open(const struct send_load *l, const char *note)
{
    char path[PATH_BYTES];

    return note[0] != '\0' ? fopen(path_of(path, l, note), "re") : NULL;
}

/* Is a valid line of a path's note about a shorter file, with which this file begins? */
static bool has_grown_from(const struct send_load *l, unsigned file, const char *line,
                           uint64_t seed)
{
    char name[NAME_BYTES] = "";
    uint64_t size = 0;
    const char *at = text_number(strchr(line, '.') + 1, &size);

    if (at != NULL && *at == ' ' && size < l->file[file].bytes)
        name_make(name, l->options->files[file], size, seed);
    return name[0] != '\0' && strncmp(at + 1, name, strlen(name)) == 0;
}

/* Adds the ranges in which other options have stored the file before it grew. A plain send cannot
 * tell whether such options were harmless, so it considers only those since its own were last
 * used. */
static void shorter_loads_read(struct send_load *l, unsigned file, uint64_t seed)
{
    FILE *in = note_open(l, l->file[file].path_note);
    const size_t begin = l->ranges;
    char line[512];

    if (in == NULL)
        return;
    while (fgets(line, sizeof line, in) != NULL) {
        struct load_range r = { .file = file };

        if (!line_parse(line, &r))
            continue;
        if (r.meaning == l->meaning && !l->options->replaces)
            l->ranges = begin;
        else if (r.meaning != l->meaning && has_grown_from(l, file, line, seed))
            range_take(l, begin, &r);
    }
    fclose(in);
}

int send_load_range_compare(const void *left, const void *right)
{
    const struct load_range *a = left, *b = right;

    if (a->run != b->run)
        return a->run < b->run ? -1 : 1;
    return strcmp(a->source, b->source) ?: (a->part > b->part) - (a->part < b->part);
}

/* Puts the last state of a range first: a range only gains events, and is then closed. */
static int state_compare(const void *left, const void *right)
{
    const struct load_range *a = left, *b = right;

    return send_load_range_compare(a, b)
               ?: a->is_open - b->is_open
               ?: (a->events < b->events) - (a->events > b->events);
}

struct load_range *send_load_path_ranges(const struct send_load *l, size_t *ret_n)
{
    struct load_range *all = NULL;
    size_t n = 0, room = 0;

    for (unsigned i = 0; i < l->options->files_n; i++) {
        FILE *in = note_open(l, l->file[i].path_note);
        char line[512];

        if (in == NULL)
            continue;
        while (fgets(line, sizeof line, in) != NULL) {
            if (!ALLOC_GROW(all, room, n + 1))
                exit(send_error(SEND_SOME_REFUSED, "no memory"));
            all[n] = (struct load_range){ .file = i };
            n += line_parse(line, &all[n]);
        }
        fclose(in);
    }
    if (n > 0)
        qsort(all, n, sizeof *all, state_compare);
    *ret_n = 0;
    for (size_t i = 0; i < n; i++) {
        if (i == 0 || send_load_range_compare(&all[i], &all[*ret_n - 1]) != 0)
            all[(*ret_n)++] = all[i];
    }
    return all;
}

void send_load_notes_read(struct send_load *l, const uint8_t cluster[16])
{
    const struct send_options *o = l->options;
    const char *list = o->list ?: "";
    uint64_t seed = XXH3_64bits(cluster, 16);

    /* Each list of an object, and each feed of a capture, counts as a file of its own. */
    seed = XXH3_64bits_withSeed(list, strlen(list), seed);
    seed = XXH3_64bits_withSeed(o->choice.group, o->choice.n * sizeof *o->choice.group, seed);
    send_state_folder(l->folder, "loads");
    for (unsigned i = 0; l->folder[0] != '\0' && i < o->files_n; i++) {
        names_make(&l->file[i], o->files[i], seed);
        FILE *in = note_open(l, l->file[i].note);

        l->file[i].noted_begin = l->ranges;
        if (in != NULL) {
            send_load_note_parse(l, i, in);
            fclose(in);
        }
        shorter_loads_read(l, i, seed);
        l->file[i].noted_end = l->ranges;
    }
    for (size_t i = 0; i < l->ranges; i++)
        l->has_other_options |=
            l->range[i].meaning != l->meaning || l->range[i].generation != o->generation;
    l->open_begin = l->ranges;
}

static void line_append(struct send_load *l, const char *note, const struct load_range *r,
                        const char *ending)
{
    const uint64_t numbers[] = { NOTE_VERSION,  r->run,        r->part,        r->meaning,
                                 r->generation, r->is_open,    r->first.epoch, r->first.index,
                                 r->last.epoch, r->last.index, r->events };
    char path[PATH_BYTES];

    if (note[0] == '\0')
        return;
    send_state_make(path_of(path, l, note));
    FILE *out = private_fopen(path, "a");

    if (out == NULL)
        return;
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++)
        fprintf(out, "%ju ", (uintmax_t)numbers[i]);
    text_hex_print(out, (const uint8_t *)r->source, strlen(r->source));
    fprintf(out, ".%s\n", ending);
    fclose(out);
    if (!l->has_pruned) { /* only one folder in each run, since there may be years of daily files */
        *strrchr(path, '/') = '\0';
        send_state_remove_old(path, NOTE_AGE_S_MAX);
        l->has_pruned = true;
    }
}

void send_load_range_save(struct send_load *l, struct load_range *r)
{
    const struct load_file *file = &l->file[r->file];
    char ending[24 + NAME_BYTES];

    r->is_unsaved = false;
    line_append(l, file->note, r, "");
    snprintf(ending, sizeof ending, "%ju %s", (uintmax_t)file->bytes, file->note);
    line_append(l, file->path_note, r, ending);
}
