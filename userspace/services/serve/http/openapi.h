/*
 * openapi.h - the description of the HTTP interface, openapi.json, as part of the program.
 */
#ifndef SLUICE_SERVE_HTTP_OPENAPI_H
#define SLUICE_SERVE_HTTP_OPENAPI_H

#include <stdint.h>

extern const char openapi_json[];
extern const uint64_t openapi_json_bytes;

#endif
