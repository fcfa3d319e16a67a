/*
 * mapper_path.c - follows the paths of a mapping into a record, and tries its conditions.
 */
#include "import/mapping/mapper_private.h"

static inline bool has_name(const struct json_node *n, const struct mapping_step *s)
{
    uint64_t head;

    memcpy(&head, n->name, sizeof head);
    return n->name_bytes == s->number && (head & s->mask) == s->head &&
           (s->number <= sizeof head || memcmp(n->name, s->name, s->number) == 0);
}

bool mapper_has_name(const struct json_node *n, const struct mapping_step *s)
{
    return s->name != NULL && n->name_bytes == s->number &&
           memcmp(n->name, s->name, s->number) == 0;
}

const struct json_node *mapper_step(const struct mapper *x, const struct json_node *from,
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

struct value mapper_member(const struct mapper *x, const char *path)
{
    const struct json_node *n = path != NULL ? x->scope.record : NULL;

    for (size_t bytes; n != NULL && *path != '\0'; path += bytes + (path[bytes] == '.')) {
        bytes = strcspn(path, ".");
        n = n->value.kind == VALUE_OBJECT ? json_node_at(&x->tree, n->first) : NULL;
        while (n != NULL && (n->name_bytes != bytes || memcmp(n->name, path, bytes) != 0))
            n = json_node_at(&x->tree, n->next);
    }
    return n != NULL && (n->value.kind == VALUE_TEXT || n->value.kind == VALUE_NUMBER)
               ? n->value
               : (struct value){ VALUE_NONE, 0, "" };
}

void mapper_names_note(struct mapper *x, const struct json_node *object)
{
    uint64_t names = 0;

    x->named = !x->is_table && object->value.kind == VALUE_OBJECT ? object : NULL;
    x->names = UINT64_MAX;
    if (x->named == NULL)
        return;
    JSON_EACH (n, &x->tree, object) {
        const uint64_t bit = json_name_bit(n->name, n->name_bytes);

        if ((names & bit) == 0)
            x->by_name[__builtin_ctzll(bit)] = (uint32_t)(n - x->tree.node);
        names |= bit;
    }
    x->names = names;
}

const struct json_node *mapper_base(struct mapper *x, const struct json_node *record,
                                    const struct mapping_path *p)
{
    const struct json_node *keyed = x->scope.keyed;

    switch ((enum mapping_base)p->base) {
    case BASE_RECORD:
        return record;
    case BASE_ROOT: /* of a level, it is the level unless the mapping walks lists */
        return x->mapping->walks_lists ? x->scope.root : record;
    case BASE_PARENT:
        return x->scope.parent;
    case BASE_KEY:
        if (keyed != NULL)
            x->key.value = (struct value){ VALUE_TEXT, keyed->name_bytes, keyed->name };
        return keyed != NULL ? &x->key : NULL;
    case BASE_FILE:
        return &x->file_part[p->slot];
    default:
        return x->is_table ? &x->cell[x->numbered[p->slot][x->level_number]] : NULL;
    }
}

static const struct json_node *outer_walk(struct mapper *x, const struct json_node *n,
                                          const struct mapping_path *p)
{
    struct outer_path *o = &x->outer[p->number];

    if (o->object != x->object || o->from != n) {
        *o = (struct outer_path){ x->object, n, n };
        for (const struct mapping_step *s = p->step; s < p->end && o->to != NULL; s++)
            o->to = mapper_step(x, o->to, s);
    }
    return o->to;
}

const struct json_node *mapper_walk(struct mapper *x, const struct json_node *record,
                                    const struct mapping_path *p)
{
    const struct json_node *n = p->base == BASE_RECORD ? record : mapper_base(x, record, p);
    const struct mapping_step *s = p->step;

    if (p->base == BASE_FILE)
        return n;
    if ((p->base == BASE_ROOT || p->base == BASE_PARENT) && n != record && !x->is_table)
        return outer_walk(x, n, p);
    if (n == x->named && p->bit != UINT64_MAX) {
        if ((p->bit & x->names) == 0)
            return NULL;
        n = &x->tree.node[x->by_name[__builtin_ctzll(p->bit)]];
        while (n != NULL && !has_name(n, s))
            n = json_node_at(&x->tree, n->next);
        s++;
    }
    for (; s < p->end && n != NULL; s++)
        n = mapper_step(x, n, s);
    return n;
}

static bool test_holds(const struct mapping_test *t, const struct json_node *n)
{
    struct text v = { "", 0 }, unused = v;
    uint64_t bits = 0;

    if (t->kind == TEST_EXISTS)
        return mapper_has_value(n);
    if (mapper_has_value(n) && mapper_is_nested(n))
        return false;
    if (mapper_has_value(n))
        v = mapper_scalar(n);
    if (t->kind == TEST_IS)
        return mapping_word_find(t->words, v) != NULL;
    if (t->kind == TEST_BITS) {
        v = mapping_text_plain(v);
        if (text_uint64(v.at, v.bytes, &bits) < 0)
            return false;
    }
    for (const struct mapping_word *w = t->words.at; w != t->words.end; w++) {
        if (t->kind == TEST_BITS ? (bits & w->bits) != 0
                                 : mapping_pattern_fits(w->written.at, v, NULL, &unused))
            return true;
    }
    return false;
}

bool mapper_case_fits(struct mapper *x, const struct mapping_case *k)
{
    for (const struct mapping_test *t = k->test; t != k->tests_end; t++) {
        if (test_holds(t, mapper_follow(x, x->scope.record, t->path)) == t->is_negated)
            return false;
    }
    return true;
}
