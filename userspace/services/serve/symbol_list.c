/*
 * symbol_list.c - see symbol_list.h.
 */
#include "serve/symbol_list.h"

#include <errno.h>
#include <string.h>

#include "proto/admin.pb.h"

/* Adds the symbol in [at, end), without the blanks around it. */
static int add_symbol(sluice_v1_QueryRequest *r, const char *at, const char *end)
{
    while (at < end && *at == ' ')
        at++;
    while (at < end && end[-1] == ' ')
        end--;
    if (at == end || (size_t)(end - at) >= sizeof r->symbols[0] ||
        r->symbols_count == sizeof r->symbols / sizeof r->symbols[0])
        return -EINVAL;
    *(char *)mempcpy(r->symbols[r->symbols_count++], at, (size_t)(end - at)) = '\0';
    return 0;
}

int symbol_list_take(void *request, const char *name, const char *list)
{
    const char *end = list + strlen(list);
    int e = 0;

    if (list[0] == '{' && end[-1] == '}') {
        list++;
        end--;
    }
    while (e == 0 && list <= end) {
        const char *comma = strchr(list, ',') ?: end;

        e = add_symbol(request, list, comma);
        list = comma + 1;
    }
    return e;
}
