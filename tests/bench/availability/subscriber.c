/*
 * subscriber.c - the consumer of availability.py: `subscriber ADDRESSES NAME CA CERT KEY`.
 *
 * Reads a named subscription with libsluice's default options until it is killed, and prints each
 * event as a line of hexadecimal digits. The library's messages go to stderr.
 */
#include <stdio.h>
#include <unistd.h>

#include "sluice.h"

static void on_events(void *arg, const struct sluice_event *event, size_t n, const char *position)
{
    for (size_t i = 0; i < n; i++) {
        for (size_t k = 0; k < event[i].bytes; k++)
            printf("%02x", event[i].data[k]);
        putchar('\n');
    }
    fflush(stdout);
}

static void on_reading(void *arg, int status, const char *position)
{
    fprintf(stderr, "status %d\n", status);
}

static void on_state(void *arg, int connected, const char *sentence)
{
    fprintf(stderr, "%s\n", sentence);
}

int main(int argc, char **argv)
{
    struct sluice_subscription subscription = {
        .on_events = on_events, .on_reading = on_reading, .from_first = 1, .wait_for_name = 1
    };
    struct sluice_options options;
    struct sluice_client *client;

    if (argc != 6)
        return 2;
    sluice_options_init(&options);
    options.addresses = argv[1];
    subscription.name = argv[2];
    options.ca = argv[3];
    options.cert = argv[4];
    options.key = argv[5];
    options.on_state = on_state;
    if (sluice_subscribe(&client, &options, &subscription) < 0)
        return 1;
    pause();
    return 0;
}
