/*
 * test_tls_files.c - the files for TLS as CAs issue them, and how they are replaced while they are
 * in use: chains, bundles, an old and a new CA, files that are half there.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <openssl/x509.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "tests/lib/pki_rig.h"

#define DAY_S 86400

static struct pki ours, next; /* the CA, and the one that takes its place */

static int open_files(void **state)
{
    pki_open(&ours);
    pki_open(&next);
    pki_add(&ours, "node", CERTIFICATE_NODE, 3);
    pki_add(&ours, "producer", CERTIFICATE_PRODUCER, 0);
    pki_add(&next, "node", CERTIFICATE_NODE, 3);
    pki_add(&next, "producer", CERTIFICATE_PRODUCER, 0);
    return 0;
}

static int close_files(void **state)
{
    pki_close(&ours);
    pki_close(&next);
    return 0;
}

/* --- files ---------------------------------------------------------------------------------- */

static const char *of(const struct pki *p, const char *file)
{
    static char text[8][PKI_PATH_BYTES];
    static unsigned turn;
    char *ret = text[turn++ % 8];

    snprintf(ret, PKI_PATH_BYTES, "%s/%s", p->dir, file);
    return ret;
}

static const char *path(const char *file) { return of(&ours, file); }

/* Makes `to` of what is in these files, up to a NULL, by a rename as programs do it. */
static void join(const char *to, const char *const from[])
{
    char text[16384], new[PKI_PATH_BYTES];
    FILE *out, *in;
    size_t n;

    snprintf(new, sizeof new, "%s.new", to);
    out = fopen(new, "we");
    assert_non_null(out);
    for (; *from != NULL; from++) {
        in = fopen(*from, "re");
        assert_non_null(in);
        n = fread(text, 1, sizeof text, in);
        assert_int_equal(fwrite(text, 1, n, out), n);
        fclose(in);
    }
    assert_int_equal(fchmod(fileno(out), 0600), 0);
    assert_int_equal(fclose(out), 0);
    assert_int_equal(rename(new, to), 0);
}
#define JOIN(to, ...) join(to, (const char *const[]){ __VA_ARGS__, NULL })

static void write_pem(const char *to, X509 *x)
{
    char pem[4096];
    size_t n = rig_pem(x, pem, sizeof pem);
    FILE *f = fopen(to, "we");

    assert_non_null(f);
    assert_int_equal(fwrite(pem, 1, n, f), n);
    assert_int_equal(fclose(f), 0);
}

/* A company's root, two CAs below it, and a node's certificate, none of which `sluice cert` makes:
 * root.crt, upper.crt, lower.crt, leaf.crt and leaf.key. */
static void make_company(void)
{
    EVP_PKEY *key[3] = { EVP_EC_gen("P-256"), EVP_EC_gen("P-256"), EVP_EC_gen("P-256") };
    static const char *const file[] = { "root.crt", "upper.crt", "lower.crt" };
    struct rig_certificate leaf = { .name = { RIG_NAME(GEN_URI, "urn:sluice:node:3:leaf") },
                                    .usage = "serverAuth,clientAuth",
                                    .subject = "leaf" };
    X509 *ca[3] = { NULL };

    for (int i = 0; i < 3; i++) {
        ca[i] = rig_certificate(&(struct rig_certificate){
            .basic = "critical,CA:TRUE",
            .key_usage = "critical,keyCertSign,cRLSign",
            .subject = file[i],
            .key = key[i],
            .from_s = time(NULL) - DAY_S,
            .ca = i > 0 ? ca[i - 1] : NULL,
            .ca_key = i > 0 ? key[i - 1] : NULL,
        });
        write_pem(path(file[i]), ca[i]);
    }
    {
        struct pki lower = { .ca = ca[2], .ca_key = key[2] };

        snprintf(lower.dir, sizeof lower.dir, "%s", ours.dir);
        pki_add_as(&lower, "leaf", &leaf);
    }
    for (int i = 0; i < 3; i++) {
        X509_free(ca[i]);
        EVP_PKEY_free(key[i]);
    }
}

static struct tls_context *context(const char *ca, const char *cert, const char *key)
{
    struct tls_files f = { ca, cert, key };
    char error[TLS_ERROR_BYTES];
    struct tls_context *x;

    if (tls_context_new(&x, &f, error) < 0)
        fail_msg("%s", error);
    return x;
}

static void refuses(const char *ca, const char *cert, const char *key, const char *why)
{
    struct tls_files f = { ca, cert, key };
    char error[TLS_ERROR_BYTES] = "";
    struct tls_context *x;

    assert_true(tls_context_new(&x, &f, error) < 0);
    if (strstr(error, why) == NULL)
        fail_msg("'%s' does not say '%s'", error, why);
}

/* --- connections ---------------------------------------------------------------------------- */

struct ends {
    struct tls *server, *client;
};

static void carry(struct tls *from, struct tls *to)
{
    uint8_t buf[TLS_HELD_BYTES];
    size_t n = tls_drain(from, buf, tls_feedable(to));

    assert_int_equal(tls_feed(to, buf, n), n);
}

/* Do they take each other's certificates? */
static bool meet(struct ends *e, struct tls_context *server, struct tls_context *client)
{
    int s = -EAGAIN, c = -EAGAIN;

    assert_int_equal(tls_new_memory(&e->server, server, true), 0);
    assert_int_equal(tls_new_memory(&e->client, client, false), 0);
    for (int turn = 0; turn < 10; turn++) {
        c = c == -EAGAIN ? tls_handshake(e->client) : c;
        carry(e->client, e->server);
        s = s == -EAGAIN ? tls_handshake(e->server) : s;
        carry(e->server, e->client);
    }
    return s == 0 && c == 0;
}

static void part(struct ends *e)
{
    tls_free(e->server);
    tls_free(e->client);
}

static void expect_meeting(struct tls_context *server, struct tls_context *client, bool wanted)
{
    struct ends e;

    assert_int_equal(meet(&e, server, client), wanted);
    part(&e);
}

static void still_talks(struct ends *e)
{
    struct iovec iov = { "x", 1 };
    char got = 0;

    assert_int_equal(tls_writev(e->client, &iov, 1), 1);
    carry(e->client, e->server);
    assert_int_equal(tls_read(e->server, &got, 1), 1);
    assert_int_equal(got, 'x');
}

/* --- as CAs issue them ---------------------------------------------------------------------- */

static void a_chain_leads_to_the_root(void **state)
{
    struct tls_context *a, *b;
    struct tls_identity who;

    make_company();
    JOIN(path("chain.crt"), path("leaf.crt"), path("lower.crt"), path("upper.crt"));
    a = context(path("root.crt"), path("chain.crt"), path("leaf.key"));
    tls_context_identity(a, &who);
    assert_int_equal(who.certificate.node, 3);
    expect_meeting(a, a, true);
    /* With the root behind it, as many CAs hand it out. */
    JOIN(path("whole.crt"), path("leaf.crt"), path("lower.crt"), path("upper.crt"),
         path("root.crt"));
    b = context(path("root.crt"), path("whole.crt"), path("leaf.key"));
    expect_meeting(a, b, true);
    tls_context_free(b);
    /* A CA below the root is trusted alone, and then no other of that root. */
    b = context(path("lower.crt"), path("leaf.crt"), path("leaf.key"));
    expect_meeting(b, b, true);
    tls_context_free(b);
    refuses(path("root.crt"), path("leaf.crt"), path("leaf.key"),
            "has no intermediate CA behind it");
    JOIN(path("gap.crt"), path("leaf.crt"), path("upper.crt"));
    refuses(path("root.crt"), path("gap.crt"), path("leaf.key"),
            "has no intermediate CA behind it");
    JOIN(path("turned.crt"), path("lower.crt"), path("leaf.crt"));
    refuses(path("root.crt"), path("turned.crt"), path("leaf.key"),
            "begins with the certificate "
            "of a CA");
    JOIN(path("bundle.crt"), path("root.crt"), path("leaf.crt"));
    refuses(path("bundle.crt"), path("chain.crt"), path("leaf.key"), "or one in it is not");
    tls_context_free(a);
}

/* Whoever has a client's certificate that is good for a server, too, is no node. */
static void a_server_is_a_node(void **state)
{
    struct rig_certificate c = { .name = { RIG_NAME(GEN_URI, "urn:sluice:client:producer:x") },
                                 .usage = "serverAuth,clientAuth" };
    struct tls_context *x, *node = pki_context(&ours, "node");
    struct ends e;

    pki_add_as(&ours, "both", &c);
    x = pki_context(&ours, "both");
    expect_meeting(node, x, true);
    assert_false(meet(&e, x, node));
    assert_string_equal(tls_error(e.client), "the peer's certificate is not one of a node");
    part(&e);
    tls_context_free(x);
    tls_context_free(node);
}

/* The way from one CA to another, as the runbook has it: whoever trusts both meets all others. */
static void an_old_and_a_new_ca_are_trusted_together(void **state)
{
    struct tls_context *old, *both_old, *both_new, *new;
    struct tls_identity who;

    /* Both have the same name. */
    JOIN(path("both.crt"), of(&ours, "ca.crt"), of(&next, "ca.crt"));
    old = pki_context(&ours, "node");
    both_old = context(path("both.crt"), of(&ours, "node.crt"), of(&ours, "node.key"));
    both_new = context(path("both.crt"), of(&next, "node.crt"), of(&next, "node.key"));
    new = pki_context(&next, "node");
    tls_context_identity(both_new, &who);
    assert_int_equal(who.cas, 2);
    expect_meeting(old, both_old, true);
    expect_meeting(both_old, both_new, true);
    expect_meeting(both_new, both_old, true);
    expect_meeting(both_new, new, true);
    expect_meeting(new, both_new, true);
    expect_meeting(old, both_new, false);
    expect_meeting(old, new, false);
    tls_context_free(old);
    tls_context_free(both_old);
    tls_context_free(both_new);
    tls_context_free(new);
}

/* --- while they are in use ------------------------------------------------------------------ */

/* live.crt, live.key and live-ca.crt, as of this CA. */
static struct tls_context *live(const struct pki *p)
{
    JOIN(path("live-ca.crt"), of(p, "ca.crt"));
    JOIN(path("live.crt"), of(p, "node.crt"));
    JOIN(path("live.key"), of(p, "node.key"));
    return context(path("live-ca.crt"), path("live.crt"), path("live.key"));
}

static void expect_refresh(struct tls_context *x, enum watch_when when, int wanted, const char *why)
{
    char error[TLS_ERROR_BYTES], problem[TLS_ERROR_BYTES];
    int rc = tls_context_refresh(x, when, error);

    if (rc != wanted || strstr(error, why) == NULL)
        fail_msg("%d, '%s' instead of %d, '%s'", rc, error, wanted, why);
    tls_context_problem(x, problem);
    assert_true(rc == 0 || strcmp(problem, error) == 0);
}

static void new_files_are_for_new_connections(void **state)
{
    struct tls_context *x = live(&ours), *old = pki_context(&ours, "producer"),
                       *new = pki_context(&next, "producer");
    struct ends before;

    assert_true(meet(&before, x, old));
    expect_meeting(x, new, false);
    expect_refresh(x, WATCH_CHANGED, 0, "");
    JOIN(path("live-ca.crt"), of(&next, "ca.crt"));
    JOIN(path("live.crt"), of(&next, "node.crt"));
    JOIN(path("live.key"), of(&next, "node.key"));
    expect_meeting(x, old, true); /* nobody has looked */
    expect_refresh(x, WATCH_CHANGED, 1, "");
    expect_meeting(x, new, true);
    expect_meeting(x, old, false);
    still_talks(&before);
    expect_refresh(x, WATCH_CHANGED, 0, "");
    expect_refresh(x, WATCH_ALWAYS, 1, "");
    part(&before);
    tls_context_free(x);
    tls_context_free(old);
    tls_context_free(new);
}

/* Every state in which a program that writes them one after the other may leave them. */
static void files_that_are_half_there_change_nothing(void **state)
{
    struct tls_context *x = live(&ours), *old = pki_context(&ours, "producer");
    struct stat whole;

    pki_add(&ours, "renewed", CERTIFICATE_NODE, 3);
    JOIN(path("live.crt"), path("renewed.crt"));
    expect_refresh(x, WATCH_CHANGED, -EINVAL, "/live.key is not the key of ");
    expect_meeting(x, old, true);
    assert_int_equal(stat(path("live.crt"), &whole), 0);
    assert_int_equal(truncate(path("live.crt"), whole.st_size / 2), 0);
    expect_refresh(x, WATCH_CHANGED, -EBADMSG, "/live.crt is no certificate in PEM");
    assert_int_equal(unlink(path("live.crt")), 0);
    expect_refresh(x, WATCH_CHANGED, -ENOENT, "/live.crt does not exist");
    expect_refresh(x, WATCH_CHANGED, -ENOENT, "/live.crt does not exist"); /* as long as it is so */
    expect_meeting(x, old, true);
    JOIN(path("live.crt"), path("renewed.crt"));
    JOIN(path("live.key"), path("renewed.key"));
    expect_refresh(x, WATCH_CHANGED, 1, "");
    expect_meeting(x, old, true);
    tls_context_free(x);
    tls_context_free(old);
}

static void files_that_still_change_are_left_alone(void **state)
{
    struct tls_context *x = live(&ours);

    pki_add(&ours, "again", CERTIFICATE_NODE, 3);
    JOIN(path("live.crt"), path("again.crt"));
    expect_refresh(x, WATCH_SETTLED, 0, "");
    JOIN(path("live.key"), path("again.key"));
    expect_refresh(x, WATCH_SETTLED, 0, "");
    expect_refresh(x, WATCH_SETTLED, 1, "");
    expect_refresh(x, WATCH_SETTLED, 0, "");
    tls_context_free(x);
}

static void a_node_stays_the_one_that_it_is(void **state)
{
    struct tls_context *x = live(&ours);
    struct tls_identity who;

    pki_add(&ours, "other", CERTIFICATE_NODE, 4);
    JOIN(path("live.crt"), path("other.crt"));
    JOIN(path("live.key"), path("other.key"));
    expect_refresh(x, WATCH_CHANGED, -EINVAL, "is not the certificate of node 3");
    tls_context_identity(x, &who);
    assert_int_equal(who.certificate.node, 3);
    tls_context_free(x);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_chain_leads_to_the_root),
        cmocka_unit_test(a_server_is_a_node),
        cmocka_unit_test(an_old_and_a_new_ca_are_trusted_together),
        cmocka_unit_test(new_files_are_for_new_connections),
        cmocka_unit_test(files_that_are_half_there_change_nothing),
        cmocka_unit_test(files_that_still_change_are_left_alone),
        cmocka_unit_test(a_node_stays_the_one_that_it_is),
    };

    return cmocka_run_group_tests(tests, open_files, close_files);
}
