/*
 * doctor.c - see doctor.h.
 */
#include "doctor/doctor.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/format_rest.h"
#include "doctor/checks.h"
#include "doctor/memory.h"
#include "doctor/memory_plan.h"

void doctor_say(struct doctor *d, enum doctor_level level, const char *subject, const char *format,
                ...)
{
    struct doctor_finding *f = &d->at[d->n < DOCTOR_FINDINGS_MAX ? d->n : DOCTOR_FINDINGS_MAX - 1];

    *f = (struct doctor_finding){ .level = level, .subject = subject };
    FORMAT_REST(f->what, sizeof f->what, format);
    d->n += d->n < DOCTOR_FINDINGS_MAX;
}

void doctor_cost(struct doctor *d, const char *format, ...)
{
    assert(d->n > 0);
    FORMAT_REST(d->at[d->n - 1].cost, sizeof d->at[0].cost, format);
}

void doctor_mend(struct doctor *d, const char *format, ...)
{
    assert(d->n > 0);
    FORMAT_REST(d->at[d->n - 1].remedy, sizeof d->at[0].remedy, format);
}

static void check_config(struct doctor *d)
{
    if (d->config_error != NULL) {
        doctor_say(d, DOCTOR_DANGER, "config", "%s", d->config_error);
        doctor_cost(d, "the node does not start. Disk, network and certificates are not examined");
        doctor_mend(d, "sluice config check FILE, after each change");
        return;
    }
    doctor_say(d, DOCTOR_GOOD, "config", "%s is good",
               d->config->file[0] != '\0' ? d->config->file : "the default configuration");
}

/* The sentence names the settings that fit. */
static void check_memory(struct doctor *d)
{
    char sentence[MEMORY_SENTENCE_BYTES];
    struct config lowered = *d->config;
    struct memory_limit limit;
    struct memory_need need;
    struct memory_plan plan;
    bool fits;
    int rc;

    memory_limit_of(d->config, &limit);
    memory_need(d->config, limit.bytes, &need);
    memory_plan(&lowered, limit.bytes, &plan);
    rc = memory_check(d->config, &limit, sentence);
    fits = rc >= 0 && memory_plan_fits(&plan);
    if (rc == 0) {
        doctor_say(d, DOCTOR_GOOD, "memory",
                   "the configuration takes up to %ju MiB of %ju MiB (%s)",
                   (uintmax_t)need.full >> 20, (uintmax_t)limit.bytes >> 20, limit.what);
    } else {
        doctor_say(d, fits ? DOCTOR_NOTE : DOCTOR_DANGER, "memory", "%s", sentence);
        doctor_cost(d, "%s",
                    rc < 0 ? "the node does not start"
                    : fits ? "the node lowers some keys, which sluice status lists"
                           : "the node may be unable to index or archive a full segment");
        doctor_mend(d, "raise the limit, or lower the keys that the sentence names");
    }
    doctor_log_growth(d, fits ? plan.budget.limit_bytes - plan.least_bytes : 0);
}

void doctor_examine(struct doctor *d)
{
    d->n = 0;
    check_config(d);
    doctor_kernel(d);
    doctor_clock(d);
    if (d->config_error != NULL)
        return;
    check_memory(d);
    doctor_disk(d);
    doctor_network(d);
    doctor_multicast(d);
    doctor_certificates(d);
    doctor_access(d);
    doctor_rules(d);
    doctor_archive(d);
    doctor_libraries(d);
}
