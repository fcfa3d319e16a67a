/*
 * mapper.c - applies a mapping to an object: finds each field's value, and keeps the rest.
 *
 * The fields are collected in a struct quick_json, so the event gets the same scales and the same
 * bytes as one in Sluice's own form.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <xxhash.h>

#include "base/json/json_check.h"
#include "base/json/json_span.h"
#include "base/protobuf/event_extra.h"
#include "import/event_form_private.h"
#include "import/mapping/mapping_private.h"

#define OWN_TYPE_MIN 64

int mapper_open(struct mapper **ret)
{
    static struct form exact; /* no option changes what numbers mean */
    struct mapper *x = calloc(1, sizeof *x);

    if (x == NULL)
        return -ENOMEM;
    x->event.form = &exact;
    *ret = x;
    return 0;
}

void mapper_close(struct mapper *x)
{
    if (x != NULL)
        json_tree_fini(&x->tree);
    free(x);
}

struct quick_event mapper_last_event(const struct mapper *x) { return quick_json_event(&x->event); }

bool mapper_assigned_time(const struct mapper *x) { return x->assigned_time; }

const char *mapper_left_out(const struct mapper *x)
{
    return x->left_out.sentence[0] != '\0' ? x->left_out.sentence : NULL;
}

/* --- paths ------------------------------------------------------------------------------------ */

static inline bool has_name(const struct json_node *n, const struct mapping_step *s)
{
    uint64_t head;

    memcpy(&head, n->name, sizeof head);
    return n->name_bytes == s->number && (head & s->mask) == s->head &&
           (s->number <= sizeof head || memcmp(n->name, s->name, s->number) == 0);
}

static const struct json_node *step_take(const struct mapper *x, const struct json_node *from,
                                         const struct mapping_step *s)
{
    uint32_t place = 0;

    if (from->value.kind != (s->name != NULL ? VALUE_OBJECT : VALUE_LIST))
        return NULL;
    JSON_EACH (n, &x->tree, from) {
        if (s->name != NULL ? has_name(n, s) : place++ == s->number)
            return n;
    }
    return NULL;
}

/* A member of the object itself, whose bit is among x->names. */
static const struct json_node *member_find(const struct mapper *x, const struct mapping_path *p)
{
    const struct json_node *n = &x->tree.node[x->by_name[__builtin_ctzll(p->bit)]];

    while (n != NULL && !has_name(n, p->step))
        n = json_node_at(&x->tree, n->next);
    return n;
}

static inline const struct json_node *path_follow(const struct mapper *x, const struct json_node *n,
                                                  const struct mapping_path *p)
{
    const struct mapping_step *s = p->step;

    if (n == &x->tree.node[1] && p->bit != UINT64_MAX) {
        n = (p->bit & x->names) != 0 ? member_find(x, p) : NULL;
        s++;
    }
    for (; s < p->end && n != NULL; s++)
        n = step_take(x, n, s);
    return n;
}

/* null and "" are no values. */
static bool has_value(const struct json_node *n)
{
    return n != NULL && n->value.kind != VALUE_NULL &&
           (n->value.kind != VALUE_TEXT || n->value.bytes > 0);
}

/* The first path that has a value below `root`, or NULL. */
static inline const struct mapping_path *paths_try(const struct mapper *x,
                                                   const struct json_node *root,
                                                   struct mapping_paths paths,
                                                   const struct json_node **ret)
{
    for (const struct mapping_path *p = paths.at; p != paths.end; p++) {
        if (has_value(*ret = path_follow(x, root, p)))
            return p;
    }
    return NULL;
}

/* A member of the object itself has become a field, so it does not belong to the rest. */
static void use(struct mapper *x, const struct json_node *n)
{
    if (x->used < sizeof x->use / sizeof x->use[0])
        x->use[x->used++] = n;
}

/* --- values ----------------------------------------------------------------------------------- */

static inline int scalar_get(struct mapper *x, const struct json_node *n, const char *member,
                             struct text *ret)
{
    const struct value *v = &n->value;

    if (v->kind == VALUE_LIST || v->kind == VALUE_OBJECT)
        return mapper_refuse(x, member, "is %s, and has to be one value",
                             v->kind == VALUE_LIST ? "a list" : "an object");
    *ret = v->kind == VALUE_TRUE    ? (struct text){ "true", 4 }
           : v->kind == VALUE_FALSE ? (struct text){ "false", 5 }
                                    : (struct text){ v->text, v->bytes };
    return 1;
}

static int made_add(struct mapper *x, const char *member, const char *text, size_t bytes)
{
    if (bytes > sizeof x->made - x->made_bytes)
        return mapper_refuse(x, member, "is too long to be joined with others");
    memcpy(x->made + x->made_bytes, text, bytes);
    x->made_bytes += (uint32_t)bytes;
    return 0;
}

/* Events keep their ids for ever, so this never changes. Lists and objects count as written. */
static int digest_add(struct mapper *x, const struct json_node *const *part, size_t parts)
{
    XXH128_canonical_t each[MAPPING_PARTS_MAX], all;
    char hex[2 * sizeof all];

    for (size_t i = 0; i < parts; i++) {
        const struct value *v = &part[i]->value;
        struct text t = { x->text + part[i]->at, part[i]->end - part[i]->at };

        if (v->kind != VALUE_LIST && v->kind != VALUE_OBJECT)
            scalar_get(x, part[i], "", &t);
        XXH128_canonicalFromHash(&each[i], XXH3_128bits(t.at, t.bytes));
    }
    XXH128_canonicalFromHash(&all, XXH3_128bits(each, parts * sizeof each[0]));
    text_hex_put(hex, all.digest, sizeof all);
    return made_add(x, "", hex, 2 * sizeof all);
}

/* Makes one value of several. Returns 1, 0 if one of them is missing, or -EINVAL. */
static int parts_get(struct mapper *x, const struct json_node *root, const struct mapping_field *f,
                     const char **ret_member, struct text *ret)
{
    const struct json_node *part[MAPPING_PARTS_MAX];
    const size_t parts = (size_t)(f->parts.end - f->parts.at);
    const uint32_t begin = x->made_bytes;

    for (size_t i = 0; i < parts; i++) {
        *ret_member = f->parts.at[i].text;
        if (paths_try(x, root, (struct mapping_paths){ &f->parts.at[i], &f->parts.at[i + 1] },
                      &part[i]) == NULL)
            return 0;
    }
    if (f->digests && digest_add(x, part, parts) < 0)
        return -EINVAL;
    for (size_t i = 0; i < parts && !f->digests; i++) {
        const char *member = f->parts.at[i].text, *before = i > 0 ? f->separator : "";

        if (scalar_get(x, part[i], member, ret) < 0 ||
            made_add(x, member, before, strlen(before)) < 0 ||
            made_add(x, member, ret->at, ret->bytes) < 0)
            return -EINVAL;
        use(x, part[i]);
    }
    *ret = (struct text){ x->made + begin, x->made_bytes - begin };
    return 1;
}

static int values_look_up(struct mapper *x, const struct mapping_field *f, const char *member,
                          struct text *v)
{
    for (const struct yaml_node *row = f->values->first; row != NULL; row = row->next) {
        if (strlen(row->name) == v->bytes && memcmp(row->name, v->at, v->bytes) == 0) {
            *v = (struct text){ row->text, yaml_is_null(row) ? 0 : (uint32_t)strlen(row->text) };
            return v->bytes > 0;
        }
    }
    return mapper_refuse(x, member, "\"%.*s\" is not among the mapping's values for %s",
                         SHOWN(v->at, v->bytes), f->name);
}

/* Returns 1, 0 if the object has no value for the field, or -EINVAL. */
__attribute__((always_inline)) static inline int
value_get(struct mapper *x, const struct json_node *root, const struct mapping_field *f,
          const char **ret_member, struct text *ret)
{
    const struct json_node *n;
    const struct mapping_path *p = paths_try(x, root, f->from, &n);
    int rc = 0;

    *ret_member = p != NULL ? p->text : f->from.at != NULL ? f->from.at->text : f->name;
    if (p != NULL) {
        rc = scalar_get(x, n, p->text, ret);
        if (root == &x->tree.node[1])
            use(x, n);
    } else if (f->parts.at != NULL) {
        rc = parts_get(x, root, f, ret_member, ret);
    }
    return rc > 0 && f->values != NULL ? values_look_up(x, f, *ret_member, ret) : rc;
}

/* --- fields ----------------------------------------------------------------------------------- */

/* Each field of each event passes here, so its helpers are inlined. */
__attribute__((flatten)) static int field_take(struct mapper *x, const struct json_node *root,
                                               const struct mapping_field *f, struct level *level)
{
    const uint32_t used = x->used;
    const char *member;
    struct text v;
    int rc = value_get(x, root, f, &member, &v);

    if (rc > 0)
        rc = mapper_value_set(x, f, member, v, level);
    if (rc < 0 && f->optional) {
        x->used = used;
        rc = 0;
    }
    if (rc == 0 && f->fallback != NULL && f->fallback[0] != '\0')
        rc = mapper_value_set(x, f, f->name, (struct text){ f->fallback, strlen(f->fallback) },
                              level);
    if (rc == 0 &&
        (level != NULL ? f->member != ORDERS : mapping_field_is_required(f, x->event.seen)))
        return mapper_refuse(x, member, "is missing, and the event needs it for its %s", f->name);
    return rc;
}

static int levels_take(struct mapper *x, const struct mapping_field *f)
{
    const unsigned side = f->member == ASKS;
    struct quick_json *q = &x->event;
    const struct json_node *list;
    const struct mapping_path *p = paths_try(x, &x->tree.node[1], f->from, &list);

    if (p == NULL)
        return 0;
    if (list->value.kind != VALUE_LIST)
        return mapper_refuse(x, p->text, "has to be a list of levels");
    JSON_EACH (n, &x->tree, list) {
        struct level *l = &q->level[side][q->levels[side]];

        if (q->levels[side] == LEVELS_MAX)
            return mapper_refuse(x, p->text, "has more than %zu levels", LEVELS_MAX);
        *l = (struct level){ 0 };
        q->levels[side]++;
        for (unsigned i = 0; i < 3; i++) {
            if (field_take(x, n, &f->level[i], l) < 0) {
                const struct mapping_fault inner = *x->fault;

                return mapper_refuse(x, p->text, "level %u: %s", q->levels[side], inner.sentence);
            }
        }
    }
    use(x, list);
    q->seen |= BIT(f->member);
    return 0;
}

/* The number of a type, or 0. With `invalid: store`, "64" is a name like any other. */
static uint32_t type_number(const struct mapper *x, struct text v)
{
    static const struct text built_in[] = { { "trade", 5 }, { "quote", 5 }, { "orderbook", 9 } };
    const struct mapping_context *c = x->context;
    char name[FORM_NAME_BYTES_MAX];
    uint64_t number;
    int own;

    for (uint32_t i = 0; i < sizeof built_in / sizeof built_in[0]; i++) {
        if (v.bytes == built_in[i].bytes && strncasecmp(v.at, built_in[i].at, v.bytes) == 0)
            return sluice_v1_EventType_TRADE + i;
    }
    if (text_uint64(v.at, v.bytes, &number) == 0)
        return !x->mapping->stores_invalid && number >= OWN_TYPE_MIN && number <= INT8_MAX ? number
                                                                                           : 0;
    if (v.bytes >= sizeof name || memchr(v.at, '\0', v.bytes) != NULL)
        return 0;
    *(char *)mempcpy(name, v.at, v.bytes) = '\0';
    own = c->type_of != NULL ? c->type_of(c->type_arg, name) : -ENOENT;
    if (own >= OWN_TYPE_MIN)
        return (uint32_t)own;
    /* A mapping that makes no bars may still store objects that are called so. */
    if (x->mapping->stores_invalid && !x->mapping->has_bars)
        return 0;
    return strcasecmp(name, "bar") == 0 || strcmp(name, EXTRA_BAR_NAME) == 0
               ? sluice_v1_EventType_BAR
               : 0;
}

static bool has_type_member(const struct mapper *x, const struct mapping_field *f)
{
    for (const struct mapping_path *p = f->from.at; p != f->from.end; p++) {
        if (path_follow(x, &x->tree.node[1], p) != NULL)
            return true;
    }
    return false;
}

static int type_take(struct mapper *x, const struct mapping_field *f, struct event_extra *extra)
{
    const bool stores = x->mapping->stores_invalid;
    struct text v = { "", 0 };
    const char *member;
    const int rc = value_get(x, &x->tree.node[1], f, &member, &v);

    if (rc == 0 && f->fallback != NULL)
        v = (struct text){ f->fallback, (uint32_t)strlen(f->fallback) };
    else if (rc == 0 && !(stores && (x->context->untyped || has_type_member(x, f))))
        return mapper_refuse(x, member, "is missing, and the event needs it for its type");
    else if (rc < 0 && !stores)
        return rc;
    x->event.type = type_number(x, v);
    if (x->event.type != 0 && rc >= 0)
        return 0;
    if (x->event.type != 0) /* `values` does not list it, so it must not pass for that type */
        v.bytes = 0;
    if (!stores)
        return mapper_refuse(x, member, "\"%.*s\" is not a type that the cluster knows",
                             SHOWN(v.at, v.bytes));
    x->event.type = sluice_v1_EventType_OTHER;
    if (v.bytes <= EXTRA_TYPE_BYTES_MAX && memchr(v.at, '\0', v.bytes) == NULL) {
        extra->type = v.at;
        extra->type_bytes = v.bytes;
    }
    return 0;
}

static int quote_check(struct mapper *x)
{
    const struct quick_json *q = &x->event;

    for (unsigned price = BID_PRICE; price <= ASK_PRICE; price += ASK_PRICE - BID_PRICE) {
        if ((q->seen & (BIT(price) | BIT(price + 1))) == BIT(price + 1) &&
            q->decimal[price + 1].digits != 0)
            return mapper_refuse(x, "", "the quote has a size for its %s, and no price",
                                 price == BID_PRICE ? "bid" : "ask");
    }
    return (q->seen & PRICES) != 0 ? 0 : mapper_refuse(x, "", "the quote has no price");
}

/* The node would refuse such a snapshot. All prices have the same scale by now. */
static int snapshot_check(struct mapper *x)
{
    const struct quick_json *q = &x->event;

    for (unsigned side = 0; side < 2; side++) {
        int64_t before = 0;

        for (uint32_t i = 0; i < q->levels[side]; i++) {
            const struct level *l = &q->level[side][i];
            const int64_t price = (int64_t)l->price.digits * (l->price.negative != side ? -1 : 1);

            if (l->size.digits == 0 || (i > 0 && price >= before))
                return mapper_refuse(x, side ? "asks" : "bids",
                                     "level %u: a snapshot has its best price first, and no size 0",
                                     i + 1);
            before = price;
        }
    }
    return 0;
}

static int detail_finish(struct mapper *x)
{
    struct quick_json *q = &x->event;
    const char *fault;

    if (q->detail == sluice_v1_Event_custom_tag && (q->seen & (BIT(SCHEMA) | BIT(BODY))) == 0)
        q->detail = 0;
    if (q->detail == 0 || q->detail == sluice_v1_Event_custom_tag)
        return 0;
    if (q->detail == sluice_v1_Event_trade_tag && (q->seen & (BIT(PRICE) | BIT(CANCELS))) == 0)
        return mapper_refuse(x, "", "the trade has no price");
    if (q->detail == sluice_v1_Event_quote_tag && quote_check(x) < 0)
        return -EINVAL;
    if (q->detail == sluice_v1_Event_orderbook_tag && (q->seen & (BIT(BIDS) | BIT(ASKS))) == 0)
        return mapper_refuse(x, "", "the order book has neither bids nor asks");
    if ((x->may_not_fit && x->mapping->rounds &&
         !(mapper_decimals_fit(x, true) && mapper_decimals_fit(x, false))) ||
        !quick_json_scale(q))
        return mapper_refuse(
            x, "",
            "a price or size is too large for the decimals of the numbers beside "
            "it%s",
            x->mapping->rounds ? "" : "; a mapping with precision: round takes decimals away");
    if (q->detail == sluice_v1_Event_bar_tag && (fault = quick_json_bar(q)) != NULL)
        return mapper_refuse(x, "", "%s", fault);
    return (q->seen & BIT(IS_SNAPSHOT)) != 0 && q->number[IS_SNAPSHOT] != 0 ? snapshot_check(x) : 0;
}

static int fields_take(struct mapper *x, struct event_extra *extra)
{
    const uint64_t identity = BIT(SOURCE) | BIT(ID) | BIT(TIMESTAMP);
    const struct mapping *m = x->mapping;
    struct quick_json *q = &x->event;
    const uint64_t names = x->names | 1; /* an empty object has its constants, too */
    unsigned detail;

    q->seen = 0;
    x->may_not_fit = false;
    x->left_out.sentence[0] = '\0';
    q->levels[0] = q->levels[1] = q->attributes = x->made_bytes = x->used = 0;
    if (type_take(x, &m->field[0], extra) < 0)
        return -EINVAL;
    q->detail = form_detail_of_type(q->type);
    detail = q->detail != 0 ? 1u << (q->detail - sluice_v1_Event_trade_tag) : 0;
    for (const struct mapping_field *f = &m->field[1]; f < &m->field[m->fields]; f++) {
        if ((f->bits & names) == 0 || (f->details != 0 && (f->details & detail) == 0) ||
            (f->level != NULL ? levels_take(x, f) : field_take(x, &x->tree.node[1], f, NULL)) >= 0)
            continue;
        if (!m->stores_invalid || (BIT(f->member) & identity) != 0)
            return -EINVAL;
        if (mapper_left_out(x) == NULL)
            x->left_out = *x->fault;
    }
    if (mapper_left_out(x) == NULL && detail_finish(x) == 0)
        return 0;
    if (mapper_left_out(x) == NULL)
        x->left_out = *x->fault;
    q->detail = 0;
    return m->stores_invalid ? 0 : -EINVAL;
}

static void context_take(struct mapper *x, struct event_extra *extra)
{
    const struct mapping_context *c = x->context;
    struct quick_json *q = &x->event;
    const struct text id = (q->seen & BIT(ID)) != 0 && !c->id_wins
                               ? q->text[ID]
                               : (struct text){ c->id, (uint32_t)c->id_bytes };

    assert(id.bytes <= sizeof q->id);
    q->id_bytes = id.bytes;
    if (id.bytes > 0)
        memcpy(q->id, id.at, id.bytes);
    if ((q->seen & BIT(SOURCE)) == 0)
        q->text[SOURCE] = (struct text){ c->source, (uint32_t)strlen(c->source) };
    x->assigned_time = extra->timestamp_assigned = (q->seen & BIT(TIMESTAMP)) == 0;
    if (extra->timestamp_assigned)
        q->number[TIMESTAMP] = c->now_ns;
    q->seen |= BIT(SOURCE) | BIT(TIMESTAMP);
}

/* --- the rest --------------------------------------------------------------------------------- */

static bool is_rest(const struct mapper *x, const struct json_node *n)
{
    const struct mapping_paths ignored = x->mapping->ignored;

    for (uint32_t i = 0; i < x->used; i++) {
        if (x->use[i] == n)
            return false;
    }
    for (const struct mapping_path *p = ignored.at; p != ignored.end; p++) {
        if (has_name(n, p->step))
            return false;
    }
    return true;
}

static bool is_named_by_a_path(const struct mapping *m, const struct json_node *n)
{
    for (const struct mapping_path *p = m->path; p < &m->path[m->paths]; p++) {
        if (p->step < p->end && p->step->name != NULL && has_name(n, p->step))
            return true;
    }
    return false;
}

static int rest_take(struct mapper *x, struct event_extra *extra)
{
    const struct mapping *m = x->mapping;
    const struct json_node *root = &x->tree.node[1];
    char *at = x->rest;

    if (m->rest == MAPPING_WHOLE) {
        extra->json = (struct json_slice){ x->text + root->at, x->text + root->end };
        extra->is_whole = true;
    } else if (m->rest != MAPPING_DROP) {
        JSON_EACH (n, &x->tree, root) {
            if (m->rest == MAPPING_REFUSE && !is_named_by_a_path(m, n))
                return mapper_refuse(x, n->name, "is a member that the mapping does not know");
            if (m->rest == MAPPING_KEEP && is_rest(x, n)) {
                *at = at == x->rest ? '{' : ',';
                at = mempcpy(at + 1, x->text + n->at, n->end - n->at);
            }
        }
    }
    if (at == x->rest && extra->json.at == NULL && extra->envelope.at != NULL)
        *at++ = '{'; /* an envelope needs an object beside it */
    if (at > x->rest) {
        *at++ = '}';
        extra->json = (struct json_slice){ x->rest, at };
    }
    if (extra->json.end - extra->json.at > JSON_CHECK_BYTES_MAX)
        return mapper_refuse(x, "",
                             "the object is longer than an event can be: the setting "
                             "event.bytes_max allows 60000 bytes at most");
    if (extra->json.at != NULL && x->tree.depth > JSON_CHECK_DEPTH_MAX)
        return mapper_refuse(x, "", "lists and objects are nested more than %u levels deep",
                             JSON_CHECK_DEPTH_MAX);
    return 0;
}

/* --- the whole -------------------------------------------------------------------------------- */

static int object_read(struct mapper *x, const char *text, size_t bytes, bool is_alone)
{
    const size_t looked = bytes < MAPPER_OBJECT_BYTES_MAX ? bytes : MAPPER_OBJECT_BYTES_MAX;
    struct json_span span = { 0 };
    struct text_fault f;
    size_t at = 0;
    const int e = json_tree_read_first(&x->tree, text, looked, &f);

    x->text = text;
    if (e == -ENOMEM)
        return mapper_refuse(x, "", "there is no memory for the object");
    if (e < 0 && looked < bytes && json_span(&span, text, looked, &at) != JSON_SPAN_DONE &&
        at == looked)
        return mapper_refuse(x, "", "the object is longer than 256 KiB, or has no end");
    if (e < 0)
        return mapper_refuse(x, "", "line %u, column %u of the object: %.300s", f.line, f.column,
                             f.sentence);
    if (x->tree.node[1].value.kind != VALUE_OBJECT)
        return mapper_refuse(x, "", "an event has to be a JSON object");
    for (at = x->tree.node[1].end; is_alone && at < bytes; at++) {
        if (memchr(" \t\r\n", text[at], 4) == NULL)
            return mapper_refuse(x, "", "there is more text after the object");
    }
    return 0;
}

static void names_note(struct mapper *x)
{
    uint64_t names = 0;

    JSON_EACH (n, &x->tree, &x->tree.node[1]) {
        const uint64_t bit = json_name_bit(n->name, n->name_bytes);

        if ((names & bit) == 0)
            x->by_name[__builtin_ctzll(bit)] = (uint32_t)(n - x->tree.node);
        names |= bit;
    }
    x->names = names;
}

static ssize_t event_write(struct mapper *x, const struct event_extra *extra, uint8_t *to,
                           size_t cap)
{
    /* Near the end of the caller's room, the fields are written elsewhere first. */
    uint8_t *const first = cap >= sizeof x->fields ? to : x->fields;
    const size_t n = quick_json_write(&x->event, first);
    const uint8_t *end;

    if (n > cap)
        return -EMSGSIZE;
    if (first != to)
        memcpy(to, first, n);
    end = event_extra_put(to + n, to + cap, extra);
    return end != NULL ? end - to : -EMSGSIZE;
}

ssize_t mapper_event(struct mapper *x, const struct mapping *m, const struct mapping_context *c,
                     const char *text, size_t bytes, size_t *ret_end, uint8_t *to, size_t cap,
                     struct mapping_fault *fault)
{
    struct event_extra extra = { .envelope = c->envelope };

    x->mapping = m;
    x->context = c;
    x->fault = fault;
    if (object_read(x, text, bytes, ret_end == NULL) < 0)
        return -EINVAL;
    if (ret_end != NULL)
        *ret_end = x->tree.node[1].end;
    if (m->input == MAPPING_DYNAMODB) {
        const ssize_t n = mapper_dynamodb_unwrap(x);

        if (n < 0 || object_read(x, x->plain, (size_t)n, true) < 0)
            return -EINVAL;
    }
    names_note(x);
    if (fields_take(x, &extra) < 0 || rest_take(x, &extra) < 0)
        return -EINVAL;
    context_take(x, &extra);
    return event_write(x, &extra, to, cap);
}
