/*
 * kind.c - draws the features of a run and the kinds of its faults. A run that lacks some faults
 * gets further with the others than one that has them all.
 */
#include "tests/sim/copies.h"
#include "tests/sim/groups.h"
#include "tests/sim/loans.h"
#include "tests/sim/spills.h"
#include "tests/sim/trades.h"
#include "tests/sim/withdrawals.h"

uint64_t draw_aside(uint64_t below)
{
    static uint64_t draws;
    const uint64_t kept = sim.random;
    uint64_t drawn;

    sim.random = ~sim.seed * 0xd1342543de82ef95ull + ++draws * 0x9e3779b97f4a7c15ull;
    drawn = draw(below);
    sim.random = kept;
    return drawn;
}

/* What the operator does to the archive. Only one of the first three happens in a run. */
static void draw_archive(void)
{
    archive_draw();
    if (!sim.two && !sim.has_groups && chance(40))
        sim.twin_ns = between(4 * NS_PER_S, 10 * NS_PER_S);
    else if (sim.two && chance(40))
        sim.cuts_uploads = true;
    else if (chance(50))
        sim.move_ns = between(6 * NS_PER_S, 16 * NS_PER_S);
    if (sim.twin_ns != 0) {
        sim.forgets = true;
        sim.retains = RETAINS_NOT;
    }
    if (sim.cuts_uploads) {
        sim.archive.local_days = sim.archive.local_bytes_max = 0;
        sim.archive.delay_s_max = 1;
    }
}

static bool has(char feature)
{
    switch (feature) {
    case '0':
        return !sim.packs && !sim.signs && !sim.has_trail && !sim.has_table &&
               sim.retains == RETAINS_NOT;
    case '2':
        return sim.two;
    case 'a':
        return sim.archives;
    case 'b':
        return sim.backs_up;
    case 'c':
        return sim.cuts_uploads;
    case 'd':
        return sim.rot_percent > 0;
    case 'e':
        return sim.fails_over;
    case 'f':
        return sim.stalls_requests;
    case 'g':
        return sim.grows;
    case 'i':
        return sim.has_table;
    case 'k':
        return sim.keys > 0;
    case 'l':
        return sim.lies;
    case 'm':
        return sim.move_ns != 0;
    case 'n':
        return sim.has_plan;
    case 'o':
        return sim.deposes;
    case 'p':
        return sim.signs;
    case 'r':
        return sim.retains != RETAINS_NOT;
    case 's':
        return sim.loses_stubs;
    case 't':
        return sim.has_trail;
    case 'u':
        return sim.has_rules;
    case 'x':
        return sim.forgets;
    case 'z':
        return sim.sizes_differ;
    default:
        return feature == 'w' && sim.twin_ns != 0;
    }
}

static void draw_features(void)
{
    sim.has_rules = chance(40);
    sim.grows = chance(12);
    sim.packs = chance(60) || copies_are_in(sim.seed);
    sim.archives = sim.packs && chance(60);
    sim.remembers = chance(25) && !sim.archives; /* no table is filled from the archive */
    sim.signs = chance(sim.archives ? 45 : 20);
    sim.forgets = chance(sim.archives || sim.signs ? 55 : 30);
    if (chance(30))
        sim.retains = sim.packs && chance(75) ? RETAINS_BY_AGE : RETAINS_BY_SIZE;
    sim.kept_ns = between(3 * NS_PER_S, 10 * NS_PER_S);
    sim.has_trail = chance(sim.archives ? 45 : 20);
    sim.bootstrap.time_ns = 20717 * EXPIRY_DAY_NS - 3600 * NS_PER_S -
                            between(3 * NS_PER_S, 15 * NS_PER_S); /* a day ends during the faults */
    sim.backs_up = chance(33);
    sim.two = chance(sim.archives ? 55 : 20) && !sim.grows;
    if (sim.has_groups)
        groups_draw();
    if (loans_are_in(sim.seed))
        loans_draw();
    sim.founders = sim.two ? 2 * FOUNDERS : sim.grows ? 1 : FOUNDERS;
    sim.nodes = sim.two ? 2 * FOUNDERS + chance(50) : chance(70) ? FOUNDERS + JOINERS : FOUNDERS;
    sim.spare_region = (uint8_t)between(1, 2);
    sim.wan_ns = between(5 * NS_PER_MS, 80 * NS_PER_MS);
    if (sim.archives)
        draw_archive();
}

/* In half of the runs, nodes forget old entries so soon, and are down for so long, that others have
 * to fetch the log. */
static void draw_faults(void)
{
    sim.segment_age_ns = 5 * NS_PER_S;
    if (chance(50) || copies_are_in(sim.seed)) {
        sim.trailing = (unsigned)between(5, 100);
        sim.segment_age_ns = between(NS_PER_S / 2, 3 * NS_PER_S);
        sim.long_percent = (unsigned)between(0, 50);
        sim.to_leader_percent = (unsigned)between(0, 80);
        if (chance(75))
            sim.fetch_bytes_per_s = between(100 << 10, 500 << 10);
    }
    if (sim.has_groups && !sim.packs) /* its log grows more slowly */
        sim.segment_age_ns *= 4;
    sim.fails_over =
        sim.cuts_uploads || (sim.two && chance(sim.archives || sim.has_groups ? 90 : 60));
    if (sim.cuts_uploads || (sim.fails_over && chance(sim.archives ? 60 : 20)))
        sim.most_ns = between(4 * NS_PER_S, (sim.cuts_uploads ? 7 : 12) * NS_PER_S);
    if (sim.most_ns != 0) /* it needs a moment at which all nodes are well */
        sim.long_percent = 0;
    if (chance(50) && sim.most_ns == 0)
        sim.rot_percent = (unsigned)between(5, 60);
    if (chance(50))
        sim.loss_percent = (unsigned)between(5, 40);
    if (chance(50))
        sim.drift = between(1, 20);
    sim.has_one_wrong_clock = chance(67) && !sim.grows; /* a single node has to believe its own */
    sim.lies = !sim.two && chance(30);
    sim.sizes_differ = sim.packs && chance(30);
    sim.sizes_differ |= sim.seed % 4 == 1; /* also without packs */
    sim.backs_up &= !sim.sizes_differ;     /* it would begin anew: see docs/operate/backup.md */
}

/* A run without these is the same as if they did not exist. The table is most at risk in a
 * failover. */
static void draw_additions(void)
{
    const unsigned percent = sim.cuts_uploads || withdrawals_are_in(sim.seed) ? 70
                             : sim.fails_over                                 ? 45
                                                                              : 12;

    sim.has_table = draw_aside(100) < percent && sim.twin_ns == 0 && !sim.has_groups;
    sim.has_table &= !loans_are_in(sim.seed);
    sim.table_is_apart = draw_aside(2) == 0 || !sim.archives || sim.move_ns != 0;
    if (sim.has_table && !sim.archives)
        sim.bucket_faults = (unsigned)draw_aside(1u << BUCKET_DAMAGES_WRITES);
    if (sim.has_table && draw_aside(2) == 0)
        sim.bucket_faults |= 1u << BUCKET_LOSES_ANSWERS;
    sim.stalls_requests = draw_aside(100) < 60 && sim.fails_over && !sim.cuts_uploads;
    sim.stalls_requests &= !sim.has_groups && !loans_are_in(sim.seed);
    sim.has_trail |= sim.stalls_requests && !sim.signs; /* some job has to make requests */
    sim.loses_stubs = draw_aside(100) < 50 && sim.move_ns != 0 && !sim.fails_over;
    if (sim.loses_stubs) { /* the nodes free entries, and the faults begin with the move */
        sim.archive.local_days = sim.archive.local_bytes_max = 0;
        sim.archive.delay_s_max = 1;
        sim.archive.pack_bytes = 4u << 10; /* or one pack has all that is copied */
        sim.bucket_faults = 0;
        sim.forgets = false;
        sim.retains = RETAINS_NOT;
        sim.move_ns = 6 * NS_PER_S;
    }
    sim.has_plan = draw_aside(100) < 5 && !sim.two && !sim.grows && sim.nodes > FOUNDERS;
    sim.deposes = draw_aside(100) < 25 && sim.fails_over && sim.most_ns == 0;
}

/* Draws a run with trades. It has no jobs and no faults of disks, so it is quick. */
static void draw_trades(void)
{
    sim.bootstrap.time_ns = 20717 * EXPIRY_DAY_NS - 3600 * NS_PER_S -
                            between(3 * NS_PER_S, 15 * NS_PER_S); /* a day ends during the faults */
    sim.two = sim.fails_over = sim.seed % 2 == 1;
    sim.nodes = sim.founders = sim.two ? 2 * FOUNDERS : FOUNDERS;
    sim.spare_region = 1;
    sim.wan_ns = between(5 * NS_PER_MS, 80 * NS_PER_MS);
    sim.segment_age_ns = 5 * NS_PER_S;
}

void kind_draw(void)
{
    sim.has_trades = trades_are_in(sim.seed);
    sim.is_sick = sick_is_in(sim.seed);
    sim.has_spills = spills_are_in(sim.seed);
    sim.has_groups = groups_are_in(sim.seed);
    if (sim.has_trades) {
        draw_trades();
    } else if (sim.is_sick) {
        sick_draw();
    } else if (sim.has_spills) {
        spills_draw();
    } else {
        draw_features();
        draw_faults();
        draw_additions();
    }
    for (const char *w = sim.wanted; w != NULL && *w != '\0'; w++) {
        if (!has(*w))
            exit(0);
    }
    trace("%u nodes%s%s%s%s%s%s%s%s%s%s; the bucket's faults are %x", sim.nodes,
          sim.two ? ", two regions" : "", sim.has_rules ? ", rules" : "",
          sim.forgets ? ", retention" : "", sim.packs ? ", packs" : "",
          sim.archives ? ", an archive" : "", sim.signs ? ", proofs" : "",
          sim.has_trail ? ", a trail" : "", sim.has_table ? ", a table" : "",
          sim.keys > 0 ? ", keys" : "", sim.retains != RETAINS_NOT ? ", the job retain" : "",
          sim.bucket_faults);
}

void kind_schedule(void)
{
    sim.chaos_ns = sim.loses_stubs ? sim.move_ns : 2 * NS_PER_S;
    sim.operator.next_ns = sim.grows ? between(NS_PER_S, 5 * NS_PER_S) : NS_PER_S;
    sim.failover_ns = sim.fails_over ? between(2 * NS_PER_S, 8 * NS_PER_S) : UINT64_MAX;
    if (sim.most_ns != 0)
        sim.operator.next_ns = sim.failover_ns = sim.cuts_uploads ? FAULTS_NS
                                                                  : sim.most_ns + MOST_WAIT_NS;
    if (sim.has_groups && sim.seed % 4 == 0) /* some connections have to outlast a hold */
        sim.chaos_ns = FAULTS_NS - 5 * NS_PER_S;
    if (sim.has_plan)
        plan_begin();
    if (sim.deposes)
        deposed_begin();
    if (sim.is_sick)
        sick_begin();
}
