/*
 * xdp_top.c - `sluice xdp top`: shows the incoming packets a second since the last update.
 *
 * A block shows the difference between two updates. On a terminal it replaces the last one;
 * elsewhere the blocks follow one another. If a counter has become smaller, it has begun anew, and
 * its whole value counts. The table leaves out rows without a change, but JSON has them.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/json/json_make.h"
#include "cli/print/screen.h"
#include "cli/xdp/xdp.h"

struct look {
    sluice_v1_XdpStatusResponse s;
    uint64_t at_ns; /* monotonic */
};

struct block {
    const sluice_v1_XdpStatusResponse *now, *before;
    double seconds;
    bool separators;
    FILE *out;
    struct columns table;
};

static double rate(const struct block *b, uint64_t now, uint64_t before)
{
    uint64_t more = now >= before ? now - before : now;

    return (double)more / b->seconds;
}

static void cell(struct block *b, uint64_t now, uint64_t before)
{
    columns_rate(&b->table, rate(b, now, before));
}

/* --- what was there at the last look; zeros if it was not --------------------------------------
 */

static const sluice_v1_XdpInterface *interface_before(const struct block *b,
                                                      const sluice_v1_XdpInterface *now)
{
    static const sluice_v1_XdpInterface none;

    for (pb_size_t i = 0; i < b->before->interfaces_count; i++) {
        const sluice_v1_XdpInterface *x = &b->before->interfaces[i];

        if (x->ifindex == now->ifindex && strcmp(x->name, now->name) == 0)
            return x;
    }
    return &none;
}

static const sluice_v1_XdpClass *class_before(const struct block *b, uint32_t class)
{
    static const sluice_v1_XdpClass none;

    for (pb_size_t i = 0; i < b->before->classes_count; i++) {
        if (b->before->classes[i].class == class)
            return &b->before->classes[i];
    }
    return &none;
}

static const sluice_v1_XdpType *type_before(const struct block *b, uint32_t number)
{
    static const sluice_v1_XdpType none;

    for (pb_size_t i = 0; i < b->before->types_count; i++) {
        if (b->before->types[i].number == number)
            return &b->before->types[i];
    }
    return &none;
}

static uint64_t drops_before(const struct block *b, const char *reason)
{
    for (pb_size_t i = 0; i < b->before->drops_count; i++) {
        if (strcmp(b->before->drops[i].reason, reason) == 0)
            return b->before->drops[i].count;
    }
    return 0;
}

/* NULL: the source was not in the last answer, so its earlier value is not known */
static const sluice_v1_XdpSource *source_before(const struct block *b, const char *address)
{
    for (pb_size_t i = 0; i < b->before->sources_count; i++) {
        if (strcmp(b->before->sources[i].address, address) == 0)
            return &b->before->sources[i];
    }
    return NULL;
}

/* --- for people ---------------------------------------------------------------------------------
 */

static void interfaces_text(struct block *b)
{
    columns_init(&b->table, "llrrrrr", b->separators,
                 "interface|mode|arrived/s|redirected/s|passed/s|dropped/s|bytes/s");
    for (pb_size_t i = 0; i < b->now->interfaces_count; i++) {
        const sluice_v1_XdpInterface *n = &b->now->interfaces[i], *p = interface_before(b, n);

        columns_text(&b->table, "%s", n->name);
        columns_text(&b->table, "%s", n->mode);
        cell(b, n->arrived, p->arrived);
        cell(b, n->redirected, p->redirected);
        cell(b, n->passed, p->passed);
        cell(b, n->dropped, p->dropped);
        cell(b, n->bytes, p->bytes);
    }
    columns_print_any(&b->table, b->out, 2);
}

static void classes_text(struct block *b)
{
    columns_init(&b->table, "lrrrr", b->separators,
                 "class|redirected/s|ring full/s|taken/s|waiting");
    for (pb_size_t i = 0; i < b->now->classes_count; i++) {
        const sluice_v1_XdpClass *n = &b->now->classes[i], *p = class_before(b, n->class);

        columns_text(&b->table, "%" PRIu32, n->class);
        cell(b, n->redirected, p->redirected);
        cell(b, n->ring_full, p->ring_full);
        cell(b, n->taken, p->taken);
        columns_number(&b->table, n->waiting);
    }
    columns_print_any(&b->table, b->out, 2);
}

static void drops_text(struct block *b)
{
    columns_init(&b->table, "lr", b->separators, "reason|dropped/s");
    for (pb_size_t i = 0; i < b->now->drops_count; i++) {
        const sluice_v1_LedgerDrop *n = &b->now->drops[i];

        if (n->count == drops_before(b, n->reason))
            continue;
        columns_text(&b->table, "%s", n->reason);
        cell(b, n->count, drops_before(b, n->reason));
    }
    columns_print_any(&b->table, b->out, 2);
}

static void types_text(struct block *b)
{
    columns_init(&b->table, "lrr", b->separators, "type|arrived/s|dropped/s");
    for (pb_size_t i = 0; i < b->now->types_count; i++) {
        const sluice_v1_XdpType *n = &b->now->types[i], *p = type_before(b, n->number);

        if (n->arrived == p->arrived && n->dropped == p->dropped)
            continue;
        if (n->name[0] != '\0')
            columns_text(&b->table, "%s", n->name);
        else
            columns_text(&b->table, "%" PRIu32, n->number);
        cell(b, n->arrived, p->arrived);
        cell(b, n->dropped, p->dropped);
    }
    columns_print_any(&b->table, b->out, 2);
}

static void sources_text(struct block *b)
{
    columns_init(&b->table, "lrrrr", b->separators, "source|taken/s|dropped/s|taken|dropped");
    for (pb_size_t i = 0; i < b->now->sources_count; i++) {
        const sluice_v1_XdpSource *n = &b->now->sources[i], *p = source_before(b, n->address);

        columns_text(&b->table, "%s", n->address);
        if (p != NULL) {
            cell(b, n->taken, p->taken);
            cell(b, n->dropped, p->dropped);
        } else {
            columns_text(&b->table, "-");
            columns_text(&b->table, "-");
        }
        columns_number(&b->table, n->taken);
        columns_number(&b->table, n->dropped);
    }
    columns_print_any(&b->table, b->out, 2);
}

static void block_text(struct block *b)
{
    char time[CLI_TIME_BYTES];

    fprintf(b->out, "%s  %s, policy version %" PRIu64 ", over %.1f s%s\n",
            cli_time(time, clock_unix_ns()), b->now->mode, (uint64_t)b->now->policy_version,
            b->seconds, b->now->balances ? "" : "; DOES NOT BALANCE");
    interfaces_text(b);
    classes_text(b);
    drops_text(b);
    types_text(b);
    sources_text(b);
}

/* Writes into memory first, so that a terminal never shows half of it. */
static int block_print(struct block *b)
{
    char *text = NULL;
    size_t bytes = 0;

    b->separators = isatty(STDOUT_FILENO);
    b->out = open_memstream(&text, &bytes);
    if (b->out == NULL)
        return cli_error(CLI_REFUSED, "no memory");
    block_text(b);
    if (fclose(b->out) != 0) {
        free(text);
        return cli_error(CLI_REFUSED, "no memory");
    }
    screen_draw(text);
    free(text);
    return cli_finish(CLI_OK);
}

/* --- as a document ------------------------------------------------------------------------------
 */

/* The rate of a counter, from the message of now and the one before. */
#define RATE(name, field) MEMBER(name, rate(b, n->field, p->field))

static json_t *interface_json(const struct block *b, const sluice_v1_XdpInterface *n)
{
    const sluice_v1_XdpInterface *p = interface_before(b, n);

    return JSON_MAKE(FIELDS(n, name, mode), RATE("arrived", arrived),
                     RATE("redirected", redirected), RATE("passed", passed),
                     RATE("dropped", dropped), RATE("bytes", bytes));
}

static json_t *class_json(const struct block *b, const sluice_v1_XdpClass *n)
{
    const sluice_v1_XdpClass *p = class_before(b, n->class);

    return JSON_MAKE(FIELDS(n, class), RATE("redirected", redirected), RATE("ringFull", ring_full),
                     RATE("taken", taken), FIELDS(n, waiting));
}

static json_t *drops_json(const struct block *b)
{
    json_t *o = json_object();

    for (pb_size_t i = 0; i < b->now->drops_count; i++) {
        const sluice_v1_LedgerDrop *n = &b->now->drops[i];

        json_object_set_new(o, n->reason, json_real(rate(b, n->count, drops_before(b, n->reason))));
    }
    return o;
}

static json_t *type_json(const struct block *b, const sluice_v1_XdpType *n)
{
    const sluice_v1_XdpType *p = type_before(b, n->number);

    return JSON_MAKE(MEMBER("type", n->number), FIELDS(n, name), RATE("arrived", arrived),
                     RATE("dropped", dropped));
}

static json_t *source_json(const struct block *b, const sluice_v1_XdpSource *n)
{
    const sluice_v1_XdpSource *p = source_before(b, n->address);

    return JSON_MAKE(
        FIELDS(n, address),
        MEMBER("takenPerS", JSON_OR_NULL(p != NULL, rate(b, n->taken, p->taken))),
        MEMBER("droppedPerS", JSON_OR_NULL(p != NULL, rate(b, n->dropped, p->dropped))),
        FIELDS(n, taken, dropped));
}

static json_t *block_json(const struct block *b)
{
    return JSON_MAKE(MEMBER("timeNs", clock_unix_ns()), FIELDS(b, seconds),
                     FIELDS(b->now, mode, policy_version, balances),
                     MEMBER("interfaces", JSON_LIST(n, b->now->interfaces, interface_json(b, n))),
                     MEMBER("classes", JSON_LIST(n, b->now->classes, class_json(b, n))),
                     MEMBER("drops", drops_json(b)),
                     MEMBER("types", JSON_LIST(n, b->now->types, type_json(b, n))),
                     MEMBER("sources", JSON_LIST(n, b->now->sources, source_json(b, n))));
}

/* --- the loop -----------------------------------------------------------------------------------
 */

/* The sources that were busiest since the last update come first. Those without an earlier value
 * follow, in the daemon's order. */
static void sort_sources(const struct block *b, sluice_v1_XdpStatusResponse *now)
{
    double key[sizeof now->sources / sizeof now->sources[0]];

    for (pb_size_t i = 0; i < now->sources_count; i++) {
        const sluice_v1_XdpSource x = now->sources[i], *p = source_before(b, x.address);
        double busy = p ? rate(b, x.taken, p->taken) + rate(b, x.dropped, p->dropped) : -1;
        pb_size_t to = i;

        for (; to > 0 && key[to - 1] < busy; to--) {
            key[to] = key[to - 1];
            now->sources[to] = now->sources[to - 1];
        }
        key[to] = busy;
        now->sources[to] = x;
    }
}

static int look_take(const struct xdp_options *o, struct look *ret)
{
    const struct admin_request r = { .which = ADMIN_XDP_STATUS, .xdp_status.sources = true };
    int rc;

    memset(ret, 0, sizeof *ret);
    rc = cli_call(&o->common, &r, ADMIN_BODY_XDP_STATUS, sluice_v1_XdpStatusResponse_fields,
                  &ret->s);
    ret->at_ns = clock_monotonic_ns();
    return rc;
}

static int block_show(const struct xdp_options *o, struct look *now, const struct look *before)
{
    struct block *b = cli_alloc(sizeof *b);
    int rc;

    b->now = &now->s;
    b->before = &before->s;
    b->seconds = (double)(now->at_ns - before->at_ns) / (double)NS_PER_S;
    sort_sources(b, &now->s);
    rc = o->common.json ? cli_print_json(block_json(b), CLI_OK) : block_print(b);
    free(b);
    return rc;
}

int xdp_top(const struct xdp_options *o)
{
    struct look *look = cli_alloc(2 * sizeof *look);
    unsigned at = 0;
    uint64_t shown;
    int rc;

    rc = look_take(o, &look[at]);
    if (rc == CLI_OK && !o->common.json)
        screen_open();
    for (shown = 0; rc == CLI_OK && (o->count == 0 || shown < o->count); shown++) {
        enum screen_event event = SCREEN_RESIZED;

        while (event == SCREEN_RESIZED) /* the next picture fits */
            event = screen_wait(look[at].at_ns + o->interval_ms * NS_PER_MS);
        if (event == SCREEN_QUIT)
            break;
        rc = look_take(o, &look[!at]);
        if (rc == CLI_OK)
            rc = block_show(o, &look[!at], &look[at]);
        at = !at;
    }
    screen_close();
    free(look);
    return rc;
}
