/*
 * mapping_compiler.h - what the three files share that compile a mapping. Each function returns
 * -EINVAL after it has written the error with its place.
 */
#ifndef SLUICE_IMPORT_MAPPING_MAPPING_COMPILER_H
#define SLUICE_IMPORT_MAPPING_MAPPING_COMPILER_H

#include <errno.h>

#include "import/mapping/mapper_private.h"

struct compiler {
    struct mapping *m;
    const char *file;
    char *error;
    const struct yaml_node *within; /* the first of the list; NULL: there is none */
    struct mapping_words none;      /* of all fields */
    bool in_level, in_each;
    struct mapper *mapper; /* tries constants */
};

#define REFUSE(c, n, ...) yaml_refuse((c)->error, (c)->file, (n)->line, (n)->column, __VA_ARGS__)
#define REFUSE_KEY(c, n, ...)                                                                      \
    yaml_refuse((c)->error, (c)->file, (n)->name_line, (n)->name_column, __VA_ARGS__)

/* A single value stands for a list of one. */
#define EACH(item, n)                                                                              \
    for (const struct yaml_node *item = (n)->type == YAML_SEQUENCE ? (n)->first : (n);             \
         item != NULL; item = (n)->type == YAML_SEQUENCE ? item->next : NULL)

/* mapping_path.c */
/* The place of the node's key among the names, which may have gaps. */
int compiler_key_find(struct compiler *c, const struct yaml_node *n, const char *what,
                      const char *const *names, size_t count);
/* The same for its value. */
int compiler_word_find(struct compiler *c, const struct yaml_node *n, const char *const *words,
                       size_t count);
int compiler_text_read(struct compiler *c, const struct yaml_node *n, const char **ret);
int compiler_bool_read(struct compiler *c, const struct yaml_node *n, bool *ret);
int compiler_pattern_check(struct compiler *c, const struct yaml_node *n);
/* A value or a list of them, or with WORDS_TABLE the rows of a table. */
enum { WORDS_PATTERNS = 1, WORDS_MASKS = 2, WORDS_TABLE = 4 };
int compiler_words_read(struct compiler *c, const struct yaml_node *n, unsigned kind,
                        struct mapping_words *ret);
/* With `within`, each path that does not begin with $ is tried below each of those. */
int compiler_paths_read(struct compiler *c, const struct yaml_node *n,
                        const struct yaml_node *within, struct mapping_paths *ret);
/* The conditions of `when`. */
int compiler_tests_read(struct compiler *c, const struct yaml_node *n, struct mapping_case *k);

/* mapping_field.c: adds the fields to those of the case, in place of any with the same name. */
int compiler_fields_read(struct compiler *c, const struct yaml_node *n, struct mapping_case *k);
/* When all paths are known. */
void compiler_fields_finish(struct mapping *m);

#endif
