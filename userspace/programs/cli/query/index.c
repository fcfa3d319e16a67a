/*
 * index.c - `sluice index`: makes the indexes of a log anew, or compares them with it. The node may
 * be running, because it writes the same bytes.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/json/json_make.h"
#include "cli/common/cli.h"
#include "cli/files/log_dir.h"
#include "cli/common/subcommand.h"
#include "query/index/make.h"
#include "query/index/summary.h"

static const char about[] =
    "sluice index SUBCOMMAND [options]\n"
    "\n"
    "Verifies or rebuilds the index files that queries use. A node indexes each\n"
    "sealed segment, and replaces missing and damaged indexes automatically. Use\n"
    "these commands for checks, and for data directories without a node.\n";

static const char examples[] =
    "Examples:\n"
    "  sluice index verify ./sluice-data\n"
    "\n"
    "Exit codes: 0 ok, 1 negative finding, 2 usage, 4 the log cannot be read.\n";

struct index_options {
    struct cli_options common;
    bool missing;
};

#define FLAG_STRUCT struct index_options
static const struct flag flags[] = {
    { "missing", NULL, FLAG_BOOL(missing), "only indexes that are missing or obviously damaged" },
    { "config", "FILE", FLAG_TEXT(common.config, .shared = true),
      "a node's configuration, for its keys and its bucket" },
    { .name = NULL },
};

static const struct command_line command = {
    .name = "index",
    .about = about,
    .flags = { flags, CLI_LOCAL_FLAGS },
    .more = examples,
    .arguments = true,
};

struct index_report {
    json_t *problems; /* with --json */
    uint64_t segments, made, wrong, events, bytes;
    struct index_maker maker;
};

static const char *why(int e, bool rebuild)
{
    if (e == -ENOENT)
        return "there is no index";
    if (e == -EILSEQ)
        return rebuild ? "the segment is damaged (see sluice log verify)"
                       : "the index is damaged, or of another log";
    return tiers_strerror(e);
}

static void take_problem(struct index_report *r, const struct sealed_segment *s, int e,
                         bool rebuild)
{
    char name[SEALED_NAME_BYTES], sentence[SEALED_NAME_BYTES + 200];

    r->wrong++;
    sealed_index_name(s->epoch, s->first, name);
    snprintf(sentence, sizeof sentence, "%s: %s", name, why(e, rebuild));
    if (r->problems != NULL)
        json_array_append_new(r->problems, json_string(sentence));
    else
        printf("problem: %s\n", sentence);
}

static void take_good(struct index_report *r, int dir, const struct sealed_segment *s)
{
    struct index *x;

    if (index_open_valid(&x, dir, s) < 0)
        return;
    r->events += x->header.events;
    r->bytes += x->header.pages * (uint64_t)INDEX_PAGE_BYTES;
    index_close(x);
}

/* A packed segment has a summary in place of an index. It cannot be made again by itself. */
static void check_summary(struct index_report *r, int dir, const struct sealed_segment *s)
{
    struct unpacked *summary;
    struct pack_range range;
    int e = sealed_range(dir, s, &range);

    r->segments++;
    r->events += e == 0 ? range.events : 0;
    if (e == 0)
        e = summary_open(&summary, dir, s, range.after);
    if (e == 0)
        unpacked_put(summary);
    else if (e != -ENODATA)
        take_problem(r, s, e, true);
}

static void work_on(struct index_report *r, int dir, const struct sealed_segment *s,
                    const struct index_options *o, bool rebuild)
{
    struct index *x;
    int e;

    r->segments++;
    if (!rebuild) {
        e = index_verify(dir, s, &r->maker);
    } else {
        e = o->missing ? index_open_valid(&x, dir, s) : -ENOENT;
        if (e == 0) {
            index_close(x);
        } else {
            e = index_save(dir, s, &r->maker);
            r->made += e == 0;
        }
    }
    if (e < 0)
        take_problem(r, s, e, rebuild);
    else
        take_good(r, dir, s);
}

static int print(struct index_report *r, bool rebuild)
{
    int code = r->wrong > 0 ? CLI_NEGATIVE : CLI_OK;
    char size[CLI_BYTES_BYTES];

    if (r->problems != NULL)
        return cli_print_json(JSON_MAKE(FIELDS(r, segments), MEMBER("rebuilt", r->made),
                                        FIELDS(r, events, bytes), MEMBER("problems", r->problems)),
                              code);
    printf("segments    %" PRIu64 "\n", r->segments);
    if (rebuild)
        printf("rebuilt     %" PRIu64 "\n", r->made);
    printf("events      %" PRIu64 "\nsize        %s\nproblems    %" PRIu64 "\n", r->events,
           cli_bytes(size, r->bytes), r->wrong);
    return cli_finish(code);
}

static int run(const char *path, const struct index_options *o, bool rebuild)
{
    struct index_report r = { 0 };
    struct sealed_list list;
    char log[PATH_MAX];
    bool in_data;
    int rc = log_dir_find(path, o->common.config, log, &in_data), dir, e;

    if (rc != CLI_OK)
        return rc;
    dir = open(log, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    e = dir < 0 ? -errno : sealed_list_read(&list, dir);
    if (e == 0 && list.tail.first == 0) {
        sealed_list_fini(&list);
        e = -ENOENT;
    }
    if (e < 0) {
        if (dir >= 0)
            close(dir);
        return cli_error(CLI_REFUSED, "%s: %s", log,
                         e == -ENOENT ? "there is no log" : strerror(-e));
    }
    r.problems = o->common.json ? json_array() : NULL;
    for (size_t i = 0; i < list.n; i++)
        if (list.at[i].tier == SEALED_PLAIN)
            work_on(&r, dir, &list.at[i], o, rebuild);
        else
            check_summary(&r, dir, &list.at[i]);
    index_maker_rest(&r.maker);
    sealed_list_fini(&list);
    close(dir);
    return print(&r, rebuild);
}

static const struct subcommand commands[] = {
    { .name = "verify",
      .usage = "DIR",
      .args = { 1, 1, "one data directory" },
      .summary = "compares each index with the log",
      .about = "Compares each index in the data directory DIR with the events in the log.\n"
               "Changes nothing. The node may be running.\n",
      .examples = "  sluice index verify ./sluice-data\n",
      .exits = "0 ok, 1 an index is missing or damaged, 2 usage, 4 the log is\n"
               "missing or cannot be read" },
    { .name = "rebuild",
      .usage = "DIR",
      .args = { 1, 1, "one data directory" },
      .summary = "rebuilds the indexes from the log",
      .about = "Rebuilds the indexes of the sealed segments in the data directory DIR. The\n"
               "events do not change, and the node may be running. The summaries in packs are\n"
               "only checked.\n",
      .options = "missing",
      .examples = "  sluice index rebuild /mnt/copy-of-node-2 --missing\n",
      .exits = "0 ok, 1 an index could not be built, 2 usage, 4 the log is missing\n"
               "or cannot be read" },
};

int index_main(int argc, char **argv)
{
    struct index_options o = { 0 };
    const struct subcommand *c;
    int rc;

    c = cli_parse_subcommand(&command, SUBCOMMANDS(commands), argc, argv, &o, &o.common, &rc);
    return c != NULL ? run(o.common.words.arg[0], &o, strcmp(c->name, "rebuild") == 0) : rc;
}
