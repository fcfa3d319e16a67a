/*
 * custom.c - a program as a user of 62b39b40 may have written it: it sends a message of its own by
 * the name of its type, and reads it with a handler for withdrawals.
 *
 * Usage: custom HOST:PORT SOURCE. Prints what its callbacks get.
 * Frozen: later releases have to build and run it as it is.
 */
#include "sluice.h"

#include <errno.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

static const char body[] = "\x0a\x03own";

static void need(int holds, const char *what)
{
    if (!holds) {
        fprintf(stderr, "failed: %s\n", what);
        exit(1);
    }
}

static void on_receipt(void *arg, const struct sluice_receipt *r)
{
    (void)arg;
    need(r->status == 0 && r->outcomes == 1, "a receipt");
    puts(r->outcome[0].reason == 0 ? "accepted" : r->outcome[0].detail ?: "refused");
}

static int has_body(const struct sluice_event *event)
{
    for (size_t at = 0; at + strlen(body) <= event->bytes; at++) {
        if (memcmp(event->data + at, body, strlen(body)) == 0)
            return 1;
    }
    return 0;
}

static void on_events(void *arg, const struct sluice_event *event, size_t n, const char *position)
{
    (void)arg, (void)position;
    if (n > 0)
        printf("%zu event %s its body\n", n, has_body(event) ? "with" : "without");
}

static int on_withdrawal(void *arg, const struct sluice_withdrawal *w)
{
    (void)arg;
    printf("withdrawal %u from %llu\n", w->number, (unsigned long long)w->span[0].first_index);
    return 0;
}

static void on_reading(void *ended, int status, const char *position)
{
    (void)position;
    need(status == 0, "the end is reached");
    sem_post(ended);
}

int main(int argc, char **argv)
{
    struct sluice_options options;
    struct sluice_client *client;
    sem_t ended;

    if (argc != 3)
        return 2;
    const struct sluice_custom event = { .source = argv[2],
                                         .id = "E-1",
                                         .symbol = "AAPL",
                                         .timestamp_ns = time(NULL) * 1000000000ull,
                                         .body = body,
                                         .body_bytes = strlen(body) };
    const struct sluice_subscription own = { .pattern = "{\"type\": [\"imbalance\"]}",
                                             .from_first = 1,
                                             .to_now = 1,
                                             .on_events = on_events,
                                             .on_reading = on_reading,
                                             .on_withdrawal = on_withdrawal };

    sem_init(&ended, 0, 0);
    sluice_options_init(&options);
    options.addresses = argv[1];
    options.insecure = 1;
    options.on_receipt = on_receipt;
    options.arg = &ended;
    need(sluice_open(&client, &options) == 0, "sluice_open");
    need(sluice_send_custom(client, "imbalance", &event, 1, NULL, -1, NULL) == 0, "the send");
    need(sluice_flush(client, 60000) == 0, "sluice_flush");
    if (sluice_send_custom(client, "none", &event, 1, NULL, 60000, NULL) == -ENOENT)
        puts("unknown type");
    sluice_close(client);

    need(sluice_subscribe(&client, &options, &own) == 0, "sluice_subscribe");
    need(sem_wait(&ended) == 0, "sem_wait");
    sluice_close(client);
    return 0;
}
