/*
 * certificates.c - the files for TLS: read as the node reads them, and how long they are good.
 */
#include <openssl/x509.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

#include "base/date.h"
#include "doctor/checks.h"
#include "net/tls/tls.h"

#define DAYS_MIN   14
#define DAYS_NOTE  30
#define RENEW_NODE "sluice cert create-node, on the machine that has the CA's key"
#define RENEW_CA   "docs/runbook.md has the steps to change the CA"

static void judge_days(struct doctor *d, const char *file, int64_t until_s, const char *remedy)
{
    const int64_t left_s = until_s - (int64_t)time(NULL);

    if (left_s >= DAYS_NOTE * (int64_t)DAY_S) {
        doctor_say(d, DOCTOR_GOOD, "certificates", "%s is good for another %jd days", file,
                   (intmax_t)(left_s / DAY_S));
        return;
    }
    doctor_say(d, left_s < DAYS_MIN * (int64_t)DAY_S ? DOCTOR_DANGER : DOCTOR_NOTE, "certificates",
               left_s <= 0 ? "%s has expired" : "%s expires in %jd days", file,
               (intmax_t)(left_s / DAY_S));
    doctor_cost(d, "from then on, other nodes and clients refuse this one");
    doctor_mend(d, "%s", remedy);
}

/* The first of the CAs that ends. A node with two of them may be about to change. */
static void check_cas(struct doctor *d, const char *file)
{
    struct certificate_list list = { .n = 0 };
    int64_t until_s = INT64_MAX;
    const char *why;

    if (certificate_load_list(file, &list, &why) < 0)
        return; /* another finding has that */
    for (unsigned i = 0; i < list.n; i++) {
        int64_t s;

        if (certificate_time(X509_get0_notAfter(list.at[i]), &s) == 0 && s < until_s)
            until_s = s;
    }
    certificate_list_free(&list);
    judge_days(d, file, until_s, RENEW_CA);
}

void doctor_certificates(struct doctor *d)
{
    const struct config_tls *t = &d->config->tls;
    const struct tls_files files = { t->ca, t->cert, t->key };
    char error[TLS_ERROR_BYTES];
    struct tls_context *tls;
    struct tls_identity who;

    if (!config_has_tls(d->config))
        return;
    if (access(t->key, R_OK) < 0 && geteuid() != 0) {
        doctor_say(d, DOCTOR_NOTE, "certificates", "this user may not read %s", t->key);
        doctor_mend(d, "run this as root, or as the user of the service");
        return;
    }
    if (tls_context_new(&tls, &files, error) < 0) {
        doctor_say(d, DOCTOR_DANGER, "certificates", "%s", error);
        doctor_cost(d, "the node does not start");
        doctor_mend(d, RENEW_NODE);
        return;
    }
    tls_context_identity(tls, &who);
    tls_context_free(tls);
    if (who.certificate.role != CERTIFICATE_NODE || who.certificate.node != d->config->node.id) {
        doctor_say(d, DOCTOR_DANGER, "certificates", "%s is not of node %u, which is node.id",
                   t->cert, d->config->node.id);
        doctor_cost(d, "the node does not start");
        doctor_mend(d, RENEW_NODE);
        return;
    }
    judge_days(d, t->cert, who.certificate.until_s, RENEW_NODE);
    if (who.end.ca[0] != '\0') {
        char name[sizeof who.end.ca + 16];

        snprintf(name, sizeof name, "the CA '%s'", who.end.ca);
        judge_days(d, name, who.end.until_s, RENEW_CA);
    }
    check_cas(d, t->ca);
}
