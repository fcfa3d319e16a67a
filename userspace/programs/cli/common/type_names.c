/*
 * type_names.c - see type_names.h.
 */
#include "cli/common/type_names.h"

#include <string.h>

#include "base/clock.h"
#include "event/event_envelope.h"

#define ASK_AGAIN_NS (5 * NS_PER_S)

static const struct cli_options *from;
static struct settings known;
static uint64_t asked_ns; /* 0: never */

/* A setting that this version does not know is refused here, and says nothing about types. */
static int take_type(void *settings, const sluice_v1_SettingEntry *e)
{
    if (strncmp(e->key, "type.", 5) == 0 || strncmp(e->key, "envelope.", 9) == 0)
        settings_apply(settings, e->key, e->value);
    return CLI_OK;
}

int type_names_fetch(const struct cli_options *o, struct settings *ret)
{
    settings_init(ret);
    return cli_settings_each(o, false, take_type, ret);
}

int type_names_envelope(const struct cli_options *o)
{
    const int rc = type_names_fetch(o, &known);

    envelope_defaults_set(&known);
    return rc;
}

void type_names_from(const struct cli_options *o)
{
    from = o;
    asked_ns = 0;
    settings_init(&known);
}

const char *type_name(unsigned type)
{
    uint64_t now_ns = clock_monotonic_ns();

    if (type < SETTINGS_CUSTOM_MIN || type >= SETTINGS_TYPES)
        return NULL;
    if (known.name[type][0] == '\0' && from != NULL &&
        (asked_ns == 0 || now_ns - asked_ns > ASK_AGAIN_NS)) {
        asked_ns = now_ns;
        if (type_names_fetch(from, &known) != CLI_OK) {
            from = NULL;
            cli_error(CLI_OK, "so types of your own are printed as numbers");
        }
    }
    return known.name[type][0] != '\0' ? known.name[type] : NULL;
}
