/*
 * settings.c - one table of the settings' families; check and apply are one path.
 */
#include "config/settings/settings_internal.h"

#include <assert.h>
#include <errno.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include "base/protobuf/event_extra.h"
#include "base/text.h"
#include "config/quantity.h"
#include "config/settings/settings_spelling.h"

static const char *const built_in[] = {
    [1] = "trade", [2] = "quote", [3] = "orderbook", [SETTINGS_BAR] = "bar"
};
#define BUILT_IN_N (sizeof built_in / sizeof *built_in)

uint8_t settings_class_default(uint32_t type)
{
    assert(type < SETTINGS_TYPES);
    return type >= 1 && type < BUILT_IN_N ? (uint8_t)(type - 1) : 3;
}

bool settings_read_number(const char *s, uint64_t *ret)
{
    const char *rest = text_number(s, ret);

    return rest != NULL && *rest == '\0' && rest - s <= 19;
}

int settings_read_value(const struct settings_change *c, uint64_t min, uint64_t max, uint64_t *ret)
{
    if (*c->value == '\0' || (settings_read_number(c->value, ret) && *ret >= min && *ret <= max))
        return 0;
    return REFUSE(c->error, "%s must be a number from %ju to %ju, not \"%.40s\"", c->key,
                  (uintmax_t)min, (uintmax_t)max, c->value);
}

static bool is_name(const char *s)
{
    size_t bytes = strlen(s);

    return bytes > 0 && bytes < SETTINGS_NAME_BYTES && *s >= 'a' && *s <= 'z' &&
           strspn(s, "abcdefghijklmnopqrstuvwxyz0123456789_") == bytes;
}

static void name_set(struct settings *s, uint32_t type, const char *name)
{
    assert(type < SETTINGS_TYPES && strlen(name) < SETTINGS_NAME_BYTES);
    memset(s->name[type], 0, SETTINGS_NAME_BYTES);
    memcpy(s->name[type], name, strlen(name));
}

static int named_type(const struct settings *s, const char *name)
{
    if (strcmp(name, EXTRA_BAR_NAME) == 0)
        return SETTINGS_BAR;
    for (uint32_t t = 1; t < SETTINGS_TYPES; t++)
        if (s->known[t] && strcmp(s->name[t], name) == 0)
            return (int)t;
    return -ENOENT;
}

int settings_type(const struct settings *s, const char *name)
{
    uint64_t number;

    if (settings_read_number(name, &number))
        return number < SETTINGS_TYPES && s->known[number] ? (int)number : -ENOENT;
    return *name != '\0' ? named_type(s, name) : -ENOENT;
}

/* --- one function a family ---------------------------------------------------------------------
 */

static int set_type(struct settings *s, const struct settings_family *f,
                    const struct settings_change *c)
{
    const char *name = c->rest;
    const bool is_bar = strcmp(name, built_in[SETTINGS_BAR]) == 0;
    uint64_t number;
    int now;

    if (!is_name(name))
        return REFUSE(c->error,
                      "a type's name must be 1 to %u of a-z, 0-9 and _, beginning with a "
                      "letter, not \"%.40s\"",
                      SETTINGS_NAME_BYTES - 1, name);
    now = named_type(s, name);
    if (now == SETTINGS_BAR) /* it yields its name to a user's type */
        now = -ENOENT;
    if (now > 0 && now < (int)SETTINGS_CUSTOM_MIN)
        return REFUSE(c->error, "%s is built in and keeps its number %d", name, now);
    if (*c->value == '\0') {
        if (now < 0)
            return REFUSE(c->error, "there is no type named %s", name);
        s->known[now] = 0;
        name_set(s, (uint32_t)now, "");
        if (is_bar)
            name_set(s, SETTINGS_BAR, name);
        return 0;
    }
    if (!settings_read_number(c->value, &number) || number < SETTINGS_CUSTOM_MIN ||
        number >= SETTINGS_TYPES)
        return REFUSE(c->error, "type.%s must be a number from %u to %u, not \"%.40s\"", name,
                      SETTINGS_CUSTOM_MIN, SETTINGS_TYPES - 1, c->value);
    if (s->known[number] && strcmp(s->name[number], name) != 0)
        return REFUSE(c->error, "type %u is named %s already", (unsigned)number, s->name[number]);
    if (now >= 0 && now != (int)number)
        return REFUSE(c->error, "%s is the name of type %d already; take that back first", name,
                      now);
    assert(number >= SETTINGS_CUSTOM_MIN && number < SETTINGS_TYPES);
    s->known[number] = 1;
    name_set(s, (uint32_t)number, name);
    if (is_bar)
        name_set(s, SETTINGS_BAR, EXTRA_BAR_NAME);
    return 0;
}

/* class and admit may be set by number before the type has a name. */
int settings_find_type(const struct settings *s, const struct settings_change *c)
{
    uint64_t number;
    int type = named_type(s, c->rest);

    if (type > 0)
        return type;
    if (settings_read_number(c->rest, &number) && number >= SETTINGS_CUSTOM_MIN &&
        number < SETTINGS_TYPES)
        return (int)number;
    return REFUSE(c->error,
                  "%s: there is no type of that name; known are trade, quote, "
                  "orderbook, bar, the names given by type.NAME, and the numbers %u to %u",
                  c->key, SETTINGS_CUSTOM_MIN, SETTINGS_TYPES - 1);
}

static int set_number(struct settings *s, const struct settings_family *f,
                      const struct settings_change *c)
{
    uint64_t number = f->value_default;

    assert(f->min <= number && number <= f->max && f->offset > 0);
    assert(f->wide || f->max <= UINT32_MAX);
    if (settings_read_value(c, f->min, f->max, &number) < 0)
        return -EINVAL;
    if (f->wide)
        memcpy((char *)s + f->offset, &number, sizeof number);
    else
        memcpy((char *)s + f->offset, &(uint32_t){ (uint32_t)number }, sizeof(uint32_t));
    return 0;
}

static const struct settings_envelope envelope_default = SETTINGS_ENVELOPE_DEFAULT;

static int set_envelope(struct settings *s, const struct settings_family *f,
                        const struct settings_change *c)
{
    const char *value = *c->value != '\0' ? c->value : (const char *)&envelope_default + f->offset;
    char *to = (char *)&s->envelope + f->offset;

    for (const char *at = value; *at != '\0'; at++)
        if (*at < ' ' || *at > '~')
            return REFUSE(c->error, "%s must be printable ASCII", c->key);
    memset(to, 0, SETTINGS_VALUE_BYTES);
    memcpy(to, value, strlen(value));
    return 0;
}

/* --- listing -----------------------------------------------------------------------------------
 */

bool settings_type_listed(const struct settings *s, uint32_t type)
{
    const struct settings_admit *a = &s->policy.type[type];

    return s->known[type] || a->class != settings_class_default(type) ||
           a->action != SETTINGS_ACCEPT;
}

void settings_type_key(const struct settings *s, const char *before, const char *prefix,
                       uint32_t type, struct setting_line *line)
{
    char number[12];
    int n;

    assert(type > 0 && type < SETTINGS_TYPES);
    snprintf(number, sizeof number, "%u", type);
    n = snprintf(line->key, sizeof line->key, "%s%s%s", before, prefix,
                 s->known[type] ? s->name[type] : number);
    assert(n > 0 && n < (int)sizeof line->key);
}

static void list_type(const struct settings *s, const struct settings_family *f,
                      const struct settings_listing *l)
{
    assert(!l->shadow);
    for (uint32_t t = SETTINGS_CUSTOM_MIN; t < SETTINGS_TYPES; t++) {
        struct setting_line line = { 0 };

        if (!s->known[t])
            continue;
        settings_type_key(s, "", f->prefix, t, &line);
        snprintf(line.value, sizeof line.value, "%u", t);
        l->line(l->arg, &line);
    }
}

static void list_number(const struct settings *s, const struct settings_family *f,
                        const struct settings_listing *l)
{
    struct setting_line line = { 0 };
    uint64_t wide = 0;
    uint32_t narrow = 0;

    assert(!l->shadow);
    if (f->wide)
        memcpy(&wide, (const char *)s + f->offset, sizeof wide);
    else
        memcpy(&narrow, (const char *)s + f->offset, sizeof narrow);
    snprintf(line.key, sizeof line.key, "%s", f->prefix);
    snprintf(line.value, sizeof line.value, "%ju", (uintmax_t)(f->wide ? wide : narrow));
    snprintf(line.value_default, sizeof line.value_default, "%ju", (uintmax_t)f->value_default);
    l->line(l->arg, &line);
}

static void list_envelope(const struct settings *s, const struct settings_family *f,
                          const struct settings_listing *l)
{
    struct setting_line line = { 0 };

    snprintf(line.key, sizeof line.key, "%s", f->prefix);
    memcpy(line.value, (const char *)&s->envelope + f->offset, SETTINGS_VALUE_BYTES);
    memcpy(line.value_default, (const char *)&envelope_default + f->offset, SETTINGS_VALUE_BYTES);
    l->line(l->arg, &line);
}

/* --- the table ---------------------------------------------------------------------------------
 */

#define NUMBER(name, member, lowest, highest, at_first, ...)                                       \
    {                                                                                              \
        .prefix = name, .set = set_number, .list = list_number,                                    \
        .offset = offsetof(struct settings, member),                                               \
        .wide = sizeof((struct settings *)0)->member == sizeof(uint64_t), .min = lowest,           \
        .max = highest, .value_default = at_first, __VA_ARGS__                                     \
    }
#define ROOM(name, member, lowest, highest)                                                        \
    {                                                                                              \
        .prefix = name, .set = settings_set_room, .list = list_number,                             \
        .offset = offsetof(struct settings, member), .wide = true, .min = lowest, .max = highest   \
    }
#define LIMIT(member, lowest, highest, at_first)                                                   \
    {                                                                                              \
        .prefix = "limit." #member, .set = settings_set_limit, .list = settings_list_limit,        \
        .policy = true, .offset = offsetof(struct settings_policy, member), .min = lowest,         \
        .max = highest, .value_default = at_first                                                  \
    }
#define ENVELOPE(member)                                                                           \
    {                                                                                              \
        .prefix = "envelope." #member, .set = set_envelope, .list = list_envelope,                 \
        .offset = offsetof(struct settings_envelope, member)                                       \
    }
#define FAMILY(key, name, ...)                                                                     \
    {                                                                                              \
        .prefix = key, .set = settings_set_##name, .list = settings_list_##name, __VA_ARGS__       \
    }
#define POLICY(name) FAMILY(#name ".", name, .policy = true)

static const struct settings_family families[] = {
    { .prefix = "type.", .set = set_type, .list = list_type },
    POLICY(class),
    POLICY(admit),
    NUMBER("skew.past_ms", skew_past_ms, 0, 366ull * 86400 * 1000, 7ull * 86400 * 1000),
    NUMBER("skew.future_ms", skew_future_ms, 0, 86400ull * 1000, 5000),
    NUMBER("event.bytes_max", event_bytes_max, 256, 65535, SETTINGS_EVENT_BYTES_DEFAULT),
    FAMILY("durability.", durability),
    FAMILY("region.unreachable", unreachable),
    NUMBER("region.wait_ms", region_wait_ms, 10, 30000, 2000),
    NUMBER("region.stop_after_s", region_stop_after_s, 0, 86400, 0),
    NUMBER("ingest.paused", ingest_paused, 0, 1, 0),
    NUMBER("risk.memory_events", risk_memory_events, 16, 65536, 128),
    NUMBER("risk.price", risk_price, 0, 100, 100),
    NUMBER("risk.size", risk_size, 0, 100, 60),
    NUMBER("risk.spread", risk_spread, 0, 100, 80),
    NUMBER("risk.book", risk_book, 0, 100, 50),
    NUMBER("retention.days", retention_days, 0, SETTINGS_DAYS_MAX, 0),
    FAMILY("retention.days.", days),
    ROOM("retention.bytes", retention_bytes, 64ull << 20, 1ull << 60),
    ROOM("retention.disk_percent", retention_disk_percent, 50, 95),
    FAMILY("log.packs", packs),
    FAMILY("audit.tree", packs),
    FAMILY("gaps.producers", producers),
    NUMBER("gaps.wait_ms", gaps_wait_ms, 10, 3600000, 1000),
    FAMILY("audit.reads", reads),
    FAMILY("time.zone", zone),
    FAMILY("bars.conditions", bars),
    FAMILY("bars.calendar", bars),
    FAMILY("bars.date", bars),
    FAMILY("trades.prefer", bars),
    FAMILY("table.crashes", crashes),
    ENVELOPE(source),
    ENVELOPE(detail_type),
    ENVELOPE(account),
    ENVELOPE(region),
    POLICY(source),
    LIMIT(source_per_s, 0, 10000000, 0),
    LIMIT(source_burst, 1, 10000000, 1000),
    LIMIT(syn_per_s, 0, 1000000, 0),
    LIMIT(syn_burst, 1, 1000000, 100),
    { .prefix = "shadow", .set = settings_set_shadow },
};
#define FAMILIES_N (sizeof families / sizeof *families)
static_assert(BUILT_IN_N - 1 < SETTINGS_CUSTOM_MIN, "user types begin above the built-in ones");
static_assert(BUILT_IN_N + SETTINGS_TYPES - SETTINGS_CUSTOM_MIN == SETTINGS_TYPES_SET,
              "the types that can be set");

void settings_init(struct settings *s)
{
    char error[SETTINGS_ERROR_BYTES] = "";

    memset(s, 0, sizeof *s);
    for (uint32_t t = 0; t < SETTINGS_TYPES; t++)
        s->policy.type[t].class = settings_class_default(t);
    for (uint32_t t = 1; t < BUILT_IN_N; t++) {
        s->known[t] = 1;
        memcpy(s->name[t], built_in[t], strlen(built_in[t]));
    }
    s->envelope = envelope_default;
    s->known[SETTINGS_OTHER] = 1;
    memcpy(s->name[SETTINGS_OTHER], EXTRA_OTHER_NAME, sizeof EXTRA_OTHER_NAME);
    for (size_t i = 0; i < FAMILIES_N; i++)
        if (families[i].set == set_number || families[i].set == settings_set_limit) {
            const struct settings_change c = { families[i].prefix, "", "", false, error };
            int result = families[i].set(s, &families[i], &c);

            assert(result == 0);
        }
}

static const struct settings_family *family_of(const char *key)
{
    for (const struct settings_family *f = families; f < families + FAMILIES_N; f++) {
        const size_t bytes = strlen(f->prefix);

        if (strncmp(key, f->prefix, bytes) == 0 &&
            (f->prefix[bytes - 1] == '.' || key[bytes] == '\0'))
            return f;
    }
    return NULL;
}

/* The key without the prefix of the shadow. */
static const char *within_shadow(const char *key)
{
    const size_t bytes = strlen(SETTINGS_SHADOW_PREFIX);

    return strncmp(key, SETTINGS_SHADOW_PREFIX, bytes) == 0 ? key + bytes : key;
}

static int change(struct settings *s, const char *key, const char *value, char *error)
{
    const char *within = within_shadow(key);
    struct settings_change c = {
        .key = key, .value = value, .shadow = within != key, .error = error
    };
    const struct settings_family *f = family_of(within);

    if (strlen(key) >= SETTINGS_KEY_BYTES || strlen(value) >= SETTINGS_VALUE_BYTES)
        return REFUSE(error, "a key has at most %u bytes and a value at most %u",
                      SETTINGS_KEY_BYTES - 1, SETTINGS_VALUE_BYTES - 1);
    if (f != NULL && (!c.shadow || f->policy)) {
        c.rest = within + strlen(f->prefix);
        return f->set(s, f, &c);
    }
    return REFUSE(
        error,
        "there is no setting \"%.32s\"; known are type.NAME, class.TYPE, "
        "admit.TYPE, skew.past_ms, skew.future_ms, event.bytes_max, "
        "durability.TYPE, region.unreachable, region.wait_ms, region.stop_after_s, ingest.paused, "
        "risk.PART, retention.LIMIT, log.packs, audit.PART, gaps.PART, time.zone, "
        "bars.PART, trades.prefer, envelope.MEMBER, source.NETWORK, limit.NAME, "
        "shadow, and shadow. before a key of "
        "class, admit, source or limit",
        key);
}

int settings_check(const struct settings *s, const char *key, const char *value,
                   char error[SETTINGS_ERROR_BYTES])
{
    struct settings copy = *s;

    error[0] = '\0';
    return change(&copy, key, value, error);
}

void settings_respell(const struct settings *s, const char *key, char value[SETTINGS_VALUE_BYTES])
{
    const struct settings_family *f = family_of(key);
    char stored[SETTINGS_VALUE_BYTES], error[SETTINGS_ERROR_BYTES];
    uint64_t number;
    bool on;

    if (f == NULL)
        return;
    if ((f->set == settings_set_packs || f->set == settings_set_reads) &&
        quantity_switch(value, &on))
        snprintf(stored, sizeof stored, "%s", on ? "on" : "off");
    else if (f->set == set_number && f->max == 1 && quantity_switch(value, &on))
        snprintf(stored, sizeof stored, "%d", on);
    else if (f->set == settings_set_durability && strcmp(value, "auto") == 0)
        stored[0] = '\0';
    else if (quantity_read(f->prefix, value, &number) == 0)
        snprintf(stored, sizeof stored, "%ju", (uintmax_t)number);
    else
        return;
    if (settings_check(s, key, stored, error) == 0)
        strncpy(value, stored, SETTINGS_VALUE_BYTES);
}

int settings_apply(struct settings *s, const char *key, const char *value)
{
    char error[SETTINGS_ERROR_BYTES];

    return change(s, key, value, error);
}

void settings_list(const struct settings *s,
                   void (*line)(void *arg, const struct setting_line *line), void *arg)
{
    const struct settings_listing active = { line, arg, false }, shadow = { line, arg, true };

    for (size_t i = 0; i < FAMILIES_N; i++)
        if (families[i].list != NULL)
            families[i].list(s, &families[i], &active);
    for (size_t i = 0; i < FAMILIES_N; i++)
        if (families[i].policy)
            families[i].list(s, &families[i], &shadow);
}
