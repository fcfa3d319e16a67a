/*
 * xdp_status.c - `sluice xdp status`: shows how packets come in, and how many were dropped on the
 * way.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "cli/print/view.h"
#include "cli/xdp/xdp.h"

/* --- as a document ------------------------------------------------------------------------------
 */

static json_t *interface_json(const sluice_v1_XdpInterface *i)
{
    return JSON_MAKE(
        FIELDS(i, name, ifindex, mode, attach, attached, program_id, queues, zero_copy, note),
        FIELDS(i, arrived, redirected, passed, dropped, fragments, tcp_passed, tcp_denied,
               tcp_syn_rate, bytes, frames));
}

static json_t *status_json(const void *answer)
{
    const sluice_v1_XdpStatusResponse *s = answer;
    json_t *classes = JSON_LIST(c, s->classes,
                                JSON_MAKE(FIELDS(c, class, redirected, ring_full, taken, waiting)));
    json_t *types = JSON_LIST(
        t, s->types, JSON_MAKE(MEMBER("type", t->number), FIELDS(t, name, arrived, dropped)));
    json_t *shadow = JSON_MAKE(
        MEMBER("on", s->shadow_on), MEMBER("taken", s->shadow_taken), COUNTS("drops", s->shadow),
        MEMBER("eventsAdmitted", s->shadow_events_admitted), COUNTS("events", s->shadow_events));

    return JSON_MAKE(FIELDS(s, mode, bypassed, note, balances, policy_version, fill_empty),
                     MEMBER("interfaces", JSON_LIST(i, s->interfaces, interface_json(i))),
                     COUNTS("drops", s->drops), COUNTS("workerDrops", s->worker_drops),
                     MEMBER("classes", classes), MEMBER("types", types), MEMBER("shadow", shadow));
}

/* --- for people ---------------------------------------------------------------------------------
 */

static void head(struct columns *t, const char *title, const char *align, const char *names,
                 bool sep)
{
    printf("\n%s\n", title);
    columns_init(t, align, sep, names);
}

static const char *frames_text(const sluice_v1_XdpInterface *i)
{
    if (i->frames[0] != '\0')
        return i->frames;
    return strcmp(i->mode, "socket") == 0 ? "by sockets" : i->zero_copy ? "zero copy" : "copied";
}

static void print_interfaces(struct columns *t, const sluice_v1_XdpStatusResponse *s, bool sep)
{
    head(t, "interfaces", "lllrrlrrrrr",
         "name|mode|attached|program|queues|frames|arrived|dropped|redirected|passed|bytes", sep);
    for (pb_size_t k = 0; k < s->interfaces_count; k++) {
        const sluice_v1_XdpInterface *i = &s->interfaces[k];

        columns_text(t, "%s", i->name);
        columns_text(t, "%s", i->mode);
        columns_text(t, "%s", !i->attached ? "no" : i->attach[0] ? i->attach : "yes");
        columns_text(t, "%" PRIu32, i->program_id);
        columns_number(t, i->queues);
        columns_text(t, "%s", frames_text(i));
        columns_number(t, i->arrived);
        columns_number(t, i->dropped);
        columns_number(t, i->redirected);
        columns_number(t, i->passed);
        columns_number(t, i->bytes);
    }
    columns_print(t, stdout, 2);
    for (pb_size_t k = 0; k < s->interfaces_count; k++) {
        if (s->interfaces[k].note[0] != '\0')
            printf("  %s: %s\n", s->interfaces[k].name, s->interfaces[k].note);
    }
}

static void print_others(struct columns *t, const sluice_v1_XdpStatusResponse *s, bool sep)
{
    head(t, "fragments and TCP, beside the account", "lrrrr",
         "name|fragments|tcp passed|tcp denied|syn rate", sep);
    for (pb_size_t k = 0; k < s->interfaces_count; k++) {
        const sluice_v1_XdpInterface *i = &s->interfaces[k];

        columns_text(t, "%s", i->name);
        columns_number(t, i->fragments);
        columns_number(t, i->tcp_passed);
        columns_number(t, i->tcp_denied);
        columns_number(t, i->tcp_syn_rate);
    }
    columns_print(t, stdout, 2);
}

static void print_classes(struct columns *t, const sluice_v1_XdpStatusResponse *s, bool sep)
{
    head(t, "classes", "lrrrr", "class|redirected|ring full|taken|waiting", sep);
    for (pb_size_t i = 0; i < s->classes_count; i++) {
        const sluice_v1_XdpClass *c = &s->classes[i];

        columns_text(t, "%" PRIu32, c->class);
        columns_number(t, c->redirected);
        columns_number(t, c->ring_full);
        columns_number(t, c->taken);
        columns_number(t, c->waiting);
    }
    columns_print(t, stdout, 2);
}

static void print_counts(struct columns *t, const char *title, const char *names,
                         const sluice_v1_LedgerDrop *list, pb_size_t n, bool sep)
{
    head(t, title, "lr", names, sep);
    for (pb_size_t i = 0; i < n; i++) {
        columns_text(t, "%s", list[i].reason);
        columns_number(t, list[i].count);
    }
    columns_print(t, stdout, 2);
}

static void print_types(struct columns *t, const sluice_v1_XdpStatusResponse *s, bool sep)
{
    head(t, "datagrams by their first event's type", "lrr", "type|arrived|dropped", sep);
    for (pb_size_t i = 0; i < s->types_count; i++) {
        if (s->types[i].name[0] != '\0')
            columns_text(t, "%s", s->types[i].name);
        else
            columns_text(t, "%" PRIu32, s->types[i].number);
        columns_number(t, s->types[i].arrived);
        columns_number(t, s->types[i].dropped);
    }
    columns_print(t, stdout, 2);
}

static void print_text(const void *answer)
{
    const sluice_v1_XdpStatusResponse *s = answer;
    bool sep = isatty(STDOUT_FILENO);
    struct columns *t = columns_open("ll", sep, NULL);

    columns_pair(t, "mode", s->mode);
    columns_row(t, "policy", "version %" PRIu64 "%s", (uint64_t)s->policy_version,
                s->shadow_on ? ", and a shadow that is counted" : "");
    columns_pair(t, "account", s->balances ? "balances" : "DOES NOT BALANCE");
    if (s->note[0] != '\0')
        columns_pair(t, "note", s->note);
    if (s->fill_empty > 0)
        columns_row(t, "no frames", "%" PRIu64 " times a driver found no frame to receive into",
                    (uint64_t)s->fill_empty);
    columns_print(t, stdout, 0);
    if (s->interfaces_count > 0) {
        print_interfaces(t, s, sep);
        print_others(t, s, sep);
    }
    if (s->classes_count > 0)
        print_classes(t, s, sep);
    if (s->drops_count > 0)
        print_counts(t, "dropped in the kernel", "reason|datagrams", s->drops, s->drops_count, sep);
    if (s->worker_drops_count > 0)
        print_counts(t, "dropped behind it", "reason|datagrams", s->worker_drops,
                     s->worker_drops_count, sep);
    if (s->shadow_on) {
        print_counts(t, "taken, but the shadow policy would have dropped it", "reason|datagrams",
                     s->shadow, s->shadow_count, sep);
        printf("  dropped, but the shadow policy would have taken it: %" PRIu64 "\n",
               (uint64_t)s->shadow_taken);
        print_counts(t, "the same of events that were decided one by one", "reason|events",
                     s->shadow_events, s->shadow_events_count, sep);
        printf("  refused, but the shadow policy would have taken it: %" PRIu64 "\n",
               (uint64_t)s->shadow_events_admitted);
    }
    if (s->types_count > 0)
        print_types(t, s, sep);
    free(t);
}

static int judge(const void *answer)
{
    const sluice_v1_XdpStatusResponse *s = answer;

    return s->balances ? CLI_OK : CLI_NEGATIVE;
}

int xdp_status(const struct xdp_options *o)
{
    static const struct view view = {
        .request = { .which = ADMIN_XDP_STATUS },
        .which = ADMIN_BODY_XDP_STATUS,
        .fields = sluice_v1_XdpStatusResponse_fields,
        .answer_bytes = sizeof(sluice_v1_XdpStatusResponse),
        .judge = judge,
        .json = status_json,
        .print = print_text,
    };

    return view_show(&view, &o->common);
}
