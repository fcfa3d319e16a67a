/*
 * libraries.c - tries the libraries that are loaded on demand. Only the leader loads those of
 * targets, so a node that lacks one looks well until it takes over.
 */
#include "doctor/libraries.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "deliver/target/target.h"
#include "doctor/checks.h"
#include "net/auth/issuer.h"
#include "net/transfer.h"

int libraries_check(const struct config *config, char *error, size_t error_bytes)
{
    const char *key = issuer_has_address(&config->auth.jwt)                  ? "auth.jwt.keys"
                      : config->trace.endpoint[0] != '\0'                    ? "trace.endpoint"
                      : strncmp(config->archive.bucket.url, "s3://", 5) == 0 ? "archive.url"
                                                                             : NULL;
    char why[TRANSFER_WHY_BYTES];

    if (key == NULL || library_load(&transfer_library, why, sizeof why) == 0)
        return 0;
    snprintf(error, error_bytes, "the address in %s needs libcurl, but %s", key, why);
    return -EINVAL;
}

static void check_for_rules(struct doctor *d, enum target_kind kind, const char *targets)
{
    struct library *l = target_library(kind);
    char why[sizeof d->at->what];

    if (library_load(l, why, sizeof why) == 0) {
        doctor_say(d, DOCTOR_GOOD, "libraries", "%s is there, for %s", l->file, targets);
        return;
    }
    doctor_say(d, DOCTOR_NOTE, "libraries", "%s", why);
    doctor_cost(d, "while this node leads, rules that deliver to %s wait", targets);
    doctor_mend(d, "apt install %s, if you have such rules", l->package);
}

void doctor_libraries(struct doctor *d)
{
    char why[sizeof d->at->what];

    if (libraries_check(d->config, why, sizeof why) < 0) {
        doctor_say(d, DOCTOR_DANGER, "libraries", "%s", why);
        doctor_cost(d, "the node does not start");
        doctor_mend(d, "apt install %s", transfer_library.package);
    }
    if (!d->config->rules.enabled)
        return;
    check_for_rules(d, TARGET_WEBHOOK, "webhooks and mail");
    check_for_rules(d, TARGET_NATS, "NATS");
    check_for_rules(d, TARGET_KAFKA, "Kafka");
}
