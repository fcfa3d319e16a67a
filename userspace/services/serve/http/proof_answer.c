/*
 * proof_answer.c - has a task ask the node for a proof, and wait for a checkpoint if need be.
 */
#include "serve/http/proof_answer.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "base/protobuf/field_walk.h"
#include "base/text.h"
#include "serve/http/parameters.h"
#include "serve/http/task_answer.h"

#define WAIT_NS (70 * NS_PER_S) /* a checkpoint comes at least once a minute */
#define LOOK_MS 100

struct proof_request {
    struct task_answer base;
    const struct admin_source *source;
    struct admin_request request;
    int result;
    char error[ADMIN_ERROR_BYTES];
    union admin_operation_answer answer;
};

static void run(struct task *t)
{
    struct proof_request *q = (struct proof_request *)t;
    const uint64_t end_ns = clock_monotonic_ns() + WAIT_NS;
    const struct admin_asker asker = { .name = "" };

    task_goes_cold(t);
    while ((q->result = q->source->operate(q->source->arg, &q->request, &asker, &q->answer,
                                           q->error)) == -EAGAIN &&
           !t->stop && clock_monotonic_ns() < end_ns)
        (void)poll(NULL, 0, LOOK_MS);
}

static void release(struct task *t) { free(t); }

static void finish(struct task_answer *t, struct http_connection *c)
{
    const struct proof_request *q = (struct proof_request *)t;
    const int e = -q->result;
    struct field_walk walk;
    struct field text;

    field_walk_init(&walk, q->answer.rule.data, q->answer.rule.bytes);
    if (e == 0 && field_walk_next(&walk, &text) > 0)
        http_answer(c, 200, "text/plain; charset=utf-8", (const char *)text.data, text.bytes);
    else
        http_refuse(c,
                    e == EINVAL                                                  ? 400
                    : e == ENOENT || e == ENODATA || e == ENOTSUP || e == ERANGE ? 404
                    : e == EUCLEAN                                               ? 500
                                                                                 : 503,
                    "%s", q->error[0] != '\0' ? q->error : strerror(e));
}

static void begin(struct http_answerer *a, struct http_connection *c,
                  const sluice_v1_ProofRequest *request)
{
    struct proof_request *q = calloc(1, sizeof *q);

    if (q == NULL) {
        http_refuse(c, 503, "no memory");
        return;
    }
    q->base = (struct task_answer){ .task = { .run = run, .free = release }, .finish = finish };
    q->source = &a->config->source;
    q->request.which = ADMIN_PROOF;
    q->request.proof = *request;
    http_answer_by_task(a, c, &q->base);
}

void http_answer_proof(struct http_answerer *a, struct http_connection *c)
{
    sluice_v1_ProofRequest r = { .has_event = true };
    char error[PARAMETERS_ERROR_BYTES], place[POSITION_TEXT_BYTES];
    struct event_path path;

    if (event_path_read(&path, c->request.path, error) < 0) {
        http_refuse(c, 400, "%s", error);
        return;
    }
    if (path.source[0] == '\0')
        strcpy(r.event.ingestion_id, position_text(place, &path.place));
    strcpy(r.event.source, path.source);
    memcpy(r.event.id.bytes, path.id, path.id_bytes);
    r.event.id.size = (pb_size_t)path.id_bytes;
    begin(a, c, &r);
}

void http_answer_consistency(struct http_answerer *a, struct http_connection *c)
{
    const char *at = c->request.path.at + strlen("/consistency/");
    const char *end = c->request.path.at + c->request.path.bytes;
    const char *slash = memchr(at, '/', (size_t)(end - at));
    sluice_v1_ProofRequest r = { 0 };

    if (slash == NULL || text_uint64(at, (size_t)(slash - at), &r.old_size) < 0 ||
        text_uint64(slash + 1, (size_t)(end - slash - 1), &r.size) < 0)
        http_refuse(c, 400, "give the sizes of two checkpoints, like /consistency/1000/2500");
    else
        begin(a, c, &r);
}
