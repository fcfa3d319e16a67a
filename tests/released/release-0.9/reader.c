/*
 * reader.c - a program as a user of d02f2c5 may have written it: it sends three trades with
 * libsluice, and reads them with a pattern, after a position, and under a name.
 *
 * Usage: reader HOST:PORT SOURCE. Prints the ids that each reading got.
 * Frozen: later releases have to build and run it as it is.
 */
#include "sluice.h"

#include <errno.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

struct reading {
    sem_t given, ended;
    int status;
    char ids[16];
    char position[128];
};

static const char *source;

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
    need(r->status == 0 && r->outcomes == 1 && r->outcome[0].reason == 0, "the trade is accepted");
}

/* An event is stored as it was sent, so its id follows the type and the source. */
static void on_events(void *arg, const struct sluice_event *event, size_t n, const char *position)
{
    struct reading *r = arg;
    size_t at = strlen(source) + 6;

    for (size_t i = 0; i < n; i++) {
        need(event[i].bytes > at && strlen(r->ids) + 1 < sizeof(r->ids), "one of our trades");
        r->ids[strlen(r->ids)] = (char)event[i].data[at];
    }
    if (n > 0) {
        snprintf(r->position, sizeof(r->position), "%s", position);
        sem_post(&r->given);
    }
}

static void on_reading(void *arg, int status, const char *position)
{
    struct reading *r = arg;

    (void)position;
    r->status = status;
    sem_post(&r->ended);
}

static void send_trade(struct sluice_client *client, char id)
{
    static const unsigned char detail[] = { 0x32, 8, 0x08, 0xfc, 0xa4, 0x02, 0x10, 2, 0x18, 100 };
    unsigned long long ns = (unsigned long long)time(NULL) * 1000000000ull;
    unsigned char to[128];
    const void *event = to;
    size_t n = 0, bytes = strlen(source);

    to[n++] = 0x08, to[n++] = 1;
    to[n++] = 0x12, to[n++] = (unsigned char)bytes;
    memcpy(to + n, source, bytes);
    n += bytes;
    to[n++] = 0x1a, to[n++] = 1, to[n++] = (unsigned char)id;
    to[n++] = 0x21;
    for (int i = 0; i < 8; i++)
        to[n++] = (unsigned char)(ns >> 8 * i);
    memcpy(to + n, detail, sizeof(detail));
    n += sizeof(detail);
    need(sluice_send(client, &event, &n, 1, NULL, -1, NULL) == 0, "sluice_send");
    need(sluice_flush(client, 60000) == 0, "sluice_flush");
}

/* Reads what is committed now. */
static void read_all(const char *title, const char *address, struct sluice_subscription s,
                     struct reading *r)
{
    struct sluice_options options;
    struct sluice_client *client;

    memset(r, 0, sizeof(*r));
    sem_init(&r->given, 0, 0);
    sem_init(&r->ended, 0, 0);
    sluice_options_init(&options);
    options.addresses = address;
    options.arg = r;
    s.to_now = 1;
    s.on_events = on_events;
    s.on_reading = on_reading;
    need(sluice_subscribe(&client, &options, &s) == 0, "sluice_subscribe");
    if (s.ack_by_hand) /* there is one event */
        need(sem_wait(&r->given) == 0 && sluice_ack(client, r->position) == 0, "sluice_ack");
    need(sem_wait(&r->ended) == 0, "sem_wait");
    need(s.name != NULL || sluice_ack(client, r->position) == -EINVAL, "no name, no sluice_ack");
    sluice_close(client);
    printf("%s: [%s] %s\n", title, r->ids,
           r->status == 0         ? "end"
           : r->status == -EINVAL ? "refused"
                                  : "error");
}

int main(int argc, char **argv)
{
    struct sluice_options options;
    struct sluice_client *client;
    struct reading first, r;
    uint8_t cluster[16];
    char pattern[128];

    if (argc != 3 || strlen(argv[2]) > 64)
        return 2;
    source = argv[2];
    snprintf(pattern, sizeof(pattern), "{\"source\": [\"%s\"]}", source);
    struct sluice_subscription all = { .pattern = pattern, .from_first = 1 };
    struct sluice_subscription named = {
        .pattern = pattern, .from_first = 1, .name = source, .wait_for_name = 1
    };

    sluice_options_init(&options);
    options.addresses = argv[1];
    options.producer = "released";
    options.retry_transient = options.mark_batches = 1;
    options.ping_ms = 1000;
    options.on_receipt = on_receipt;
    need(sluice_open(&client, &options) == 0, "sluice_open");
    send_trade(client, 'a');
    send_trade(client, 'b');
    printf("imbalance is type %d\n", sluice_type(client, "imbalance"));
    need(sluice_cluster_id(client, cluster) == 0, "sluice_cluster_id");
    read_all("from the first", argv[1], all, &first);
    read_all("with a name", argv[1], named, &r);
    send_trade(client, 'c');
    read_all("after a position", argv[1],
             (struct sluice_subscription){ .pattern = pattern, .after = first.position }, &r);
    named.ack_by_hand = 1;
    read_all("the name again", argv[1], named, &r);
    named.ack_by_hand = 0;
    read_all("all is acknowledged", argv[1], named, &r);
    read_all("no pattern", argv[1], (struct sluice_subscription){ .pattern = "{" }, &r);
    need(sluice_failed(client) == 0 && sluice_silence_ms(client) == 0, "the client is well");
    sluice_stop_retrying(client);
    sluice_close(client);
    return 0;
}
