/*
 * pipeline_files.c - certificates, their keys, tokens and identities: read at the start, and again
 * when the daemon is told to (SIGHUP) or finds that they have changed.
 *
 * What is new counts for connections that begin then. Files that are refused change nothing: that
 * is said in the log, in status and, of TLS, to the other nodes' operators (NodeStatus). A look
 * takes what has been left alone since the last one, so that a certificate that is written before
 * its key, or a file of which there is half, is not even complained of.
 *
 * Thread:  the job `files`, and main for SIGHUP, in turn (files_lock); start.
 */
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "archive/access.h"
#include "base/crypto/keyring.h"
#include "base/report.h"
#include "base/text_fault.h"
#include "daemon/state/pipeline_internal.h"
#include "net/auth/removals.h"

#define CERTIFICATE_WARN_S (14 * 86400)
#define REMIND_NS          (3600 * NS_PER_S) /* of files that are still refused */

static_assert(TLS_ERROR_BYTES <= FILES_PROBLEM_BYTES && AUTH_ERROR_BYTES <= FILES_PROBLEM_BYTES,
              "a sentence fits");

/* "certificate of node 3 until 2027-03-01T00:00:00Z; 2 CAs are trusted" */
static void describe(struct pipeline *p, char *ret, size_t bytes)
{
    struct tls_identity who;
    char until[32] = "?";
    struct tm tm;
    time_t s;

    tls_context_identity(p->tls, &who);
    s = (time_t)who.end.until_s;
    if (gmtime_r(&s, &tm) != NULL)
        (void)strftime(until, sizeof until, "%Y-%m-%dT%H:%M:%SZ", &tm);
    snprintf(ret, bytes, "certificate of node %u until %s%s; %u CA%s trusted", who.certificate.node,
             until, who.end.ca[0] != '\0' ? ", when a CA of its chain ends" : "", who.cas,
             who.cas == 1 ? " is" : "s are");
}

static void warn_of_end(struct pipeline *p)
{
    struct tls_identity who;

    tls_context_identity(p->tls, &who);
    if (who.end.until_s - (int64_t)(clock_unix_ns() / NS_PER_S) < CERTIFICATE_WARN_S)
        report_warn("certificate_expires", "%s%s expires in less than 14 days",
                    who.end.ca[0] != '\0' ? "a CA of " : "", p->config->tls.cert);
}

int files_load_tls(struct tls_context **ret, const struct config *config,
                   char error[PIPELINE_ERROR_BYTES])
{
    const struct config_tls *t = &config->tls;
    const struct tls_files files = { t->ca, t->cert, t->key };
    char sentence[TLS_ERROR_BYTES];
    struct tls_identity who;
    int e;

    e = tls_context_new(ret, &files, sentence);
    if (e < 0)
        return text_fail(error, PIPELINE_ERROR_BYTES, e, "%s", sentence);
    tls_context_identity(*ret, &who);
    if (who.certificate.role != CERTIFICATE_NODE || who.certificate.node != config->node.id)
        return text_refuse(
            error, PIPELINE_ERROR_BYTES,
            "%s is not the certificate of node %u, which is node.id: its role is %s %u", t->cert,
            config->node.id, certificate_role_name(who.certificate.role), who.certificate.node);
    return 0;
}

int files_open_tls(struct pipeline *p, char error[PIPELINE_ERROR_BYTES])
{
    int e;

    if (!config_has_tls(p->config))
        return 0;
    e = files_load_tls(&p->tls, p->config, error);
    if (e == 0)
        warn_of_end(p);
    return e;
}

/* --- again --------------------------------------------------------------------------------------
 */

/* rc and error as of the refresh functions. Once, and again when it is another sentence, somebody
 * has asked, or an hour has passed. */
static void tell(struct files_state *s, const char *event, int rc, const char *error, bool asked)
{
    const uint64_t now = clock_monotonic_ns();

    if (rc > 0)
        s->problem[0] = '\0';
    if (rc >= 0 || (!asked && strcmp(s->problem, error) == 0 && now < s->remind_ns))
        return;
    snprintf(s->problem, sizeof s->problem, "%s", error);
    s->remind_ns = now + REMIND_NS;
    report_error(event, "%s; the old ones stay in use", error);
}

static void look_tls(struct pipeline *p, enum watch_when when)
{
    char error[TLS_ERROR_BYTES], now[160];
    int rc = tls_context_refresh(p->tls, when, error);

    tell(&p->files_tls, "tls_refused", rc, error, when == WATCH_ALWAYS);
    if (rc <= 0)
        return;
    describe(p, now, sizeof now);
    report_info("tls_taken", "%s", now);
    warn_of_end(p);
}

static void warn_of_ignored(struct pipeline *p, enum auth_file file)
{
    char notice[AUTH_ERROR_BYTES];

    auth_notice(p->auth, file, notice);
    if (notice[0] != '\0')
        report_warn("tokens_ignored", "%s", notice);
}

int files_open_auth(struct pipeline *p, char error[AUTH_ERROR_BYTES])
{
    const int e = auth_open(&p->auth, p->config, error);

    for (enum auth_file file = 0; p->auth != NULL && file < AUTH_FILES; file++)
        warn_of_ignored(p, file);
    return e;
}

static void tell_auth(struct pipeline *p, enum auth_file file, int rc, const char *error,
                      bool asked)
{
    static const char *const event[AUTH_FILES][2] = {
        [AUTH_TOKENS] = { "tokens_refused", "tokens_taken" },
        [AUTH_KEYS] = { "keys_refused", "keys_taken" },
        [AUTH_IDENTITIES] = { "identities_refused", "identities_taken" },
    };

    tell(&p->files_auth[file], event[file][0], rc, error, asked);
    if (rc <= 0)
        return;
    report_info(event[file][1], "%s", auth_path(p->config, file));
    warn_of_ignored(p, file);
}

/* Keys with an address are not here: net/auth/issuer.c. */
static void look_auth(struct pipeline *p, enum watch_when when)
{
    char error[AUTH_FILES][AUTH_ERROR_BYTES];
    int rc[AUTH_FILES];

    for (enum auth_file file = 0; file < AUTH_FILES; file++)
        rc[file] = auth_refresh(p->auth, file, when, error[file]);
    if (removals_are_shared(p->auth)) {
        /* The job `removals` tries both again, and reports a failure. */
        (void)removals_apply(p->auth);
        (void)removals_save(p->auth);
        if (when == WATCH_ALWAYS && removals_are_held(p->auth))
            job_wake(&p->keeper[KEEPER_REMOVALS]);
    }
    for (enum auth_file file = 0; file < AUTH_FILES; file++)
        tell_auth(p, file, rc[file], error[file], when == WATCH_ALWAYS);
}

bool files_any(const struct pipeline *p) { return p->tls != NULL || p->auth != NULL; }

void files_look(struct pipeline *p, enum watch_when when)
{
    pthread_mutex_lock(&p->files_lock);
    if (p->tls != NULL)
        look_tls(p, when);
    if (p->auth != NULL)
        look_auth(p, when);
    pthread_mutex_unlock(&p->files_lock);
}

void pipeline_reload(struct pipeline *p)
{
    struct keyring *ring = p->access != NULL ? p->access->ring : NULL;
    char error[KEYRING_ERROR_BYTES];

    if (ring != NULL && keyring_reload(ring, error) < 0)
        report_warn("reload", "%s; the keys from before stay in use", error);
    else if (ring != NULL)
        report_info("reload", "the keys for encryption were read again");
    else if (!files_any(p))
        report_info("reload", "there are no certificates or tokens to read again; changes of the "
                              "configuration need a restart");
    files_look(p, WATCH_ALWAYS);
}

/* --- status -------------------------------------------------------------------------------------
 */

void files_status(struct pipeline *p, char *ret_line, size_t bytes,
                  char note[FILES_NOTES][FILES_NOTE_BYTES])
{
    static const char *const name[] = { "new files for TLS", "new tokens", "new keys of auth.jwt",
                                        "new identities" };

    ret_line[0] = '\0';
    if (p->tls != NULL)
        describe(p, ret_line, bytes);
    pthread_mutex_lock(&p->files_lock);
    for (unsigned i = 0; i < FILES_NOTES; i++) {
        const struct files_state *s = i == 0 ? &p->files_tls : &p->files_auth[i - 1];
        char notice[AUTH_ERROR_BYTES] = "";

        if (i > 0 && p->auth != NULL)
            auth_notice(p->auth, i - 1, notice);
        snprintf(note[i], FILES_NOTE_BYTES, "%.*s", (int)FILES_NOTE_BYTES - 1, notice);
        if (s->problem[0] != '\0')
            snprintf(note[i], FILES_NOTE_BYTES, "%s NOT IN USE: %.*s", name[i],
                     (int)FILES_NOTE_BYTES - 40, s->problem);
    }
    pthread_mutex_unlock(&p->files_lock);
}
