/*
 * mapping.c - compiles a mapping from YAML: its own keys and its cases. Each mistake is reported
 * with its place.
 *
 * `sluice send` knows the files of a built-in format by its key `recognise`: a table, or a list of
 * tables of which one has to hold. `header` holds if the header has exactly these names, in any
 * order; a name may be a pattern, and a last "..." allows others. `when` holds for the first row of
 * a table without a header, or for one of the first objects. Beside one of those, `file` has
 * patterns for the file's name.
 *
 * With `recognise`, a row with two empty prices clears its symbol's quote. Together with `refuse`
 * or `whole_below`, it also refuses an input whose prices without a point would be read both with
 * and without `whole_unit`.
 */
#include <stdlib.h>

#include "import/mapping/mapping_compiler.h"

enum key {
    DESCRIPTION,
    INPUT,
    SEPARATOR,
    COLUMNS,
    WITHIN,
    REST,
    IGNORE,
    INVALID,
    PRECISION,
    FIELDS, /* a case has the keys from this one to SKIP; all that follow make a mapping extended */
    CASES,
    EACH,
    WHEN,
    ALSO,
    PATH,
    ORDER,
    REFUSAL,
    SKIP,
    DOCUMENTATION,
    RECOGNISE,
    FILE_NAME,
    HEADER,
    NONE,
    IDS,
    DECIMAL_COMMA,
    IN_ORDER,
};
static const char *const keys[] = { "description",   "input",   "separator",     "columns",
                                    "within",        "rest",    "ignore",        "invalid",
                                    "precision",     "fields",  "cases",         "each",
                                    "when",          "also",    "path",          "order",
                                    "refuse",        "skip",    "documentation", "recognise",
                                    "file",          "header",  "none",          "ids",
                                    "decimal_comma", "in_order" };

/* --- cases ------------------------------------------------------------------------------------ */

/* Returns NULL after an error. */
static struct mapping_case *case_add(struct compiler *c, const struct yaml_node *n,
                                     const char *const *names, size_t count)
{
    if (n->type != YAML_MAPPING || c->m->cases == MAPPING_CASES_MAX) {
        (void)REFUSE(c, n, "this has to be a table of keys, and a mapping has at most %u of them",
                     MAPPING_CASES_MAX);
        return NULL;
    }
    for (const struct yaml_node *key = n->first; key != NULL; key = key->next) {
        if (compiler_key_find(c, key, "key", names, count) < 0)
            return NULL;
    }
    return &c->m->kase[c->m->cases++];
}

static int case_read(struct compiler *c, const struct yaml_node *n, struct mapping_case *k);

static int cases_read(struct compiler *c, const struct yaml_node *list, struct mapping_case *outer)
{
    const struct mapping_case **link = &outer->first;
    const bool in_each = c->in_each;

    if (list->type != YAML_SEQUENCE || list->first == NULL)
        return REFUSE(c, list, "cases has to be a list, such as [{when: {e: ping}, skip: a ping}]");
    for (const struct yaml_node *n = list->first; n != NULL; n = n->next) {
        struct mapping_case *k = case_add(c, n, &keys[FIELDS], SKIP + 1 - FIELDS);

        if (k == NULL)
            return -EINVAL;
        k->fields = outer->fields;
        k->order = outer->order;
        memcpy(k->field, outer->field, sizeof k->field);
        if (case_read(c, n, k) < 0)
            return -EINVAL;
        if (n->next != NULL && k->test == NULL && k->path.at == NULL && !k->also)
            return REFUSE(c, n, "a case without when has to be the last one, or have also: true");
        c->in_each = in_each;
        *link = k;
        link = &k->next;
    }
    return 0;
}

static int order_read(struct compiler *c, const struct yaml_node *n, struct mapping_order *o)
{
    static const char *const names[] = { "action", "side", "id", "flags", "instrument" };
    struct mapping_paths *const paths[] = { &o->action, &o->side, &o->id, &o->flags,
                                            &o->instrument };

    for (const struct yaml_node *key = n->type == YAML_MAPPING ? n->first : NULL; key != NULL;
         key = key->next) {
        const int i = compiler_key_find(c, key, "key", names, COUNT(names));

        if (i < 0 || compiler_paths_read(c, key, NULL, paths[i]) < 0)
            return -EINVAL;
    }
    for (size_t i = 0; i < COUNT(names); i++) {
        if (paths[i]->at == paths[i]->end)
            return REFUSE(c, n, "order needs the key %s", names[i]);
    }
    return c->m->input == MAPPING_CSV && !c->m->is_in_order
               ? 0
               : REFUSE_KEY(c, n, "order needs input: csv, without in_order");
}

static int case_read(struct compiler *c, const struct yaml_node *n, struct mapping_case *k)
{
    const struct yaml_node *fields = yaml_child(n, "fields"), *cases = yaml_child(n, "cases");
    const struct yaml_node *each = yaml_child(n, "each"), *key;
    const struct yaml_node *path = yaml_child(n, "path"), *order = yaml_child(n, "order");
    const struct yaml_node *skip = yaml_child(n, "skip"), *refuse = yaml_child(n, "refuse");

    c->m->has_path_cases |= path != NULL;
    c->m->can_refuse_input |= refuse != NULL;
    if ((path != NULL && compiler_words_read(c, path, WORDS_PATTERNS, &k->path) < 0) ||
        (order != NULL && order_read(c, order, &k->order) < 0))
        return -EINVAL;
    if (((key = yaml_child(n, "when")) != NULL && compiler_tests_read(c, key, k) < 0) ||
        ((key = yaml_child(n, "also")) != NULL && compiler_bool_read(c, key, &k->also) < 0))
        return -EINVAL;
    if (skip != NULL && refuse != NULL)
        return REFUSE_KEY(c, refuse, "a case has either skip or refuse");
    key = skip ?: refuse;
    if (key != NULL)
        return fields != NULL || cases != NULL || each != NULL
                   ? REFUSE_KEY(c, key, "a case with %s has no fields, cases or each", key->name)
                   : compiler_text_read(c, key, key == skip ? &k->skip : &k->refuse);
    if (each != NULL && c->m->input == MAPPING_CSV)
        return REFUSE_KEY(c, each, "each is for JSON, and a table has no lists");
    if (each != NULL && compiler_paths_read(c, each, NULL, &k->each) < 0)
        return -EINVAL;
    c->in_each |= each != NULL;
    c->m->walks_lists |= each != NULL;
    if (fields != NULL && fields->type == YAML_MAPPING && compiler_fields_read(c, fields, k) < 0)
        return -EINVAL;
    if (cases != NULL && (fields == NULL || fields->type == YAML_MAPPING))
        return cases_read(c, cases, k);
    if (fields == NULL && k->fields == 0)
        return REFUSE(c, n, "the key fields is missing");
    return k->fields > 0 && k->field[0]->member == TYPE &&
                   (fields == NULL || fields->type == YAML_MAPPING)
               ? 0
               : REFUSE(c, fields != NULL ? fields : n,
                        "fields needs at least the type, such as type: {value: trade}");
}

static int recognise_read(struct compiler *c, const struct yaml_node *list)
{
    static const char *const names[] = { "file", "header", "when" };
    const struct mapping_case **link = &c->m->recognise;

    EACH(n, list)
    {
        struct mapping_case *k = case_add(c, n, names, COUNT(names));
        const struct yaml_node *file = yaml_child(n, "file"), *header = yaml_child(n, "header");
        const struct yaml_node *when = yaml_child(n, "when");

        if (k == NULL ||
            (file != NULL && compiler_words_read(c, file, WORDS_PATTERNS, &k->file) < 0))
            return -EINVAL;
        if ((header == NULL) == (when == NULL))
            return REFUSE(c, n, "a file is recognised either by its header, or by when");
        if ((header != NULL ? compiler_words_read(c, header, 0, &k->header)
                            : compiler_tests_read(c, when, k)) < 0)
            return -EINVAL;
        *link = k;
        link = &k->next;
    }
    return 0;
}

/* --- the whole -------------------------------------------------------------------------------- */

static int names_check(struct compiler *c, const struct yaml_node *n)
{
    const char *name;
    unsigned count = 0;

    if (n->type != YAML_SEQUENCE || n->first == NULL)
        return REFUSE(c, n, "columns has to be a list of names");
    for (const struct yaml_node *column = n->first; column != NULL; column = column->next) {
        if (compiler_text_read(c, column, &name) < 0)
            return -EINVAL;
        if (++count > CSV_COLUMNS_MAX)
            break;
        for (const struct yaml_node *before = n->first; before != column; before = before->next) {
            if (strcmp(before->text, name) == 0)
                return REFUSE(c, column, "the column \"%.40s\" is there twice", column->text);
        }
    }
    return 0;
}

static int columns_read(struct compiler *c, const struct yaml_node *n)
{
    c->m->columns = n;
    if (n->type != YAML_SEQUENCE || n->first == NULL || n->first->type != YAML_SEQUENCE)
        return names_check(c, n);
    c->m->is_extended = true;
    EACH(list, n)
    {
        if (names_check(c, list) < 0)
            return -EINVAL;
    }
    return 0;
}

static int ignore_read(struct compiler *c, const struct yaml_node *n)
{
    struct mapping_paths *ignored = &c->m->ignored;

    if (compiler_paths_read(c, n, NULL, ignored) < 0)
        return -EINVAL;
    for (const struct mapping_path *p = ignored->at; p < ignored->end; p++) {
        if (p->end - p->step != 1 || p->step->name == NULL)
            return REFUSE(c, n, "ignore takes names of members, and \"%.40s\" is none", p->text);
    }
    return 0;
}

#define CHOICE(...)                                                                                \
    (i = compiler_word_find(c, n, (const char *const[]){ __VA_ARGS__ },                            \
                            COUNT(((const char *const[]){ __VA_ARGS__ }))))

/* The keys that need no other one. */
static int top_read(struct compiler *c, const struct yaml_node *n)
{
    struct mapping *m = c->m;
    int i = compiler_key_find(c, n, "key", keys, COUNT(keys));

    m->is_extended |= i > FIELDS;
    switch (i) {
    case DESCRIPTION:
        return compiler_text_read(c, n, &m->description);
    case DOCUMENTATION:
        return compiler_text_read(c, n, &m->documentation);
    case INPUT:
        m->input = (enum mapping_input)CHOICE("json", "csv", "dynamodb", "eventbridge");
        return i;
    case SEPARATOR:
        m->separator = ",;|\t"[CHOICE(",", ";", "|", "tab") > 0 ? i : 0];
        return i;
    case COLUMNS:
        return columns_read(c, n);
    case HEADER:
        m->may_have_header = true;
        return CHOICE("optional");
    case WITHIN:
        c->within = n->first;
        return n->type == YAML_SEQUENCE ? 0 : REFUSE(c, n, "within has to be a list of paths");
    case REST:
        m->rest = (enum mapping_rest)CHOICE("keep", "whole", "drop", "refuse");
        return i;
    case IGNORE:
        return ignore_read(c, n);
    case INVALID:
        m->stores_invalid = CHOICE("refuse", "store") == 1;
        return i;
    case PRECISION:
        m->rounds = CHOICE("exact", "round") == 1;
        return i;
    case IDS:
        m->has_content_ids = true;
        m->has_row_ids = CHOICE("content", "rows") == 1;
        return i;
    case FILE_NAME:
        return compiler_words_read(c, n, WORDS_PATTERNS, &m->file);
    case NONE:
        return compiler_words_read(c, n, 0, &c->none);
    case IN_ORDER:
        return compiler_bool_read(c, n, &m->is_in_order);
    case DECIMAL_COMMA:
        return compiler_bool_read(c, n, &m->has_decimal_comma);
    case ALSO:
    case PATH:
    case ORDER:
    case REFUSAL:
    case SKIP:
    case WHEN:
        return REFUSE_KEY(c, n, "%s belongs to one of the cases", n->name);
    default:
        return i;
    }
}

static int mapping_read(struct compiler *c)
{
    struct mapping *m = c->m;
    const struct yaml_node *root = m->doc.node, *n;

    if (m->doc.nodes == 0 || root->type != YAML_MAPPING)
        return yaml_refuse(c->error, c->file, 1, 1, "a mapping is a YAML file with the key fields");
    m->word = calloc(m->doc.nodes, sizeof *m->word);
    if (m->word == NULL)
        return text_fail(c->error, MAPPING_ERROR_BYTES, -ENOMEM, "%s: no memory", c->file);
    for (n = root->first; n != NULL; n = n->next) {
        if (top_read(c, n) < 0)
            return -EINVAL;
    }
    if (m->columns != NULL && m->input != MAPPING_CSV)
        return REFUSE_KEY(c, m->columns, "columns needs input: csv");
    if (m->may_have_header && m->columns == NULL)
        return REFUSE_KEY(c, yaml_child(root, "header"), "header: optional needs columns");
    if (m->stores_invalid && m->rest != MAPPING_WHOLE)
        return REFUSE(c, yaml_child(root, "invalid"),
                      "invalid: store needs rest: whole, or the values would be lost");
    if (m->ignored.at != NULL && m->rest == MAPPING_WHOLE)
        return REFUSE_KEY(c, yaml_child(root, "ignore"), "with rest: whole, nothing is ignored");
    m->reads_whole_row |= m->rest == MAPPING_WHOLE;
    m->cases = 1;
    n = yaml_child(root, "recognise");
    if ((n != NULL && recognise_read(c, n) < 0) || case_read(c, root, &m->kase[0]) < 0)
        return -EINVAL;
    compiler_fields_finish(m);
    return 0;
}

int mapping_compile(struct mapping **ret, const char *file, const char *text, size_t bytes,
                    char error[MAPPING_ERROR_BYTES])
{
    struct compiler c = { .file = file, .error = error };
    int e;

    if (bytes > MAPPING_TEXT_BYTES_MAX)
        return text_fail(error, MAPPING_ERROR_BYTES, -EFBIG, "%s: a mapping has at most %u bytes",
                         file, MAPPING_TEXT_BYTES_MAX);
    c.m = calloc(1, sizeof *c.m);
    if (c.m == NULL || mapper_open(&c.mapper) < 0) {
        e = text_fail(error, MAPPING_ERROR_BYTES, -ENOMEM, "%s: no memory", file);
    } else {
        c.m->description = c.m->documentation = "";
        c.m->separator = ',';
        e = yaml_parse(&c.m->doc, file, text, bytes, error);
    }
    e = e < 0 ? e : mapping_read(&c);
    mapper_close(c.mapper);
    if (e < 0)
        mapping_free(c.m);
    else
        *ret = c.m;
    return e;
}

void mapping_free(struct mapping *m)
{
    if (m == NULL)
        return;
    for (uint32_t i = 0; i < m->fields; i++)
        local_time_close(&m->field[i].local);
    yaml_fini(&m->doc);
    free(m->word);
    free(m);
}

void mapping_allow_no_levels(struct mapping *m) { m->allows_no_levels = true; }

const char *mapping_description(const struct mapping *m) { return m->description; }

const char *mapping_documentation(const struct mapping *m) { return m->documentation; }

bool mapping_is_for_csv(const struct mapping *m) { return m->input == MAPPING_CSV; }

char mapping_separator(const struct mapping *m) { return m->separator; }

bool mapping_has_columns(const struct mapping *m) { return m->columns != NULL; }

bool mapping_is_extended(const struct mapping *m) { return m->is_extended; }

bool mapping_can_refuse_input(const struct mapping *m) { return m->can_refuse_input; }

bool mapping_walks_lists(const struct mapping *m) { return m->walks_lists; }

bool mapping_is_in_order(const struct mapping *m) { return m->is_in_order; }

size_t mapping_object_bytes_max(const struct mapping *m)
{
    return m->is_extended ? MAPPING_OBJECT_BYTES_MAX : MAPPER_RECORD_BYTES_MAX;
}
