/*
 * issuer.c - see issuer.h.
 */
#include "net/auth/issuer.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/report.h"
#include "base/thread/thread.h"
#include "net/auth/strict_json.h"
#include "net/transfer.h"

#define ASK_NS      (300 * NS_PER_S)
#define AGAIN_NS    (30 * NS_PER_S) /* after a failure */
#define WANTED_NS   (5 * NS_PER_S)
#define REMIND_NS   (3600 * NS_PER_S)
#define FETCH_NS    (10 * NS_PER_S)
#define CONNECT_MS  5000L
#define ERROR_BYTES 512u

static_assert(ERROR_BYTES > 200 + JWKS_ERROR_BYTES, "an address and what is wrong fit");

struct issuer {
    struct issuer_config config;
    char path[CONFIG_PATH_BYTES + 16];
    struct thread thread; /* its lock guards wanted, asking and asked_ns */
    bool wanted, asking;
    uint64_t asked_ns; /* monotonic; 0: not yet */
    _Atomic int64_t keys_until_s;

    /* The thread's. */
    int64_t good_s; /* Unix time of the last good answer; 0: there are no keys */
    char problem[ERROR_BYTES];
    uint64_t remind_ns;
    char text[JWKS_BYTES_MAX], last[JWKS_BYTES_MAX];
    size_t last_bytes;
};

bool issuer_has_address(const struct config_jwt *c) { return strncmp(c->keys, "https://", 8) == 0; }

static int64_t now_s(void) { return (int64_t)(clock_unix_ns() / NS_PER_S); }

/* --- the saved keys -------------------------------------------------------------------------
 */

/* If this fails, the node only has no keys at its next start while the issuer is away. */
static void save(const struct issuer *i, const char *text, size_t bytes)
{
    json_t *o = strict_json_object(text, bytes);
    char *out = NULL, new_path[sizeof i->path + 4];
    int e = -ENOMEM;

    if (o != NULL &&
        json_object_set_new(o, "sluice_address", json_string(i->config.jwt->keys)) == 0 &&
        json_object_set_new(o, "sluice_time_s", json_integer(i->good_s)) == 0)
        out = json_dumps(o, JSON_COMPACT);
    json_decref(o);
    snprintf(new_path, sizeof new_path, "%s.new", i->path);
    if (out != NULL)
        e = file_replace(AT_FDCWD, new_path, i->path, out, strlen(out), false);
    if (e < 0)
        report_warn("keys_not_saved", "%s: %s", i->path, strerror(-e));
    free(out);
}

/* Keys of another address, or from the future, do not count. */
static void take_saved(struct issuer *i)
{
    const ssize_t n = file_load(AT_FDCWD, i->path, i->text, sizeof i->text);
    const size_t bytes = n > 0 ? (size_t)n : 0;
    json_t *o = bytes > 0 ? strict_json_object(i->text, bytes) : NULL;
    const char *address = json_string_value(json_object_get(o, "sluice_address"));
    const int64_t then_s = json_integer_value(json_object_get(o, "sluice_time_s"));
    char ignored[JWKS_ERROR_BYTES];
    struct jwks *keys = NULL;

    if (address != NULL && strcmp(address, i->config.jwt->keys) == 0 && then_s > 0 &&
        then_s <= now_s() && now_s() - then_s < i->config.jwt->keys_s_max)
        (void)jwks_parse(&keys, i->text, bytes, ignored);
    json_decref(o);
    if (keys == NULL)
        return;
    i->good_s = then_s;
    i->config.take(i->config.arg, keys);
}

/* --- asking ---------------------------------------------------------------------------------
 */

static void failed(struct issuer *i, const char *why)
{
    const int64_t age_s = now_s() - i->good_s;
    const uint64_t now = clock_monotonic_ns();
    bool over = i->good_s > 0 && age_s >= i->config.jwt->keys_s_max;

    if (over) {
        i->good_s = 0;
        i->last_bytes = 0;
        i->config.take(i->config.arg, NULL);
    }
    if (!over && strcmp(i->problem, why) == 0 && now < i->remind_ns)
        return;
    snprintf(i->problem, sizeof i->problem, "%s", why);
    i->remind_ns = now + REMIND_NS;
    if (i->good_s > 0)
        report_warn("keys_refused", "%s; the keys from %jd s ago stay in use", why,
                    (intmax_t)age_s);
    else
        report_error("keys_refused", "%s; no JSON Web Token can be accepted", why);
}

/* Returns the length of the document in i->text, or -EIO with a sentence. */
static ssize_t fetch(struct issuer *i, char error[ERROR_BYTES])
{
    const struct config_jwt *c = i->config.jwt;
    const struct transfer_options options = {
        .url = c->keys, .scheme = "https", .proxy = true, .connect_ms = CONNECT_MS, .ca = c->keys_ca
    };
    struct transfer_request r = { .wait = { .deadline_ns = clock_monotonic_ns() + FETCH_NS,
                                            .stop = &i->thread.stop },
                                  .method = "GET",
                                  .answer = i->text,
                                  .answer_room = sizeof i->text,
                                  .answer_bytes_max = sizeof i->text };
    struct transfer x = { 0 };
    int e = transfer_open(&x, &options);

    if (e == 0)
        e = transfer_http(&x, &r);
    if (e == -EFBIG)
        snprintf(error, ERROR_BYTES, "%.200s: the answer is longer than %zu KiB", c->keys,
                 sizeof i->text >> 10);
    else if (e < 0)
        snprintf(error, ERROR_BYTES, "%.200s: %s", c->keys, x.why);
    else if (r.status != 200)
        snprintf(error, ERROR_BYTES, "%.200s: the answer is HTTP status %ld, not 200%s", c->keys,
                 r.status, r.status / 100 == 3 ? "; redirects are not followed" : "");
    transfer_close(&x);
    return e == 0 && r.status == 200 ? (ssize_t)r.answer_bytes : -EIO;
}

/* Returns whether there are good keys. */
static bool ask(struct issuer *i)
{
    const char *address = i->config.jwt->keys;
    char error[ERROR_BYTES], why[JWKS_ERROR_BYTES];
    struct jwks *keys = NULL;
    ssize_t n = fetch(i, error);

    if (thread_stops(&i->thread))
        return false;
    if (n >= 0 && jwks_parse(&keys, i->text, (size_t)n, why) < 0) {
        snprintf(error, sizeof error, "%.200s %s", address, why);
        n = -EINVAL;
    }
    if (n < 0) {
        failed(i, error);
        return false;
    }
    i->good_s = now_s();
    i->problem[0] = '\0';
    save(i, i->text, (size_t)n);
    if ((size_t)n == i->last_bytes && memcmp(i->text, i->last, i->last_bytes) == 0) {
        jwks_free(keys);
        return true;
    }
    memcpy(i->last, i->text, (size_t)n);
    i->last_bytes = (size_t)n;
    report_info("keys_taken", "%u keys of %s%s%s", keys->n, address,
                keys->left_out > 0 ? "; others are left out, the last one because " : "",
                keys->left_out > 0 ? keys->left_out_why : "");
    i->config.take(i->config.arg, keys);
    return true;
}

static void issuer_main(void *arg)
{
    struct issuer *i = arg;
    uint64_t next_ns = 0;

    pthread_mutex_lock(&i->thread.lock);
    while (!thread_stops(&i->thread)) {
        const uint64_t wanted_ns = i->asked_ns + WANTED_NS;
        const uint64_t at = i->wanted && wanted_ns < next_ns ? wanted_ns : next_ns;
        bool good;

        if (clock_monotonic_ns() < at) {
            (void)thread_wait(&i->thread.changed, &i->thread.lock, at);
            continue;
        }
        i->wanted = false;
        i->asking = true;
        pthread_mutex_unlock(&i->thread.lock);
        good = ask(i);
        i->keys_until_s = good             ? 0
                          : i->good_s != 0 ? i->good_s + (int64_t)i->config.jwt->keys_s_max
                                           : now_s();
        pthread_mutex_lock(&i->thread.lock);
        i->asking = false;
        i->asked_ns = clock_monotonic_ns();
        next_ns = i->asked_ns + (good ? ASK_NS : AGAIN_NS);
    }
    pthread_mutex_unlock(&i->thread.lock);
}

int64_t issuer_keys_until_s(const struct issuer *i) { return i->keys_until_s; }

bool issuer_want(struct issuer *i)
{
    bool soon;

    pthread_mutex_lock(&i->thread.lock);
    soon = i->asking || clock_monotonic_ns() >= i->asked_ns + WANTED_NS;
    if (!i->wanted && !i->asking) {
        i->wanted = true;
        pthread_cond_signal(&i->thread.changed);
    }
    pthread_mutex_unlock(&i->thread.lock);
    return soon;
}

int issuer_start(struct issuer **ret, const struct issuer_config *config)
{
    struct issuer *i = calloc(1, sizeof *i);
    int rc;

    if (i == NULL)
        return -ENOMEM;
    i->config = *config;
    snprintf(i->path, sizeof i->path, "%s/issuer-keys.json", config->dir);
    take_saved(i);
    rc = thread_start(&i->thread, "sluice-issuer", issuer_main, i);
    if (rc < 0) {
        free(i);
        return rc;
    }
    *ret = i;
    return 0;
}

void issuer_stop(struct issuer *i)
{
    if (i == NULL)
        return;
    thread_stop(&i->thread, NULL);
    free(i);
}
