/*
 * lines.c - makes the trail's lines from records of the log, and removes the second of two that
 * tell of one request.
 */
#include "audit/trail/lines.h"

#include <inttypes.h>
#include <stdlib.h>

#include "audit/trail/entries.h"
#include "base/text.h"
#include "cluster/disk/tiers.h"

#define LOSS_WORDS "the log's entries "

struct printer {
    FILE *out;
    const struct log_record *record;
    unsigned number;
};

const char *lines_text(const json_t *entry, const char *name)
{
    return json_string_value(json_object_get(entry, name)) ?: "";
}

static uint64_t number_of(const json_t *entry, const char *name)
{
    return (uint64_t)json_integer_value(json_object_get(entry, name));
}

bool lines_id(const json_t *entry, struct trail_id *ret)
{
    const char *at = text_number(lines_text(entry, "id"), &ret->epoch);

    return at != NULL && *at == '-' && (at = text_number(at + 1, &ret->index)) != NULL &&
           *at == '-' && (at = text_number(at + 1, &ret->number)) != NULL && *at == '\0';
}

/* Takes the members. */
static void print(struct printer *p, json_t *members)
{
    json_t *line =
        json_pack("{s:o}", "id",
                  json_sprintf("%" PRIu64 "-%" PRIu64 "-%u", p->record->term >> CLUSTER_EPOCH_SHIFT,
                               p->record->index, p->number++));

    if (json_object_update_missing(line, members) == 0) {
        if (json_object_get(line, "key") == NULL)
            json_object_set(line, "key", json_object_get(line, "id"));
        (void)json_dumpf(line, p->out, JSON_COMPACT);
        fputc('\n', p->out);
    }
    json_decref(line);
    json_decref(members);
}

static json_t *members_of(const struct printer *p, const char *actor, unsigned node,
                          const char *action, const char *detail, const char *result,
                          const char *message)
{
    char time[TEXT_TIME_BYTES_MAX];

    text_time_put(time, p->record->time_ns);
    return json_pack("{s:s, s:s, s:s, s:I, s:s, s:s, s:s, s:s, s:i, s:i}", "time", time, "actor",
                     actor, "from", "", "node", (json_int_t)node, "action", action, "detail",
                     detail, "result", result, "message", message, "count", 1, "entry",
                     (int)p->record->type);
}

/* Entries name a local user as "user 0" or "uid 0 on node 1". Returns the node, or 0. */
static unsigned shorten_actor(char *actor)
{
    char *on = strstr(actor, " on node ");
    uint64_t node = 0;

    if (strncmp(actor, "user ", 5) == 0 && text_number(actor + 5, &node) != NULL) {
        snprintf(actor, strlen(actor), "uid %" PRIu64, node);
        return 0;
    }
    if (on == NULL || strncmp(actor, "uid ", 4) != 0 || text_number(on + 9, &node) == NULL)
        return 0;
    *on = '\0';
    return (unsigned)node;
}

static void print_entry(void *arg, const struct audit_entry *given)
{
    struct printer *p = arg;
    struct audit_entry e = *given;
    const char *action = e.what, *detail = e.what, *result = "ok";
    const unsigned node = shorten_actor(e.actor);
    char message[256], *end;

    if (p->record->type == LOG_GAPS && strncmp(e.what, "gaps ", 5) != 0)
        return;
    snprintf(message, sizeof message, "%s", e.result ?: "");
    utf8_make_plain(message);
    utf8_make_plain(e.actor);
    utf8_make_plain(e.what);
    if (p->record->type == LOG_AUDIT) {
        action = "cluster change";
        result = message[0] == '\0' ? "started" : e.error != 0 ? "failed" : "ok";
    } else if (p->record->type == LOG_BEGINS) {
        action = "log prune";
    } else { /* two words */
        end = e.what + strcspn(e.what, " ");
        end += *end != '\0' ? 1 + strcspn(end + 1, " :") : 0;
        detail = end + strspn(end, " :");
        *end = '\0';
    }
    print(p, members_of(p, e.actor, node, action, detail, result, message));
}

bool lines_are_in(const struct log_record *r, const void *payload)
{
    const size_t head = strlen(TRAIL_HEAD);

    return r->type == LOG_TRAIL && r->payload_bytes > head &&
           memcmp(payload, TRAIL_HEAD, head) == 0 &&
           memchr((const char *)payload + head, '\n', r->payload_bytes - head) != NULL;
}

void lines_print(FILE *out, const struct log_record *r, const void *payload)
{
    struct printer p = { out, r, 1 };
    const struct audit_sink to = { print_entry, &p };
    const char *at = payload, *end = at + r->payload_bytes, *next;

    if (r->type != LOG_TRAIL) {
        (void)audit_entries(r, payload, &to);
        return;
    }
    if (!lines_are_in(r, payload))
        return;
    for (at += strlen(TRAIL_HEAD); (next = memchr(at, '\n', (size_t)(end - at))) != NULL;
         at = next + 1)
        print(&p, json_loadb(at, (size_t)(next - at), 0, NULL));
}

void lines_print_loss(FILE *out, const struct log_record *r, uint64_t first)
{
    struct printer p = { out, r, 0 };
    char message[160];

    snprintf(message, sizeof message,
             LOSS_WORDS "%" PRIu64 " to %" PRIu64 " were removed before this node had read them",
             first, r->index - 1);
    print(&p, members_of(&p, "", 0, TRAIL_LOSS, "", "failed", message));
}

void lines_print_edit(FILE *out, const struct log_record *r)
{
    struct printer p = { out, r, 0 };

    print(&p, members_of(&p, "", 0, TRAIL_LOSS, "", "failed",
                         "this node's copy of the day was edited, and its log does not have these "
                         "entries any more"));
}

size_t lines_bytes_before(const char *text, size_t bytes, uint64_t index, uint64_t number)
{
    const char *end;
    size_t at = 0;

    while (at < bytes && (end = memchr(text + at, '\n', bytes - at)) != NULL) {
        json_t *line = json_loadb(text + at, (size_t)(end - text) - at, 0, NULL);
        struct trail_id id;
        const bool is_later =
            lines_id(line, &id) && (id.index > index || (id.index == index && id.number >= number));

        json_decref(line);
        if (is_later)
            break;
        at = (size_t)(end - text) + 1;
    }
    return at;
}

/* Are all records that this line misses, from `first` on, in packs whose loss was accepted? */
static bool misses_only_holes(const json_t *line, uint64_t first, uint64_t end)
{
    const char *message = lines_text(line, "message");
    uint64_t at;

    if (strncmp(message, LOSS_WORDS, strlen(LOSS_WORDS)) != 0 ||
        text_number(message + strlen(LOSS_WORDS), &at) == NULL)
        return false;
    for (at = at > first ? at : first; at < end && tiers_hole_at(at) != NULL;)
        at = tiers_hole_at(at)->last + 1;
    return at >= end;
}

bool lines_lose_after(const char *text, size_t bytes, uint64_t index, bool with_holes,
                      uint64_t *last)
{
    bool loses = false;

    for (const char *end; bytes > 0 && (end = memchr(text, '\n', bytes)) != NULL; text = end + 1) {
        json_t *line = json_loadb(text, (size_t)(end - text), 0, NULL);
        struct trail_id id;
        const bool has_id = lines_id(line, &id);

        if (has_id && id.index <= index)
            *last = id.index;
        else if (with_holes || !has_id || !misses_only_holes(line, index, id.index))
            loses |= strcmp(lines_text(line, "action"), TRAIL_LOSS) == 0;
        json_decref(line);
        bytes -= (size_t)(end + 1 - text);
    }
    return loses;
}

bool lines_are_whole(const char *text, size_t bytes, uint64_t from, uint64_t before)
{
    bool is_whole = true;

    for (const char *end; is_whole && bytes > 0 && (end = memchr(text, '\n', bytes)) != NULL;
         text = end + 1) {
        json_t *line = json_loadb(text, (size_t)(end - text), 0, NULL);
        struct trail_id id;

        is_whole = lines_id(line, &id) && id.index >= from && id.index < before &&
                   strcmp(lines_text(line, "action"), TRAIL_LOSS) != 0;
        json_decref(line);
        bytes -= (size_t)(end + 1 - text);
    }
    return is_whole && bytes == 0;
}

void lines_carry_over(FILE *out, const char *text, size_t bytes, uint64_t epoch)
{
    for (const char *end; (end = memchr(text, '\n', bytes)) != NULL; text = end + 1) {
        json_t *line = json_loadb(text, (size_t)(end - text), 0, NULL);
        const char *at = strchr(lines_text(line, "key"), '@');
        uint64_t answered;

        if (at != NULL && text_number(at + 1, &answered) != NULL && answered < epoch &&
            strcmp(lines_text(line, "result"), "ok") == 0) {
            json_object_del(line, "covers");
            json_object_del(line, "since");
            json_object_set_new(line, "message",
                                json_string("a failover may have cut this change"));
            (void)json_dumpf(line, out, JSON_COMPACT);
        } else {
            (void)fwrite(text, 1, (size_t)(end - text), out);
        }
        fputc('\n', out);
        json_decref(line);
        bytes -= (size_t)(end + 1 - text);
    }
}

const json_t *lines_loss(const json_t *entries)
{
    for (size_t i = json_array_size(entries); i-- > 0;) {
        if (strcmp(lines_text(json_array_get(entries, i), "action"), TRAIL_LOSS) == 0)
            return json_array_get(entries, i);
    }
    return NULL;
}

/* covering: the later entries with `covers`, the nearest last. */
static bool is_covered(const json_t *entry, const json_t *covering)
{
    struct trail_id id = { 0 };

    (void)lines_id(entry, &id);
    for (size_t i = json_array_size(covering); i-- > 0;) {
        const json_t *by = json_array_get(covering, i);

        /* The log keeps 63 bytes of a name. */
        if (number_of(by, "covers") == number_of(entry, "entry") &&
            number_of(by, "since") < id.index &&
            strncmp(lines_text(by, "actor"), lines_text(entry, "actor"), 63) == 0)
            return true;
    }
    return false;
}

static int remove_covered(json_t *all)
{
    json_t *covering = json_array(), *entry;
    size_t i;
    int e = 0;

    for (i = json_array_size(all); e == 0 && i-- > 0;) {
        entry = json_array_get(all, i);
        if (number_of(entry, "covers") != 0)
            e = json_array_append(covering, entry);
        else if (number_of(entry, "entry") != 0 && is_covered(entry, covering))
            e = json_array_remove(all, i);
    }
    json_decref(covering);
    for (i = 0; (entry = json_array_get(all, i)) != NULL; i++) {
        json_object_del(entry, "key");
        json_object_del(entry, "covers");
        json_object_del(entry, "since");
        json_object_del(entry, "entry");
    }
    return e;
}

json_t *lines_settle(const char *text, size_t bytes, size_t *ret_damaged)
{
    json_t *all = json_array(), *keys = json_object();
    const char *next;
    int e = 0;

    *ret_damaged = 0;
    for (size_t at = 0; e == 0 && at < bytes && (next = memchr(text + at, '\n', bytes - at));
         at = (size_t)(next - text) + 1) {
        json_t *entry = json_loadb(text + at, (size_t)(next - text) - at, 0, NULL);
        const char *key = lines_text(entry, "key");
        struct trail_id id;

        if (!lines_id(entry, &id))
            ++*ret_damaged;
        else if (key[0] == '\0' || json_object_get(keys, key) == NULL)
            e = json_object_set_new(keys, key, json_true()) ?: json_array_append(all, entry);
        json_decref(entry);
    }
    json_decref(keys);
    if (e == 0 && remove_covered(all) == 0)
        return all;
    json_decref(all);
    return NULL;
}

void lines_warn(char *all, size_t room, const char *text)
{
    static const char more[] = "and more warnings: list fewer days";
    const size_t n = strlen(all);

    if (strstr(all, text) != NULL || strstr(all, more) != NULL)
        return;
    snprintf(all + n, room - n, "%s%s", n > 0 ? "; " : "",
             n == 0 || n + strlen(text) + sizeof more + 4 <= room ? text : more);
}
