/*
 * caps.c - the table of caps, with their names and remedies.
 */
#include "serve/health/caps.h"

#include <sys/param.h>

#include "serve/health/metrics_writer.h"
#include "serve/problem.h"

#define NEAR_PERCENT 80u

#define ACCEPT_GAPS    "close gaps, or give them up with `sluice gaps accept`"
#define DELETE_RULES   "remove unused rules with `sluice rule delete`"
#define CLOSE_LETTERS  "use `sluice deadletter redrive` or `sluice deadletter drop`"
#define DELETE_FORMATS "remove unused mappings with `sluice format delete`"

static const struct cap_kind {
    const char *name, *unit, *when_full, *remedy;
    uint32_t near_percent; /* the problem begins at this use; 0: at NEAR_PERCENT */
} kinds[CAPS] = {
    [CAP_PRODUCER_RUNS] = { .name = "producer_runs",
                            "producer runs that are active or have gaps",
                            "gaps of some producers are missed",
                            "exclude names in gaps.producers, " ACCEPT_GAPS },
    [CAP_STREAMS] = { .name = "streams",
                      "streams that are active or have gaps",
                      "new streams are not tracked",
                      "collect fewer symbols or channels, or give up the gaps of delisted symbols "
                      "with `sluice gaps accept`" },
    [CAP_GAPS] = { .name = "gaps", "gaps", "neighbouring gaps are joined", ACCEPT_GAPS },
    [CAP_FEEDS] = { .name = "feeds",
                    "active feeds of collectors",
                    "new feeds are not monitored",
                    "combine feeds, or remove dead collectors with `sluice gaps forget`" },
    [CAP_SUBSCRIPTIONS] = { .name = "subscriptions",
                            "named subscriptions and shares",
                            "new names are refused",
                            "remove unused names with `sluice subscription delete`" },
    [CAP_WITHDRAWALS] = { .name = "withdrawals",
                          "withdrawals",
                          "no load can be withdrawn or replaced",
                          "give all files of a nightly job to one `sluice send --replace`, send "
                          "revised bars without it, and undo what `sluice withdraw list` shows as "
                          "removed",
                          .near_percent = 50 },
    [CAP_RULES] = { .name = "rules", "rules and alarms", "new rules are refused", DELETE_RULES },
    [CAP_RULE_BYTES] = { .name = "rule_bytes",
                         "bytes of rules",
                         "new rules are refused",
                         DELETE_RULES },
    [CAP_LETTER_GROUPS] = { .name = "dead_letter_groups",
                            "groups of dead letters",
                            "rules pause",
                            CLOSE_LETTERS },
    [CAP_RULE_LETTER_GROUPS] = { .name = "rule_dead_letter_groups",
                                 "groups of dead letters of one rule",
                                 "that rule pauses",
                                 CLOSE_LETTERS },
    [CAP_MAPPINGS] = { .name = "mappings", "mappings", "new mappings are refused", DELETE_FORMATS },
    [CAP_MAPPING_BYTES] = { .name = "mapping_bytes",
                            "bytes of mappings",
                            "new mappings are refused",
                            DELETE_FORMATS },
    [CAP_SCHEMA_BYTES] = { .name = "schema_bytes",
                           "bytes of schemas",
                           "new schemas, and new fields, are refused",
                           "remove unused schemas with `sluice schema delete`" },
    [CAP_TYPES] = { .name = "types",
                    "custom types",
                    "no further type can be named",
                    "reset the settings type.NAME of unused types" },
    [CAP_NETWORKS] = { .name = "networks",
                       "networks in the policy",
                       "new networks are refused",
                       "reset or combine the settings source.NETWORK" },
    /* Two regions of three nodes have a seventh member during every replacement. */
    [CAP_MEMBERS] = { .name = "members",
                      "members",
                      "no node can be added",
                      "take out unused nodes with `sluice cluster remove`",
                      .near_percent = 100 },
    [CAP_SIGNING_KEYS] = { .name = "signing_keys",
                           "signing keys",
                           "the oldest keys are no longer listed",
                           "save the output of `sluice audit keys`, which old proofs need" },
    [CAP_ORPHAN_FILES] = { .name = "orphan_files",
                           "files in orphans/",
                           "further files are not listed",
                           "run `sluice cluster reconcile`, and move the oldest reconciled files "
                           "elsewhere" },
    [CAP_BUCKETS] = { .name = "buckets",
                      "buckets with parts of the archive",
                      "archiving to another bucket fails",
                      "let the copy finish before you change archive.url again" },
    [CAP_DEDUPE_FILES] = { .name = "dedupe_files",
                           "files of the dedupe index",
                           "ingest waits for merges",
                           "give the disk free space for merges, or keep fewer days on it" },
};

void caps_check(const struct problem_sink *to, const struct caps *caps)
{
    for (enum cap cap = 0; cap < CAPS; cap++) {
        const struct cap_kind *k = &kinds[cap];
        const struct cap_use *u = &caps->of[cap];
        const char *unused = cap == CAP_SUBSCRIPTIONS ? caps->unused_names : "";

        if (u->limit > 0 && u->used >= howmany(u->limit * (k->near_percent ?: NEAR_PERCENT), 100))
            problem_say(to, PROBLEM_CAP_NEAR, k->name,
                        "there are %" PRIu32 " %s, and at the limit of %" PRIu32 " %s: %s%s%s",
                        u->used, k->unit, u->limit, k->when_full, k->remedy,
                        unused[0] != '\0' ? "; unused the longest: " : "", unused);
    }
}

void caps_put_metrics(struct writer *w, const struct caps *caps)
{
    family(w, GAUGE, "cap_used", "Use of a table of fixed size, without rows that can give way.");
    for (enum cap cap = 0; cap < CAPS; cap++)
        if (caps->of[cap].limit > 0)
            sample(w, "cap", kinds[cap].name, caps->of[cap].used);
    family(w, GAUGE, "cap_limit", "The limit of a table of fixed size.");
    for (enum cap cap = 0; cap < CAPS; cap++)
        if (caps->of[cap].limit > 0)
            sample(w, "cap", kinds[cap].name, caps->of[cap].limit);
}
