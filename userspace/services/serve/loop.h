/*
 * loop.h - the thread of a server: readers, HTTP, HTTP/2 and the admin socket.
 *
 * A worker accepts a connection, and hands it over when it knows which server it is for. The admin
 * server accepts its own. In each turn, the loop does a bounded piece of work for every connection.
 * It sleeps in poll() when none of them can continue.
 *
 * Thread:  its own, which calls the functions of struct loop_kind. Any thread hands over.
 * Limits:  connections_max, which several loops may share.
 */
#ifndef SLUICE_SERVE_LOOP_H
#define SLUICE_SERVE_LOOP_H

#include <poll.h>

#include "base/thread/thread.h"

/* The part that differs between servers. arg is that of struct loop_config. */
struct loop_kind {
    const char *name; /* of the thread */
    int idle_ms;      /* the longest sleep without connections; -1: no limit */
    /* Called at the beginning of each turn; or NULL. */
    void (*turn)(void *arg);
    /* Returns false when the connection is to be closed. */
    bool (*work)(void *arg, void *connection, uint64_t now_ns);
    /* Called after work() for all connections; or NULL. */
    void (*served)(void *arg);
    /* Would work() do something without new input? */
    bool (*is_due)(void *arg, const void *connection, uint64_t now_ns);
    /* Fills in the descriptors that the connection waits for, and returns their number. */
    unsigned (*waits_for)(void *arg, const void *connection, struct pollfd *ret);
    /* The same for the server's own descriptors, after those of all connections; or NULL. */
    unsigned (*server_waits_for)(void *arg, struct pollfd *ret);
    /* Takes poll()'s results for the same descriptors, and returns their number. NULL: work() tries
     * its socket anyway, so a busy loop does not poll. */
    unsigned (*polled)(void *connection, const struct pollfd *from);
    /* stopping: called by loop_stop(), on its caller's thread. */
    void (*close)(void *arg, void *connection, bool stopping);
};

struct loop_config {
    const struct loop_kind *kind;
    void *arg;
    _Atomic unsigned *connections; /* counts them, for all loops that share the limit */
    unsigned connections_max;
    unsigned more_fds_max; /* to wait for, beside one for each connection */
};

struct loop {
    struct wake wake; /* others may wake it, until loop_fini() */
    struct loop_config config;
    struct thread thread;
    void **connection; /* [connections_max], packed */
    void **given;      /* the same, with the thread's lock: not seen by the thread yet */
    unsigned n, given_n;
    struct pollfd *poll;
    int wait_ms; /* of the next poll(); waits_for() may lower it */
};

/* l begins as zeros. Copies config. Returns 0 or a negative errno. */
int loop_init(struct loop *l, const struct loop_config *config);
int loop_start(struct loop *l);
/* In place of the thread: waits for at most wait_ms_max, and then does one turn. */
void loop_do_work(struct loop *l, int wait_ms_max);
/* Ends the thread and closes all connections. Like loop_fini(), it accepts a loop that was not
 * started, or whose start has failed. */
void loop_stop(struct loop *l);
/* After loop_stop(), when nobody hands over any more. */
void loop_fini(struct loop *l);

/* Takes a place for a connection, before its memory is spent. Returns false if there is none;
 * otherwise loop_take() has to follow. */
[[nodiscard]] bool loop_reserve(struct loop *l);
/* Takes the connection with that socket. Returns 0. Frees the place and returns -ENOMEM for NULL,
 * or -ESHUTDOWN after loop_stop(), and then the connection stays the caller's. */
int loop_take(struct loop *l, int fd, void *connection);

/* For turn() and served(). The loop takes a connection, for which it must have a place. */
void loop_add(struct loop *l, void *connection);
/* For the same. Closes the connection with this index, which the last one then gets. */
void loop_drop(struct loop *l, unsigned i);

#endif
