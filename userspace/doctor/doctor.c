/*
 * doctor.c - see doctor.h.
 */
#include "doctor/doctor.h"

#include <assert.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/format_rest.h"
#include "doctor/checks.h"
#include "doctor/memory.h"
#include "doctor/memory_plan.h"
#include "store/index/journal.h"

/* Measured with a million symbols: the copies of the risk score's state, indexes and `latest`. */
#define SYMBOL_BYTES UINT64_C(1024)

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

/* Returns a lower bound of the symbols in the node's log; 0 if there is no log to read. */
static uint32_t count_symbols(const struct config *c)
{
    char path[CONFIG_PATH_BYTES + sizeof "/log"];
    uint32_t symbols;
    int dir;

    snprintf(path, sizeof path, "%s/log", c->data.dir);
    dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir < 0)
        return 0;
    symbols = journal_count_symbols(dir);
    close(dir);
    return symbols;
}

/* spare: the memory that the lowered configuration leaves of the limit. */
static void check_symbols(struct doctor *d, uint64_t spare)
{
    const uint32_t symbols = count_symbols(d->config);
    const uintmax_t mib = symbols * SYMBOL_BYTES >> 20;
    const bool fits = mib << 20 <= spare;

    if (mib == 0)
        return;
    doctor_say(d, fits ? DOCTOR_GOOD : DOCTOR_DANGER, "memory",
               "the log has at least %u symbols, which take about %ju MiB more", symbols, mib);
    if (fits)
        return;
    doctor_cost(d, "indexing may fail, and queries may be refused");
    doctor_mend(d, "raise the memory limit by %ju MiB", mib - (spare >> 20));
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
    check_symbols(d, fits ? plan.budget.limit_bytes - plan.least_bytes : 0);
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
    doctor_rules(d);
    doctor_archive(d);
    doctor_libraries(d);
}
