/*
 * operate_settings.c - lists the replicated settings and their history, and changes a setting.
 */
#include <errno.h>
#include <pb_decode.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "base/text_fault.h"
#include "base/utf8.h"
#include "cluster/wire/peer_frame.h"
#include "config/settings/settings_bars.h"
#include "config/settings/settings_spelling.h"
#include "config/settings/settings_zone.h"
#include "daemon/state/operate.h"
#include "schema/schemas.h"

#define HISTORY_CHANGES_MAX 2000u             /* in one response, however large they are */
#define HISTORY_NS_MAX      (500 * NS_PER_MS) /* no other request is answered meanwhile */
static_assert(SETTINGS_ERROR_BYTES <= ADMIN_ERROR_BYTES, "a refused setting's sentence is whole");

struct settings_call {
    struct pipeline *p;
    struct settings settings;
    sluice_v1_Setting history[STORE_HISTORY_MAX];
    size_t n;
};

static void settings_run(void *arg)
{
    struct settings_call *s = arg;
    const sluice_v1_Setting *history = store_history(s->p->store, &s->n);

    s->settings = *store_settings(s->p->store);
    memcpy(s->history, history, s->n * sizeof *history);
}

struct settings_each {
    struct settings_call *call;
    admin_setting_fn each;
    void *arg;
    int result;
};

static void settings_line(void *arg, const struct setting_line *line)
{
    struct settings_each *e = arg;
    sluice_v1_SettingEntry entry = sluice_v1_SettingEntry_init_zero;

    if (e->result != 0)
        return;
    snprintf(entry.key, sizeof entry.key, "%s", line->key);
    snprintf(entry.value, sizeof entry.value, "%s", line->value);
    entry.is_default = strcmp(line->value, line->value_default) == 0;
    if (strcmp(line->key, SETTINGS_ZONE_KEY) == 0)
        pipeline_zone_list(e->call->p, entry.value);
    for (size_t i = e->call->n; i > 0; i--) {
        const sluice_v1_Setting *h = &e->call->history[i - 1];

        if (strcmp(h->key, line->key) == 0) {
            entry.index = h->index;
            entry.uid = h->uid;
            memcpy(entry.by, h->by, sizeof entry.by);
            entry.time_ns = h->time_ns;
            break;
        }
    }
    e->result = e->each(e->arg, &entry);
}

/* Fits the value of a narrow withdrawal into an entry. `sluice withdraw list` shows all of it. */
static void abridge(char ret[SETTINGS_VALUE_BYTES], const char *value)
{
    const size_t room = SETTINGS_VALUE_BYTES - sizeof "...";
    size_t bytes = strlen(value);

    while (bytes > 0 && value[bytes - 1] == ' ')
        bytes--;
    *(char *)mempcpy(ret, value, bytes < room ? bytes : room) = '\0';
    utf8_end_whole(ret);
    if (bytes > room)
        memcpy(ret + strlen(ret), "...", sizeof "...");
}

static int give_change(const sluice_v1_Setting *h, admin_setting_fn each, void *each_arg)
{
    sluice_v1_SettingEntry entry = sluice_v1_SettingEntry_init_zero;

    snprintf(entry.key, sizeof entry.key, "%s", h->key);
    snprintf(entry.value, sizeof entry.value, "%.*s", (int)sizeof entry.value - 1, h->value);
    if (strlen(h->value) >= sizeof entry.value)
        abridge(entry.value, h->value);
    entry.index = h->index;
    entry.uid = h->uid;
    memcpy(entry.by, h->by, sizeof entry.by);
    entry.time_ns = h->time_ns;
    return each(each_arg, &entry);
}

int pipeline_read_setting(struct committed *log, uint64_t index, sluice_v1_Setting *ret)
{
    struct log_record record;
    const void *payload;
    pb_istream_t in;
    int e = committed_get(log, index, &record, &payload);

    if (e < 0)
        return e;
    in = pb_istream_from_buffer(payload, record.payload_bytes);
    if (record.type != LOG_SETTING ||
        !pb_decode_ex(&in, sluice_v1_Setting_fields, ret, PB_DECODE_NULLTERMINATED) ||
        ret->previous >= index)
        return -EILSEQ;
    ret->index = index;
    return 0;
}

/* Reads the changes before those in memory. The log has them, and each names the one before it.
 * They are found from the newest to the oldest, as many as there is time for, and returned in the
 * opposite order. */
static int older_changes(struct pipeline *p, uint64_t newest, admin_setting_fn each, void *each_arg)
{
    const uint64_t until_ns = clock_monotonic_ns() + HISTORY_NS_MAX;
    sluice_v1_Setting *change = NULL;
    size_t n = 0, room = 0;
    int e = 0;

    for (uint64_t at = newest;
         at != 0 && n + STORE_HISTORY_MAX < HISTORY_CHANGES_MAX && clock_monotonic_ns() < until_ns;
         at = change[n++].previous) {
        e = ALLOC_GROW(change, room, n + 1) ? pipeline_read_setting(p->committed, at, &change[n])
                                            : -ENOMEM;
        if (e < 0)
            break;
    }
    while (e == 0 && n > 0)
        e = give_change(&change[--n], each, each_arg);
    free(change);
    return e;
}

static_assert(HISTORY_CHANGES_MAX * (sluice_v1_SettingEntry_size + 8) < ADMIN_RESPONSE_BYTES_MAX,
              "a listing is one response");

static int list_settings(void *arg, bool history, bool older, admin_setting_fn each, void *each_arg)
{
    static thread_local struct settings_call call; /* too large for a stack */
    struct settings_each walk = { &call, each, each_arg, 0 };
    int e;

    call.p = arg;
    e = cluster_call(call.p->cluster, settings_run, &call);
    if (e < 0)
        return e;
    if (!history) {
        settings_list(&call.settings, settings_line, &walk);
        return walk.result;
    }
    if (older && call.n > 0)
        e = older_changes(call.p, call.history[0].previous, each, each_arg);
    for (size_t i = 0; i < call.n && e == 0; i++)
        e = give_change(&call.history[i], each, each_arg);
    return e;
}

int pipeline_list_settings(void *arg, bool history, admin_setting_fn each, void *each_arg)
{
    return list_settings(arg, history, true, each, each_arg);
}

int pipeline_recent_settings(void *arg, bool history, admin_setting_fn each, void *each_arg)
{
    return list_settings(arg, history, false, each, each_arg);
}

/* Nodes of the previous release permanently ignore a setting that they do not know. So all members
 * must be known to support it, even if another node leads. */
static int check_version(struct pipeline *p, const char *key, char sentence[LOG_ERROR_BYTES])
{
    const bool is_new =
        strcmp(key, SETTINGS_CRASHES_KEY) == 0 || strcmp(key, SETTINGS_CALENDAR_KEY) == 0 ||
        strcmp(key, SETTINGS_DATE_KEY) == 0 || strcmp(key, SETTINGS_PREFER_KEY) == 0;
    const int node = is_new ? cluster_lacking(p->cluster, PEER_VERSION_CRASHES) : 0;

    if (node <= 0)
        return node;
    return text_fail(sentence, LOG_ERROR_BYTES, -EOPNOTSUPP,
                     "%s: earlier releases do not know this setting",
                     cluster_lack((uint32_t)node).text);
}

/* A schema is for one number and one name. Changes the settings. */
static int check_schemas(struct settings *s, const sluice_v1_Setting *change,
                         char sentence[LOG_ERROR_BYTES])
{
    if (strncmp(change->key, "type.", 5) != 0 || settings_apply(s, change->key, change->value) < 0)
        return 0;
    for (unsigned type = SETTINGS_CUSTOM_MIN; type < SETTINGS_TYPES; type++) {
        const struct schema *schema = schemas_of_type(type);

        if (schema != NULL && strcmp(s->name[type], schema_name(schema)) != 0)
            return text_fail(sentence, LOG_ERROR_BYTES, -EBUSY,
                             "the type %s has a schema, and so keeps its name and the number %u; "
                             "see `sluice schema delete`",
                             schema_name(schema), type);
    }
    return 0;
}

static int64_t set(struct settings_call *call, sluice_v1_Setting *change,
                   const struct admin_asker *asker, char sentence[LOG_ERROR_BYTES])
{
    const uint64_t epoch = cluster_epoch(call->p->cluster, UINT64_MAX);
    int64_t index = cluster_call(call->p->cluster, settings_run, call);

    static_assert(LOG_ERROR_BYTES >= SETTINGS_ERROR_BYTES, "for both");
    if (withdrawn_is_key(change->key))
        return text_fail(sentence, LOG_ERROR_BYTES, -EINVAL,
                         "only `sluice withdraw` changes the withdrawals");
    if (index == 0) {
        settings_respell(&call->settings, change->key, change->value);
        index = settings_check(&call->settings, change->key, change->value, sentence);
    }
    if (index == 0 && strcmp(change->key, SETTINGS_ZONE_KEY) == 0)
        index = pipeline_zone_check(change->value, sentence);
    if (index == 0)
        index = check_version(call->p, change->key, sentence)
                    ?: check_schemas(&call->settings, change, sentence);
    if (index == 0)
        index = pipeline_commit_setting(call->p, epoch, change, asker, sentence);
    if (index > 0 && strncmp(change->key, "type.", strlen("type.")) == 0)
        return cluster_spread_types(call->p->cluster, sentence) ?: index;
    return index;
}

int pipeline_set(struct pipeline *p, const sluice_v1_SettingSetRequest *r,
                 const struct admin_asker *asker, sluice_v1_SettingEntry *ret,
                 char error[ADMIN_ERROR_BYTES])
{
    struct settings_call *call = malloc(sizeof *call);
    sluice_v1_Setting change = sluice_v1_Setting_init_zero;
    char sentence[LOG_ERROR_BYTES] = "";
    int64_t index;

    if (call == NULL)
        return -ENOMEM;
    call->p = p;
    memcpy(change.key, r->key, sizeof change.key);
    memcpy(change.value, r->value, sizeof r->value);
    index = set(call, &change, asker, sentence);
    free(call);
    if (index < 0) {
        snprintf(error, ADMIN_ERROR_BYTES, "%s",
                 sentence[0] != '\0' ? sentence : strerror((int)-index));
        return (int)index;
    }
    /* The change is in force when this returns, also in the driver. If the driver does not take it,
     * it is committed all the same, and `xdp status` reports that. */
    (void)policy_wait(p);
    *ret = (sluice_v1_SettingEntry){ .index = (uint64_t)index, .uid = asker->uid };
    memcpy(ret->key, r->key, sizeof ret->key);
    memcpy(ret->value, change.value, sizeof ret->value);
    snprintf(ret->by, sizeof ret->by, "%s", asker->name);
    ret->is_default = r->value[0] == '\0';
    return 0;
}
