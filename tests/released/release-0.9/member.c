/*
 * member.c - a program as a user of 62b39b40 may have written it: it sends three trades with
 * libsluice, and reads them as a member of a consumer group.
 *
 * Usage: member HOST:PORT SOURCE. Prints what its callbacks get.
 * Frozen: later releases have to build and run it as it is.
 */
#include "sluice.h"

#include <errno.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define TRADES 3

static const char *source;
static size_t events_read;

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

static int on_assign(void *arg, const struct sluice_assignment *a)
{
    (void)arg;
    for (size_t i = 0; i < a->n; i++)
        printf("share %u of %u after %s, rollback %d%s\n", a->granted[i].share, a->shares,
               a->granted[i].after, a->granted[i].rollback, a->warning);
    return 0;
}

/* An event is stored as it was sent, so its id follows the type and the source. */
static int on_batch(void *arg, const struct sluice_batch *b)
{
    const struct sluice_assignment *a = b->assignment;
    size_t at = strlen(source) + 6;

    need(b->n == 1 && b->event[0].bytes > at && b->share[0] < a->shares, "one of our trades");
    printf("trade %c\n", b->event[0].data[at]);
    need(sluice_commit(a->client, a->generation, b->position) == 0, "sluice_commit");
    if (++events_read == TRADES)
        sem_post(arg);
    return 0;
}

static void on_revoke(void *arg, const struct sluice_assignment *a)
{
    (void)arg;
    printf("%zu shares are revoked\n", a->n);
}

static void on_error(void *arg, int status, const char *message, uint64_t shares)
{
    (void)arg, (void)status, (void)shares;
    need(0, message);
}

int main(int argc, char **argv)
{
    struct sluice_options options;
    struct sluice_client *client;
    char pattern[128];
    sem_t all_read;

    if (argc != 3 || strlen(argv[2]) > 64)
        return 2;
    source = argv[2];
    snprintf(pattern, sizeof(pattern), "{\"source\": [\"%s\"]}", source);
    struct sluice_member member = { .name = source,
                                    .pattern = pattern,
                                    .shares = 2,
                                    .from_first = 1,
                                    .stall_s = 60,
                                    .batch_events = 1,
                                    .commit_by_hand = 1,
                                    .on_batch = on_batch,
                                    .on_error = on_error,
                                    .on_assign = on_assign,
                                    .on_revoke = on_revoke,
                                    .member_name = "first" };

    sem_init(&all_read, 0, 0);
    sluice_options_init(&options);
    options.addresses = argv[1];
    options.on_receipt = on_receipt;
    options.arg = &all_read;
    need(sluice_open(&client, &options) == 0, "sluice_open");
    for (int i = 0; i < TRADES; i++)
        send_trade(client, (char)('a' + i));
    need(sluice_commit(client, "", "1-1-0") == -EINVAL, "a producer is no member");
    sluice_close(client);

    need(sluice_join(&client, &options, &member) == 0, "sluice_join");
    need(sem_wait(&all_read) == 0, "sem_wait");
    sluice_close(client);
    return 0;
}
