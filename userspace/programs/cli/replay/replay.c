/*
 * replay.c - `sluice replay`: sends old events again, at their own pace or as fast as possible.
 */
#include "cli/replay/replay.h"

#include <errno.h>
#include <string.h>
#include <sys/random.h>

#include "base/hex.h"
#include "cli/replay/replay_state.h"

/* A name is free again when its replay has reached its end. */
static int begin_named(struct replay_state *s, const char *name)
{
    struct replay_place place;
    int rc = replay_state_open(s, name, true);

    if (rc == CLI_OK)
        rc = replay_state_lock(s);
    if (rc == CLI_OK && replay_state_read(s) != -ENOENT &&
        strcmp(replay_state_word(s, &place), "done") != 0)
        rc = cli_error(CLI_REFUSED,
                       "there is a replay '%s' that has not reached its end: `sluice replay resume "
                       "%s` continues it, `sluice replay cancel %s` deletes it",
                       name, name, name);
    return rc;
}

static int name_run(struct replay_options *o)
{
    static char run[REPLAY_RUN_CHARS + 1];
    uint8_t bytes[REPLAY_RUN_CHARS / 2];

    if (getrandom(bytes, sizeof bytes, 0) != sizeof bytes)
        return cli_error(CLI_REFUSED, "there are no random numbers for --new-ids");
    o->run = hex_put(run, bytes, sizeof bytes);
    return CLI_OK;
}

static const struct replay_command {
    struct subcommand is;
    int (*run)(const char *name, bool json); /* NULL: starts a new replay */
} commands[] = {
    { { .name = "", .is_default = true, .options = SUBCOMMAND_ALL_OPTIONS }, NULL },
    { { .name = "list",
        .summary = "lists the named replays and their progress",
        .about = "Lists your named replays on this machine, with their state and progress. They\n"
                 "are saved in sluice/replays below $XDG_STATE_HOME or ~/.local/state. Needs no\n"
                 "node.\n",
        .ignores = SUBCOMMAND_ALL_OPTIONS,
        .shared = "json",
        .examples = "  sluice replay list\n",
        .exits = "0 ok, 2 usage, 4 the saved state cannot be read" },
      replay_list },
    { { .name = "pause",
        .usage = "NAME",
        .args = { 1, 1, "the name of one replay" },
        .summary = "pauses a running replay",
        .about = "Pauses a named replay until `sluice replay resume`. Run it as the user who\n"
                 "started the replay, on the same machine.\n",
        .ignores = SUBCOMMAND_ALL_OPTIONS,
        .shared = "",
        .examples = "  sluice replay pause day\n",
        .exits = "0 ok, 1 no such replay is running, 2 usage, 3 the replay does not\n"
                 "respond, 4 refused" },
      replay_pause },
    { { .name = "resume",
        .usage = "NAME",
        .args = { 1, 1, "the name of one replay" },
        .summary = "continues a paused or interrupted replay",
        .about = "Continues a named replay with its original options. A paused replay continues\n"
                 "in its own process. A replay that was stopped or has crashed continues in this\n"
                 "terminal, from its saved position. Run it as the user who started the replay,\n"
                 "on the same machine.\n",
        .ignores = SUBCOMMAND_ALL_OPTIONS,
        .shared = "",
        .examples = "  sluice replay resume day\n",
        .exits = "1 if the replay is unknown, finished or already running; otherwise\n"
                 "as for `sluice replay`" },
      replay_resume },
    { { .name = "cancel",
        .usage = "NAME",
        .args = { 1, 1, "the name of one replay" },
        .summary = "stops a replay and deletes its position",
        .about = "Stops a named replay and deletes its saved position, so it cannot be resumed.\n"
                 "Events that were already sent stay at the target. Run it as the user who\n"
                 "started the replay, on the same machine.\n",
        .ignores = SUBCOMMAND_ALL_OPTIONS,
        .shared = "",
        .examples = "  sluice replay cancel day\n",
        .exits = "0 ok, 1 there is no such replay, 2 usage, 3 the replay does not\n"
                 "respond, 4 refused" },
      replay_cancel },
};

int replay_main(int argc, char **argv)
{
    static struct replay_options o = {
        .query.request = { .as_sent = true, .timeout_ms = UINT32_MAX },
    };
    struct replay_state state = { .dir = -1, .lock = -1 };
    struct replay_place place = { 0 };
    struct cli_options *common = &o.query.common;
    const struct replay_command *c;
    int rc;

    c = cli_parse_subcommand(&replay_command_line, SUBCOMMANDS(commands), argc, argv, &o, common,
                             &rc);
    if (c == NULL)
        return rc;
    if (c->run != NULL)
        return c->run(common->words.arg[0], common->json);
    rc = replay_options_check(&o);
    o.query.request.log_order =
        o.order == REPLAY_BY_LOG || (o.order == REPLAY_BY_SPEED && o.pace.speed == 0);
    if (rc == CLI_OK && o.new_ids)
        rc = name_run(&o);
    if (rc == CLI_OK)
        rc = query_options_end(&o.query);
    if (rc == CLI_OK && o.name != NULL)
        rc = begin_named(&state, o.name);
    if (rc == CLI_OK)
        rc = replay_run(&o, &place, o.name != NULL ? &state : NULL);
    replay_state_close(&state);
    return rc;
}
