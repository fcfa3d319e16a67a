/*
 * http_askers.h - the threads that answer a worker's questions about the trades of HTTP bodies.
 *
 * A worker may not wait, allocate or start threads, so each of its places for a question has a
 * thread of its own, the asker. Most nodes never need one. So a job of the node, the starter,
 * starts the first asker when the worker requests it, and each asker starts the next one when it
 * gets work. They all stay until the node stops.
 *
 * Thread:  the worker's owner calls the first group of functions, and the worker the second.
 */
#ifndef SLUICE_INGEST_PROTOCOL_HTTP_ASKERS_H
#define SLUICE_INGEST_PROTOCOL_HTTP_ASKERS_H

#include <semaphore.h>

#include "base/job/job.h"
#include "ingest/protocol/body_question.h"

#define HTTP_QUESTIONS_MAX 8u /* the most questions about trades that a worker has open */

enum asker_state {
    ASKER_ABSENT, /* the thread has not been started yet */
    ASKER_FREE,   /* the worker may begin a new question */
    ASKER_BUSY,   /* the thread answers a question, or gives its lease back */
};

enum first_asker {
    FIRST_ASKER_UNWANTED,
    FIRST_ASKER_WANTED, /* bodies wait for the starter */
    FIRST_ASKER_STARTED,
    FIRST_ASKER_UNAVAILABLE, /* its start has failed, or the node stops; bodies are refused */
};

/* The thread that answers the questions in one place of http_askers.question. */
struct http_asker {
    struct http_askers *all;
    _Atomic enum asker_state state;
    struct thread thread;
    sem_t work;
};

/* A question about the trades of one or more requests. It keeps its lease until all these requests
 * have ended, and no more are expected. */
struct http_question {
    struct body_question body;
    const struct trade_format *format; /* the bodies' format; NULL once the question has ended */
    uint64_t until_ns;                 /* further bodies may join until this time */
    uint64_t used_ns;                  /* when the last request of this question ended */
    uint32_t slot[BODY_EVENTS_MAX];    /* the connection of each request */
    uint32_t requests, resumed, ended; /* how many requests have joined, got verdicts, and ended */
    uint32_t events;
    _Atomic uint32_t trades, answered; /* how many trades were added, and how many have verdicts */
    _Atomic bool has_failed, ends;
    struct http_asker asker; /* stays last, because a new question zeroes all members before it */
};

/* The askers of one worker. Their owner sets the first four members, and zeroes the rest. */
struct http_askers {
    void (*ask)(void *arg, struct body_question *q); /* runs a round; if NULL, nothing is started */
    void *arg;
    struct wake *wake;   /* wakes the worker */
    struct job *starter; /* calls http_askers_start() in each step */
    _Atomic enum first_asker first;
    struct http_question *question; /* an array of HTTP_QUESTIONS_MAX places, or NULL */
    _Atomic bool has_news;          /* a waiting request may be able to go on */
    _Atomic bool has_place;         /* a place for a question has become free, or none will */
};

/* Allocates the places for questions. Returns 0 or -ENOMEM. */
int http_askers_open(struct http_askers *all);
/* Starts the first asker, if the worker has requested it. Returns 0 or a negative errno. After a
 * failure, the worker refuses bodies that need a question, until a later call succeeds. */
int http_askers_start(struct http_askers *all);
/* Keeps bodies from waiting for a first asker. Call it when the starter has ended. */
void http_askers_give_up(struct http_askers *all);
/* Ends all questions and waits for the askers, after the worker's thread has ended. */
void http_askers_stop(struct http_askers *all);
void http_askers_close(struct http_askers *all);

/* Wakes the starter, unless the first asker was requested before. It takes no lock. */
void http_askers_request(struct http_askers *all);
/* Returns a place whose asker is free for a new question, or NULL. */
struct http_question *http_askers_find(const struct http_askers *all);
/* Ends a question, unless it has ended already. Its asker then gives the lease back. */
void http_askers_end(struct http_question *q);

#endif
