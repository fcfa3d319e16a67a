/*
 * mapper_field.c - finds the value of each field in a record, and translates it.
 *
 * The fields are collected in a struct quick_json, so the event gets the same scales and the same
 * bytes as one in Sluice's own form.
 */
#include <ctype.h>
#include <errno.h>
#include <xxhash.h>

#include "base/decimal.h"
#include "import/csv/csv_notice.h"
#include "import/event_form_private.h"
#include "import/mapping/mapper_private.h"

#define OWN_TYPE_MIN 64

/* --- values ----------------------------------------------------------------------------------- */

static inline int scalar_get(struct mapper *x, const struct json_node *n, const char *member,
                             struct text *ret)
{
    if (mapper_is_nested(n))
        return mapper_refuse(x, member, "is %s, and has to be one value",
                             n->value.kind == VALUE_LIST ? "a list" : "an object");
    *ret = mapper_scalar(n);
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
        const char *text = part[i] == &x->row ? x->plain : x->text;
        const struct text t = mapper_is_nested(part[i])
                                  ? (struct text){ text + part[i]->at, part[i]->end - part[i]->at }
                                  : mapper_scalar(part[i]);

        XXH128_canonicalFromHash(&each[i], XXH3_128bits(t.at, t.bytes));
    }
    XXH128_canonicalFromHash(&all, XXH3_128bits(each, parts * sizeof each[0]));
    text_hex_put(hex, all.digest, sizeof all);
    return made_add(x, "", hex, 2 * sizeof all);
}

static double price_roughly(const struct decimal *d)
{
    return (d->negative ? -1.0 : 1.0) * (double)d->digits / (double)decimal_power(d->scale);
}

/* Takes the volume from the place of its worth if the bar's prices say so. */
static int volume_get(struct mapper *x, const struct json_node *root, const struct mapping_field *f,
                      const char **ret_member, struct text *ret)
{
    const struct decimal *d = x->draft->event.decimal;
    struct number_style style = { .mark = x->mapping->has_decimal_comma ? ',' : '.' };
    const struct json_node *n[2] = { NULL };
    double v[2] = { 0 };

    static_assert(VOLUME > LOW && VOLUME > HIGH, "fields are read in this order");
    style = style.mark == '.' && x->context->numbers != NULL ? *x->context->numbers : style;
    for (unsigned i = 0; i < 2; i++) {
        if (mapper_try(x, root, i == 0 ? f->parts : f->worth, &n[i]) != NULL &&
            !mapper_is_nested(n[i]))
            v[i] = number_roughly(style, mapper_scalar(n[i]).at, mapper_scalar(n[i]).bytes);
    }
    const bool is_swapped = number_is_swapped(
        v[0], v[1], price_roughly(&d[LOW]), price_roughly(&d[HIGH]), x->swapped_input == x->input);

    x->swapped_input = is_swapped ? x->input : 0;
    *ret_member = (is_swapped ? f->worth : f->parts).at->text;
    if (!mapper_has_value(n[is_swapped]))
        return 0;
    mapper_use(x, n[is_swapped]);
    return scalar_get(x, n[is_swapped], *ret_member, ret);
}

static struct text without_blanks(struct text t)
{
    for (; t.bytes > 0 && (*t.at == ' ' || *t.at == '\t'); t.bytes--)
        t.at++;
    while (t.bytes > 0 && (t.at[t.bytes - 1] == ' ' || t.at[t.bytes - 1] == '\t'))
        t.bytes--;
    return t;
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
        part[i] = mapper_follow(x, root, &f->parts.at[i]);
        if (!mapper_has_value(part[i]) && (i == 0 || !f->skips_empty))
            return 0;
    }
    if (f->digests && digest_add(x, part, parts) < 0)
        return -EINVAL;
    for (size_t i = 0; i < parts && !f->digests; i++) {
        const char *member = f->parts.at[i].text, *before = i == 0                 ? ""
                                                            : f->separator != NULL ? f->separator
                                                                                   : "/";

        if (f->skips_empty && !mapper_has_value(part[i]))
            continue;
        if (scalar_get(x, part[i], member, ret) < 0)
            return -EINVAL;
        if (f->skips_empty) {
            *ret = without_blanks(*ret);
            before = ret->bytes > 0 ? before : "";
        }
        if (made_add(x, member, before, strlen(before)) < 0 ||
            made_add(x, member, ret->at, ret->bytes) < 0)
            return -EINVAL;
        mapper_use(x, part[i]);
    }
    *ret = (struct text){ x->made + begin, x->made_bytes - begin };
    return 1;
}

/* --- tables and codes ------------------------------------------------------------------------- */

static int values_look_up(struct mapper *x, const struct mapping_field *f, const char *member,
                          struct text *v)
{
    const struct mapping_word *w = mapping_word_find(f->values, *v);

    if (w == NULL && f->otherwise == NULL)
        return mapper_refuse(x, member, "\"%.*s\" is not among the mapping's values for %s",
                             SHOWN(v->at, v->bytes), f->name);
    *v = w != NULL ? w->means : mapping_text(f->otherwise);
    return v->bytes > 0;
}

/* Adds a code to the text that has begun at `begin`. */
static int code_add(struct mapper *x, const struct mapping_field *f, const char *member,
                    uint32_t begin, struct text code)
{
    const char *before = x->made_bytes > begin && f->separator != NULL ? f->separator : "";
    const int rc = code.bytes > 0 && f->values.at != NULL ? values_look_up(x, f, member, &code)
                                                          : code.bytes > 0;

    if (rc <= 0)
        return rc;
    return made_add(x, member, before, strlen(before)) < 0
               ? -EINVAL
               : made_add(x, member, code.at, code.bytes);
}

/* The codes are a JSON list, or a text with `split` between them. */
static int codes_get(struct mapper *x, const struct mapping_field *f, const char *member,
                     const struct json_node *list, struct text *v)
{
    const uint32_t begin = x->made_bytes;

    for (const struct json_node *n = list != NULL ? json_node_at(&x->tree, list->first) : NULL;
         n != NULL; n = json_node_at(&x->tree, n->next)) {
        if (mapper_has_value(n) &&
            (scalar_get(x, n, member, v) < 0 || code_add(x, f, member, begin, *v) < 0))
            return -EINVAL;
    }
    for (uint32_t at = 0, end; list == NULL && at < v->bytes; at = end + 1) {
        while (at < v->bytes && v->at[at] == ' ')
            at++;
        for (end = at; end < v->bytes && v->at[end] != f->split[0];)
            end++;
        if (code_add(x, f, member, begin, (struct text){ v->at + at, end - at }) < 0)
            return -EINVAL;
    }
    *v = (struct text){ x->made + begin, x->made_bytes - begin };
    return v->bytes > 0;
}

static int flags_get(struct mapper *x, const struct mapping_field *f, const char *member,
                     struct text *v)
{
    const struct text plain = mapping_text_plain(*v);
    const uint32_t begin = x->made_bytes;
    uint64_t bits;

    if (text_uint64(plain.at, plain.bytes, &bits) < 0)
        return mapper_refuse(x, member, "\"%.*s\" is not a whole number, and so has no bits",
                             SHOWN(v->at, v->bytes));
    for (const struct mapping_word *w = f->flags.at; w != f->flags.end; w++) {
        if ((bits & w->bits) == w->bits && code_add(x, f, member, begin, w->means) < 0)
            return -EINVAL;
    }
    *v = (struct text){ x->made + begin, x->made_bytes - begin };
    return v->bytes > 0;
}

static int value_change(struct mapper *x, const struct mapping_field *f, const char *member,
                        struct text *v)
{
    struct text part = *v;

    if (f->none.at != NULL && (mapping_word_find(f->none, *v) != NULL ||
                               (v->bytes > 0 && v->at[0] == '-' &&
                                mapping_word_find(f->none, mapping_text("<0")) != NULL)))
        return 0;
    if (f->extract != NULL &&
        (!mapping_pattern_fits(f->extract, *v, NULL, &part) || !utf8_valid(part.at, part.bytes)))
        return mapper_refuse(x, member, "\"%.*s\" does not have the form %s",
                             SHOWN(v->at, v->bytes), f->extract);
    *v = part;
    if (f->upper) {
        char *const at = x->made + x->made_bytes;

        if (made_add(x, member, v->at, v->bytes) < 0)
            return -EINVAL;
        for (uint32_t i = 0; i < v->bytes; i++)
            at[i] = (char)toupper((uint8_t)at[i]);
        v->at = at;
    }
    return f->split != NULL       ? codes_get(x, f, member, NULL, v)
           : f->flags.at != NULL  ? flags_get(x, f, member, v)
           : f->values.at != NULL ? values_look_up(x, f, member, v)
                                  : 1;
}

/* Returns 1, or 0 if the record has no value for the field. */
__attribute__((always_inline)) static inline int
value_get(struct mapper *x, const struct json_node *root, const struct mapping_field *f,
          const char **ret_member, struct text *ret)
{
    const struct json_node *n = NULL;
    const struct mapping_path *p = mapper_try(x, root, f->from, &n);
    int rc = 0;

    *ret_member = p != NULL ? p->text : f->from.at != NULL ? f->from.at->text : f->name;
    if (p != NULL && root == x->scope.record)
        mapper_use(x, n);
    if (p != NULL && f->is_changed && f->split != NULL && n->value.kind == VALUE_LIST)
        return codes_get(x, f, p->text, n, ret);
    if (p != NULL)
        rc = scalar_get(x, n, p->text, ret);
    else if (f->parts.at != NULL)
        rc = (f->worth.at != NULL ? volume_get : parts_get)(x, root, f, ret_member, ret);
    if (rc <= 0 || !f->is_changed)
        return rc;
    if (f->keeps_blanks && x->is_table && p != NULL && p->base != BASE_FILE)
        *ret = (struct text){ x->text + n->at, n->end - n->at };
    return value_change(x, f, *ret_member, ret);
}

/* --- fields ----------------------------------------------------------------------------------- */

/* Remembers the value that was read, or gives an empty field the last one of its symbol. */
__attribute__((noinline)) static int unchanged_take(struct mapper *x, const struct mapping_field *f,
                                                    bool is_empty, int rc)
{
    struct quick_json *q = &x->draft->event;
    struct symbol_memory *s = mapper_symbol_memory(x, q);
    const unsigned place = f->unchanged - 1u;

    if (s == NULL)
        return -EINVAL;
    if (is_empty && (s->known >> place & 1) != 0) {
        q->decimal[f->member] = s->last[place];
        q->seen |= BIT(f->member);
        x->draft->may_not_fit = true;
        return 1;
    }
    s->known = (uint8_t)((s->known & ~(1u << place)) | (unsigned)(rc > 0) << place);
    s->last[place] = q->decimal[f->member];
    return rc;
}

/* A ready format ends with $file.symbol where only some of a vendor's records have a symbol. */
static bool asks_for_symbol(const struct mapper *x, const struct mapping_field *f)
{
    return x->mapping->recognise != NULL && !f->optional && f->from.at != f->from.end &&
           strcmp(f->from.end[-1].text, "$file.symbol") == 0;
}

/* Each field of each event passes here. */
__attribute__((always_inline)) static inline int field_take(struct mapper *x,
                                                            const struct json_node *record,
                                                            const struct mapping_field *f,
                                                            struct book_level *level)
{
    const uint32_t used = x->used;
    const char *member;
    struct text v;
    int rc = value_get(x, record, f, &member, &v);
    const bool is_empty = rc == 0;

    if (rc > 0)
        rc = mapper_value_set(x, f, member, v, level);
    if (f->unchanged != 0)
        rc = unchanged_take(x, f, is_empty, rc);
    if (rc > 0)
        return rc;
    if (rc < 0 && f->optional) {
        x->used = used;
        rc = 0;
    }
    if (rc == 0 && f->member == LENGTH && x->context->bar_length != NULL) {
        x->draft->event.text[LENGTH] = mapping_text(x->context->bar_length);
        x->draft->event.seen |= BIT(LENGTH);
        return 1;
    }
    if (rc == 0 && f->fallback.bytes > 0) {
        x->draft->has_default_volume |= f->member == VOLUME;
        if (f->member == SIZE && x->mapping->stores_invalid)
            x->draft->notices |= CSV_NOTICE_NO_SIZE;
        rc = mapper_value_set(x, f, f->name, f->fallback, level);
    }
    if (rc == 0 && f->member == SYMBOL && asks_for_symbol(x, f)) {
        rc = mapper_refuse(x, "", "the record has no symbol, so --symbol has to give it");
        x->fault.lacks = MAPPING_LACKS_SYMBOL;
    }
    if (rc == 0 && (level != NULL ? f->member != ORDERS && !f->may_lack
                                  : mapping_field_is_required(f, x->draft->event.seen))) {
        const bool lacks_length = f->member == LENGTH;

        rc = mapper_refuse(x, member, "is missing, and the event needs it for its %s%s", f->name,
                           lacks_length ? "; --bar-length gives one" : "");
        x->fault.lacks = lacks_length ? MAPPING_LACKS_BAR_LENGTH : 0;
    }
    return rc;
}

int mapper_field_take(struct mapper *x, const struct json_node *record,
                      const struct mapping_field *f, struct book_level *level)
{
    return field_take(x, record, f, level);
}

/* The number of a type, or 0. With `invalid: store`, "64" is a name like any other. */
static uint32_t type_number(const struct mapper *x, struct text v)
{
    const uint32_t built_in = mapping_type_find(x->mapping, v);
    const struct mapping_context *c = x->context;
    char name[FORM_NAME_BYTES_MAX];
    uint64_t number;
    int own;

    if (built_in != 0)
        return built_in;
    if (text_uint64(v.at, v.bytes, &number) == 0)
        return !x->mapping->stores_invalid && number >= OWN_TYPE_MIN && number <= INT8_MAX ? number
                                                                                           : 0;
    if (c->type_of == NULL || v.bytes >= sizeof name || memchr(v.at, '\0', v.bytes) != NULL)
        return 0;
    *(char *)mempcpy(name, v.at, v.bytes) = '\0';
    own = c->type_of(c->type_arg, name);
    return own >= OWN_TYPE_MIN ? (uint32_t)own : 0;
}

static bool has_type_member(struct mapper *x, const struct mapping_field *f)
{
    for (const struct mapping_path *p = f->from.at; p != f->from.end; p++) {
        const struct json_node *n = mapper_follow(x, x->scope.record, p);

        if (x->is_table ? mapper_has_value(n) : n != NULL)
            return true;
    }
    return false;
}

static int type_take(struct mapper *x, const struct mapping_field *f)
{
    const bool stores = x->mapping->stores_invalid;
    struct text v = { "", 0 };
    const char *member;
    const int rc = value_get(x, x->scope.record, f, &member, &v);

    if (rc == 0 && f->fallback.at != NULL)
        v = f->fallback;
    else if (rc == 0 && !(stores && (x->context->untyped || has_type_member(x, f))))
        return mapper_refuse(x, member, "is missing, and the event needs it for its type");
    else if (rc < 0 && !stores)
        return rc;
    x->draft->event.type = type_number(x, v);
    if (x->draft->event.type != 0 && rc >= 0)
        return 0;
    if (x->draft->event.type !=
        0) /* `values` does not list it, so it must not pass for that type */
        v.bytes = 0;
    if (!stores)
        return mapper_refuse(x, member, "\"%.*s\" is not a type that the cluster knows",
                             SHOWN(v.at, v.bytes));
    x->draft->event.type = sluice_v1_EventType_OTHER;
    if (v.bytes <= EXTRA_TYPE_BYTES_MAX && memchr(v.at, '\0', v.bytes) == NULL) {
        x->draft->extra.type = v.at;
        x->draft->extra.type_bytes = v.bytes;
    }
    return 0;
}

int mapper_fields_take(struct mapper *x, const struct mapping_case *k)
{
    const uint64_t identity = BIT(SOURCE) | BIT(ID) | BIT(TIMESTAMP);
    const uint64_t names = x->names | 1; /* an empty object has its constants, too */
    struct quick_json *q = &x->draft->event;
    unsigned detail;

    q->type = k->field[0]->type;
    if (q->type == 0 && type_take(x, k->field[0]) < 0)
        return -EINVAL;
    q->detail = form_detail_of_type(q->type);
    detail = mapper_detail_bit(q);
    for (uint32_t i = 1; i < k->fields; i++) {
        const struct mapping_field *f = k->field[i];

        if ((f->bits & names) == 0 || (f->details != 0 && (f->details & detail) == 0) ||
            (f->level != NULL ? mapper_levels_take(x, f)
                              : field_take(x, x->scope.record, f, NULL)) >= 0)
            continue;
        if (!x->mapping->stores_invalid || (BIT(f->member) & identity) != 0)
            return -EINVAL;
        if (x->left_out.sentence[0] == '\0')
            x->left_out = x->fault;
        x->draft->has_unread_value |= mapper_has_value_for(x, f);
    }
    if (k->doubted_fields != 0 && !x->context->is_planned)
        mapper_doubts_find(x, k);
    return 0;
}
