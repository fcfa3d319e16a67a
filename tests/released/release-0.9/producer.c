/*
 * producer.c - a program as a user of dd0f6d2 may have written it: libsluice, with its own bytes.
 *
 * Usage: producer HOST:PORT SOURCE. Prints what became of two trades, one of which is sent twice.
 * Frozen: later releases have to build and run it as it is.
 */
#include "sluice.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

static int failed;

static void on_receipt(void *arg, const struct sluice_receipt *r)
{
    printf("request %llu user %s status %d durability %d\n", (unsigned long long)r->request,
           (const char *)r->user, r->status, r->durability);
    for (size_t i = 0; r->status == 0 && i < r->outcomes; i++)
        printf("  %s %s\n",
               r->outcome[i].reason ? sluice_reason_name(r->outcome[i].reason) : "accepted",
               r->outcome[i].index > 0 ? "in the log" : "not in the log");
    failed |= r->status != 0 || r->attempts != 1 || r->latency_ns == 0;
    *(int *)arg += 1;
}

static void on_state(void *arg, int connected, const char *sentence)
{
    (void)arg;
    fprintf(stderr, "%d %s\n", connected, sentence);
}

/* A Trade at 187.50 of 100 shares, as protobuf writes it. */
static size_t trade(unsigned char *to, const char *source, char id)
{
    static const unsigned char detail[] = { 0x32, 8, 0x08, 0xfc, 0xa4, 0x02, 0x10, 2, 0x18, 100 };
    struct timespec now;
    size_t n = 0, bytes = strlen(source);

    clock_gettime(CLOCK_REALTIME, &now);
    unsigned long long ns = (unsigned long long)now.tv_sec / 3600 * 3600 * 1000000000ull;

    to[n++] = 0x08, to[n++] = 1;
    to[n++] = 0x12, to[n++] = (unsigned char)bytes;
    memcpy(to + n, source, bytes);
    n += bytes;
    to[n++] = 0x1a, to[n++] = 1, to[n++] = (unsigned char)id;
    to[n++] = 0x21;
    for (int i = 0; i < 8; i++)
        to[n++] = (unsigned char)(ns >> 8 * i);
    memcpy(to + n, detail, sizeof(detail));
    return n + sizeof(detail);
}

int main(int argc, char **argv)
{
    unsigned char bytes[2][128];
    const void *event[2] = { bytes[0], bytes[1] };
    size_t event_bytes[2];
    struct sluice_options options;
    struct sluice_client *client;
    struct sluice_stats stats;
    int receipts = 0;

    if (argc != 3)
        return 2;
    sluice_options_init(&options);
    options.addresses = argv[1];
    options.producer = "released";
    options.retry_ms_max = 10000;
    options.durability = SLUICE_QUORUM;
    options.on_receipt = on_receipt;
    options.on_state = on_state;
    options.arg = &receipts;
    if (sluice_open(&client, &options) < 0)
        return 1;
    event_bytes[0] = trade(bytes[0], argv[2], 'a');
    event_bytes[1] = trade(bytes[1], argv[2], 'b');
    if (sluice_send(client, event, event_bytes, 2, "both", -1, NULL) < 0 ||
        sluice_flush(client, 60000) < 0 ||
        sluice_send(client, event, event_bytes, 1, "again", -1, NULL) < 0 ||
        sluice_flush(client, 60000) < 0)
        return 1;
    sluice_stats(client, &stats);
    printf("accepted %llu, duplicate %llu, refused %llu\n",
           (unsigned long long)stats.events_accepted, (unsigned long long)stats.events_duplicate,
           (unsigned long long)stats.events_refused);
    sluice_close(client);
    return failed || receipts != 2 || !sluice_reason_is_transient(14);
}
