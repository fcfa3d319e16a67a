/*
 * test_trail_days.c - the editions of a day of the audit trail, in a directory as the bucket.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <ftw.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "archiver/holdings/holdings.h"
#include "audit/trail/list.h"
#include "audit/trail/share.h"
#include "cluster/disk/tiers.h"

#define DAY  20808u
#define STEM DAYS_IN_BUCKET "2026-12-21"

static struct {
    char dir[64], entries[16], warning[1024];
    struct days days;
    const char *own;
} t;

/* A day is given as a text with a character for each record: a letter is an entry with that action,
 * '!' tells of a loss before that record, and '.' has no entry. */
static int read_own(struct days *d, uint64_t day, struct buffer *to)
{
    FILE *out = open_memstream((char **)&to->data, &to->bytes);

    for (unsigned i = 0; t.own[i] != '\0'; i++) {
        const struct log_record r = { .index = 10 + i, .time_ns = DAY * TRAIL_DAY_NS };

        if (t.own[i] == '!')
            lines_print_loss(out, &r, 1);
        else if (t.own[i] != '.')
            fprintf(out, "{\"id\":\"0-%u-1\",\"action\":\"%c\"}\n", 10 + i, t.own[i]);
    }
    assert_int_equal(fclose(out), 0);
    to->room = to->bytes;
    return 0;
}

static void upload(int edition, const char *own)
{
    t.own = own;
    assert_int_equal(days_upload(&t.days, DAY, edition, true), 0);
}

static int mend(const char *own, bool is_oldest)
{
    t.own = own;
    return days_mend(&t.days, DAY, is_oldest);
}

static void lose(const char *name)
{
    char path[128];

    snprintf(path, sizeof path, "%s/%s", t.dir, name);
    assert_int_equal(unlink(path), 0);
}

/* The bucket's entries, the oldest first, from pages of one entry. Sets t.warning. */
static const char *listed(void)
{
    sluice_v1_AuditRequest request = { .limit = 1 };
    char *at = t.entries + sizeof t.entries - 1;

    do {
        const char *action;
        json_t *page;

        assert_int_equal(trail_list(&t.days, NULL, &request, &page), 0);
        action = lines_text(json_array_get(json_object_get(page, "entries"), 0), "action");
        *--at = strcmp(action, TRAIL_LOSS) == 0 ? '!' : action[0];
        strcpy(t.warning, lines_text(page, "warning"));
        strcpy(request.cursor, lines_text(page, "next"));
        json_decref(page);
    } while (request.cursor[0] != '\0');
    return at;
}

static int check_object(void *h, const struct bucket_object *o)
{
    return holding_check(h, holding_of(o->name), o);
}

/* As `sluice archive verify` and the drill do. */
static int verify(void)
{
    struct holdings h = { t.days.bucket, .call = &t.days.call };

    return holding_each(&h, holding_of(DAYS_IN_BUCKET), check_object, &h);
}

static int begin(void **state)
{
    struct config_bucket config = { 0 };

    memset(&t, 0, sizeof t);
    t.days = (struct days){ .dir = -1, .read = read_own };
    assert_non_null(mkdtemp(strcpy(t.dir, "/tmp/sluice-days-XXXXXX")));
    strcpy(config.url, t.dir);
    return bucket_open(&t.days.bucket, &config, t.days.call.why);
}

static int remove_one(const char *path, const struct stat *st, int type, struct FTW *at)
{
    return remove(path);
}

static int end(void **state)
{
    bucket_close(t.days.bucket);
    return nftw(t.dir, remove_one, 4, FTW_DEPTH | FTW_PHYS);
}

static void the_loss_of_the_last_edition_is_noticed(void **state)
{
    upload(1, "ax");
    upload(2, "ab");
    assert_int_equal(verify(), 0);
    lose(STEM "_2.jsonl");
    assert_string_equal(listed(), "ax");
    assert_non_null(strstr(t.warning, "edition 2 of " STEM ".jsonl is missing"));
    assert_int_equal(verify(), -ENOENT);
}

static void the_last_edition_counts_without_the_earlier_ones(void **state)
{
    upload(1, "ax");
    upload(2, "ay");
    upload(10, "ab");
    lose(STEM "_2.jsonl");
    assert_string_equal(listed(), "ab");
    lose(STEM ".jsonl");
    assert_string_equal(listed(), "ab");
    assert_non_null(strstr(t.warning, "this is edition 10"));
}

static void a_node_writes_a_lost_edition_or_mark_again(void **state)
{
    upload(1, "ax");
    assert_int_equal(mend("ay", false), DAYS_ADDED);
    assert_int_equal(mend("ab", false), DAYS_ADDED);
    lose(STEM "_3.mark");
    assert_int_equal(mend("ab", false), DAYS_HAS);
    lose(STEM "_2.jsonl");
    lose(STEM "_3.jsonl");
    assert_int_equal(mend("!b", false), DAYS_LACKS);
    assert_int_equal(mend("ab", true), DAYS_LACKS);
    assert_int_equal(mend("ab", false), DAYS_ADDED);
    assert_string_equal(listed(), "ab");
    assert_non_null(strstr(t.warning, "this is edition 3"));
}

static void the_oldest_day_fills_a_loss_within_it(void **state)
{
    upload(1, "a.!d");
    assert_int_equal(mend(".b.d", true), DAYS_LACKS);
    assert_int_equal(mend("ab.d", true), DAYS_ADDED);
    assert_string_equal(listed(), "abd");
}

static void only_a_later_day_ends_a_loss_at_the_beginning(void **state)
{
    upload(1, "...!e");
    assert_int_equal(mend("..c.e", true), DAYS_ADDED);
    assert_string_equal(listed(), "!ce");
    assert_non_null(strstr(t.warning, "incomplete"));
    assert_int_equal(mend("..c.e", true), DAYS_HAS);
    assert_int_equal(mend(".bc.e", true), DAYS_ADDED);
    assert_string_equal(listed(), "!bce");
    assert_int_equal(mend("...de", true), DAYS_LACKS);
    assert_int_equal(mend("!bc.e", false), DAYS_HAS);
    assert_int_equal(mend(".bc.e", false), DAYS_ADDED);
    assert_string_equal(listed(), "bce");
    assert_int_equal(mend(".bc.e", true), DAYS_HAS);
}

/* An asker takes -ENODATA from all members as a loss for good. */
static void a_member_that_lacks_new_lines_gives_old_ones(void **state)
{
    struct trail_share s = { .lock = PTHREAD_MUTEX_INITIALIZER, .lacks = 20 };
    sluice_v1_TrailRequest request = { .from = 13, .before = 20 };
    static sluice_v1_TrailPage page;

    assert_int_equal(trail_share_answer(&s, &request, &page), -EAGAIN);
    request.before = 21;
    assert_int_equal(trail_share_answer(&s, &request, &page), -ENODATA);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)

const struct tiers_hole *__wrap_tiers_hole_at(uint64_t index);
const struct tiers_hole *__wrap_tiers_hole_at(uint64_t index)
{
    static const struct tiers_hole hole = { .first = 200, .last = 299 };

    return index >= hole.first && index <= hole.last ? &hole : NULL;
}

static bool loses(uint64_t from, uint64_t after, bool with_holes)
{
    char text[1024] = "";
    FILE *out = fmemopen(text, sizeof text, "w");

    lines_print_loss(out, &(struct log_record){ .index = 300 }, from);
    assert_int_equal(fclose(out), 0);
    return lines_lose_after(text, strlen(text), after, with_holes, &(uint64_t){ 0 });
}

static void a_lost_pack_is_not_taken_for_a_prune_nor_hides_one(void **state)
{
    assert_false(loses(200, 1, false));
    assert_true(loses(200, 299, true));
    assert_true(loses(101, 199, false));
    assert_false(loses(101, 200, false));
}

/* The drill expects a file for each day that has a record with lines. */
static void the_padding_of_an_empty_record_is_no_line(void **state)
{
    const char empty[16] = TRAIL_HEAD, shortest[16] = TRAIL_HEAD "{}\n";
    const struct log_record r = { .type = LOG_TRAIL, .payload_bytes = sizeof empty };

    assert_false(lines_are_in(&r, empty));
    assert_true(lines_are_in(&r, shortest));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_padding_of_an_empty_record_is_no_line),
        TEST(the_loss_of_the_last_edition_is_noticed),
        TEST(the_last_edition_counts_without_the_earlier_ones),
        TEST(a_node_writes_a_lost_edition_or_mark_again),
        TEST(the_oldest_day_fills_a_loss_within_it),
        TEST(only_a_later_day_ends_a_loss_at_the_beginning),
        cmocka_unit_test(a_member_that_lacks_new_lines_gives_old_ones),
        cmocka_unit_test(a_lost_pack_is_not_taken_for_a_prune_nor_hides_one),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
