/*
 * json_times.h - readable times beside the nanoseconds of a JSON document.
 */
#ifndef SLUICE_BASE_JSON_JSON_TIMES_H
#define SLUICE_BASE_JSON_JSON_TIMES_H

#include <jansson.h>

/* Adds a text (time) for each member that is a Unix time in nanoseconds (timeNs). */
void json_times_add(json_t *document);

#endif
