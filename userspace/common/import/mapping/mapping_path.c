/*
 * mapping_path.c - compiles the small parts of a mapping: words, patterns, paths and conditions.
 */
#include <stdio.h>
#include <stdlib.h>

#include "base/distance.h"
#include "config/quantity.h"
#include "import/mapping/mapping_compiler.h"

/* --- names and words -------------------------------------------------------------------------- */

/* The place of the nearest name. The list may have gaps. */
static int nearest(const char *const *names, size_t n, const char *name)
{
    int best = -1;

    for (int i = 0; i < (int)n; i++) { /* distances are costly, and only a mistake needs them */
        if (names[i] != NULL && strcmp(names[i], name) == 0)
            return i;
    }
    for (int i = 0; i < (int)n; i++) {
        if (names[i] != NULL &&
            (best < 0 || name_distance(name, names[i]) < name_distance(name, names[best])))
            best = i;
    }
    return best;
}

int compiler_key_find(struct compiler *c, const struct yaml_node *n, const char *what,
                      const char *const *names, size_t count)
{
    const int i = nearest(names, count, n->name);

    if (strcmp(names[i], n->name) == 0)
        return i;
    return REFUSE_KEY(c, n, "there is no %s \"%.40s\"; the nearest one is \"%s\"", what, n->name,
                      names[i]);
}

static int scalar_check(struct compiler *c, const struct yaml_node *n)
{
    return n->type == YAML_SCALAR ? 0 : REFUSE(c, n, "this has to be one value");
}

int compiler_word_find(struct compiler *c, const struct yaml_node *n, const char *const *words,
                       size_t count)
{
    const int i = nearest(words, count, n->text);

    if (scalar_check(c, n) < 0)
        return -EINVAL;
    if (strcmp(words[i], n->text) == 0)
        return i;
    return REFUSE(c, n, "%s cannot be \"%.40s\"; the nearest word is \"%s\"", n->name, n->text,
                  words[i]);
}

int compiler_text_read(struct compiler *c, const struct yaml_node *n, const char **ret)
{
    *ret = n->text;
    return scalar_check(c, n);
}

int compiler_bool_read(struct compiler *c, const struct yaml_node *n, bool *ret)
{
    return quantity_switch(n->text, ret) ? 0 : REFUSE(c, n, "%s is true or false", n->name);
}

int compiler_pattern_check(struct compiler *c, const struct yaml_node *n)
{
    for (const char *at = n->text; (at = strchr(at, '{')) != NULL; at++) {
        if (at[1 + strspn(at + 1, "abcdefghijklmnopqrstuvwxyz_")] != '}' &&
            strncmp(at, "{SYMBOL}", 8) != 0)
            return REFUSE(c, n, "a part of a pattern is written as {name}, in small letters");
    }
    return scalar_check(c, n);
}

static int word_add(struct compiler *c, const struct yaml_node *n, unsigned kind)
{
    const char *written = kind & WORDS_TABLE ? n->name : n->text;
    struct mapping_word *w = &c->m->word[c->m->words++];
    char *end;

    assert(c->m->words <= c->m->doc.nodes);
    w->written = mapping_text(written);
    w->plain = mapping_text_plain(w->written);
    w->means = mapping_text(yaml_is_null(n) ? "" : n->text);
    if (kind & WORDS_MASKS) {
        w->bits = strtoull(written, &end, strncmp(written, "0x", 2) == 0 ? 16 : 10);
        if (w->bits == 0 || *end != '\0' || written[0] == '-')
            return REFUSE(c, n, "\"%.40s\" is not a mask of bits, such as 32 or 0x20", written);
    }
    return kind & WORDS_PATTERNS ? compiler_pattern_check(c, n) : scalar_check(c, n);
}

int compiler_words_read(struct compiler *c, const struct yaml_node *n, unsigned kind,
                        struct mapping_words *ret)
{
    const bool is_one = !(kind & WORDS_TABLE) && n->type != YAML_SEQUENCE;

    if ((kind & WORDS_TABLE) && n->type != YAML_MAPPING)
        return REFUSE(c, n, "%s has to be a table, such as {%s: buy, %s: sell}", n->name,
                      kind & WORDS_MASKS ? "32" : "B", kind & WORDS_MASKS ? "64" : "S");
    ret->at = &c->m->word[c->m->words];
    for (const struct yaml_node *item = is_one ? n : n->first; item != NULL;
         item = is_one ? NULL : item->next) {
        if (word_add(c, item, kind) < 0)
            return -EINVAL;
    }
    ret->end = &c->m->word[c->m->words];
    return 0;
}

/* --- paths ------------------------------------------------------------------------------------ */

/* Reads name, .name, [3], ["any name"] or ['any name']. Returns what follows, or NULL. */
static const char *step_read(const char *at, bool is_first, struct mapping_step *ret)
{
    const char *end;
    uint64_t place;

    if (at[0] == '[' && (at[1] == '"' || at[1] == '\'')) {
        end = strstr(at + 2, at[1] == '"' ? "\"]" : "']");
        *ret = (struct mapping_step){ .name = at + 2,
                                      .number = end != NULL ? (uint32_t)(end - at - 2) : 0 };
        return end != NULL ? end + 2 : NULL;
    }
    if (at[0] == '[') {
        end = text_number(at + 1, &place);
        if (end == NULL || *end != ']' || place > UINT16_MAX)
            return NULL;
        *ret = (struct mapping_step){ .number = (uint32_t)place };
        return end + 1;
    }
    if (!is_first && *at++ != '.')
        return NULL;
    *ret = (struct mapping_step){ .name = at, .number = (uint32_t)strcspn(at, ".[") };
    return ret->number > 0 ? at + ret->number : NULL;
}

/* *ret_bytes: how much of the path says so. */
static enum mapping_base base_find(const struct compiler *c, const char *path, size_t *ret_bytes)
{
    static const char *const names[] = {
        [BASE_ROOT] = "$", [BASE_PARENT] = "$parent", [BASE_KEY] = "$key", [BASE_FILE] = "$file"
    };

    *ret_bytes = strcspn(path, ".[");
    for (enum mapping_base b = BASE_ROOT; b <= BASE_FILE; b++) {
        if (strlen(names[b]) == *ret_bytes && memcmp(names[b], path, *ret_bytes) == 0 &&
            (b == BASE_ROOT || (b == BASE_FILE ? path[*ret_bytes] == '.' : c->in_each)))
            return b;
    }
    *ret_bytes = 0;
    return c->in_level && strstr(path, "{n}") != NULL ? BASE_NUMBERED : BASE_RECORD;
}

static int steps_add(struct compiler *c, const struct yaml_node *n)
{
    struct mapping *m = c->m;
    const char *at;
    size_t base_bytes;

    if (base_find(c, n->text, &base_bytes) == BASE_NUMBERED)
        return 0;
    at = n->text + base_bytes;
    if (n->type != YAML_SCALAR || yaml_is_null(n) || n->text[0] == '\0')
        return REFUSE(c, n, "a path is missing here, such as price, data.p or \"levels[0]\"");
    while (*at != '\0') {
        if (m->steps == MAPPING_STEPS_MAX)
            return REFUSE(c, n, "the paths have more than %u steps", MAPPING_STEPS_MAX);
        struct mapping_step *s = &m->step[m->steps++];

        at = step_read(at, at == n->text, s);
        if (at == NULL)
            return REFUSE(c, n,
                          "\"%.60s\" is not a path; its steps are written as a.b, a[0] and "
                          "a['any name']",
                          n->text);
        if (s->name != NULL) {
            const size_t bytes = s->number < sizeof s->head ? s->number : sizeof s->head;

            memcpy(&s->head, s->name, bytes);
            memset(&s->mask, 0xff, bytes);
        }
    }
    return 0;
}

/* The user can give a symbol and a date. Other parts have to be in a pattern. */
static int file_part_check(struct compiler *c, const struct yaml_node *n)
{
    const char *name = n->text + strlen("$file.");
    char part[64];

    snprintf(part, sizeof part, "{%.60s}", name);
    for (const struct mapping_word *w = c->m->file.at; w != c->m->file.end; w++) {
        if (strstr(w->written.at, part) != NULL)
            return 0;
    }
    return strcmp(name, "symbol") == 0 || strcmp(name, "date") == 0 || strcmp(name, "length") == 0
               ? 0
               : REFUSE(c, n, "no pattern of the key file has the part %s", part);
}

static int path_add(struct compiler *c, const struct yaml_node *prefix, const struct yaml_node *n)
{
    struct mapping *m = c->m;
    const struct mapping_step *first = &m->step[m->steps];
    struct mapping_path *p = &m->path[m->paths];
    size_t unused;

    if (m->paths == MAPPING_PATHS_MAX)
        return REFUSE(c, n, "a mapping has at most %u paths", MAPPING_PATHS_MAX);
    if ((prefix != NULL && steps_add(c, prefix) < 0) || steps_add(c, n) < 0)
        return -EINVAL;
    *p =
        (struct mapping_path){ first,
                               &m->step[m->steps],
                               UINT64_MAX,
                               n->text,
                               .number = (uint16_t)m->paths++,
                               .base = base_find(c, (prefix != NULL ? prefix : n)->text, &unused) };
    if (p->step < p->end && first->name != NULL && p->base <= BASE_ROOT)
        p->bit = json_name_bit(first->name, first->number);
    m->reads_whole_row |= p->step == p->end && p->base <= BASE_ROOT;
    /* Only an extended mapping takes a[0] or a.b for a column. */
    m->is_extended |= m->input == MAPPING_CSV && p->step < p->end && c->within == NULL &&
                      !c->in_level && (p->end - p->step > 1 || first->name == NULL);
    if (p->base < BASE_FILE)
        return 0;
    if (prefix != NULL)
        return REFUSE(c, prefix, "there is nothing within a part of the file's name");
    if (m->slots == MAPPING_SLOTS_MAX)
        return REFUSE(c, n, "at most %u paths have $file or {n}", MAPPING_SLOTS_MAX);
    m->is_extended = true;
    p->slot = (uint8_t)m->slots++;
    if (p->base == BASE_NUMBERED)
        return m->input == MAPPING_CSV ? 0 : REFUSE(c, n, "{n} needs input: csv");
    return file_part_check(c, n);
}

int compiler_paths_read(struct compiler *c, const struct yaml_node *n,
                        const struct yaml_node *within, struct mapping_paths *ret)
{
    const struct yaml_node *prefix = within;

    ret->at = &c->m->path[c->m->paths];
    do {
        const bool is_last = prefix == NULL || prefix->next == NULL;

        EACH(item, n)
        {
            size_t unused;
            const bool is_absolute = base_find(c, item->text, &unused) != BASE_RECORD;

            if ((!is_absolute || is_last) && path_add(c, is_absolute ? NULL : prefix, item) < 0)
                return -EINVAL;
        }
    } while (prefix != NULL && (prefix = prefix->next) != NULL);
    ret->end = &c->m->path[c->m->paths];
    return ret->at < ret->end ? 0 : REFUSE(c, n, "this list has no path");
}

/* --- conditions ------------------------------------------------------------------------------- */

static int test_add(struct compiler *c, const struct yaml_node *n, struct mapping_test t)
{
    static const unsigned kinds[] = { [TEST_LIKE] = WORDS_PATTERNS, [TEST_BITS] = WORDS_MASKS };
    bool exists = true;

    if (c->m->tests == MAPPING_TESTS_MAX)
        return REFUSE(c, n, "a mapping has at most %u conditions", MAPPING_TESTS_MAX);
    if ((t.kind == TEST_EXISTS ? compiler_bool_read(c, n, &exists)
                               : compiler_words_read(c, n, kinds[t.kind], &t.words)) < 0)
        return -EINVAL;
    t.is_negated ^= !exists;
    c->m->test[c->m->tests++] = t;
    return 0;
}

static int test_read(struct compiler *c, const struct yaml_node *n, struct mapping_test t)
{
    static const char *const kinds[] = { "is", "like", "bits", "exists", "not" };

    if (n->type != YAML_MAPPING)
        return test_add(c, n, t);
    if (n->first == NULL || (t.is_negated && n->first->next != NULL))
        return REFUSE(c, n, "this needs one of is, like, bits, exists and not");
    for (const struct yaml_node *k = n->first; k != NULL; k = k->next) {
        const int kind = compiler_key_find(c, k, "test", kinds, COUNT(kinds));
        struct mapping_test one = t;

        if (kind < 0)
            return kind;
        one.is_negated ^= kind > TEST_EXISTS;
        one.kind = kind > TEST_EXISTS ? TEST_IS : (enum mapping_test_kind)kind;
        if ((kind > TEST_EXISTS ? test_read(c, k, one) : test_add(c, k, one)) < 0)
            return -EINVAL;
    }
    return 0;
}

int compiler_tests_read(struct compiler *c, const struct yaml_node *n, struct mapping_case *k)
{
    if (n->type != YAML_MAPPING || n->first == NULL)
        return REFUSE(c, n, "when has to be a table of paths, such as {event: trade}");
    k->test = &c->m->test[c->m->tests];
    for (const struct yaml_node *row = n->first; row != NULL; row = row->next) {
        const struct yaml_node path = { .text = row->name,
                                        .line = row->name_line,
                                        .column = row->name_column };

        if (path_add(c, NULL, &path) < 0 ||
            test_read(c, row, (struct mapping_test){ .path = &c->m->path[c->m->paths - 1] }) < 0)
            return -EINVAL;
    }
    k->tests_end = &c->m->test[c->m->tests];
    return 0;
}
