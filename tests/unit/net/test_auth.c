/*
 * test_auth.c - tokens as a worker sees them: remembered, forgotten in time, and bound to sources.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "net/auth/auth.h"
#include "net/tls/certificate.h"
#include "tests/lib/ingest_rig.h"
#include "tests/lib/token_rig.h"

#define NOW_NS ((uint64_t)TOKEN_NOW_S * NS_PER_S)

static struct token_key key[2];
static char dir[64], text[1 << 16], error[AUTH_ERROR_BYTES];
static struct config config;

static void put(char *path, const char *name, const char *content)
{
    FILE *f;

    snprintf(path, CONFIG_PATH_BYTES, "%s/%s", dir, name);
    f = fopen(path, "we");
    assert_non_null(f);
    assert_int_equal(fwrite(content, 1, strlen(content), f), strlen(content));
    assert_int_equal(fclose(f), 0);
}

static void put_keys(size_t first, size_t n)
{
    token_jwks(&key[first], n, text, sizeof text);
    put(config.auth.jwt.keys, "keys.json", text);
}

static int make(void **state)
{
    (void)state;
    strcpy(dir, "/tmp/sluice-auth-XXXXXX");
    token_key_make(&key[0], "old", JWT_ES256);
    token_key_make(&key[1], "new", JWT_EDDSA);
    return mkdtemp(dir) != NULL ? 0 : -1;
}

static int clear(void **state)
{
    char path[CONFIG_PATH_BYTES];

    (void)state;
    token_key_free(&key[0]);
    token_key_free(&key[1]);
    snprintf(path, sizeof path, "%s/keys.json", dir);
    unlink(path);
    snprintf(path, sizeof path, "%s/ids.yaml", dir);
    unlink(path);
    snprintf(path, sizeof path, "%s/tokens", dir);
    unlink(path);
    return rmdir(dir);
}

/* The configuration has the issuer's keys and, if it is not NULL, an identities file. */
static void configure(const char *identities)
{
    memset(&config, 0, sizeof config);
    config.auth.local_access = true;
    token_rules(&config.auth.jwt);
    put_keys(0, 1);
    if (identities != NULL)
        put(config.auth.identities_file, "ids.yaml", identities);
}

static struct auth *open_auth(const char *identities)
{
    struct auth *a;

    configure(identities);
    if (auth_open(&a, &config, error) < 0)
        fail_msg("%s", error);
    return a;
}

static enum auth_verdict check_at(struct auth_view *v, const char *token, uint64_t now_ns,
                                  struct identity *ret)
{
    const struct auth_client client = { .ip = IN6ADDR_LOOPBACK_INIT };
    enum token_fault why;

    return auth_identify(v, &client, token, strlen(token), now_ns, ret, &why);
}

static enum auth_verdict check(struct auth_view *v, const char *token)
{
    struct identity who;

    return check_at(v, token, NOW_NS, &who);
}

static void a_known_token_is_forgotten_when_it_expires(void **state)
{
    struct auth *a = open_auth(NULL);
    struct identity who;
    struct auth_view *v;
    char token[4096], other[4096];

    (void)state;
    assert_int_equal(auth_view_open(&v, a), 0);
    token_make(&key[0], TOKEN_CLAIMS, token, sizeof token);
    for (unsigned i = 0; i < 3; i++) {
        memset(&who, 0, sizeof who);
        assert_int_equal(check_at(v, token, NOW_NS, &who), AUTH_GOOD);
        assert_string_equal(who.name, "feed-a");
        assert_int_equal(who.until_s, TOKEN_NOW_S + 360);
    }
    /* Only the whole token counts: one that differs in its last or first byte is another one. */
    strcpy(other, token);
    other[strlen(other) - 2] ^= 1;
    assert_int_equal(check(v, other), AUTH_REFUSED);
    strcpy(other, token);
    other[strlen(other) - 1] = '\0';
    assert_int_equal(check(v, other), AUTH_REFUSED);
    assert_int_equal(check_at(v, token, NOW_NS + 359 * NS_PER_S, &who), AUTH_GOOD);
    assert_int_equal(check_at(v, token, NOW_NS + 360 * NS_PER_S, &who), AUTH_EXPIRED);
    assert_int_equal(check(v, token), AUTH_GOOD); /* the clock went back */
    auth_view_close(v);
    auth_close(a);
}

static void a_known_token_is_forgotten_with_its_key(void **state)
{
    struct auth *a = open_auth(NULL);
    char old[4096], new[4096];
    struct auth_view *v;

    (void)state;
    assert_int_equal(auth_view_open(&v, a), 0);
    token_make(&key[0], TOKEN_CLAIMS, old, sizeof old);
    token_make(&key[1], TOKEN_CLAIMS, new, sizeof new);
    assert_int_equal(check(v, old), AUTH_GOOD);
    assert_int_equal(check(v, new), AUTH_REFUSED);
    assert_int_equal(auth_refresh(a, AUTH_KEYS, WATCH_CHANGED, error), 0);
    put_keys(0, 2); /* both, while the issuer changes */
    assert_int_equal(auth_refresh(a, AUTH_KEYS, WATCH_CHANGED, error), 1);
    auth_renew(v);
    assert_int_equal(check(v, old), AUTH_GOOD);
    assert_int_equal(check(v, new), AUTH_GOOD);
    put_keys(1, 1);
    assert_int_equal(auth_refresh(a, AUTH_KEYS, WATCH_CHANGED, error), 1);
    assert_int_equal(check(v, old), AUTH_GOOD); /* until this thread looks */
    auth_renew(v);
    assert_int_equal(check(v, old), AUTH_REFUSED);
    assert_int_equal(check(v, new), AUTH_GOOD);
    put(config.auth.jwt.keys, "keys.json", "{\"keys\":["); /* half of a file */
    assert_int_equal(auth_refresh(a, AUTH_KEYS, WATCH_CHANGED, error), -EINVAL);
    assert_non_null(strstr(error, "keys.json is not a JSON object"));
    auth_renew(v);
    assert_int_equal(check(v, new), AUTH_GOOD);
    auth_view_close(v);
    auth_close(a);
}

/* More than a view remembers. */
static void many_tokens_are_kept_apart(void **state)
{
    struct auth *a = open_auth(NULL);
    char(*token)[600] = calloc(3000, sizeof *token), claims[512];
    struct identity who;
    struct auth_view *v;

    (void)state;
    assert_non_null(token);
    assert_int_equal(auth_view_open(&v, a), 0);
    for (unsigned pass = 0; pass < 2; pass++) {
        for (unsigned i = 0; i < 3000; i++) {
            char name[16];

            snprintf(name, sizeof name, "n%u", i);
            snprintf(claims, sizeof claims,
                     "{\"iss\":\"https://"
                     "issuer.test\",\"aud\":\"sluice.test\",\"sub\":\"%s\",\"exp\":%d,"
                     "\"scope\":\"sluice.reader\"}",
                     name, TOKEN_NOW_S + 1 + (int)i);
            if (pass == 0)
                token_make(&key[0], claims, token[i], sizeof *token);
            assert_int_equal(check_at(v, token[i], NOW_NS, &who), AUTH_GOOD);
            assert_string_equal(who.name, name);
        }
    }
    free(token);
    auth_view_close(v);
    auth_close(a);
}

static void a_configuration_without_auth_has_none(void **state)
{
    struct auth *a = (struct auth *)1;

    (void)state;
    memset(&config, 0, sizeof config);
    assert_int_equal(auth_open(&a, &config, error), 0);
    assert_null(a);
    assert_int_equal(auth_start(a), 0);
    auth_close(a);
    strcpy(config.auth.identities_file, "/nonexistent/ids");
    assert_int_equal(auth_open(&a, &config, error), -ENOENT);
    assert_string_equal(error, "auth.identities_file /nonexistent/ids: No such file or directory");
    assert_null(a);
    strcpy(config.ingest.tcp.tokens_file, "/nonexistent/tokens");
    assert_int_equal(auth_open(&a, &config, error), -ENOENT);
    assert_string_equal(error,
                        "ingest.tcp.tokens_file /nonexistent/tokens: No such file or directory");
}

/* Certificate, token, or neither, from near or far: what may each do? */
static void roles_are_what_certificate_and_token_permit(void **state)
{
    static const struct certificate reader = { CERTIFICATE_READER, 0, "bob", 0, INT64_MAX, 0 },
                                    admin = { CERTIFICATE_ADMIN, 0, "alice", 0, INT64_MAX, 0 },
                                    node = { CERTIFICATE_NODE, 7, "node7", 0, INT64_MAX, 0 },
                                    none = { CERTIFICATE_ROLES, 0, "", 0, INT64_MAX, 0 };
    static const struct in6_addr near = IN6ADDR_LOOPBACK_INIT, far = { .s6_addr = { 0xfd, 1 } };
    static const char listed[] = "the-listed-token", own[] = "0123456789abcdef";
    char jwt[4096];
    const struct {
        const struct certificate *certificate;
        bool tokens;
        const struct in6_addr *ip;
        const char *token;
        enum auth_verdict verdict;
        unsigned roles;
        const char *name;
    } rows[] = {
        /* Without a tokens_file. */
        { NULL, false, &near, "", AUTH_REFUSED, 0, "" },
        { NULL, false, &far, jwt, AUTH_GOOD, ROLE_PRODUCER, "feed-a" },
        { &none, false, &far, jwt, AUTH_GOOD, ROLE_PRODUCER, "feed-a" },
        { &none, false, &near, "", AUTH_REFUSED, 0, "" },
        { &reader, false, &far, "", AUTH_GOOD, ROLE_READER, "bob" },
        { &reader, false, &far, "wrong", AUTH_REFUSED, 0, "" },
        { &reader, false, &far, jwt, AUTH_GOOD, 0, "feed-a" },
        { &admin, false, &far, jwt, AUTH_GOOD, ROLE_PRODUCER, "feed-a" },
        { &admin, false, &far, "", AUTH_GOOD, ROLE_ALL, "alice" },
        { &node, false, &far, "", AUTH_GOOD, ROLE_PRODUCER | ROLE_READER, "node7" },
        { NULL, false, &far, own, AUTH_GOOD, ROLE_ALL, "ops" },
        { NULL, false, &far, listed, AUTH_REFUSED, 0, "" },
        /* With one. */
        { NULL, true, &far, listed, AUTH_GOOD, ROLE_PRODUCER, "" },
        { NULL, true, &near, listed, AUTH_GOOD, ROLE_PRODUCER, "" },
        { NULL, true, &far, jwt, AUTH_GOOD, ROLE_PRODUCER, "feed-a" },
        { &admin, true, &far, listed, AUTH_GOOD, ROLE_ALL, "alice" },
        { &admin, true, &far, "", AUTH_REFUSED, 0, "" },
        { NULL, true, &near, "", AUTH_REFUSED, 0, "" },
    };

    (void)state;
    token_make(&key[0], TOKEN_CLAIMS, jwt, sizeof jwt);
    for (unsigned i = 0; i < sizeof rows / sizeof *rows; i++) {
        const struct auth_client client = { .certificate = rows[i].certificate, .ip = *rows[i].ip };
        struct auth *a;
        struct auth_view *v;
        struct identity who = { .name = "" };
        enum token_fault why;

        configure("ops: {token: 0123456789abcdef, role: admin}\n");
        if (rows[i].tokens)
            put(config.ingest.tcp.tokens_file, "tokens", "the-listed-token\n");
        assert_int_equal(auth_open(&a, &config, error), 0);
        assert_int_equal(auth_view_open(&v, a), 0);
        for (unsigned again = 0; again < 2; again++) { /* the second time it is remembered */
            assert_int_equal(
                auth_identify(v, &client, rows[i].token, strlen(rows[i].token), NOW_NS, &who, &why),
                rows[i].verdict);
            assert_int_equal(who.roles, rows[i].roles);
            assert_string_equal(who.name, rows[i].name);
        }
        auth_view_close(v);
        auth_close(a);
    }
}

static void without_tokens_everybody_near_may_do_everything(void **state)
{
    static const struct certificate none = { CERTIFICATE_ROLES, 0, "", 0, INT64_MAX, 0 };
    struct auth_client client = { .ip = IN6ADDR_LOOPBACK_INIT };
    struct identity who;
    enum token_fault why;

    (void)state;
    assert_int_equal(auth_identify(NULL, &client, "ignored", 7, NOW_NS, &who, &why), AUTH_ANYBODY);
    assert_int_equal(who.roles, ROLE_ALL);
    client.ip.s6_addr[0] = 0xfd;
    assert_int_equal(auth_identify(NULL, &client, NULL, 0, NOW_NS, &who, &why), AUTH_ANYBODY);
    assert_int_equal(who.roles, ROLE_PRODUCER);
    client.certificate = &none; /* HTTPS without a certificate */
    assert_int_equal(auth_identify(NULL, &client, NULL, 0, NOW_NS, &who, &why), AUTH_REFUSED);
}

/* --- a worker ------------------------------------------------------------------------------- */

static struct rig r;
static struct rig_stream stream;
static struct rig_receipt receipt;
static uint8_t frame[1 << 16];

static void start(const char *identities)
{
    configure(identities);
    rig_init(&r);
    r.config.auth = config.auth;
    rig_open(&r);
    rig_start(&r);
}

static void greet(const char *token)
{
    stream.fd = rig_tcp(&r, false);
    stream.bytes = 0;
    rig_send(stream.fd, frame, rig_hello(frame, 1, token));
}

static void is_welcome(const char *token)
{
    const uint8_t *body;
    size_t bytes;

    greet(token);
    assert_int_equal(rig_next(&stream, &body, &bytes), RIG_WELCOME);
}

/* n events of the rig's own source, and why the first one is refused. */
static unsigned reason_of_many(uint32_t n)
{
    static uint64_t id = 1 << 20;

    id += n;
    rig_send(stream.fd, frame, rig_request(frame, sizeof frame, id, n, id));
    rig_next_receipt(&stream, &receipt, id);
    return receipt.exceptions > 0 ? receipt.exception[0].reason : 0;
}

/* One event of that source (a number), and the reason why it is refused. */
static unsigned reason_of(uint32_t source)
{
    static uint64_t id;
    uint8_t event[512], batch[600];
    size_t n = rig_event(event, sizeof event, 1, source, ++id), at = 0;

    batch[at++] = 0x0a;
    assert_true(n < 128 * 128);
    if (n >= 128)
        batch[at++] = (uint8_t)(n | 0x80);
    batch[at++] = (uint8_t)(n >= 128 ? n >> 7 : n);
    memcpy(batch + at, event, n);
    rig_send(stream.fd, frame, rig_batch_frame(frame, sizeof frame, id, batch, at + n));
    rig_next_receipt(&stream, &receipt, id);
    return receipt.exceptions > 0 ? receipt.exception[0].reason : 0;
}

static char token_now[4096];

/* For the worker's own clock. */
static const char *token_of(const char *name, const char *role, int64_t seconds)
{
    const int64_t exp = (int64_t)(clock_unix_ns() / NS_PER_S) + seconds;
    char claims[512];

    snprintf(claims, sizeof claims,
             "{\"iss\":\"https://issuer.test\",\"aud\":\"sluice.test\",\"sub\":\"%s\",\"exp\":%jd,"
             "\"scope\":\"sluice.%s\"}",
             name, (intmax_t)exp, role);
    token_make(&key[0], claims, token_now, sizeof token_now);
    return token_now;
}

static void a_hello_may_have_a_json_web_token(void **state)
{
    (void)state;
    start("ops: {token: 0123456789abcdef}\n");
    is_welcome(token_of("feed-a", "producer", 60));
    assert_int_equal(reason_of(1), 0);
    close(stream.fd);
    is_welcome("0123456789abcdef");
    close(stream.fd);
    greet(NULL);
    rig_next_error(&stream, sluice_v1_ErrorCode_ERROR_UNAUTHENTICATED);
    greet("0123456789abcdeF");
    rig_next_error(&stream, sluice_v1_ErrorCode_ERROR_UNAUTHENTICATED);
    greet(token_of("feed-a", "producer", -61));
    rig_next_error(&stream, sluice_v1_ErrorCode_ERROR_TOKEN_EXPIRED);
    greet(token_of("feed-a", "reader", 60));
    rig_next_error(&stream, sluice_v1_ErrorCode_ERROR_NOT_PERMITTED);
    assert_int_equal(rig_snapshot(&r)->connections_unauthenticated, 3);
    rig_close(&r);
}

static void a_connection_ends_with_its_token(void **state)
{
    const uint8_t *body;
    size_t bytes;

    (void)state;
    start(NULL);
    /* On a busy machine, a short token may have ended before it is looked at. */
    for (int64_t seconds = 2;; seconds *= 2) {
        assert_true(seconds < RIG_DEADLINE_S);
        greet(token_of("feed-a", "producer", seconds - 60)); /* and 60 s of leeway */
        if (rig_next(&stream, &body, &bytes) == RIG_WELCOME)
            break;
        close(stream.fd);
    }
    rig_next_error(&stream, sluice_v1_ErrorCode_ERROR_TOKEN_EXPIRED);
    rig_close(&r);
}

static void nobody_writes_the_sources_of_others(void **state)
{
    char source[64], file[512];
    const struct ledger *l;

    (void)state;
    /* The rig's sources. */
    rig_event(frame, sizeof frame, 1, 1, 1);
    snprintf(source, sizeof source, "%.*s", frame[3], (const char *)frame + 4);
    snprintf(file, sizeof file, "feed-a: {sources: [\"%s\"]}\nfeed-b: {events_per_s: 1000000}\n",
             source);
    start(file);
    is_welcome(token_of("feed-a", "producer", 60));
    assert_int_equal(reason_of(1), 0);
    assert_int_equal(reason_of(2), sluice_v1_Reason_SOURCE_NOT_PERMITTED);
    close(stream.fd);
    is_welcome(token_of("feed-b", "producer", 60));
    assert_int_equal(reason_of(1), sluice_v1_Reason_SOURCE_NOT_PERMITTED);
    assert_int_equal(reason_of(2), 0);
    /* The file changes while it is connected. */
    put(config.auth.identities_file, "ids.yaml", "feed-b: {sources: [other]}\n");
    assert_int_equal(auth_refresh(r.auth, AUTH_IDENTITIES, WATCH_CHANGED, error), 1);
    while (reason_of(2) != sluice_v1_Reason_SOURCE_NOT_PERMITTED) {
    }
    l = rig_snapshot(&r);
    assert_int_equal(l->reason[sluice_v1_Reason_SOURCE_NOT_PERMITTED], 3);
    close(stream.fd);
    rig_close(&r);
}

static void a_request_that_comes_too_early_is_refused_whole(void **state)
{
    (void)state;
    start("feed-b: {events_per_s: 1}\n");
    is_welcome(token_of("feed-b", "producer", 60));
    assert_int_equal(reason_of_many(100), 0);
    assert_int_equal(reason_of_many(5), sluice_v1_Reason_SENDER_RATE_LIMITED);
    assert_int_equal(receipt.r.refused, 5);
    close(stream.fd);
    is_welcome(token_of("feed-a", "producer", 60)); /* somebody else */
    assert_int_equal(reason_of_many(5), 0);
    close(stream.fd);
    rig_close(&r);
}

static void a_datagram_has_the_identity_of_its_network(void **state)
{
    int fd;

    (void)state;
    start("127.0.0.0/8: {sources: [none]}\n");
    fd = rig_udp(&r, false);
    rig_send(fd, frame, rig_event(frame, sizeof frame, 1, 1, 1));
    RIG_WAIT(&r, l->reason[sluice_v1_Reason_SOURCE_NOT_PERMITTED] == 1);
    close(fd);
    fd = rig_udp(&r, true);
    rig_send(fd, frame, rig_event(frame, sizeof frame, 1, 1, 2));
    RIG_WAIT(&r, l->committed[1] == 1);
    close(fd);
    rig_close(&r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_known_token_is_forgotten_when_it_expires),
        cmocka_unit_test(a_known_token_is_forgotten_with_its_key),
        cmocka_unit_test(many_tokens_are_kept_apart),
        cmocka_unit_test(a_configuration_without_auth_has_none),
        cmocka_unit_test(roles_are_what_certificate_and_token_permit),
        cmocka_unit_test(without_tokens_everybody_near_may_do_everything),
        cmocka_unit_test(a_hello_may_have_a_json_web_token),
        cmocka_unit_test(a_connection_ends_with_its_token),
        cmocka_unit_test(nobody_writes_the_sources_of_others),
        cmocka_unit_test(a_request_that_comes_too_early_is_refused_whole),
        cmocka_unit_test(a_datagram_has_the_identity_of_its_network),
    };

    return cmocka_run_group_tests(tests, make, clear);
}
