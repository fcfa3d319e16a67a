/*
 * prefilter_port.c - the notes about an interface, and repeated tries while one is busy.
 *
 * Thread:  the one that opens the prefilter and the workers; prefilter_lines_note() any.
 */
#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "base/format_rest.h"
#include "ingest/xdp/prefilter_internal.h"

#define AGAIN_NS       (3 * NS_PER_S)
#define AGAIN_PAUSE_NS (50 * NS_PER_MS)

void prefilter_note(struct prefilter_port *port, const char *format, ...)
{
    size_t used = strlen(port->note);
    char text[PREFILTER_NOTE_BYTES];

    FORMAT_REST(text, sizeof text, format);
    if (strstr(port->note, text) == NULL)
        snprintf(port->note + used, sizeof port->note - used, "%s%s",
                 used > 0 ? PREFILTER_NOTE_END : "", text);
}

static bool has_port(const struct prefilter *f, const char *name)
{
    for (uint32_t i = 0; i < f->ports; i++) {
        if (strcmp(f->port[i].name, name) == 0)
            return true;
    }
    return false;
}

bool prefilter_lines_note(const struct prefilter *f, char *ret, size_t bytes)
{
    const struct config_line *first = NULL;
    char others[32] = "";
    unsigned n = 0;

    for (uint32_t i = 0; f != NULL && i < f->config->ingest.feeds.lines; i++) {
        const struct config_line *l = &f->config->ingest.feeds.line[i];

        if (l->xdp && !has_port(f, l->interface)) {
            first = first ?: l;
            n++;
        }
    }
    if (first == NULL)
        return false;
    if (n > 1)
        snprintf(others, sizeof others, " (and %u more)", n - 1);
    snprintf(ret, bytes,
             "xdp: line %s of the feed %s%s uses the sockets: it is joined on %s, which is not in "
             "ingest.xdp.interfaces",
             first->name, f->config->ingest.feeds.at[first->feed].name, others, first->interface);
    return true;
}

const char *prefilter_mode_name(enum prefilter_mode mode)
{
    static const char *const name[] = {
        [PREFILTER_SOCKET] = "socket",
        [PREFILTER_GENERIC] = "generic",
        [PREFILTER_NATIVE] = "native",
    };

    assert((unsigned)mode < sizeof name / sizeof name[0]);
    return name[mode];
}

bool prefilter_again(struct prefilter *f)
{
    const struct timespec pause = { .tv_nsec = AGAIN_PAUSE_NS };

    if (f->again_until_ns == 0)
        f->again_until_ns = clock_monotonic_ns() + AGAIN_NS;
    if (clock_monotonic_ns() >= f->again_until_ns)
        return false;
    nanosleep(&pause, NULL);
    return true;
}
