/*
 * fuzz_inherited.c - any text as the name of a descriptor in systemd's store. A name that is
 * accepted is written back unchanged.
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "net/inherited.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *name = strndup(size > 0 ? (const char *)data : "", size), again[INHERITED_NAME_BYTES];
    struct inherited d;

    assert(name != NULL);
    if (inherited_parse(name, 3, &d) == 0) {
        inherited_name(&d, again);
        assert(strcmp(name, again) == 0);
    }
    free(name);
    return 0;
}
