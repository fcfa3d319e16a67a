/*
 * rehearsal.c - the leader reads the bucket as a restore would, without help from its own log.
 *
 * The list shows packs that are missing. Only this shows that the others open, and continue each
 * other. A long chain takes several rounds, each of which begins with the last pack of the one
 * before.
 */
#include <string.h>
#include <sys/param.h>

#include "archiver/archiver_private.h"
#include "archive/pack_chain.h"

#define LINKS_MAX 256u /* in one round; each takes about four requests */
#define FIRST_NS  (60 * NS_PER_S)
#define RETRY_NS  (10 * NS_PER_S)

static void on_progress(void *job, uint64_t done, uint64_t all) { job_progress(job); }

/* The links of an earlier round may have the state. */
static bool lacks_state(const struct archiver *a, const struct pack_chain *c)
{
    const size_t i = pack_chain_state_link(c, c->n - 1);

    return !c->at[i].has_base && !c->at[c->n - 1].object.has[CATALOG_LOST] &&
           (i > 0 || a->rehearsal.since == 0);
}

/* Returns 0, or an error with a sentence. */
static int read_chain(struct archiver *a, struct pack_chain *c)
{
    const int e = pack_chain_read(c, a->rehearsal.since, NULL);

    assert(c->n <= LINKS_MAX);
    if (e == 0 && c->lost != 0) {
        a->loop.noted_first = 0; /* a late write of another node may have set the note back */
        return FAIL(&c->call, -ENOENT,
                    "it does not say that retention has removed its first packs");
    }
    if (e == 0 && c->n > 0 && c->n < LINKS_MAX && !c->is_broken && lacks_state(a, c))
        return FAIL(&c->call, -ENODATA, "its newest packs lack a state, until the next upload");
    return e == 0 && c->n < LINKS_MAX && c->is_broken ? FAIL(&c->call, -EILSEQ, "%s", c->problem)
                                                      : e;
}

void archiver_rehearse(struct archiver *a)
{
    const uint64_t pause_ns = a->config->log.scrub_pause_s * NS_PER_S;
    struct archiver_rehearsal *r = &a->rehearsal;
    struct pack_chain c = { a->bucket,   a->access->ring, { .stop = a->call.stop },
                            on_progress, &a->job,         .links_max = LINKS_MAX };
    int e = 0;

    /* A gap is a problem already, and so is the copy of a history that is not complete yet. */
    if (r->due_ns == 0 || !a->facts.leads || a->loop.gap != 0) {
        r->due_ns = a->facts.now_ns + MIN(pause_ns, FIRST_NS);
    } else if (a->facts.now_ns < r->due_ns) {
        return;
    } else {
        /* A read may be garbled, and a pack may leave after it was listed. */
        e = read_chain(a, &c) == 0 ? 0 : read_chain(a, &c);
        r->due_ns = job_now_ns(&a->job) + (e < 0 ? MIN(pause_ns, RETRY_NS) : pause_ns);
        if (e == 0)
            r->since = c.n == LINKS_MAX ? c.at[c.n - 1].range.last : 0;
    }
    CATALOG_EACH (o, &a->catalog) {
        const uint64_t next =
            c.n > 0 ? c.at[c.n - 1].range.last + 1 : MAX(r->since, a->facts.first);

        /* If that pack is damaged or has a mistyped key, it is marked and replaced. */
        if ((e == -EILSEQ || e == -ENOKEY) && catalog_is_good(o) && o->first <= next &&
            next <= o->last)
            atomic_store(&a->access->suspect, o->first);
    }
    pthread_mutex_lock(&a->job.thread.lock);
    r->problem[0] = '\0';
    if (e < 0)
        snprintf(r->problem, sizeof r->problem, "a restore from the bucket would fail: %.460s",
                 c.call.why);
    pthread_mutex_unlock(&a->job.thread.lock);
    pack_chain_fini(&c);
}
