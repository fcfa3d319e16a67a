/*
 * consume.c - consumes events with libsluice, for tests/bench/clients.py. It does not decode them.
 *
 * The callbacks own a struct run until they post its semaphore. Any failure ends the program.
 */
#include <err.h>
#include <jansson.h>
#include <semaphore.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "client/sluice.h"

struct run {
    json_int_t wanted, events; /* after the first batch */
    double begun_s, ended_s;
    sem_t done;
};

static void on_events(void *arg, const struct sluice_event *event, size_t n, const char *position)
{
    struct run *r = arg;
    struct timespec now;

    if (n == 0 || r->events >= r->wanted)
        return;
    clock_gettime(CLOCK_MONOTONIC, &now);
    r->ended_s = now.tv_sec + now.tv_nsec / 1e9;
    if (r->begun_s == 0)
        r->begun_s = r->ended_s;
    else
        r->events += n;
    if (r->events >= r->wanted)
        sem_post(&r->done);
}

static int on_batch(void *arg, const struct sluice_batch *batch)
{
    on_events(arg, batch->event, batch->n, batch->position);
    return 0;
}

static void on_error(void *arg, int status, const char *message, uint64_t shares)
{
    errx(1, "%s: %s", strerror(-status), message);
}

static void on_reading(void *arg, int status, const char *position)
{
    on_error(arg, status, position, 0);
}

static double events_per_s(json_t *command)
{
    const char *op = json_string_value(json_object_get(command, "op"));
    const char *name = json_string_value(json_object_get(command, "name"));
    const struct sluice_subscription plain = {
        .name = name, .from_first = 1, .on_events = on_events, .on_reading = on_reading
    };
    const struct sluice_member member = {
        .name = name, .from_first = 1, .on_batch = on_batch, .on_error = on_error
    };
    struct run run = { .wanted = json_integer_value(json_object_get(command, "count")) };
    struct sluice_client *client;
    struct sluice_options o;
    int e;

    sem_init(&run.done, 0, 0);
    sluice_options_init(&o);
    o.addresses = json_string_value(json_object_get(command, "address"));
    o.arg = &run;
    e = strcmp(op, "member") == 0 ? sluice_join(&client, &o, &member)
                                  : sluice_subscribe(&client, &o, &plain);
    if (e < 0)
        on_error(NULL, e, op, 0);
    sem_wait(&run.done);
    sluice_close(client);
    sem_destroy(&run.done);
    return run.events / (run.ended_s - run.begun_s);
}

int main(void)
{
    char line[1024];

    while (fgets(line, sizeof(line), stdin)) {
        json_t *command = json_loads(line, 0, NULL);

        printf("{\"events_per_s\": %f}\n", events_per_s(command));
        fflush(stdout);
        json_decref(command);
    }
    return 0;
}
