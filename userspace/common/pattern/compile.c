/*
 * compile.c - from a pattern's JSON to objects and fields: see pattern_private.h.
 */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/format_rest.h"
#include "base/protobuf/event_vectors.h"
#include "base/text.h"
#include "pattern/pattern_private.h"

struct memory {
    struct memory *next;
    max_align_t data[];
};

void *pattern_memory(struct pattern *p, size_t bytes)
{
    struct memory *m = calloc(1, sizeof *m + bytes);

    if (m == NULL)
        return NULL;
    m->next = p->memory;
    p->memory = m;
    return m->data;
}

static void free_memory(struct pattern *p)
{
    struct memory *m;

    while ((m = p->memory) != NULL) {
        p->memory = m->next;
        free(m);
    }
}

int compile_fault(const struct compiler *c, const struct json_node *where,
                  const struct pattern_field *f, const char *format, ...)
{
    char sentence[TEXT_FAULT_BYTES], path[6 * 80 + 2] = "";
    int n = 0;

    FORMAT_REST(sentence, sizeof sentence, format);
    if (f != NULL)
        n = (int)text_json_put(path, f->path, f->path_bytes < 80 ? f->path_bytes : 80);
    /* Without the quotes, which no name needs here. */
    return text_fault(c->fault, c->text, c->text != NULL ? where->at : 0, "%.*s%s%s",
                      n > 2 ? n - 2 : 0, path + 1, n > 2 ? ": " : "", sentence);
}

/* --- fields ----------------------------------------------------------------------------------- */

static int object_compile(const struct compiler *c, struct pattern_object *into,
                          const struct pattern_field *parent, const struct json_node *object,
                          bool in_or);

/* The field of this name in an object: the one that is there, or a new one. */
static struct pattern_field *field_get(const struct compiler *c, struct pattern_object *in,
                                       const struct pattern_field *parent, const char *name,
                                       uint32_t bytes, bool is_object)
{
    uint32_t from = parent != NULL ? parent->path_bytes + 1 : 0;
    struct pattern_field *f, **last = &in->fields;
    char *path;

    for (; *last != NULL; last = &(*last)->next) {
        f = *last;
        if ((f->object != NULL) == is_object && f->path_bytes == from + bytes &&
            memcmp(f->path + from, name, bytes) == 0)
            return f;
    }
    f = pattern_memory(c->pattern, sizeof *f);
    path = pattern_memory(c->pattern, from + bytes + 1);
    if (f == NULL || path == NULL)
        return NULL;
    if (parent != NULL) {
        memcpy(path, parent->path, parent->path_bytes);
        path[from - 1] = '.';
    }
    memcpy(path + from, name, bytes);
    f->path = path;
    f->path_bytes = from + bytes;
    f->depth = parent != NULL ? parent->depth + 1 : 1;
    f->member = f->envelope = -1;
    if (is_object && (f->object = pattern_memory(c->pattern, sizeof *f->object)) == NULL)
        return NULL;
    *last = f;
    return f;
}

/* A name with points in it is a path: all but its last part are objects. */
static int field_compile(const struct compiler *c, struct pattern_object *into,
                         const struct pattern_field *parent, const struct json_node *m, bool in_or)
{
    const char *name = m->name, *end = name + m->name_bytes, *point;
    bool is_object = m->value.kind == VALUE_OBJECT;
    struct pattern_field *f;

    while ((point = memchr(name, '.', (size_t)(end - name))) != NULL) {
        f = field_get(c, into, parent, name, (uint32_t)(point - name), true);
        if (f == NULL)
            return -ENOMEM;
        if (f->depth > JSON_TREE_DEPTH_MAX)
            return compile_fault(c, m, NULL, "the path has more than %u names",
                                 JSON_TREE_DEPTH_MAX);
        if (known_field_check(c, f, m) < 0)
            return -EINVAL;
        parent = f;
        into = f->object;
        name = point + 1;
    }
    f = field_get(c, into, parent, name, (uint32_t)(end - name), is_object);
    if (f == NULL)
        return -ENOMEM;
    if (m->value.kind != VALUE_OBJECT && m->value.kind != VALUE_LIST)
        return compile_fault(c, m, f, "write the values as a list: [%s]",
                             m->value.kind == VALUE_TEXT ? "\"...\"" : "...");
    if (f->conditions != NULL)
        return compile_fault(c, m, f, "this field has conditions already; write them in one list");
    if (!is_object) {
        int rc = compile_conditions(c, f, m);

        if (rc < 0)
            return rc;
    }
    if (known_field_check(c, f, m) < 0)
        return -EINVAL;
    return is_object ? object_compile(c, f->object, f, m, in_or) : 0;
}

/* "$or": [{...}, {...}] */
static int either_compile(const struct compiler *c, struct pattern_object *into,
                          const struct pattern_field *parent, const struct json_node *m)
{
    const struct json_node *node = c->pattern->tree.node;
    struct pattern_either *e = pattern_memory(c->pattern, sizeof *e), **last = &into->eithers;
    struct pattern_alternative **end;

    if (e == NULL)
        return -ENOMEM;
    if (m->value.kind != VALUE_LIST || m->first == 0 || node[m->first].next == 0)
        return compile_fault(c, m, parent, "$or takes a list of at least two objects");
    while (*last != NULL)
        last = &(*last)->next;
    *last = e;
    end = &e->alternatives;
    for (uint32_t i = m->first; i != 0; i = node[i].next, end = &(*end)->next) {
        int rc;

        if (node[i].value.kind != VALUE_OBJECT)
            return compile_fault(c, &node[i], parent, "$or takes only objects");
        *end = pattern_memory(c->pattern, sizeof **end);
        if (*end == NULL)
            return -ENOMEM;
        rc = object_compile(c, &(*end)->object, parent, &node[i], true);
        if (rc < 0)
            return rc;
    }
    return 0;
}

static int object_compile(const struct compiler *c, struct pattern_object *into,
                          const struct pattern_field *parent, const struct json_node *object,
                          bool in_or)
{
    const struct json_node *node = c->pattern->tree.node;
    int rc = 0;

    if (object->first == 0)
        return compile_fault(c, object, parent, "the object is empty; it needs at least one field");
    for (uint32_t i = object->first; i != 0 && rc == 0; i = node[i].next) {
        if (node[i].name_bytes == 3 && memcmp(node[i].name, "$or", 3) == 0)
            rc = either_compile(c, into, parent, &node[i]);
        else if (in_or && is_operator(&node[i]))
            rc = compile_fault(c, &node[i], parent,
                               "%.*s is an operator; write it in the list of a field",
                               (int)node[i].name_bytes, node[i].name);
        else
            rc = field_compile(c, into, parent, &node[i], in_or);
    }
    return rc;
}

/* --- the whole -------------------------------------------------------------------------------- */

int pattern_compile(struct pattern **ret, const char *json, size_t bytes, enum pattern_of of,
                    struct text_fault *fault)
{
    struct pattern *p = calloc(1, sizeof *p);
    struct compiler c = { .pattern = p, .text = json, .fault = fault };
    int rc;

    if (p == NULL)
        return -ENOMEM;
    p->of = of == PATTERN_OF_ANY ? of : PATTERN_OF_EVENTS;
    if (bytes > PATTERN_BYTES_MAX)
        rc = text_fault(fault, json, 0, "a pattern has at most %u bytes, and this one %zu",
                        PATTERN_BYTES_MAX, bytes);
    else
        rc = json_tree_read(&p->tree, json, bytes, fault);
    if (rc == 0 && p->tree.node[1].value.kind != VALUE_OBJECT)
        rc = compile_fault(&c, &p->tree.node[1], NULL, "a pattern is a JSON object");
    p->is_of_envelope = rc == 0 && of != PATTERN_OF_ANY && known_fields_are_envelope(&p->tree, of);
    if (rc == 0)
        rc = object_compile(&c, &p->top, NULL, &p->tree.node[1], false);
    if (rc < 0) {
        pattern_free(p);
        return rc;
    }
    *ret = p;
    return 0;
}

static bool object_asks_for(const struct pattern_object *o, int member)
{
    for (const struct pattern_field *f = o->fields; f != NULL; f = f->next)
        if (f->member == member ||
            (f->member < 0 && f->object != NULL && object_asks_for(f->object, member)))
            return true;
    for (const struct pattern_either *e = o->eithers; e != NULL; e = e->next)
        for (const struct pattern_alternative *a = e->alternatives; a != NULL; a = a->next)
            if (object_asks_for(&a->object, member))
                return true;
    return false;
}

/* Gives each field that has conditions, until each() returns false. Returns whether it gave all. */
static bool leaves_give(const struct pattern_object *o,
                        bool (*each)(const struct pattern_field *f, void *arg), void *arg)
{
    for (const struct pattern_field *f = o->fields; f != NULL; f = f->next)
        if (f->object != NULL ? !leaves_give(f->object, each, arg) : !each(f, arg))
            return false;
    for (const struct pattern_either *e = o->eithers; e != NULL; e = e->next)
        for (const struct pattern_alternative *a = e->alternatives; a != NULL; a = a->next)
            if (!leaves_give(&a->object, each, arg))
                return false;
    return true;
}

static bool keeps_meaning(const struct pattern_field *f, void *compiler)
{
    return known_field_check_again(compiler, f) == 0;
}

/* The conditions are checked by compiling the pattern's tree once more. */
int pattern_check_again(const struct pattern *p, const struct schemas *all,
                        struct text_fault *fault)
{
    struct pattern again = { .of = p->of, .is_of_envelope = p->is_of_envelope, .tree = p->tree };
    struct compiler c = { .pattern = &again, .schemas = all, .fault = fault };

    assert(p->of == PATTERN_OF_EVENTS);
    const int rc = leaves_give(&p->top, keeps_meaning, &c)
                       ? object_compile(&c, &again.top, NULL, &p->tree.node[1], false)
                       : -EINVAL;

    free_memory(&again);
    return rc;
}

static bool add_body_bit(const struct pattern_field *f, void *fields)
{
    if (f->of_schema != NULL)
        *(uint32_t *)fields |= EVENT_BODY_BIT(schema_top(f->of_schema)->number);
    return true;
}

static bool is_not_in(const struct pattern_field *f, void *field)
{
    return f->of_schema == NULL || !schemas_field_is_in(f->of_schema, field);
}

bool pattern_reads_field(const struct pattern *p, const struct schema_field *f)
{
    return !leaves_give(&p->top, is_not_in, (void *)f);
}

uint32_t pattern_fields(const struct pattern *p)
{
    uint32_t fields = p->is_of_envelope ? UINT32_MAX : 0;

    assert(p->of == PATTERN_OF_EVENTS);
    leaves_give(&p->top, add_body_bit, &fields);
    for (unsigned member = 0; member < event_members(); member++)
        fields |= object_asks_for(&p->top, (int)member) ? event_member_fields(member) : 0;
    return fields;
}

struct numbers_wanted {
    int member;
    const struct schema_field *field;
    bool (*each)(void *arg, struct value number);
    void *arg;
};

static bool conditions_give_numbers(const struct condition *c, const struct numbers_wanted *w)
{
    for (; c != NULL; c = c->next) {
        const bool is_range = c->kind == CONDITION_RANGE;

        if (c->kind == CONDITION_BUT && !conditions_give_numbers(c->but, w))
            return false;
        if ((c->kind == CONDITION_NUMBER || (is_range && c->range.has_low)) &&
            !w->each(w->arg, c->value))
            return false;
        if (is_range && c->range.has_high && !w->each(w->arg, c->range.high_value))
            return false;
    }
    return true;
}

static bool field_gives_numbers(const struct pattern_field *f, void *wanted)
{
    const struct numbers_wanted *w = wanted;

    return (w->field != NULL ? is_not_in(f, (void *)w->field) : f->member != w->member) ||
           conditions_give_numbers(f->conditions, w);
}

bool pattern_numbers_of(const struct pattern *p, unsigned member, const struct schema_field *field,
                        bool (*each)(void *arg, struct value number), void *arg)
{
    assert(p->of == PATTERN_OF_EVENTS && !p->is_of_envelope);
    return leaves_give(&p->top, field_gives_numbers,
                       &(struct numbers_wanted){ (int)member, field, each, arg });
}

bool pattern_asks_for(const struct pattern *p, const char *member)
{
    assert(p->of == PATTERN_OF_EVENTS);
    return object_asks_for(&p->top, event_member_find(member, strlen(member)));
}

bool pattern_texts_of(const struct pattern *p, const char *member,
                      bool (*each)(void *arg, const char *text, size_t bytes), void *arg)
{
    const int number = event_member_find(member, strlen(member));
    const struct pattern_field *f = p->top.fields;

    assert(p->of == PATTERN_OF_EVENTS && number >= 0);
    while (f != NULL && f->member != number)
        f = f->next;
    if (f == NULL || f->conditions == NULL || p->is_of_envelope)
        return false;
    /* A text that is an IP address also equals the other spellings of that address. */
    for (const struct condition *c = f->conditions; c != NULL; c = c->next)
        if (c->kind != CONDITION_TEXT || c->net.bytes != 0 ||
            !each(arg, c->value.text, c->value.bytes))
            return false;
    return true;
}

bool pattern_has_one_field(const struct pattern *p)
{
    return p->top.fields != NULL && p->top.fields->next == NULL && p->top.eithers == NULL;
}

bool pattern_is_of_envelope(const struct pattern *p) { return p->is_of_envelope; }

void pattern_free(struct pattern *p)
{
    if (p == NULL)
        return;
    free_memory(p);
    json_tree_fini(&p->tree);
    free(p);
}
