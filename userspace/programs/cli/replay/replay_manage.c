/*
 * replay_manage.c - `sluice replay list`, `pause`, `resume` and `cancel`: replays that have a name.
 *
 * The command leaves a word in a file for the process that runs the replay. That process reads it,
 * and saves the result in its state.
 */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "cli/print/columns.h"
#include "cli/replay/replay_state.h"

#define ANSWER_NS (30 * NS_PER_S) /* a slow target has to take the events that are under way */

/* If a process has ended without changing the state, it was killed, or its machine was. */
static const char *word_of(const struct replay_state *s, struct replay_place *place)
{
    const char *word = replay_state_word(s, place);
    bool runs = strcmp(word, "running") == 0 || strcmp(word, "paused") == 0;

    return runs && !replay_state_is_locked(s) ? "crashed" : word;
}

/* --- list ------------------------------------------------------------------------------------- */

struct listing {
    struct columns *columns; /* NULL: as JSON */
    json_t *replays;
    unsigned n;
};

static int list_one(void *arg, const char *name)
{
    char time[CLI_TIME_BYTES], id[REPLAY_ID_BYTES];
    struct listing *l = arg;
    struct replay_place place;
    struct replay_state s;
    const char *word;
    int rc = replay_state_open(&s, name, false);

    if (rc == CLI_OK && replay_state_read(&s) == 0) {
        l->n++;
        word = word_of(&s, &place);
        if (l->columns == NULL) {
            json_array_append_new(l->replays,
                                  json_pack("{s:s, s:s, s:I, s:s, s:I, s:s}", "name", name, "state",
                                            word, "events", (json_int_t)place.events, "lastId",
                                            replay_place_id(id, &place), "lastTimeNs",
                                            (json_int_t)place.time_ns, "target",
                                            replay_state_text(&s, "target")));
        } else {
            columns_text(l->columns, "%s", name);
            columns_text(l->columns, "%s", word);
            columns_number(l->columns, place.events);
            columns_text(l->columns, "%s", cli_time(time, place.time_ns));
            columns_text(l->columns, "%s", replay_state_text(&s, "target"));
        }
    }
    replay_state_close(&s);
    return CLI_OK;
}

int replay_list(const char *name, bool json)
{
    struct columns columns = { 0 };
    struct listing l = { .columns = json ? NULL : &columns, .replays = json ? json_array() : NULL };
    int rc;

    (void)name;
    if (!json)
        columns_init(&columns, "llrll", isatty(STDOUT_FILENO), "NAME|STATE|EVENTS|UP TO|TARGET");
    rc = replay_state_each(list_one, &l);
    if (json)
        return rc == CLI_OK ? cli_print_json(l.replays, rc) : rc;
    if (rc == CLI_OK && l.n > 0)
        columns_print(&columns, stdout, 0);
    columns_fini(&columns);
    return cli_finish(rc);
}

/* --- words for a running replay --------------------------------------------------------------- */

/* Leaves the word, and waits until the replay is in this state, or no process runs it any more. */
static int ask(struct replay_state *s, const char *word, const char *wanted)
{
    const struct timespec pause = { .tv_nsec = 20 * NS_PER_MS };
    uint64_t until_ns = clock_monotonic_ns() + ANSWER_NS;
    struct replay_place place;
    int rc = replay_state_ask(s, word);

    while (rc == CLI_OK && replay_state_is_locked(s)) {
        if (replay_state_read(s) == 0 && strcmp(replay_state_word(s, &place), wanted) == 0)
            return CLI_OK;
        if (clock_monotonic_ns() > until_ns)
            return cli_error(CLI_UNREACHABLE, "the replay '%s' does not answer", s->name);
        nanosleep(&pause, NULL);
    }
    return rc;
}

static int read_known(struct replay_state *s)
{
    return replay_state_read(s) == 0
               ? CLI_OK
               : cli_error(CLI_REFUSED, "the state of the replay '%s' cannot be read", s->name);
}

static int open_known(struct replay_state *s, const char *name)
{
    int rc = replay_state_open(s, name, false);

    return rc == CLI_OK ? read_known(s) : rc;
}

int replay_pause(const char *name, bool json)
{
    struct replay_place place;
    struct replay_state s;
    int rc = open_known(&s, name);

    (void)json;
    if (rc == CLI_OK && !replay_state_is_locked(&s))
        rc = cli_error(CLI_NEGATIVE, "the replay '%s' is not running", name);
    if (rc == CLI_OK)
        rc = ask(&s, "pause", "paused");
    if (rc == CLI_OK && strcmp(word_of(&s, &place), "paused") != 0)
        rc = cli_error(CLI_NEGATIVE, "the replay '%s' has just ended", name);
    replay_state_close(&s);
    return rc;
}

int replay_resume(const char *name, bool json)
{
    static struct replay_options o;
    struct replay_place place;
    struct replay_state s;
    int rc = open_known(&s, name);

    (void)json;
    if (rc == CLI_OK && replay_state_is_locked(&s)) {
        if (strcmp(replay_state_word(&s, &place), "paused") == 0)
            rc = ask(&s, "resume", "running");
        else
            rc = cli_error(CLI_NEGATIVE, "the replay '%s' is running, and not paused", name);
    } else if (rc == CLI_OK) {
        rc = replay_state_lock(&s);
        if (rc == CLI_OK) /* again, because the process that ran it may have saved more since */
            rc = read_known(&s);
        if (rc == CLI_OK && strcmp(replay_state_word(&s, &place), "done") == 0)
            rc = cli_error(CLI_NEGATIVE, "the replay '%s' has reached its end", name);
        if (rc == CLI_OK)
            rc = replay_state_options(&s, &o);
        if (rc == CLI_OK)
            rc = replay_options_check(&o);
        if (rc == CLI_OK)
            rc = replay_run(&o, &place, &s);
    }
    replay_state_close(&s);
    return rc;
}

int replay_cancel(const char *name, bool json)
{
    struct replay_state s;
    int rc = replay_state_open(&s, name, false);

    (void)json;
    if (rc == CLI_OK && replay_state_is_locked(&s)) {
        rc = ask(&s, "cancel", "cancelled");
    } else if (rc == CLI_OK) {
        rc = replay_state_lock(&s);
        if (rc == CLI_OK)
            rc = replay_state_remove(&s);
    }
    replay_state_close(&s);
    return rc;
}
