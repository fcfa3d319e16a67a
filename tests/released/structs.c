/*
 * structs.c - uses every struct that a caller of libsluice allocates, with any release's sluice.h.
 *
 * Usage: structs NODE SILENT, both as HOST:PORT. RELEASE is the header's minor
 * version. Each struct ends at a protected page, so the library crashes if it reads or writes more.
 */
#include <assert.h>
#include <semaphore.h>
#include <sluice.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

static void *guarded(size_t bytes)
{
    const size_t page = (size_t)sysconf(_SC_PAGESIZE);
    char *p = mmap(NULL, 2 * page, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    const int e = mprotect(p, page, PROT_READ | PROT_WRITE);

    assert(e == 0);
    return memset(p + page - bytes, 0x55, bytes);
}

static void on_receipt(void *arg, const struct sluice_receipt *receipt) {}

static void on_state(void *arg, int connected, const char *sentence)
{
    if (connected)
        sem_post(arg);
}

#if RELEASE >= 2
static void on_events(void *arg, const struct sluice_event *e, size_t n, const char *position) {}
static void on_reading(void *arg, int status, const char *position) {}

static void subscribe(struct sluice_options *o)
{
    struct sluice_subscription *s = guarded(sizeof(*s));
    struct sluice_client *c;
    int e;

    assert(o->ping_ms == 5000 && o->token_file == NULL);
    *s = (struct sluice_subscription){ .on_events = on_events, .on_reading = on_reading };
#if RELEASE >= 4
    s->after_epoch = 7;
#endif
    e = sluice_subscribe(&c, o, s);
    assert(e == 0);
#if RELEASE >= 4
    assert(sluice_epoch(c) == 7);
#endif
    sluice_close(c);
    o->token_file = "/dev/null/token";
    e = sluice_subscribe(&c, o, s);
    assert(e < 0);
}
#endif

#if RELEASE >= 7
static int on_batch(void *arg, const struct sluice_batch *batch) { return 0; }

static void on_error(void *arg, int status, const char *message, uint64_t shares) {}

static void join(const struct sluice_options *o)
{
    struct sluice_member *m = guarded(sizeof(*m));
    struct sluice_client *c;
    int e;

    *m = (struct sluice_member){ .name = "group", .on_batch = on_batch, .on_error = on_error };
    e = sluice_join(&c, o, m);
    assert(e == 0);
    sluice_close(c);
}
#endif

int main(int argc, char **argv)
{
    struct sluice_options *o = guarded(sizeof(*o));
    struct sluice_stats *stats = guarded(sizeof(*stats));
    struct sluice_client *c;
    sem_t connected;
    int e;

    sem_init(&connected, 0, 0);
    sluice_options_init(o);
    assert(argc == 3 && o->retry_ms_max == 30000 && o->arg == NULL);
#if RELEASE >= 6
    assert(o->retry_credentials == 0);
#endif
    o->addresses = argv[1];
    o->on_receipt = on_receipt;
    o->on_state = on_state;
    o->arg = &connected;
    e = sluice_open(&c, o);
    assert(e == 0);
    sem_wait(&connected);
    sluice_stats(c, stats);
    assert(stats->connects > 0 && stats->receipts_unknown == 0);
    sluice_close(c);
    o->addresses = argv[2]; /* no node answers, so the epoch stays as it was given */
#if RELEASE >= 7
    join(o);
#endif
#if RELEASE >= 2
    subscribe(o);
#endif
    return 0;
}
