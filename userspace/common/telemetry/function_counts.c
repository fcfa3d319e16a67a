/*
 * function_counts.c - see function_counts.h.
 */
#include "telemetry/function_counts.h"

#include <pthread.h>
#include <stdio.h>
#include <string.h>

static pthread_mutex_t adding = PTHREAD_MUTEX_INITIALIZER;
static struct function_counts all[FUNCTION_COUNTS_MAX + 1];
static _Atomic uint32_t used;

struct function_counts *function_counts_of(const char *name)
{
    uint32_t i = 0;

    pthread_mutex_lock(&adding);
    while (i < used && i < FUNCTION_COUNTS_MAX && strcmp(all[i].name, name) != 0)
        i++;
    if (i == used) {
        snprintf(all[i].name, sizeof all[i].name, "%s", i < FUNCTION_COUNTS_MAX ? name : "*");
        used++;
    }
    pthread_mutex_unlock(&adding);
    return &all[i];
}

uint32_t function_counts_all(const struct function_counts **ret)
{
    *ret = all;
    return used;
}
