/*
 * lost_letters.c - searches the rows of dead letters for those that have lost their events.
 */
#include "deliver/lost_letters.h"

#include <inttypes.h>

#include "base/clock.h"
#include "base/report.h"
#include "deliver/letters.h"

#define SEARCH_NS (200 * NS_PER_MS) /* then the rules' progress goes first */

struct search {
    const struct bus_config *config;
    const struct lost_letters *clean;
    struct lost_letters now;
    uint64_t until_ns;
    bool is_clean;
    struct committed *log; /* NULL: not needed yet */
    struct letters letters;
    uint32_t rules;
    struct loss {
        uint64_t rule, letters;
    } loss[CLUSTER_RULES_MAX];
};

static uint64_t read_lost(struct search *s, const sluice_v1_RuleLetterRow *row)
{
    const struct bus_config *c = s->config;

    if (s->now.first_index == s->clean->first_index && row->entry <= s->clean->progress_index)
        return 0;
    if (!s->is_clean && clock_monotonic_ns() >= s->until_ns)
        return 0;
    if ((s->log != NULL || committed_open(&s->log, c->cluster, c->store, c->log_dir) == 0) &&
        letters_read(&s->letters, s->log, s->now.first_index, row, row->open) == 0)
        return row->open & ~s->letters.found;
    s->is_clean = false;
    return 0;
}

/* The rows come in the order of their rules. */
static uint64_t on_row(void *arg, const sluice_v1_RuleLetterRow *row)
{
    struct search *s = arg;
    const bool is_next = s->rules == 0 || s->loss[s->rules - 1].rule != row->rule;
    uint64_t lost;

    if (is_next && s->rules == CLUSTER_RULES_MAX)
        return 0;
    lost = row->entry < s->now.first_index ? row->open : read_lost(s, row);
    if (lost == 0)
        return 0;
    if (is_next)
        s->loss[s->rules++] = (struct loss){ row->rule, 0 };
    s->loss[s->rules - 1].letters += (uint64_t)__builtin_popcountll(lost);
    s->is_clean = false;
    return lost;
}

/* The count stays with the rule, also if that is disabled. */
static void tell(struct recorder *r, const struct loss *loss)
{
    const sluice_v1_RuleState *rule = rules_find_id(r->rules, loss->rule);
    struct report report = { .progress = { .rule = loss->rule, .counts.skips = 1 } };

    if (rule == NULL)
        return;
    report_warn("dead_letters_forgotten",
                "%s has lost %" PRIu64 " dead letters, because the log has forgotten their events",
                rule->name, loss->letters);
    report.progress.health = rule->health;
    recorder_report(r, &report, false);
}

void lost_letters_close(struct lost_letters *clean, struct recorder *r,
                        const struct bus_config *config)
{
    struct search s = {
        .config = config,
        .clean = clean,
        .now = { cluster_first_index(config->cluster), r->rules->table.progress_index },
        .until_ns = clock_monotonic_ns() + SEARCH_NS,
        .is_clean = true,
    };

    recorder_forget(r, s.now.first_index, on_row, &s);
    committed_close(s.log);
    for (uint32_t i = 0; i < s.rules; i++)
        tell(r, &s.loss[i]);
    if (s.is_clean)
        *clean = s.now;
}
