/*
 * target.c - see target.h: the steps that every attempt takes, whatever its kind.
 *
 * Each attempt checks the hosts and reads the secrets first. A secret that has changed ends the
 * connections that were made with the old one.
 *
 * The process ignores SIGPIPE (main.c), because OpenSSL raises it inside libcurl and libnats.
 */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/utf8.h"
#include "deliver/target/attempt.h"
#include "deliver/target/errand.h"

static const struct target_driver *const drivers[TARGET_KINDS] = {
    [TARGET_WEBHOOK] = &webhook_driver, [TARGET_MAIL] = &mail_driver, [TARGET_FILE] = &file_driver,
    [TARGET_TCP] = &tcp_driver,         [TARGET_UDP] = &udp_driver,   [TARGET_NATS] = &nats_driver,
    [TARGET_KAFKA] = &kafka_driver,     [TARGET_LOG] = &log_driver,
};

struct library *target_library(enum target_kind kind) { return drivers[kind]->library; }

int target_load(enum target_kind kind, char error[TARGET_ERROR_BYTES])
{
    struct library *l = target_library(kind);

    return l != NULL ? library_load(l, error, TARGET_ERROR_BYTES) : 0;
}

int target_open(struct target **ret, const struct target_spec *spec, const char *rule,
                enum target_role role, const struct target_host *host)
{
    struct target *t = calloc(1, sizeof *t);

    if (t == NULL)
        return -ENOMEM;
    t->spec = spec;
    t->o = spec->options;
    t->host = host;
    t->rule = rule;
    t->role = role;
    t->state = calloc(1, drivers[spec->kind]->state_bytes);
    t->errands = errands_new();
    if (t->state == NULL || t->errands == NULL) {
        target_close(t);
        return -ENOMEM;
    }
    *ret = t;
    return 0;
}

static void disconnect(struct target *t)
{
    const struct target_driver *driver = drivers[t->spec->kind];

    if (driver->disconnect != NULL &&
        (driver->library == NULL || atomic_load(&driver->library->is_loaded)))
        driver->disconnect(t);
    memset(t->state, 0, driver->state_bytes);
}

static int secret_refresh(struct target *t, enum secret which, char error[TARGET_ERROR_BYTES])
{
    struct buffer now = { 0 }, *had = &t->secret[which];
    const int e = secret_read(&now, t->host->config, t->o->secret[which], which, error);

    if (e < 0 || (now.bytes == had->bytes && memcmp(now.at, had->at, now.bytes) == 0)) {
        secret_fini(&now);
        return e;
    }
    disconnect(t);
    secret_fini(had);
    *had = now;
    return 0;
}

int target_prepare(struct target *t, char error[TARGET_ERROR_BYTES])
{
    int e = target_load(t->spec->kind, error);

    if (t->o->file != NULL)
        return target_spec_check(t->spec, t->host->config, error);
    for (uint32_t i = 0; i < t->o->hosts && e == 0; i++)
        e = host_check(&t->o->host[i], t->o->tls, t->host->config, error);
    for (enum secret i = 0; i < SECRETS && e == 0; i++)
        if (t->o->secret[i] != NULL)
            e = secret_refresh(t, i, error);
    return e;
}

/* A server's words may be in an error. They may be any bytes, and may repeat a secret, also at the
 * place where the error was cut. */
void target_error_clean(const struct target *t, char *error)
{
    const size_t bytes = strlen(error);

    for (const struct buffer *s = t->secret + SECRET_PASSWORD; s < t->secret + SECRETS; s++) {
        for (size_t i = 0; s->bytes > 0 && i < bytes; i++) {
            const size_t n = s->bytes < bytes - i ? s->bytes : bytes - i;

            if ((n == s->bytes || n >= 8) && memcmp(error + i, s->at, n) == 0)
                memset(error + i, '*', n);
        }
    }
    for (size_t i = 0, n; i < bytes; i += n) {
        n = utf8_bytes(error + i, bytes - i);
        if (n == 0)
            error[i + n++] = '?';
        else if (utf8_is_control(error + i, n))
            memset(error + i, ' ', n);
    }
}

static void marks_clear(struct delivery *d)
{
    for (size_t i = 0; i < d->n; i++) {
        d->event[i].refused = NULL;
        d->event[i].delivered = false;
    }
}

/* A batch of which nothing was delivered stays whole, so that it keeps its key. */
static void marks_finish(struct delivery *d, enum target_result result)
{
    bool any = result == TARGET_DONE;

    for (struct delivery_event *e = d->event; e < d->event + d->n; e++) {
        e->delivered = e->refused == NULL && (e->delivered || result == TARGET_DONE);
        any |= e->delivered;
    }
    if (!any)
        marks_clear(d);
}

void target_send(struct target *t, struct delivery *d, struct target_outcome *ret)
{
    assert(d->n >= 1 && d->n <= t->spec->batch);
    *ret = (struct target_outcome){ .result = TARGET_DONE };
    marks_clear(d);
    attempt_renew(d);
    if (attempt_step_ms(d->deadline_ns, d->stop) == 0)
        attempt_give_up(ret, d, "the target");
    else if (target_prepare(t, ret->error) < 0)
        ret->result = TARGET_FAILED;
    else
        drivers[t->spec->kind]->send(t, d, ret);
    marks_finish(d, ret->result);
    if (ret->result != TARGET_DONE)
        target_error_clean(t, ret->error);
    buffer_reset(&t->out);
    buffer_reset(&t->text);
    buffer_reset(&t->scratch);
    buffer_reset(&t->extra);
}

void target_close(struct target *t)
{
    if (t == NULL)
        return;
    if (t->state != NULL)
        disconnect(t);
    errands_free(t->errands);
    for (enum secret i = 0; i < SECRETS; i++)
        secret_fini(&t->secret[i]);
    buffer_fini(&t->out);
    buffer_fini(&t->text);
    buffer_fini(&t->scratch);
    buffer_fini(&t->extra);
    free(t->state);
    free(t);
}
