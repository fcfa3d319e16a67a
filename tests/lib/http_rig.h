/*
 * http_rig.h - a worker with an HTTP port (ingest_rig.h), and a client that sends events to it.
 *
 * One worker and one answer at a time, in http_rig and http_answer.
 */
#ifndef SLUICE_TESTS_HTTP_RIG_H
#define SLUICE_TESTS_HTTP_RIG_H

#include "ingest_rig.h"

#define JSON              "Content-Type: application/json\r\n"
#define NDJSON            "Content-Type: application/x-ndjson\r\n"
#define HTTP_ANSWER_BYTES (1u << 20)

extern struct rig http_rig;
extern char http_answer[HTTP_ANSWER_BYTES]; /* the last one: head and body */
extern size_t http_answer_bytes;

/* After rig_init(): opens and starts the worker, with an HTTP port. */
void http_start(void);
/* Only opens it: what clients send before rig_start() is never late. */
void http_listen(void);
/* Connects to it. */
int http_connect(void);
/* Sends a POST /ingest with these headers, each ended by CR LF. */
void http_post(int fd, const char *headers, const void *data, size_t bytes);
/* Reads the next answer. Returns its status; 0: the connection has ended. The test fails at the
 * deadline. */
unsigned http_next_answer(int fd);
/* Is this text in the answer? */
void http_has(const char *text);
/* Writes a trade in JSON with the id "e-ID"; id 0: without one. */
size_t http_event(char *to, size_t cap, unsigned id);

#endif
