/*
 * test_engine.c - the installed engine keeps the memory rules that the node's code counts on; one
 * that does not is refused, with the rule.
 *
 * The other engines are the installed one behind this test's own raft_step(), which the linker
 * takes first: it hands over copies where the next version of the engine makes some, or frees once
 * more.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <dlfcn.h>
#include <errno.h>
#include <raft.h>
#include <string.h>

#include "cluster/raft/engine.h"

enum other { AS_IT_IS, COPIES_START, COPIES_ENTRIES, COPIES_COMMITTED, KEEPS_KNOWN, FREES_TWICE };

static enum other other;

static struct raft_configuration copy_of(const struct raft_configuration *c)
{
    struct raft_configuration copy;

    raft_configuration_init(&copy);
    for (unsigned i = 0; i < c->n; i++)
        assert_int_equal(raft_configuration_add(&copy, c->servers[i].id, c->servers[i].address,
                                                c->servers[i].role),
                         0);
    return copy;
}

static void copy_entries(struct raft_update *u)
{
    struct raft_entry *copy = raft_malloc(u->entries.n * sizeof *copy);

    memcpy(copy, u->entries.batch, u->entries.n * sizeof *copy);
    u->entries.batch = copy;
}

int raft_step(struct raft *r, struct raft_event *event, struct raft_update *update)
{
    int (*step)(struct raft *, struct raft_event *, struct raft_update *) =
        (int (*)(struct raft *, struct raft_event *, struct raft_update *))dlsym(RTLD_NEXT,
                                                                                 "raft_step");
    bool entries =
        event->type == RAFT_RECEIVE && event->receive.message->type == RAFT_APPEND_ENTRIES;
    struct raft_snapshot_metadata metadata;
    struct raft_event its = *event;
    void *batch = entries ? event->receive.message->append_entries.entries[0].batch : NULL;
    int rc;

    if (other == COPIES_START && event->type == RAFT_START && event->start.metadata != NULL) {
        metadata = *event->start.metadata;
        metadata.configuration = copy_of(&metadata.configuration);
        its.start.metadata = &metadata;
    }
    if (other == COPIES_COMMITTED && event->type == RAFT_CONFIGURATION)
        its.configuration.conf = copy_of(&event->configuration.conf);
    if (other == KEEPS_KNOWN && entries)
        event->receive.message->append_entries.entries[0].batch = raft_malloc(8);
    rc = step(r, &its, update);
    if (other == COPIES_ENTRIES && (update->flags & RAFT_UPDATE_ENTRIES) != 0)
        copy_entries(update);
    if (other == FREES_TWICE && entries && (update->flags & RAFT_UPDATE_ENTRIES) == 0)
        raft_free(batch);
    return rc;
}

static void refused(enum other engine, const char *rule)
{
    char sentence[LOG_ERROR_BYTES] = "";

    other = engine;
    assert_int_equal(engine_check(sentence), -ENOTSUP);
    assert_non_null(strstr(sentence, "Version 0.22.1 is needed"));
    if (strstr(sentence, rule) == NULL)
        fail_msg("not '%s', but: %s", rule, sentence);
    other = AS_IT_IS;
    assert_int_equal(engine_check(sentence), 0);
}

static void the_installed_engine_keeps_the_rules(void **state)
{
    char sentence[LOG_ERROR_BYTES] = "";

    if (engine_check(sentence) != 0)
        fail_msg("%s", sentence);
}

static void one_that_copies_or_frees_otherwise_is_refused(void **state)
{
    refused(COPIES_START, "a start's configuration becomes the engine's");
    refused(COPIES_ENTRIES, "received entries come out in the message's own array");
    refused(COPIES_COMMITTED, "a committed configuration is the engine's to free");
    refused(KEEPS_KNOWN, "received entries that are known are freed by the engine");
    refused(FREES_TWICE, "received entries that are known are freed by the engine");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_installed_engine_keeps_the_rules),
        cmocka_unit_test(one_that_copies_or_frees_otherwise_is_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
