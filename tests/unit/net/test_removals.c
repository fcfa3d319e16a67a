/*
 * test_removals.c - which edits of one member's tokens and identities reach the other members.
 *
 * Nodes 0 to 2 are voters, and 3 to 5 standbys. A file is written as one letter for each client:
 * "ab" has the clients a and b, and in "Ab" the client a has another token.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "net/auth/grants.h"
#include "net/auth/removals.h"

#define NODES  6u
#define VOTERS 3u
#define TOKEN  "the-long-token-of-"
#define CLOSED "\"*\": {certificates: refused}\n"

static struct test_node {
    struct config config;
    struct auth *auth; /* NULL: it is down */
    uint64_t epoch;
} node[NODES];
static unsigned members;
static enum auth_file edited; /* the file that edit() writes */
static char error[AUTH_ERROR_BYTES];

static void write_file(unsigned n, enum auth_file file, const char *clients, const char *rest)
{
    const struct config *c = &node[n].config;
    FILE *f =
        fopen(file == AUTH_TOKENS ? c->ingest.tcp.tokens_file : c->auth.identities_file, "we");

    assert_non_null(f);
    for (const char *at = clients; *at != '\0'; at++) {
        if (file == AUTH_TOKENS)
            fprintf(f, TOKEN "%c\n", *at);
        else
            fprintf(f, "%c: {token: " TOKEN "%c}\n", tolower(*at), *at);
    }
    /* A node does not start with an empty identities file. */
    fputs(file == AUTH_IDENTITIES && ftell(f) == 0 && node[n].auth == NULL ? "{}" : rest, f);
    assert_int_equal(fclose(f), 0);
}

/* One step of the job `removals`. */
static void step(struct auth *a)
{
    static sluice_v1_NodeReply reply[NODES];
    sluice_v1_Member member[NODES];

    memset(reply, 0, sizeof reply);
    for (unsigned n = 0; n < members; n++) {
        removals_answer(node[n].auth, &(sluice_v1_GrantsRequest){ 0 }, &reply[n].grants);
        removals_learn(a, &reply[n].grants);
        member[n] = (sluice_v1_Member){ .voter = n < VOTERS };
        reply[n].has_status = node[n].auth != NULL;
        reply[n].status.epoch = node[n].epoch;
        removals_tell(node[n].auth, &reply[n].status.access);
    }
    assert_int_equal(removals_apply(a), 0);
    assert_int_equal(removals_count_votes(a, member, reply, members), 0);
    assert_int_equal(removals_save(a), 0);
}

static void settle(void)
{
    for (unsigned i = 0; i < 2 * NODES; i++) {
        if (node[i % NODES].auth != NULL)
            step(node[i % NODES].auth);
    }
}

static void start(unsigned n)
{
    assert_int_equal(auth_open(&node[n].auth, &node[n].config, error), 0);
    step(node[n].auth);
    assert_int_equal(removals_start(node[n].auth), 0);
    settle();
}

static void stop(unsigned n)
{
    auth_close(node[n].auth);
    node[n].auth = NULL;
}

static void edit_with(unsigned n, const char *clients, const char *rest)
{
    write_file(n, edited, clients, rest);
    if (node[n].auth == NULL)
        return;
    assert_int_equal(auth_refresh(node[n].auth, AUTH_TOKENS, WATCH_ALWAYS, error), 1);
    assert_int_equal(auth_refresh(node[n].auth, AUTH_IDENTITIES, WATCH_ALWAYS, error), 1);
    assert_int_equal(removals_apply(node[n].auth), 0);
    settle();
}

static void edit(unsigned n, const char *clients) { edit_with(n, clients, ""); }

static void edit_all(const char *clients, const char *rest)
{
    for (unsigned n = 0; n < members; n++)
        edit_with(n, clients, rest);
}

/* Starts a cluster. The other file has more clients, which never change. */
static void begin(unsigned size, const char *clients)
{
    members = size;
    for (unsigned n = 0; n < size; n++) {
        write_file(n, edited == AUTH_TOKENS ? AUTH_IDENTITIES : AUTH_TOKENS, "stuvwxyz", "");
        edit(n, clients);
        start(n);
    }
}

/* The tokens that a node accepts, and a "!" if it reports a held edit. */
static const char *seen_at(unsigned n)
{
    static char seen[16];
    sluice_v1_AccessStatus status = { 0 };
    struct auth_view *v;
    char *end = seen;

    assert_int_equal(auth_view_open(&v, node[n].auth), 0);
    for (const char *at = "aAbBcCdDeE"; *at != '\0'; at++) {
        char token[32];
        struct identity who;
        enum token_fault why;

        snprintf(token, sizeof token, TOKEN "%c", *at);
        if (auth_identify(v, &(struct auth_client){ 0 }, token, strlen(token), 1, &who, &why) ==
            AUTH_GOOD)
            *end++ = *at;
    }
    auth_view_close(v);
    removals_tell(node[n].auth, &status);
    strcpy(end, status.held_edit != sluice_v1_HeldEdit_HELD_EDIT_NONE ? "!" : "");
    return seen;
}

#define EXPECT(n, seen) assert_string_equal(seen_at(n), seen)

static int make(void **state)
{
    edited = *(enum auth_file *)*state;
    for (struct test_node *n = node; n < node + NODES; n++) {
        char dir[] = "/tmp/sluice-removals-XXXXXX";

        assert_non_null(mkdtemp(dir));
        *n = (struct test_node){ .config.peer.listen.port = 1 };
        strcpy(n->config.data.dir, dir);
        snprintf(n->config.ingest.tcp.tokens_file, CONFIG_PATH_BYTES, "%s/tokens", dir);
        snprintf(n->config.auth.identities_file, CONFIG_PATH_BYTES, "%s/ids", dir);
    }
    return 0;
}

static int clear(void **state)
{
    static const char *const name[] = { "tokens", "ids", "grants", "grants.new" };
    char path[CONFIG_PATH_BYTES + 16];

    for (unsigned n = 0; n < NODES; n++) {
        stop(n);
        for (size_t i = 0; i < sizeof name / sizeof *name; i++) {
            snprintf(path, sizeof path, "%s/%s", node[n].config.data.dir, name[i]);
            unlink(path);
        }
        assert_int_equal(rmdir(node[n].config.data.dir), 0);
    }
    return 0;
}

static void an_accident_stays_on_its_node(void **state)
{
    /* Empty, truncated, foreign with other names and with the same ones, and stale. */
    static const struct {
        const char *file, *seen;
    } accident[] = {
        { "", "!" }, { "A", "A!" }, { "de", "de!" }, { "ABC", "ABC!" }, { "abc", "bc!" }
    };

    begin(NODES, "abc");
    edit_all("Abc", "");
    for (size_t i = 0; i < 4 * (sizeof accident / sizeof *accident); i++) {
        const unsigned n = i % 2 == 0 ? 0 : VOTERS;

        if (i / 2 % 2 == 0) {
            edit(n, accident[i / 4].file);
            EXPECT(n, accident[i / 4].seen);
        }
        stop(n);
        edit(n, accident[i / 4].file);
        start(n);
        EXPECT(n, accident[i / 4].seen);
        EXPECT(1, "Abc");
        edit(n, "Abc");
        EXPECT(n, "Abc");
    }
}

static void removing_half_of_the_clients_spreads_from_one_node(void **state)
{
    begin(NODES, "abcd");
    edit(4, "ab");
    EXPECT(0, "ab");
    stop(4);
    edit(4, "a");
    start(4);
    EXPECT(0, "a");
}

static void undoing_a_removal_needs_no_other_edit(void **state)
{
    begin(VOTERS, "ab");
    edit(0, "a");
    EXPECT(1, "a");
    edit(0, "ab");
    EXPECT(0, "ab");
}

static void the_only_token_is_rotated_and_rolled_back_by_two_voters(void **state)
{
    begin(NODES, "a");
    for (unsigned n = 2; n < NODES; n++)
        edit(n, "A");
    EXPECT(0, "a");
    EXPECT(2, "A!");
    edit(1, "A");
    EXPECT(0, "");
    EXPECT(2, "A");
    edit(0, "A");
    edit(0, "a");
    EXPECT(0, "!");
    EXPECT(2, "A");
    edit(1, "a");
    EXPECT(0, "a");
    EXPECT(2, "");
}

static void a_returning_region_neither_revives_nor_ends_a_token(void **state)
{
    begin(NODES, "abc");
    for (unsigned n = VOTERS; n < NODES; n++)
        stop(n);
    for (unsigned n = 0; n < VOTERS; n++)
        edit(n, "Ab");
    for (unsigned n = 0; n < VOTERS; n++)
        edit(n, "ab");
    edit(4, "Abc"); /* stale, but only the others' changes show that */
    edit(5, "ab");
    for (unsigned n = VOTERS; n < NODES; n++)
        start(n);
    EXPECT(0, "ab");
    EXPECT(3, "ab");
    EXPECT(4, "b!");
    EXPECT(5, "ab");
}

static void a_single_node_is_its_own_majority(void **state)
{
    begin(1, "a");
    edit(0, "A");
    EXPECT(0, "A");
    edit(0, "a");
    EXPECT(0, "a");
    members = 0; /* a node that waits to join must not bring an accident along */
    edit(0, "");
    EXPECT(0, "!");
}

static void silent_voters_and_those_of_an_old_epoch_do_not_agree(void **state)
{
    begin(NODES, "a");
    stop(1);
    stop(2);
    edit(0, "");
    EXPECT(3, "a");
    node[3].epoch = 1;
    edit(1, "");
    start(1);
    EXPECT(3, "a");
}

static void a_held_edit_does_not_spread_after_another_removal(void **state)
{
    begin(VOTERS, "abcde");
    edit(0, "ab");
    edit(1, "abcd");
    stop(0);
    start(0);
    EXPECT(2, "abcd");
}

static void an_accident_during_the_upgrade_is_held(void **state)
{
    static struct grant_changes changes;
    struct grant_set *saved;

    begin(VOTERS, "ab");
    for (unsigned n = 0; n < 2; n++) {
        stop(n);
        assert_int_equal(grants_load(node[n].config.data.dir, &changes, &saved), 0);
        saved->has_counts = false;
        assert_int_equal(grants_save(node[n].config.data.dir, &changes, saved), 0);
        free(saved);
    }
    edit(0, "");
    start(0);
    start(1);
    EXPECT(2, "ab");
    edit(1, "a");
    EXPECT(2, "a");
}

static void a_repeated_line_is_one_client(void **state)
{
    begin(VOTERS, "babb");
    edit(0, "a");
    EXPECT(1, "a");
}

static void a_token_moves_between_the_files(void **state)
{
    begin(VOTERS, "ab");
    write_file(0, AUTH_IDENTITIES, "bstuvwxyz", "");
    edit(0, "a");
    EXPECT(0, "ab");
}

static void a_file_without_its_tokens_or_its_last_line_is_held(void **state)
{
    begin(VOTERS, "abc");
    edit_with(0, "a", "b: {sources: [b]}\nc: {sources: [c]}\n");
    EXPECT(1, "abc");
    edit_all("abc", CLOSED);
    edit(0, "ab");
    EXPECT(1, "abc");
    edit_with(0, "ab", CLOSED);
    EXPECT(1, "ab");
}

static bool is_banned_at(unsigned n, uint64_t ban)
{
    sluice_v1_GrantsPage page = { 0 };

    removals_answer(node[n].auth, &(sluice_v1_GrantsRequest){ .after = ban - 1 }, &page);
    return page.changes[0].id == ban && page.changes[0].stamp % 2 == 1;
}

static void the_bans_of_a_held_edit_spread_and_end_with_it(void **state)
{
    begin(VOTERS, "ab");
    edit_with(0, "", "\"*\": {certificates: refused, revoked: [\"0000000000000007\"]}");
    EXPECT(1, "ab");
    assert_true(is_banned_at(1, GRANT_BAN_UNLISTED) && is_banned_at(1, grants_ban_of_key(7)));
    stop(0);
    edit(0, "ab");
    start(0);
    assert_false(is_banned_at(1, GRANT_BAN_UNLISTED) || is_banned_at(1, grants_ban_of_key(7)));
}

static void both_tokens_work_during_a_rotation(void **state)
{
    static const char both[] = "a: {token: " TOKEN "A, previous_token: " TOKEN "a}";

    begin(VOTERS, "a");
    edit_with(0, "", both);
    EXPECT(0, "aA");
    EXPECT(1, "a");
    edit_all("", both);
    edit(0, "a"); /* the file from before the rotation */
    EXPECT(0, "a!");
    EXPECT(1, "aA");
    edit(0, "A");
    EXPECT(1, "A");
}

#define WITH(test, file)                                                                           \
    {                                                                                              \
#test " (" #file ")", test, make, clear, &(enum auth_file) { file }                        \
    }
#define BOTH(test) WITH(test, AUTH_TOKENS), WITH(test, AUTH_IDENTITIES)

int main(void)
{
    const struct CMUnitTest tests[] = {
        BOTH(an_accident_stays_on_its_node),
        BOTH(removing_half_of_the_clients_spreads_from_one_node),
        BOTH(undoing_a_removal_needs_no_other_edit),
        BOTH(the_only_token_is_rotated_and_rolled_back_by_two_voters),
        BOTH(a_returning_region_neither_revives_nor_ends_a_token),
        BOTH(a_single_node_is_its_own_majority),
        BOTH(silent_voters_and_those_of_an_old_epoch_do_not_agree),
        BOTH(a_held_edit_does_not_spread_after_another_removal),
        BOTH(an_accident_during_the_upgrade_is_held),
        WITH(a_repeated_line_is_one_client, AUTH_TOKENS),
        WITH(a_token_moves_between_the_files, AUTH_TOKENS),
        WITH(a_file_without_its_tokens_or_its_last_line_is_held, AUTH_IDENTITIES),
        WITH(the_bans_of_a_held_edit_spread_and_end_with_it, AUTH_IDENTITIES),
        WITH(both_tokens_work_during_a_rotation, AUTH_IDENTITIES),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
