/*
 * state_dir.c - finds the newest stored state of a data directory, a backup or a bucket, and
 * follows the withdrawals, prunes, gaps, schemas and settings of queries from there through the
 * records.
 */
#include "cli/files/state_dir.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <inttypes.h>
#include <pb_decode.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/file.h"
#include "base/hex.h"
#include "cli/common/cli.h"
#include "cluster/log/record.h"
#include "cluster/read/sealed.h"
#include "cluster/snapshot/checkpoint.h"
#include "query/engine/parts.h"
#include "query/index/state.h"
#include "schema/schemas.h"
#include "store/gaps/list.h"
#include "store/gaps/gaps.h"
#include "store/rules/rules.h"
#include "store/state/saved.h"

#define RESTORED_NOTE "restored.json"

/* The names sort by index. A node removes checkpoints before it cuts the log below them. */
static struct cluster_checkpoint *read_checkpoint(int dir, uint64_t first, uint64_t last)
{
    struct cluster_checkpoint *k = cli_alloc(sizeof *k);
    uint8_t *bytes = cli_alloc(CHECKPOINT_BYTES_MAX + 1);
    glob_t found = { 0 };
    char pattern[64];
    bool taken = false;

    snprintf(pattern, sizeof pattern, "/proc/self/fd/%d/../checkpoint/checkpoint-*", dir);
    (void)glob(pattern, 0, NULL, &found);
    for (size_t i = found.gl_pathc; i-- > 0 && !taken;) {
        const ssize_t n = file_load(AT_FDCWD, found.gl_pathv[i], bytes, CHECKPOINT_BYTES_MAX + 1);

        taken = n >= 0 && checkpoint_decode(bytes, (size_t)n, k) == 0 &&
                k->message.index >= first && k->message.index <= last;
    }
    globfree(&found);
    free(bytes);
    if (taken)
        return k;
    free(k);
    return NULL;
}

/* The state that is in force at one record. */
struct known {
    uint64_t index;
    struct withdrawn *list;
    char zone[SETTINGS_VALUE_BYTES];
    struct settings_bars bars;
    uint64_t begins;
    struct cluster_gaps *gaps;   /* borrowed; NULL: they are not wanted */
    struct cluster_rules *rules; /* the same; only their schemas are complete */
    struct settings *names;      /* the same; only type.* and envelope.* are kept */
};

/* What the caller needs, which decides whether a note may stand in for the records before it. */
enum need { NEED_WITHDRAWN, NEED_GAPS, NEED_RUNS, NEED_SETTINGS, NEED_SCHEMAS };

static void move_to(struct known *at, uint64_t index, struct withdrawn *list, uint64_t begins)
{
    free(at->list);
    *at = (struct known){ .index = index,
                          .list = list,
                          .begins = begins,
                          .gaps = at->gaps,
                          .rules = at->rules,
                          .names = at->names };
    if (at->names != NULL)
        settings_init(at->names);
    if (at->gaps != NULL)
        cluster_gaps_clear(at->gaps);
    if (at->rules != NULL)
        cluster_rules_clear(at->rules);
}

static void take_query_setting(struct known *at, const sluice_v1_Setting *s)
{
    if (strcmp(s->key, SETTINGS_ZONE_KEY) == 0)
        snprintf(at->zone, sizeof at->zone, "%.*s", (int)sizeof at->zone - 1, s->value);
    (void)settings_bars_take(&at->bars, s->key, s->value);
    if (at->names != NULL && (strncmp(s->key, "type.", strlen("type.")) == 0 ||
                              strncmp(s->key, "envelope.", strlen("envelope.")) == 0))
        (void)settings_apply(at->names, s->key, s->value); /* or it had no effect in the cluster */
}

/* Moves on to the state, if there is one and it is later. Frees it. */
static void take_state(struct known *at, struct cluster_checkpoint *k)
{
    struct withdrawn *list;

    if (k != NULL && k->message.index > at->index && saved_get_withdrawn(k, &list) == 0) {
        move_to(at, k->message.index, list, k->message.begins.index);
        if (at->gaps != NULL)
            gaps_copy(at->gaps, &k->gaps);
        if (at->rules != NULL)
            rules_copy(at->rules, &k->rules);
        for (uint32_t i = 0; i < k->settings; i++)
            take_query_setting(at, &k->setting[i]);
    }
    free(k);
}

/* Does the log's chain have this digest, in hexadecimal digits, at that record? */
static bool has_digest(struct log_reader *reader, uint64_t index, const char *digest)
{
    void *buf = aligned_alloc(LOG_ALIGN, LOG_RECORD_BYTES_MAX);
    char hex[2 * SHA256_BYTES + 1];
    uint8_t found[SHA256_BYTES];
    struct log_record record;
    const void *payload;
    const int e = buf != NULL
                      ? log_reader_get(reader, index, buf, LOG_RECORD_BYTES_MAX, &record, &payload)
                      : -ENOMEM;

    if (e == 0)
        record_digest(buf, found);
    free(buf);
    return e == 0 && digest != NULL && strcmp(hex_put(hex, found, sizeof found), digest) == 0;
}

/* A note of an earlier release lacks members, and so says too little. But such a release had no
 * schemas. */
static bool note_suffices(const json_t *note, enum need need, bool is_at_end)
{
    if (need == NEED_SCHEMAS)
        return !json_is_false(json_object_get(note, "noSchemas"));
    if (need == NEED_WITHDRAWN)
        return json_is_true(json_object_get(note, "noneWithdrawn")) &&
               json_is_integer(json_object_get(note, "begins"));
    return need != NEED_SETTINGS &&
           (json_is_true(json_object_get(note, "noneTracked")) ||
            (need == NEED_GAPS && is_at_end && json_is_true(json_object_get(note, "noneMissing"))));
}

/* A backup that was interrupted after a failover has the note of another history, which the digest
 * shows. */
static void take_note(struct known *at, struct log_reader *reader, int dir, const char *name,
                      uint64_t last, enum need need)
{
    char path[64];
    json_t *note;
    uint64_t index;

    snprintf(path, sizeof path, "/proc/self/fd/%d/../%s", dir, name);
    note = json_load_file(path, 0, NULL);
    index = (uint64_t)json_integer_value(json_object_get(note, "index"));
    if (note_suffices(note, need, index == last) && index > at->index && index <= last &&
        has_digest(reader, index, json_string_value(json_object_get(note, "digest"))))
        move_to(at, index, NULL, (uint64_t)json_integer_value(json_object_get(note, "begins")));
    json_decref(note);
}

/* A pack that comes from a bucket has the state in front of its first record. */
static void take_pack_base(struct known *at, int dir, uint64_t last)
{
    struct sealed_list segments;

    if (sealed_list_read_local(&segments, dir) < 0)
        return;
    for (size_t i = segments.n; i-- > 0 && segments.at[i].first > at->index + 1;) {
        const struct sealed_segment *s = &segments.at[i];
        struct cluster_checkpoint *k;
        size_t bytes;
        void *state;

        if (s->tier != SEALED_PACKED || s->first > last ||
            sealed_section(dir, s, TIERS_BASE_SECTION, &state, &bytes) < 0)
            continue;
        k = cli_alloc(sizeof *k);
        if (checkpoint_decode(state, bytes, k) == 0)
            take_state(at, k);
        else
            free(k);
        free(state);
    }
    sealed_list_fini(&segments);
}

static int take_setting(struct known *at, const struct log_record *r, const void *payload)
{
    pb_istream_t in = pb_istream_from_buffer(payload, r->payload_bytes);
    sluice_v1_Setting change;

    if (!pb_decode_ex(&in, sluice_v1_Setting_fields, &change, PB_DECODE_NULLTERMINATED))
        return -EBADMSG;
    take_query_setting(at, &change);
    return withdrawn_replace(&at->list, &change, r->index) == -ENOMEM ? -ENOMEM : 0;
}

static int take_begins(struct known *at, const struct log_record *r, const void *payload)
{
    pb_istream_t in = pb_istream_from_buffer(payload, r->payload_bytes);
    sluice_v1_Begins begins;

    if (!pb_decode_ex(&in, sluice_v1_Begins_fields, &begins, PB_DECODE_NULLTERMINATED))
        return -EBADMSG;
    at->begins = MAX(at->begins, begins.index);
    return 0;
}

static int take_records(struct known *at, struct log_reader *reader, uint64_t last)
{
    struct log_record record;
    struct block_view view;
    const void *payload;
    int e = 0;

    for (; e == 0 && at->index < last; at->index++) {
        e = log_reader_get(reader, at->index + 1, NULL, LOG_RECORD_BYTES_MAX, &record, &payload);
        if (e == 0 && at->gaps != NULL && record.type == LOG_EVENTS)
            e = block_view(&view, payload, record.payload_bytes);
        if (e == 0 && at->gaps != NULL)
            gaps_apply(at->gaps, NULL, &record, payload);
        if (e == 0 && at->rules != NULL && record.type == LOG_RULES)
            rules_apply(at->rules, &record, payload);
        if (e == 0 && record.type == LOG_BEGINS)
            e = take_begins(at, &record, payload);
        if (e == 0 && record.type == LOG_SETTING)
            e = take_setting(at, &record, payload);
    }
    return e;
}

/* A note skips records, after which only the needed part of the state is known. */
static int follow(struct known *at, const char *log, uint64_t last, enum need need)
{
    const int dir = open(log, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    struct cluster_checkpoint *base = NULL;
    struct log_reader *reader = NULL;
    int e = dir >= 0 ? log_reader_open(&reader, log) : -errno;

    if (e == 0) {
        log_reader_bound(reader, last);
        (void)state_read_base(dir, &base);
        take_state(at, base);
        take_state(at, read_checkpoint(dir, at->index, last));
        take_note(at, reader, dir, "backup.json", last, need);
        take_note(at, reader, dir, RESTORED_NOTE, last, need);
        take_pack_base(at, dir, last);
        e = take_records(at, reader, last);
    }
    log_reader_close(reader);
    if (dir >= 0)
        close(dir);
    return e;
}

int state_dir_last(const char *log, uint64_t *ret)
{
    struct parts *parts;
    int e = parts_open(&parts, log, false);

    if (e == 0) {
        e = parts_find_time(parts, UINT64_MAX, UINT64_MAX, ret);
        parts_close(parts);
    }
    return e;
}

int state_dir_withdrawn(const char *log, uint64_t last, struct withdrawn **list, uint64_t *begins)
{
    struct known at = { 0 };
    const int e = follow(&at, log, last, NEED_WITHDRAWN);

    *list = at.list;
    *begins = at.begins;
    return e;
}

int state_dir_gaps(const char *log, uint64_t last, bool with_runs, struct cluster_gaps *ret)
{
    struct known at = { .gaps = ret };
    int e;

    cluster_gaps_clear(ret);
    e = follow(&at, log, last, with_runs ? NEED_RUNS : NEED_GAPS);
    free(at.list);
    return e;
}

int state_dir_zone(const char *log, uint64_t last, struct cluster_zone *ret)
{
    struct known at = { 0 };
    const int e = follow(&at, log, last, NEED_SETTINGS);

    free(at.list);
    if (e < 0)
        return e;
    settings_zone_take(ret, SETTINGS_ZONE_KEY, at.zone);
    return 0;
}

int state_dir_bars(const char *log, uint64_t last, struct settings_bars *ret)
{
    struct known at = { 0 };
    const int e = follow(&at, log, last, NEED_SETTINGS);

    free(at.list);
    if (e == 0)
        *ret = at.bars;
    return e;
}

bool state_dir_is_backup(const char *log)
{
    char path[PATH_MAX];

    snprintf(path, sizeof path, "%s/../backup.json", log);
    return access(path, F_OK) == 0;
}

int state_dir_names(const char *log, uint64_t last, struct settings *ret)
{
    struct known at = { .names = ret };

    settings_init(ret);
    const int e = follow(&at, log, last, NEED_SETTINGS);

    free(at.list);
    return e;
}

/* The caller frees the rules in every case. */
static int read_schemas(const char *log, uint64_t last, struct cluster_rules **ret)
{
    struct known at = { .rules = *ret = cli_alloc(sizeof **ret) };
    const int e = follow(&at, log, last, NEED_SCHEMAS);

    free(at.list);
    return e;
}

int state_dir_publish_schemas(const char *log, uint64_t last)
{
    struct cluster_rules *rules;
    const int e = read_schemas(log, last, &rules);
    const int published = schemas_publish(rules->schemas, rules->schemas_bytes);

    free(rules);
    return e ?: published;
}

struct state_note state_dir_make_note(const char *log, uint64_t last)
{
    struct cluster_rules *rules;
    struct cluster_gaps *g = cli_alloc(sizeof *g);
    struct state_note note = { 0 };
    struct withdrawn *list;

    note.none_withdrawn =
        state_dir_withdrawn(log, last, &list, &note.begins) == 0 && withdrawn_count(list) == 0;
    if (state_dir_gaps(log, last, true, g) == 0) {
        note.none_missing = gaps_count(g, &(struct gaps_question){ .from_ns = 0 }) == 0;
        note.none_tracked = note.none_missing && g->counts.runs == 0 && g->feeds == 0 &&
                            g->spans == 0 && g->loads == 0;
    }
    note.no_schemas = read_schemas(log, last, &rules) == 0 && rules->schemas_bytes == 0;
    free(rules);
    free(list);
    free(g);
    return note;
}

void state_dir_put_note(json_t *to, const struct state_note *note)
{
    json_object_set_new(to, "noneWithdrawn", json_boolean(note->none_withdrawn));
    json_object_set_new(to, "noneTracked", json_boolean(note->none_tracked));
    json_object_set_new(to, "noneMissing", json_boolean(note->none_missing));
    json_object_set_new(to, "noSchemas", json_boolean(note->no_schemas));
    json_object_set_new(to, "begins", json_integer((json_int_t)note->begins));
}

void state_dir_note_restored(int data_dir, uint64_t last, const uint8_t digest[SHA256_BYTES],
                             const struct state_note *note)
{
    char hex[2 * SHA256_BYTES + 1], text[256];
    json_t *o = json_pack("{s:I, s:s}", "index", (json_int_t)last, "digest",
                          hex_put(hex, digest, SHA256_BYTES));
    size_t bytes;

    state_dir_put_note(o, note);
    bytes = json_dumpb(o, text, sizeof text, 0);
    json_decref(o);
    assert(bytes <= sizeof text);
    (void)file_replace(data_dir, RESTORED_NOTE ".tmp", RESTORED_NOTE, text, bytes, false);
}
