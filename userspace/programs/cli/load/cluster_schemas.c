/*
 * cluster_schemas.c - see cluster_schemas.h.
 */
#include "cli/load/cluster_schemas.h"

#include <assert.h>
#include <poll.h>
#include <pthread.h>

#include "base/output/buffer.h"
#include "client/format.h"
#include "schema/schemas.h"

static struct sluice_options options;
static bool (*is_stopped)(void);
static _Atomic enum cluster_schemas state;

static void on_receipt(void *arg, const struct sluice_receipt *r) { assert(!"nothing is sent"); }

static void on_state(void *has_failed, int connected, const char *sentence)
{
    *(_Atomic bool *)has_failed = !connected;
}

/* Tries each address once, and appends the type's schema to the list if it has one. Returns whether
 * a node has answered, with *ret_types as sluice_types_with_schemas() sets it. */
static bool ask_for(unsigned type, struct buffer *list, uint64_t *ret_types)
{
    _Atomic bool has_failed = false;
    struct sluice_client *c;
    bool is_answered;

    options.arg = &has_failed;
    if (sluice_open_for_schema(&c, &options, type) < 0)
        return false;
    while (!(is_answered = sluice_types_with_schemas(c, ret_types)) && !is_stopped() &&
           sluice_failed(c) == 0 && (!has_failed || sluice_has_untried(c)))
        poll(NULL, 0, 1);
    const char *schema = is_answered ? sluice_format_mapping(c) : NULL;

    if (schema != NULL)
        buffer_print(list, "%u%c%s%c", type, '\0', schema, '\0');
    sluice_close(c);
    return is_answered;
}

static void ask_for_all(void)
{
    struct buffer list = { 0 };
    uint64_t types = 1; /* the first answer names the others */
    bool is_good = true;

    for (unsigned i = 0; is_good && i < SETTINGS_TYPES - SETTINGS_CUSTOM_MIN; i++)
        is_good = (types >> i & 1) == 0 || ask_for(SETTINGS_CUSTOM_MIN + i, &list, &types);
    is_good = is_good && !list.failed && schemas_publish(list.at, list.bytes) == 0;
    state = is_good ? CLUSTER_SCHEMAS_KNOWN : CLUSTER_SCHEMAS_FAILED;
    buffer_fini(&list);
}

static void fetch(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    pthread_once(&once, ask_for_all);
}

void cluster_schemas_from(const struct sluice_options *o, bool (*is_interrupted)(void))
{
    options = *o;
    options.on_receipt = on_receipt;
    options.on_state = on_state;
    is_stopped = is_interrupted;
    schemas_fetch_with(fetch);
}

enum cluster_schemas cluster_schemas_state(void) { return state; }
