/*
 * readers.c - spreads the readers over a few loops (serve/loop.h), each with its own view of the
 * log; see readers.h.
 */
#include "serve/subscribe/readers.h"

#include "base/alloc.h"
#include "query/follow/committed.h"
#include "serve/loop.h"
#include "serve/subscribe/reader.h"
#include "serve/subscribe/roster_writer.h"

/* One thread and its readers. */
struct serving {
    struct loop loop;
    /* Shares the loop's descriptor, but is armed only for a reader. So commits do not wake a thread
     * that has none. */
    struct wake commits;
    struct tasks tasks;
    bool watched;
    struct committed *committed;
    struct record_source log; /* of that */
    struct auth_view *auth;   /* NULL: there are no tokens */
};

struct readers {
    struct readers_config config;
    _Atomic unsigned connections, next;
    struct holds *holds; /* of those with names */
    bool holds_open;
    struct roster *roster; /* of the members of groups */
    struct roster_writer *roster_writer;
    struct serving serving[READERS_THREADS_MAX];
};

static void on_turn(void *arg) { committed_rest(((struct serving *)arg)->committed); }

static bool on_work(void *arg, void *reader, uint64_t now_ns)
{
    struct serving *s = arg;

    return reader_work(reader, &s->log, s->auth, now_ns);
}

static bool on_is_due(void *arg, const void *reader, uint64_t now_ns)
{
    return reader_is_due(reader, &((struct serving *)arg)->log, now_ns);
}

static unsigned on_waits_for(void *arg, const void *reader, struct pollfd *ret)
{
    wake_prepare(&((struct serving *)arg)->commits);
    *ret = (struct pollfd){ .fd = reader_fd(reader), .events = reader_events(reader) };
    return 1;
}

static void on_close(void *arg, void *reader, bool stopping)
{
    if (stopping)
        reader_stop(reader);
    reader_close(reader);
}

static const struct loop_kind readers_kind = {
    .name = "sluice-readers",
    .idle_ms = LOG_READER_REST_MS,
    .turn = on_turn,
    .work = on_work,
    .is_due = on_is_due,
    .waits_for = on_waits_for,
    .close = on_close,
};

static void on_decided(void *arg)
{
    struct readers *r = arg;

    for (unsigned i = 0; i < r->config.threads; i++)
        wake_up(&r->serving[i].loop.wake);
}

static int serving_start(struct readers *r, struct serving *s)
{
    const struct loop_config loop = { .kind = &readers_kind,
                                      .arg = s,
                                      .connections = &r->connections,
                                      .connections_max = r->config.connections_max };
    int e =
        committed_open_shared(&s->committed, r->config.cluster, r->config.store, r->config.log_dir);

    if (e < 0)
        return e;
    s->log = committed_source(s->committed, r->config.type_names, r->config.type_names_arg);
    s->tasks.wake = &s->loop.wake;
    e = auth_view_open(&s->auth, r->config.auth) ?: loop_init(&s->loop, &loop);
    e = e ?: loop_start(&s->loop);
    s->commits.fd = s->loop.wake.fd;
    if (e == 0)
        e = cluster_watch(r->config.cluster, &s->commits);
    s->watched = e == 0;
    return e;
}

/* Also cleans up after a start that has failed. */
static void serving_stop(struct readers *r, struct serving *s)
{
    loop_stop(&s->loop);
    tasks_wait(&s->tasks);
    if (s->watched)
        cluster_unwatch(r->config.cluster, &s->commits);
    s->watched = false;
    committed_close(s->committed);
    s->committed = NULL;
    auth_view_close(s->auth);
    s->auth = NULL;
}

int readers_open(struct readers **ret, const struct readers_config *config)
{
    struct readers *r = ALLOC_ALIGNED(struct readers);
    const struct holds_config names = {
        .cluster = config->cluster, .store = config->store, .decided = on_decided, .arg = r
    };
    int e = 0;

    assert(config->threads > 0 && config->threads <= READERS_THREADS_MAX);
    if (r == NULL)
        return -ENOMEM;
    r->config = *config;
    for (unsigned i = 0; i < config->threads && e == 0; i++)
        e = serving_start(r, &r->serving[i]);
    if (e == 0)
        e = holds_open(&r->holds, &names);
    r->holds_open = e == 0 && r->holds != NULL;
    if (e == 0)
        e = roster_writer_start(&r->roster_writer, &r->roster, &names);
    if (e < 0) {
        readers_close(r);
        return e;
    }
    *ret = r;
    return 0;
}

void readers_stop(struct readers *r)
{
    if (r == NULL)
        return;
    for (unsigned i = 0; i < r->config.threads; i++)
        serving_stop(r, &r->serving[i]);
    if (r->holds_open) /* a worker may still look at r->holds, and then sees the stop */
        holds_close(r->holds);
    r->holds_open = false;
    roster_writer_stop(r->roster_writer);
    r->roster_writer = NULL;
}

void readers_close(struct readers *r)
{
    if (r == NULL)
        return;
    readers_stop(r);
    for (unsigned i = 0; i < r->config.threads; i++)
        loop_fini(&r->serving[i].loop);
    free(r);
}

int readers_take(struct readers *r, int fd, struct tls *tls, const struct identity *who,
                 const uint8_t *subscribe, uint32_t subscribe_bytes)
{
    struct serving *s = &r->serving[atomic_fetch_add(&r->next, 1) % r->config.threads];
    struct loop *l = &s->loop;
    struct reader *reader = NULL;
    int e;

    if (!loop_reserve(l))
        return -ENOSPC;
    if (reader_open(&reader, fd, tls, who, subscribe, subscribe_bytes, r->holds, r->roster) == 0)
        reader_search_in(reader, &s->tasks, &r->config);
    e = loop_take(l, fd, reader);
    if (e == -ESHUTDOWN)
        reader_give_back(reader);
    return e;
}

unsigned readers_connections(const struct readers *r) { return atomic_load(&r->connections); }
