/*
 * log_audit.c - `sluice log audit DIR`: shows from the log of a node what operators have done:
 * their commands with the results, settings, moves of named subscriptions, and what retention has
 * removed. The node may be running.
 */
#include <errno.h>
#include <inttypes.h>
#include <pb_decode.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/text.h"
#include "cli/common/cli.h"
#include "cluster/log/log.h"
#include "cluster/log/tiers.h"
#include "proto/entry.pb.h"
#include "store/gaps/gaps.h"
#include "store/rules/rules.h"

#define TRIES    10u
#define AGAIN_NS 50000000l

struct line {
    uint64_t index, time_ns;
    char actor[80], what[600];
    const char *result; /* empty: it begins here; NULL: there is no result */
    int error;
};

static void print_line(const struct line *l, bool json)
{
    char time[CLI_TIME_BYTES];
    json_t *o;

    if (!json) {
        printf("%s  index %" PRIu64 "  %s: %s%s%s\n", cli_time(time, l->time_ns), l->index,
               l->actor, l->what,
               l->result == NULL      ? ""
               : l->result[0] == '\0' ? ": begins"
                                      : ": ",
               l->result != NULL ? l->result : "");
        return;
    }
    o = json_pack("{s:I, s:I, s:s, s:s}", "index", (json_int_t)l->index, "timeNs",
                  (json_int_t)l->time_ns, "actor", l->actor, "what", l->what);
    if (l->result != NULL && l->result[0] != '\0') {
        json_object_set_new(o, "result", json_string(l->result));
        json_object_set_new(o, "error", json_integer(l->error));
    }
    json_times_add(o);
    (void)json_dumpf(o, stdout, JSON_COMPACT);
    json_decref(o);
    putchar('\n');
}

static bool decode(const struct log_record *r, const void *payload, const pb_msgdesc_t *fields,
                   void *ret)
{
    pb_istream_t in = pb_istream_from_buffer(payload, r->payload_bytes);

    return pb_decode_ex(&in, fields, ret, PB_DECODE_NULLTERMINATED);
}

/* Prints those changes of one entry that operators have asked for. */
struct changes {
    struct line line;
    bool json;
};

static bool print_change(pb_istream_t *s, const pb_field_t *field, void **arg)
{
    sluice_v1_PositionChange c = sluice_v1_PositionChange_init_zero;
    struct changes *all = *arg;
    struct line *l = &all->line;

    (void)field;
    if (!pb_decode(s, sluice_v1_PositionChange_fields, &c))
        return false;
    if (c.actor[0] == '\0')
        return true;
    snprintf(l->actor, sizeof l->actor, "%s", c.actor);
    if (c.kind == sluice_v1_PositionChange_Kind_REMOVE)
        snprintf(l->what, sizeof l->what, "subscription delete %s", c.name);
    else
        snprintf(l->what, sizeof l->what,
                 "subscription seek %s --to %" PRIu64 "-%" PRIu64 "-%" PRIu32, c.name, c.epoch,
                 c.index, c.slot);
    print_line(l, all->json);
    return true;
}

static int print_positions(const struct log_record *r, const void *payload, bool json)
{
    struct changes all = { .line = { .index = r->index, .time_ns = r->time_ns }, .json = json };
    sluice_v1_PositionChanges m = { .changes = { .funcs.decode = print_change, .arg = &all } };
    pb_istream_t in = pb_istream_from_buffer(payload, r->payload_bytes);

    return pb_decode_ex(&in, sluice_v1_PositionChanges_fields, &m, PB_DECODE_NULLTERMINATED)
               ? 0
               : -EBADMSG;
}

/* Prints an operator's change of a rule, or of dead letters. */
static void print_rules(const struct log_record *r, const void *payload, bool json)
{
    struct line l = { .index = r->index, .time_ns = r->time_ns };
    struct wire w = wire_init(payload, r->payload_bytes);
    struct rule_part part;
    unsigned letters = 0;

    while (rule_entry_next(&w, &part) && (part.kind != PART_HEAD || part.head.token == 0)) {
        letters +=
            part.kind == PART_LETTERS ? (unsigned)__builtin_popcountll(part.letters.bits) : 0;
        if (part.kind != PART_CHANGE)
            continue;
        snprintf(l.actor, sizeof l.actor, "%s", part.change.actor);
        snprintf(l.what, sizeof l.what, "%s %s%s%s",
                 part.change.kind >= sluice_v1_RuleChange_Kind_FORMAT_SET ? "format"
                 : part.change.kind >= sluice_v1_RuleChange_Kind_REDRIVE  ? "deadletter"
                                                                          : "rule",
                 rule_change_name(part.change.kind), part.change.name[0] != '\0' ? " " : "",
                 part.change.name);
    }
    if (letters > 0)
        snprintf(l.what + strlen(l.what), sizeof l.what - strlen(l.what), ": %u letters", letters);
    if (l.what[0] != '\0')
        print_line(&l, json);
}

/* Prints a new beginning of the log; a leader that only confirms the time is not an operator. */
static int print_begins(const struct log_record *r, const void *payload, bool json)
{
    struct line l = { .index = r->index, .time_ns = r->time_ns };
    sluice_v1_Begins b;

    if (!decode(r, payload, sluice_v1_Begins_fields, &b))
        return -EBADMSG;
    if (b.index == 0)
        return 0;
    snprintf(l.actor, sizeof l.actor, "%s", b.actor[0] != '\0' ? b.actor : "retention");
    snprintf(l.what, sizeof l.what, "the log begins at index %" PRIu64 ": %s", b.index, b.reason);
    print_line(&l, json);
    return 0;
}

/* Prints the gaps that were opened or accepted. A producer's name is printed as a JSON string. */
static void print_gaps(const struct log_record *r, const void *payload, bool json)
{
    struct line l = { .index = r->index, .time_ns = r->time_ns };
    const struct block_range *range = NULL;
    enum gaps_kind kind = GAPS_RECEIVED;
    const uint32_t n = gaps_ranges_of(r, payload, &kind, &range);
    char name[6 * sizeof range->producer + 2];

    for (uint32_t i = 0; i < n && kind != GAPS_RECEIVED; i++, range++) {
        if (!gaps_range_is_good(range))
            continue;
        name[text_json_put(name, range->producer, strlen(range->producer))] = '\0';
        snprintf(l.actor, sizeof l.actor, "%s",
                 kind == GAPS_OPEN ? "gaps" : ((const struct gaps_head *)payload)->actor);
        if (kind == GAPS_OPEN && range->first == range->last)
            snprintf(l.what, sizeof l.what,
                     "the batch %" PRIu64 " of %s, run %" PRIu32 ", is missing", range->first, name,
                     range->run);
        else if (kind == GAPS_OPEN)
            snprintf(l.what, sizeof l.what,
                     "the batches %" PRIu64 " to %" PRIu64 " of %s, run %" PRIu32 ", are missing",
                     range->first, range->last, name, range->run);
        else if (range->first == range->last)
            snprintf(l.what, sizeof l.what, "gaps accept %s %" PRIu64, name, range->first);
        else
            snprintf(l.what, sizeof l.what, "gaps accept %s",
                     range->producer[0] != '\0' ? name : "--all");
        if (kind == GAPS_ACCEPT && range->run != 0)
            snprintf(l.what + strlen(l.what), 32, " --run %" PRIu32, range->run);
        print_line(&l, json);
    }
}

/* Returns 0 or -EBADMSG. */
static int print_record(const struct log_record *r, const void *payload, bool json)
{
    struct line l = { .index = r->index };
    sluice_v1_Audit a;
    sluice_v1_Setting s;

    if (r->type == LOG_AUDIT) {
        if (!decode(r, payload, sluice_v1_Audit_fields, &a))
            return -EBADMSG;
        l.time_ns = a.time_ns;
        l.error = a.error;
        l.result = a.result;
        snprintf(l.actor, sizeof l.actor, "%s", a.actor);
        snprintf(l.what, sizeof l.what, "%s", a.command);
    } else if (r->type == LOG_SETTING) {
        if (!decode(r, payload, sluice_v1_Setting_fields, &s))
            return -EBADMSG;
        l.time_ns = s.time_ns;
        if (s.by[0] != '\0')
            snprintf(l.actor, sizeof l.actor, "%s", s.by);
        else
            snprintf(l.actor, sizeof l.actor, "user %" PRIu32, s.uid);
        snprintf(l.what, sizeof l.what, "config set %s %s", s.key,
                 s.value[0] != '\0' ? s.value : "(the default)");
    } else if (r->type == LOG_POSITIONS) {
        return print_positions(r, payload, json);
    } else if (r->type == LOG_RULES) {
        print_rules(r, payload, json);
        return 0;
    } else if (r->type == LOG_GAPS) {
        print_gaps(r, payload, json);
        return 0;
    } else {
        return r->type == LOG_BEGINS ? print_begins(r, payload, json) : 0;
    }
    print_line(&l, json);
    return 0;
}

/* A record that a running node is just writing will be there a moment later. */
static int read_record(struct log_reader *reader, uint64_t index, void *buf, struct log_record *r,
                       const void **payload)
{
    const struct timespec pause = { .tv_nsec = AGAIN_NS };
    int e;

    for (unsigned i = 0; i < TRIES; i++) {
        e = log_reader_get(reader, index, buf, LOG_RECORD_BYTES_MAX, r, payload);
        if (e != -EILSEQ)
            break;
        nanosleep(&pause, NULL);
    }
    return e;
}

int log_audit(const char *dir, bool json)
{
    void *buf = aligned_alloc(LOG_ALIGN, LOG_RECORD_BYTES_MAX);
    struct log_reader *reader = NULL;
    struct log_record r;
    const void *payload;
    uint64_t first = 1, index;
    int e = buf != NULL ? log_reader_open(&reader, dir) : -ENOMEM;

    if (e == 0)
        e = log_reader_first(reader, &first);
    index = first;

    while (e == 0 && (e = read_record(reader, index, buf, &r, &payload)) == 0 &&
           (e = print_record(&r, payload, json)) == 0)
        index++;
    if (reader != NULL)
        log_reader_close(reader);
    free(buf);
    if (e == -ENOENT && index > first) /* the end */
        return cli_finish(CLI_OK);
    if (e == -EILSEQ || e == -EBADMSG)
        return cli_error(CLI_NEGATIVE,
                         "%s: record %" PRIu64 " cannot be read: the log ends there, or is damaged "
                         "(sluice log verify)",
                         dir, index);
    return cli_error(CLI_REFUSED, "%s: %s", dir,
                     e == -ENOENT ? "there is no log" : tiers_strerror(e));
}
