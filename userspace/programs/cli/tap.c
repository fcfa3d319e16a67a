/*
 * tap.c - `sluice tap`: prints samples of dropped datagrams as they come.
 *
 * Their contents may come from anybody, so they are shown only as hexadecimal digits and printable
 * ASCII.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "cli/common/cli.h"

static const char about[] =
    "sluice tap --dropped REASON|all [options]\n"
    "\n"
    "Prints samples of dropped datagrams: time, reason, interface, sender, and the first\n"
    "bytes. Only one tap can run at a time. A tap takes at most 1,000 samples a second, and\n"
    "skips samples while its output is blocked. An unknown REASON prints the list of valid\n"
    "reasons.\n";

static const char examples[] =
    "Examples:\n"
    "  sluice tap --dropped all\n"
    "  sluice tap --dropped type_rate --dropped source_rate --count 20\n"
    "  sluice tap --dropped not_protobuf --json | jq -r .payload\n" CLI_EXIT_HELP;

struct tap_options {
    struct cli_options common;
    struct admin_request request;
    bool all;
};

static int take_reason(void *options, const char *name, const char *value)
{
    struct tap_options *o = options;
    sluice_v1_TapRequest *r = &o->request.tap;

    if (strcmp(value, "all") == 0) {
        o->all = true;
        return CLI_OK;
    }
    if (value[0] == '\0' || strlen(value) >= sizeof r->reasons[0])
        return cli_usage("a reason has 1 to %zu bytes", sizeof r->reasons[0] - 1);
    if (r->reasons_count == sizeof r->reasons / sizeof r->reasons[0])
        return cli_usage("at most %u reasons", (unsigned)r->reasons_count);
    snprintf(r->reasons[r->reasons_count++], sizeof r->reasons[0], "%s", value);
    return CLI_OK;
}

#define FLAG_STRUCT struct tap_options
static const struct flag flags[] = {
    { .help = "Options:" },
    { "dropped", "REASON", FLAG_CALL_ALL(take_reason),
      "show only this reason; may be repeated; all: every reason" },
    { "count", "N", FLAG_NUMBER(request.tap.count_max, 1, UINT64_MAX),
      "end after N samples (default: run until Ctrl-C)" },
    { .name = NULL },
};

static const struct command_line command = {
    .name = "tap",
    .about = about,
    .flags = { flags, CLI_FLAGS },
    .more = examples,
};

#define LINE_BYTES 16u /* of a dump */

static unsigned get16(const uint8_t *at) { return (unsigned)at[0] << 8 | at[1]; }

/* Skips IPv6's extension headers. Returns where the UDP header begins, or 0. */
static size_t udp_of_ipv6(const uint8_t *data, size_t bytes, size_t at)
{
    unsigned next, n;

    if (bytes < at + 40 || data[at] >> 4 != 6)
        return 0;
    next = data[at + 6];
    at += 40;
    for (n = 0; n < 8 && next != 17; n++) {
        if ((next != 0 && next != 43 && next != 60) || bytes < at + 8)
            return 0;
        next = data[at];
        at += 8 + 8 * (size_t)data[at + 1];
    }
    return next == 17 ? at : 0;
}

static size_t udp_of_ipv4(const uint8_t *data, size_t bytes, size_t at)
{
    if (bytes < at + 20 || data[at] >> 4 != 4 || (data[at] & 15) < 5 || data[at + 9] != 17 ||
        (get16(data + at + 6) & 0x1fff) != 0)
        return 0;
    return at + 4u * (data[at] & 15);
}

struct payload {
    const uint8_t *data;
    size_t at, bytes; /* at 0: the whole sample */
};

/* Finds the datagram's payload in a frame, or else returns all bytes. A datagram that came by a
 * socket has no frame around it, even if its sender makes it look like one. */
static struct payload payload_of(const sluice_v1_TapSample *s)
{
    const uint8_t *data = s->data.bytes;
    size_t bytes = s->data.size, at = 12;
    struct payload all = { data, 0, bytes }, p = all;
    unsigned type, n, length;

    if (s->interface[0] == '\0')
        return all;
    for (n = 0; n < 3; n++, at += 4) { /* at most two VLAN tags */
        if (bytes < at + 2)
            return all;
        type = get16(data + at);
        if (type != 0x8100 && type != 0x88a8)
            break;
    }
    at += 2;
    if (type == 0x0800)
        at = udp_of_ipv4(data, bytes, at);
    else
        at = type == 0x86dd ? udp_of_ipv6(data, bytes, at) : 0;
    if (at == 0 || bytes < at + 8)
        return all;
    length = get16(data + at + 4);
    p.at = at + 8;
    p.data += p.at;
    p.bytes -= p.at;
    /* A short frame has padding at its end. */
    if (length >= 8 && length - 8 < p.bytes)
        p.bytes = length - 8;
    return p;
}

static void print_dump(const uint8_t *data, size_t bytes)
{
    for (size_t at = 0; at < bytes; at += LINE_BYTES) {
        size_t n = bytes - at < LINE_BYTES ? bytes - at : LINE_BYTES;

        printf("  %04zx ", at);
        for (size_t i = 0; i < LINE_BYTES; i++) {
            if (i < n)
                printf("%s%02x", i == 8 ? "  " : " ", data[at + i]);
            else
                printf("%s  ", i == 8 ? "  " : " ");
        }
        fputs("  |", stdout);
        for (size_t i = 0; i < n; i++)
            putchar(data[at + i] >= 0x20 && data[at + i] < 0x7f ? data[at + i] : '.');
        fputs("|\n", stdout);
    }
}

static void print_text(const sluice_v1_TapSample *s)
{
    const char *source = s->source[0] ? s->source : "-";
    char time[TEXT_TIME_BYTES_MAX];
    struct payload p = payload_of(s);

    text_time_put(time, s->time_ns);
    printf("%s ", time);
    text_plain_print(stdout, s->reason, strlen(s->reason));
    putchar(' ');
    text_plain_print(stdout, s->interface, strlen(s->interface));
    printf(" queue %" PRIu32 " ", s->queue);
    text_plain_print(stdout, source, strlen(source));
    printf(" %" PRIu32 " bytes", s->frame_bytes);
    if (p.at > 0)
        printf(", payload at %zu", p.at);
    puts(s->in_kernel ? "" : ", by a worker");
    print_dump(p.data, p.bytes);
}

static void json_text(const char *key, const char *value)
{
    printf("\"%s\":", key);
    text_json_print(stdout, value);
    putchar(',');
}

static void print_json(const sluice_v1_TapSample *s)
{
    struct payload p = payload_of(s);
    char time[TEXT_TIME_BYTES_MAX];

    text_time_put(time, s->time_ns);
    printf("{\"timeNs\":%" PRIu64 ",\"time\":\"%s\",", s->time_ns, time);
    json_text("reason", s->reason);
    json_text("interface", s->interface);
    printf("\"queue\":%" PRIu32 ",", s->queue);
    json_text("source", s->source);
    printf("\"inKernel\":%s,\"frameBytes\":%" PRIu32 ",\"payload\":\"",
           s->in_kernel ? "true" : "false", s->frame_bytes);
    text_hex_print(stdout, p.data, p.bytes);
    fputs("\",\"data\":\"", stdout);
    text_hex_print(stdout, s->data.bytes, s->data.size);
    fputs("\"}\n", stdout);
}

static int tap_print(const struct admin_response *response, bool json)
{
    sluice_v1_TapSample s = sluice_v1_TapSample_init_zero;
    int rc = cli_decode(response, ADMIN_BODY_TAP_SAMPLE, sluice_v1_TapSample_fields, &s);

    if (rc == CLI_OK)
        (json ? print_json : print_text)(&s);
    return rc;
}

int tap_main(int argc, char **argv)
{
    struct tap_options o = { .request.which = ADMIN_TAP };
    sluice_v1_TapRequest *r = &o.request.tap;
    int rc = cli_parse(&command, argc, argv, &o, &o.common);

    if (rc >= 0)
        return rc;
    if (!o.all && r->reasons_count == 0)
        return cli_usage("--dropped REASON, or --dropped all?");
    if (o.all)
        r->reasons_count = 0;
    r->follow = r->count_max == 0;
    return cli_follow(&o.common, &o.request, tap_print);
}
