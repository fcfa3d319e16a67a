/*
 * http_askers.c - see http_askers.h.
 */
#include "ingest/protocol/http_askers.h"

#include <assert.h>
#include <errno.h>

static void news_tell(struct http_askers *all)
{
    all->has_news = true;
    wake_up(all->wake);
}

/* Answers the trades that the worker has added to the question since the last round. */
static void round_run(struct http_askers *all, struct http_question *q)
{
    struct body_question *b = &q->body;

    b->to = q->trades;
    if (q->has_failed || b->to == b->from)
        return;
    all->ask(all->arg, b);
    if (b->error[0] == '\0') {
        b->from = b->to;
        q->answered = (uint32_t)b->to;
    } else {
        q->has_failed = true;
    }
    news_tell(all);
}

/* Hands a place to the worker, and wakes it for the bodies that wait for one. */
static void place_offer(struct http_askers *all, struct http_question *q)
{
    assert(q->asker.state != ASKER_FREE);
    q->asker.state = ASKER_FREE;
    all->has_place = true;
    news_tell(all);
}

static void asker_run(void *question);

/* Starts the asker of the next place, if it has none. After a failure the worker has fewer places,
 * until a later call succeeds. */
static void next_start(struct http_askers *all, struct http_question *q)
{
    struct http_question *next = q + 1;

    if (next == all->question + HTTP_QUESTIONS_MAX || next->asker.state != ASKER_ABSENT)
        return;
    const int e = thread_start(&next->asker.thread, "sluice-ask", asker_run, next);

    if (e == 0)
        place_offer(all, next);
}

static void asker_run(void *question)
{
    struct http_question *q = question;
    struct http_asker *a = &q->asker;
    struct http_askers *all = a->all;

    while (!thread_stops(&a->thread) || a->state == ASKER_BUSY) {
        (void)sem_wait(&a->work);
        if (a->state != ASKER_BUSY)
            continue;
        if (q->ends) {
            q->body.to = q->body.from; /* a round without trades gives the lease back */
            all->ask(all->arg, &q->body);
            place_offer(all, q);
        } else {
            next_start(all, q);
            round_run(all, q);
        }
    }
}

int http_askers_open(struct http_askers *all)
{
    if (all->ask == NULL)
        return 0;
    all->question = calloc(HTTP_QUESTIONS_MAX, sizeof *all->question);
    if (all->question == NULL)
        return -ENOMEM;
    for (unsigned i = 0; i < HTTP_QUESTIONS_MAX; i++) {
        all->question[i].asker.all = all;
        sem_init(&all->question[i].asker.work, 0, 0);
    }
    return 0;
}

int http_askers_start(struct http_askers *all)
{
    struct http_question *first = all->question;
    const enum first_asker state = all->first;

    if (state == FIRST_ASKER_UNWANTED || state == FIRST_ASKER_STARTED)
        return 0;
    const int e = thread_start(&first->asker.thread, "sluice-ask", asker_run, first);

    if (e < 0) {
        http_askers_give_up(all);
        return e;
    }
    all->first = FIRST_ASKER_STARTED;
    place_offer(all, first);
    return 0;
}

void http_askers_give_up(struct http_askers *all)
{
    if (all->question == NULL || all->first == FIRST_ASKER_STARTED)
        return;
    const enum first_asker before = atomic_exchange(&all->first, FIRST_ASKER_UNAVAILABLE);

    if (before == FIRST_ASKER_WANTED) {
        all->has_place = true;
        news_tell(all);
    }
}

void http_askers_stop(struct http_askers *all)
{
    /* Stops the askers in their order, because each may still be starting the next one. */
    for (unsigned i = 0; all->question != NULL && i < HTTP_QUESTIONS_MAX; i++) {
        struct http_question *q = &all->question[i];

        http_askers_end(q);
        q->asker.thread.stop = true;
        sem_post(&q->asker.work);
        thread_join(&q->asker.thread);
    }
}

void http_askers_close(struct http_askers *all)
{
    http_askers_stop(all);
    free(all->question);
}

void http_askers_request(struct http_askers *all)
{
    enum first_asker expected = FIRST_ASKER_UNWANTED;
    const bool is_new = atomic_compare_exchange_strong(&all->first, &expected, FIRST_ASKER_WANTED);

    assert(all->starter != NULL);
    if (is_new)
        job_wake(all->starter);
}

struct http_question *http_askers_find(const struct http_askers *all)
{
    for (unsigned i = 0; all->question != NULL && i < HTTP_QUESTIONS_MAX; i++)
        if (all->question[i].asker.state == ASKER_FREE)
            return &all->question[i];
    return NULL;
}

void http_askers_end(struct http_question *q)
{
    if (q->format == NULL)
        return;
    assert(q->asker.state == ASKER_BUSY);
    q->format = NULL;
    q->ends = true;
    sem_post(&q->asker.work);
}
