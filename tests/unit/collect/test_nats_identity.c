/*
 * test_nats_identity.c - a stream's identity, with the answers of several versions of NATS.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "collect/broker/nats_identity.h"

#define EARLIER "2026-01-01T00:00:00Z"
#define LATER   "2026-01-02T00:00:00Z"

static struct nats_identity stream(const char *version, const char *created)
{
    const struct nats_api a = { .answer = json_pack("{s:s,s:{s:{s:s*}}}", "created", created,
                                                    "config", "metadata", "_nats.ver", version) };
    const struct nats_identity identity = nats_identity_of_stream(&a);

    json_decref(a.answer);
    return identity;
}

/* Does a consumer that has stored `before` take `now` for the same stream? */
static bool is_same(struct nats_identity before, struct nats_identity now, int deliveries)
{
    json_t *info = json_pack("{s:{},s:{s:i}}", "config", "delivered", "consumer_seq", deliveries);
    struct nats_identity kept = { 0 };

    nats_identity_put(&before, json_object_get(info, "config"));
    const bool is_kept = nats_identity_kept(info, &now, &kept);

    json_decref(info);
    assert_int_equal(kept.name, is_kept ? before.name : 0);
    return is_kept;
}

static void a_new_time_of_creation_is_a_restore_only_between_stable_servers(void **state)
{
    (void)state;
    assert_true(is_same(stream(NULL, EARLIER), stream(NULL, LATER), 1));
    assert_true(is_same(stream("2.14.9", EARLIER), stream("2.14.9", LATER), 1));
    assert_true(is_same(stream(NULL, EARLIER), stream("2.15.1", LATER), 1));
    assert_true(is_same(stream("2.15.1", EARLIER), stream("2.15.1", EARLIER), 1));
    assert_false(is_same(stream("2.15.0-RC.1", EARLIER), stream("3.0.0", LATER), 1));
}

static void an_unused_consumer_does_not_vouch_for_a_new_time_of_creation(void **state)
{
    (void)state;
    assert_true(is_same(stream(NULL, EARLIER), stream(NULL, EARLIER), 0));
    assert_false(is_same(stream(NULL, EARLIER), stream(NULL, LATER), 0));
}

static void an_identity_replaces_the_old_one_and_leaves_other_words(void **state)
{
    json_t *config = json_pack("{s:s}", "description", "ours sluice-stream=1,2,0,0 and theirs");
    const struct nats_identity identity = { 0xab, 0xcd, true, 51 };
    struct nats_identity read;

    (void)state;
    nats_identity_put(&identity, config);
    const char *words = json_string_value(json_object_get(config, "description"));

    assert_string_equal(words, "ours sluice-stream=000000ab,000000cd,1,51 and theirs");
    assert_true(nats_identity_parse(words, &read));
    assert_true(read.name == 0xab && read.created == 0xcd && read.is_stable && read.from == 51);
    json_decref(config);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_new_time_of_creation_is_a_restore_only_between_stable_servers),
        cmocka_unit_test(an_unused_consumer_does_not_vouch_for_a_new_time_of_creation),
        cmocka_unit_test(an_identity_replaces_the_old_one_and_leaves_other_words),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
