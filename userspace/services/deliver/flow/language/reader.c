/*
 * reader.c - holds a machine's memory, words refusals, and reads fields and literals.
 */
#include "deliver/flow/language/reader.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/format_rest.h"

struct asl_block {
    struct asl_block *next;
    max_align_t data[];
};

void *asl_alloc(struct asl_reader *r, size_t bytes)
{
    struct asl_block *block = r->rc == 0 ? calloc(1, sizeof *block + bytes) : NULL;

    if (block == NULL) {
        r->rc = r->rc != 0 ? r->rc : -ENOMEM;
        return NULL;
    }
    block->next = r->blocks;
    r->blocks = block;
    return block->data;
}

void asl_blocks_free(struct asl_block *blocks)
{
    for (struct asl_block *next; blocks != NULL; blocks = next) {
        next = blocks->next;
        free(blocks);
    }
}

struct asl_text asl_keep(struct asl_reader *r, struct asl_text text)
{
    char *copy = asl_alloc(r, text.bytes + 1);

    if (copy == NULL)
        return ASL_NONE;
    return (struct asl_text){ memcpy(copy, text.at, text.bytes), text.bytes };
}

struct asl_text asl_keep_buffer(struct asl_reader *r, struct buffer *b)
{
    struct asl_text kept;

    if (b->failed && r->rc == 0)
        r->rc = -ENOMEM;
    kept = asl_keep(r, asl_text_in(b));
    buffer_fini(b);
    return kept;
}

bool asl_refuse(struct asl_reader *r, const struct json_node *node, const char *format, ...)
{
    char sentence[TEXT_FAULT_BYTES];

    if (r->rc != 0)
        return false;
    FORMAT_REST(sentence, sizeof sentence, format);
    if (r->state != NULL)
        r->rc = text_fault(r->fault, r->text, node->at, "state \"%s\": %s", r->state, sentence);
    else
        r->rc = text_fault(r->fault, r->text, node->at, "%s", sentence);
    return false;
}

bool asl_refuse_here(struct asl_reader *r, const char *what)
{
    const char *text = r->node->value.text;

    return asl_refuse(r, r->node, "%.80s: %s, at character %zu of \"%.120s\"", r->node->name, what,
                      (size_t)(r->at - text) + 1, text);
}

/* --- fields ----------------------------------------------------------------------------------- */

const struct json_node *asl_field(const struct asl_reader *r, const struct json_node *object,
                                  const char *name)
{
    size_t bytes = strlen(name);

    JSON_EACH (field, &r->tree, object) {
        if (field->name_bytes == bytes && field->name != NULL && strcmp(field->name, name) == 0)
            return field;
    }
    return NULL;
}

bool asl_expect(struct asl_reader *r, const struct json_node *node, enum value_kind kind)
{
    static const char *const word[] = { [VALUE_TRUE] = "true or false",
                                        [VALUE_NUMBER] = "a number",
                                        [VALUE_TEXT] = "a string",
                                        [VALUE_LIST] = "a list that is not empty",
                                        [VALUE_OBJECT] = "an object" };
    const struct value *v = &node->value;
    const char *name = node->name != NULL ? node->name : "this";

    if ((v->kind == VALUE_FALSE ? VALUE_TRUE : v->kind) != kind ||
        (kind == VALUE_LIST && node->first == 0))
        return asl_refuse(r, node, "%.80s must be %s", name, word[kind]);
    if (kind == VALUE_TEXT && strlen(v->text) != v->bytes)
        return asl_refuse(r, node, "%.80s must not hold \\u0000", name);
    return r->rc == 0;
}

const struct json_node *asl_require(struct asl_reader *r, const struct json_node *object,
                                    const char *name, enum value_kind kind)
{
    const struct json_node *field = asl_field(r, object, name);

    if (field == NULL)
        asl_refuse(r, object, "%s is missing", name);
    return field != NULL && asl_expect(r, field, kind) ? field : NULL;
}

bool asl_listed(const char *words, const char *word)
{
    for (size_t n, bytes = strlen(word); *words != '\0'; words += n + (words[n] == ' ')) {
        n = strcspn(words, " ");
        if (n == bytes && memcmp(words, word, n) == 0)
            return true;
    }
    return false;
}

/* Fields that Step Functions has, and what each belongs to. */
static const char *feature_of(const char *field)
{
    static const struct {
        const char *fields, *feature;
    } all[] = {
        { "Arguments Output Items Condition", "JSONata" },
        { "Assign", "variables" },
        { "HeartbeatSeconds HeartbeatSecondsPath", "task tokens" },
        { "Credentials", "IAM roles" },
        { "ItemReader ItemBatcher ResultWriter Label ExecutionType ToleratedFailureCount "
          "ToleratedFailureCountPath ToleratedFailurePercentage ToleratedFailurePercentagePath",
          "the distributed Map" },
    };

    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++) {
        if (asl_listed(all[i].fields, field))
            return all[i].feature;
    }
    return NULL;
}

bool asl_fields_check(struct asl_reader *r, const struct json_node *object, const char *what,
                      const char *words)
{
    if (!asl_expect(r, object, VALUE_OBJECT))
        return false;
    JSON_EACH (field, &r->tree, object) {
        const char *name = field->name, *feature;

        if (strlen(name) == field->name_bytes &&
            (asl_listed(words, name) || strcmp(name, "Comment") == 0))
            continue;
        feature = feature_of(name);
        if (feature != NULL)
            return asl_refuse(r, field, "%s is not supported: it belongs to %s", name, feature);
        return asl_refuse(r, field, "\"%.80s\" is not supported in %s", name, what);
    }
    return true;
}

/* --- the cursor ------------------------------------------------------------------------------- */

bool asl_cursor_set(struct asl_reader *r, const struct json_node *node)
{
    r->node = node;
    r->at = node->value.text;
    r->nesting = 0;
    return asl_expect(r, node, VALUE_TEXT);
}

bool asl_take(struct asl_reader *r, const char *word)
{
    size_t n = strlen(word);

    r->at += strspn(r->at, " \t\r\n");
    if (strncmp(r->at, word, n) != 0)
        return false;
    r->at += n;
    return true;
}

static void quoted_read(struct asl_reader *r, enum asl_quoting quoting, struct buffer *out)
{
    struct buffer plain = { 0 };
    char quote = *r->at++;

    for (; *r->at != quote && r->rc == 0; r->at++) {
        if (*r->at == '\0') {
            asl_refuse_here(r, "the closing quote is missing");
            break;
        }
        if (*r->at == '\\') {
            char c = r->at[1];

            if (c == quote || c == '\\' || (quoting != ASL_IN_PATH && (c == '{' || c == '}'))) {
                buffer_put(&plain, "\\", quoting == ASL_IN_FORMAT && c != quote);
                r->at++;
            } else if (quoting != ASL_IN_PATH) {
                asl_refuse_here(r, "only ', {, } and \\ may follow a backslash");
            }
        }
        buffer_put(&plain, r->at, 1);
    }
    r->at += *r->at == quote;
    asl_string_put(out, asl_text_in(&plain));
    out->failed |= plain.failed;
    buffer_fini(&plain);
}

struct asl_text asl_literal_read(struct asl_reader *r, enum asl_quoting quoting)
{
    struct buffer out = { 0 };
    struct asl_text word;
    struct text_fault unused;

    asl_take(r, "");
    word = (struct asl_text){ r->at, strspn(r->at, "+-.0123456789Eaeflnrstu") };
    if (*r->at == '\'' || *r->at == '"')
        quoted_read(r, quoting, &out);
    else if (asl_data_read(&out, word, &unused) == 0)
        r->at += word.bytes;
    else
        asl_refuse_here(r, "a value is missing; write a string in single quotes");
    return asl_keep_buffer(r, &out);
}
