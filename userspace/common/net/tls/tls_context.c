/*
 * tls_context.c - what all connections of one side share, and how it is replaced while they go on;
 * see tls.h.
 */
#include <assert.h>
#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/date.h"
#include "net/tls/tls_internal.h"

#define CLIENT_DUE_S    (30 * (int64_t)DAY_S)
#define CLIENT_URGENT_S (14 * (int64_t)DAY_S)

static const char *const *paths(const struct tls_context *x)
{
    return (const char *const *)x->files.path;
}

static void note_trusted(struct tls_context *x)
{
    STACK_OF(X509_OBJECT) *all = X509_STORE_get0_objects(SSL_CTX_get_cert_store(x->ctx));
    const int n = sk_X509_OBJECT_num(all);
    uint64_t mark[CERTIFICATE_LIST_MAX];

    assert(n <= (int)CERTIFICATE_LIST_MAX);
    for (int i = 0; i < n; i++)
        mark[i] = certificate_key_mark(X509_OBJECT_get0_X509(sk_X509_OBJECT_value(all, i)));
    for (unsigned at = 0; at < CERTIFICATE_LIST_MAX; at++) {
        int i = 0;

        while (i < n && mark[i] != x->trusted[at])
            i++;
        if (i < n)
            mark[i] = 0;
        else
            x->trusted[at] = 0;
    }
    for (int i = 0, at = 0; i < n; i++) {
        while (mark[i] != 0 && x->trusted[at] != 0)
            at++;
        if (mark[i] != 0)
            x->trusted[at] = mark[i];
    }
}

int tls_context_new(struct tls_context **ret, const struct tls_files *f,
                    char error[TLS_ERROR_BYTES])
{
    const char *const path[TLS_FILES] = { f->ca, f->cert, f->key };
    struct tls_context *x = calloc(1, sizeof *x);
    int rc;

    assert(f->ca && f->cert && f->key);
    if (x == NULL)
        return tls_refuse(error, -ENOMEM, "no memory for TLS");
    x->users = 1;
    pthread_mutex_init(&x->refreshing, NULL);
    pthread_mutex_init(&x->lock, NULL);
    if (watch_init(&x->files, path, TLS_FILES) == 0)
        rc = tls_files_read(&x->ctx, &x->who, paths(x), error);
    else
        rc = tls_refuse(error, -ENOMEM, "no memory for TLS");
    if (rc < 0) {
        tls_context_free(x);
        return rc;
    }
    note_trusted(x);
    *ret = x;
    return 0;
}

void tls_context_free(struct tls_context *x)
{
    if (x == NULL || atomic_fetch_sub(&x->users, 1) > 1)
        return;
    SSL_CTX_free(x->ctx);
    watch_fini(&x->files);
    pthread_mutex_destroy(&x->refreshing);
    pthread_mutex_destroy(&x->lock);
    free(x);
}

SSL_CTX *tls_context_take(struct tls_context *x)
{
    SSL_CTX *c;

    pthread_mutex_lock(&x->lock);
    c = x->ctx;
    SSL_CTX_up_ref(c);
    pthread_mutex_unlock(&x->lock);
    return c;
}

void tls_context_identity(struct tls_context *x, struct tls_identity *ret)
{
    pthread_mutex_lock(&x->lock);
    *ret = x->who;
    pthread_mutex_unlock(&x->lock);
}

void tls_context_problem(struct tls_context *x, char ret[TLS_ERROR_BYTES])
{
    pthread_mutex_lock(&x->lock);
    memcpy(ret, x->problem, sizeof x->problem);
    pthread_mutex_unlock(&x->lock);
}

/* --- the clients' certificates -------------------------------------------------------------- */

static int64_t now_s(void) { return (int64_t)(clock_unix_ns() / NS_PER_S); }

/* A certificate for a few days is always near its end, so only its last quarter is urgent. */
static int64_t urgent_from_s(const struct certificate *c)
{
    return c->until_s - MIN(CLIENT_URGENT_S, (c->until_s - c->from_s) / 4);
}

/* The lower, the more a client matters. INT64_MAX: it has gone, or the place is free. */
static int64_t rank_of(const struct tls_client *c, int64_t at_s)
{
    const bool may_return =
        !c->is_renewed && at_s - c->left_s < DAY_S && at_s < c->certificate.until_s;

    return c->connections > 0 || may_return ? urgent_from_s(&c->certificate) : INT64_MAX;
}

static bool is_same_client(const struct certificate *a, const struct certificate *b)
{
    return a->role == b->role && strcmp(a->name, b->name) == 0;
}

static struct tls_client *place_for(struct tls_context *x, const struct certificate *shown)
{
    const int64_t at_s = now_s();
    int64_t worst = urgent_from_s(shown);
    struct tls_client *place = NULL;

    for (struct tls_client *c = x->client; c < x->client + TLS_CLIENTS_MAX; c++) {
        if (is_same_client(&c->certificate, shown) && c->certificate.until_s == shown->until_s)
            return c;
        if (c->connections == 0 && rank_of(c, at_s) > worst) {
            worst = rank_of(c, at_s);
            place = c;
        }
    }
    return place;
}

struct tls_client *tls_context_client_comes(struct tls_context *x, const struct certificate *peer,
                                            int64_t until_s)
{
    struct certificate shown = *peer;
    struct tls_client *c;

    assert(peer->role > CERTIFICATE_NODE && peer->role < CERTIFICATE_ROLES);
    shown.until_s = MIN(until_s, peer->until_s);
    pthread_mutex_lock(&x->lock);
    for (c = x->client; c < x->client + TLS_CLIENTS_MAX; c++)
        c->is_renewed |=
            c->certificate.until_s < shown.until_s && is_same_client(&c->certificate, &shown);
    c = place_for(x, &shown);
    if (c != NULL) {
        c->certificate = shown;
        c->is_renewed = false;
        c->connections++;
    }
    pthread_mutex_unlock(&x->lock);
    return c;
}

void tls_context_client_leaves(struct tls_context *x, struct tls_client *c)
{
    pthread_mutex_lock(&x->lock);
    assert(c->connections > 0);
    c->connections--;
    c->left_s = now_s();
    pthread_mutex_unlock(&x->lock);
}

unsigned tls_context_client_ends(struct tls_context *x, struct tls_client_end *ret, unsigned max)
{
    const int64_t at_s = now_s();
    int64_t rank[TLS_CLIENTS_MAX];
    unsigned n;

    pthread_mutex_lock(&x->lock);
    for (unsigned i = 0; i < TLS_CLIENTS_MAX; i++) {
        const struct tls_client *c = &x->client[i];

        rank[i] = c->certificate.until_s - at_s < CLIENT_DUE_S ? rank_of(c, at_s) : INT64_MAX;
    }
    for (n = 0; n < max; n++) {
        unsigned first = 0;

        for (unsigned i = 1; i < TLS_CLIENTS_MAX; i++)
            first = rank[i] < rank[first] ? i : first;
        if (rank[first] == INT64_MAX)
            break;
        memcpy(ret[n].name, x->client[first].certificate.name, sizeof ret[n].name);
        ret[n].until_s = x->client[first].certificate.until_s;
        ret[n].is_urgent = rank[first] <= at_s;
        for (unsigned i = 0; i < TLS_CLIENTS_MAX; i++) {
            if (is_same_client(&x->client[i].certificate, &x->client[first].certificate))
                rank[i] = INT64_MAX;
        }
    }
    pthread_mutex_unlock(&x->lock);
    return n;
}

/* --- new files ------------------------------------------------------------------------------ */

static int check_same(const struct tls_context *x, const struct tls_identity *who,
                      char error[TLS_ERROR_BYTES])
{
    const struct certificate *is = &x->who.certificate, *new = &who->certificate;

    if (is->role != CERTIFICATE_NODE || (new->role == is->role &&new->node == is->node))
        return 0;
    return tls_refuse(error, -EINVAL, "%s is not the certificate of node %u: its role is %s %u",
                      x->files.path[TLS_FILE_CERT], is->node, certificate_role_name(new->role),
                      new->node);
}

int tls_context_refresh(struct tls_context *x, enum watch_when when, char error[TLS_ERROR_BYTES])
{
    struct tls_identity who;
    SSL_CTX *c = NULL;
    int rc = 0;

    error[0] = '\0';
    pthread_mutex_lock(&x->refreshing);
    if (watch_due(&x->files, when)) {
        rc = tls_files_read(&c, &who, paths(x), error);
        if (rc == 0)
            rc = check_same(x, &who, error);
        x->files.refused = rc < 0;
        pthread_mutex_lock(&x->lock);
        memcpy(x->problem, error, sizeof x->problem);
        if (rc == 0) {
            SSL_CTX *old = x->ctx;

            x->ctx = c;
            x->who = who;
            note_trusted(x);
            c = old;
            rc = 1;
        }
        pthread_mutex_unlock(&x->lock);
    }
    pthread_mutex_unlock(&x->refreshing);
    SSL_CTX_free(c); /* the old one goes with its last connection */
    return rc;
}
