/*
 * fuzz_schema.c - descriptor sets, or drafts as JSON, one after the other with "\n--\n" between
 * them, as the revisions of one type's schema.
 *
 * A refusal has a sentence. A draft that is accepted arrives at a node, and its merge has the
 * properties of evolve_check.h.
 */
#include "tests/lib/evolve_check.h"
#include "schema/descriptor.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct schema *read_draft(const uint8_t *data, size_t size)
{
    static char json[SCHEMA_BYTES_MAX + 1];
    char error[SCHEMA_ERROR_BYTES] = "";
    const bool is_json = size > 0 && data[0] == '{';
    struct schema *s = NULL;
    int e = is_json ? 0 : descriptor_read(&s, data, size, "t", "M", error);

    if (is_json)
        snprintf(json, sizeof json, "%.*s", (int)size, data);
    else if (e == 0)
        e = schema_write(json, s);
    free(s);
    assert(e == 0 || e == -EMSGSIZE || (e == -EINVAL && error[0] != '\0'));
    if (e < 0)
        return NULL;
    e = schema_read(&s, json, error);
    assert(e == 0 || (e == -EINVAL && is_json));
    if (e == 0 && !schema_is_deleted(s) && strcmp(schema_name(s), "t") == 0)
        return s;
    if (e == 0)
        free(s);
    return NULL;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const uint8_t *const end = data + size;
    struct schema *stored = NULL;

    for (unsigned n = 0; data < end && n < 8; n++) {
        const uint8_t *mark = memmem(data, (size_t)(end - data), "\n--\n", 4);
        struct schema *draft = read_draft(data, (size_t)((mark ?: end) - data));
        struct schema *next = draft != NULL ? evolve_checked(stored, draft) : NULL;

        if (next != NULL) {
            free(stored);
            stored = next;
        }
        free(draft);
        data = mark != NULL ? mark + 4 : end;
    }
    free(stored);
    return 0;
}
