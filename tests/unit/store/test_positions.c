/*
 * test_positions.c - named subscriptions: who may read one, and where it is, by the log's entries
 * alone.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "store/state/positions.h"

#define KIND(name) sluice_v1_PositionChange_Kind_##name
#define EPOCH      3u

static struct positions p;
static struct log_record record; /* of the last entry */

static int set_up(void **state)
{
    (void)state;
    memset(&p, 0, sizeof p);
    record = (struct log_record){ .index = 1000,
                                  .term = (uint64_t)EPOCH << CLUSTER_EPOCH_SHIFT | 1,
                                  .time_ns = NS_PER_S };
    return 0;
}

static void pass_s(unsigned seconds) { record.time_ns += seconds * NS_PER_S; }

/* An entry with one change. */
static void ask_in(uint64_t epoch, const sluice_v1_PositionChange *c)
{
    uint8_t bytes[POSITIONS_ROOM_MIN];
    size_t n = 1;

    record.index++;
    record.payload_bytes = (uint32_t)positions_encode(epoch, c, &n, bytes, sizeof bytes);
    assert_int_equal(n, 1);
    assert_int_equal(positions_apply(&p, &record, bytes), 0);
}

static void ask(uint32_t kind, const char *name, uint64_t session, uint64_t index)
{
    sluice_v1_PositionChange c = { .kind = (sluice_v1_PositionChange_Kind)kind,
                                   .shares = 1,
                                   .session = session,
                                   .epoch = EPOCH,
                                   .index = index };

    snprintf(c.name, sizeof c.name, "%s", name);
    snprintf(c.holder, sizeof c.holder, "program %u", (unsigned)session);
    ask_in(EPOCH, &c);
}

static void ask_share(uint64_t session, uint32_t share, uint32_t shares, uint64_t index)
{
    sluice_v1_PositionChange c = { .kind = KIND(HOLD),
                                   .name = "shared",
                                   .share = share,
                                   .shares = shares,
                                   .session = session,
                                   .epoch = EPOCH,
                                   .index = index,
                                   .holder = "one" };

    ask_in(EPOCH, &c);
    c.kind = KIND(MOVE);
    ask_in(EPOCH, &c);
}

static void is_at(const char *name, uint64_t session, uint64_t index)
{
    const sluice_v1_NamedPosition *at = positions_find(&p, name);

    assert_non_null(at);
    assert_int_equal(at->session, session);
    assert_int_equal(at->index, index);
}

static void one_program_reads_a_name_until_it_goes_or_is_silent(void **state)
{
    (void)state;
    ask(KIND(HOLD), "a", 7, 10);
    is_at("a", 7, 10);
    assert_int_equal(positions_find(&p, "a")->held_ns, record.time_ns);
    pass_s(14);
    ask(KIND(HOLD), "a", 8, 10);
    is_at("a", 7, 10);
    ask(KIND(MOVE), "a", 7, 0); /* it is there */
    pass_s(14);
    ask(KIND(HOLD), "a", 8, 10);
    is_at("a", 7, 10);
    pass_s(1);
    ask(KIND(HOLD), "a", 8, 500); /* where a new name would begin */
    is_at("a", 8, 10);
    assert_string_equal(positions_find(&p, "a")->holder, "program 8");
    ask(KIND(MOVE), "a", 7, 20);
    ask(KIND(RELEASE), "a", 7, 20);
    is_at("a", 8, 10);
    assert_true(position_is_held(positions_find(&p, "a"), record.time_ns));
    ask(KIND(RELEASE), "a", 8, 30);
    is_at("a", 8, 30);
    assert_false(position_is_held(positions_find(&p, "a"), record.time_ns));
    ask(KIND(HOLD), "a", 9, 10);
    is_at("a", 9, 30);
}

static void a_program_only_moves_on(void **state)
{
    (void)state;
    ask(KIND(HOLD), "a", 7, 10);
    ask(KIND(MOVE), "a", 7, 20);
    is_at("a", 7, 20);
    ask(KIND(MOVE), "a", 7, 19);
    is_at("a", 7, 20);
    ask(KIND(MOVE), "a", 7, record.index + 1); /* its own entry */
    is_at("a", 7, 20);
    ask(KIND(MOVE), "a", 7, record.index);
    is_at("a", 7, record.index - 1);
}

static void places_of_another_epochs_log_change_nothing(void **state)
{
    sluice_v1_PositionChange c = {
        .kind = KIND(MOVE), .name = "a", .shares = 1, .session = 7, .epoch = EPOCH - 2, .index = 20
    };

    (void)state;
    ask(KIND(HOLD), "a", 7, 10);
    ask_in(EPOCH - 2, &c);
    is_at("a", 7, 10);
    ask_in(EPOCH, &c); /* an older entry, in this log */
    is_at("a", 7, 20);
}

static void an_operator_moves_what_nobody_reads(void **state)
{
    (void)state;
    ask(KIND(HOLD), "a", 7, 100);
    ask(KIND(SEEK), "a", 0, 50);
    ask(KIND(REMOVE), "a", 0, 0);
    is_at("a", 7, 100);
    ask(KIND(RELEASE), "a", 7, 0);
    ask(KIND(HOLD), "a", 7, 0);
    assert_true(positions_find(&p, "a")->continued);
    ask(KIND(RELEASE), "a", 7, 0);
    ask(KIND(SEEK), "a", 0, 50);
    is_at("a", 0, 50);
    ask(KIND(HOLD), "a", 7, 0);
    is_at("a", 7, 50);
    assert_false(positions_find(&p, "a")->continued);
    ask(KIND(RELEASE), "a", 7, 0);
    ask(KIND(REMOVE), "a", 0, 0);
    assert_null(positions_find(&p, "a"));
    assert_int_equal(p.n, 0);
    ask(KIND(SEEK), "a", 0, 50);
    assert_int_equal(p.n, 0);
}

static void shares_begin_together_and_anew_at_the_earliest(void **state)
{
    const sluice_v1_NamedPosition *at;

    (void)state;
    ask(KIND(HOLD), "a", 1, 1);
    ask(KIND(HOLD), "z", 1, 1);
    ask_share(7, 2, 3, 100);
    at = positions_find(&p, "shared");
    assert_int_equal(p.n, 5);
    for (uint32_t i = 0; i < 3; i++) {
        assert_int_equal(at[i].share, i);
        assert_int_equal(at[i].index, 100);
        assert_int_equal(at[i].holder[0] != '\0', i == 2);
    }
    ask_share(8, 0, 3, 300);
    ask_share(9, 1, 3, 200);
    ask_share(7, 2, 3, 250);
    ask_share(10, 0, 2, 400); /* three programs read it */
    assert_int_equal(p.n, 5);
    pass_s(15);
    ask_share(10, 1, 2, 400);
    at = positions_find(&p, "shared");
    assert_int_equal(p.n, 4);
    assert_int_equal(at[0].index, 200);
    assert_int_equal(at[1].index, 400);
    is_at("a", 1, 1);
    is_at("z", 1, 1);
}

static void there_is_a_limit(void **state)
{
    char name[16];

    (void)state;
    for (unsigned i = 0; i < CLUSTER_POSITIONS_MAX + 1; i++) {
        snprintf(name, sizeof name, "n%u", i * 7919 % 10007);
        ask(KIND(HOLD), name, 7, 1);
    }
    assert_int_equal(p.n, CLUSTER_POSITIONS_MAX);
    assert_null(positions_find(&p, name));
    for (unsigned i = 1; i < p.n; i++)
        assert_true(strcmp(p.at[i - 1].name, p.at[i].name) < 0);
    ask(KIND(RELEASE), "n0", 7, 0);
    ask(KIND(REMOVE), "n0", 7, 0);
    ask(KIND(HOLD), name, 7, 1);
    is_at(name, 7, 1);
}

static void names_are_short_and_plain(void **state)
{
    static const char *const bad[] = { "", "a b", "a/b", "\xc3\xa4" };
    char name[POSITIONS_NAME_MAX + 2];

    (void)state;
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        assert_false(positions_name_is_good(bad[i]));
        ask(KIND(HOLD), bad[i], 7, 1);
    }
    assert_int_equal(p.n, 0);
    memset(name, 'x', sizeof name - 1);
    name[sizeof name - 1] = '\0';
    assert_false(positions_name_is_good(name));
    name[sizeof name - 2] = '\0';
    assert_true(positions_name_is_good(name));
    assert_true(positions_name_is_good("Risk-2_b.eu"));
}

/* Also with the longest of everything, an entry says how many changes it has taken. */
static void an_entry_takes_what_fits(void **state)
{
    static sluice_v1_PositionChange c[100];
    static uint8_t bytes[16384 + 8];
    size_t n = 100, left, all = 0;

    (void)state;
    for (unsigned i = 0; i < 100; i++) {
        c[i] = (sluice_v1_PositionChange){
            .kind = KIND(HOLD), .shares = 1, .session = UINT64_MAX, .index = 999
        };
        memset(c[i].name, 'x', sizeof c[i].name - 1);
        snprintf(c[i].name, 4, "%03u", i);
        c[i].name[3] = '-';
        memset(c[i].holder, 'h', sizeof c[i].holder - 1);
        memset(c[i].pattern, 'p', sizeof c[i].pattern - 1);
    }
    for (; all < 100; all += n) {
        n = left = 100 - all;
        memset(bytes, 0, sizeof bytes);
        record.index++;
        record.payload_bytes =
            (uint32_t)(positions_encode(EPOCH, c + all, &n, bytes, 16384) + 7) & ~7u;
        assert_true(n > 0 && n <= left && record.payload_bytes <= 16384);
        assert_int_equal(positions_apply(&p, &record, bytes), 0);
        assert_int_equal(p.n, all + n);
    }
    assert_true(p.at[0].pattern_cut);
    bytes[0] = 0xff;
    assert_int_equal(positions_apply(&p, &record, bytes), -EBADMSG);
}

static void a_lost_grant_repeats_the_rollback_once(void **state)
{
    sluice_v1_PositionChange back = { .kind = KIND(ROLL_BACK),
                                      .name = "a",
                                      .epoch = 1,
                                      .index = 20,
                                      .results_epoch = 1,
                                      .lost_grant_ns = 5 };
    sluice_v1_PositionChange old = { .kind = KIND(HOLD),
                                     .name = "a",
                                     .shares = 1,
                                     .session = 7,
                                     .holder = "old",
                                     .keeps_rollbacks = true };
    sluice_v1_PositionChange new = old;
    const sluice_v1_NamedPosition *at = p.at;

    (void)state;
    ask_in(EPOCH, &old);
    old.kind = KIND(MOVE);
    old.told_epoch = old.epoch = EPOCH;
    old.index = 500;
    ask_in(EPOCH, &old);
    is_at("a", 7, 500);
    ask_in(EPOCH, &back);
    is_at("a", 0, 20);
    assert_true(at->failed_over && at->rollback_epoch == 1 && at->holder[0] == '\0');

    /* Neither the old connection nor the position that the program brings ends the rollback. */
    strcpy(new.holder, "new");
    ask_in(EPOCH, &new);
    ask_in(EPOCH, &old);
    new.kind = KIND(MOVE);
    new.epoch = EPOCH;
    new.index = 500;
    ask_in(EPOCH, &new);
    is_at("a", 7, 20);
    assert_true(at->failed_over);
    new.told_epoch = EPOCH;
    ask_in(EPOCH, &new);
    assert_false(at->failed_over);

    ask_in(EPOCH, &back); /* from another node */
    is_at("a", 7, 500);
    back.lost_grant_ns++; /* from a node with a longer log */
    ask_in(EPOCH, &back);
    is_at("a", 0, 20);
}

#define T(name) cmocka_unit_test_setup(name, set_up)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(one_program_reads_a_name_until_it_goes_or_is_silent),
        T(a_program_only_moves_on),
        T(places_of_another_epochs_log_change_nothing),
        T(an_operator_moves_what_nobody_reads),
        T(shares_begin_together_and_anew_at_the_earliest),
        T(a_lost_grant_repeats_the_rollback_once),
        T(there_is_a_limit),
        T(names_are_short_and_plain),
        T(an_entry_takes_what_fits),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
