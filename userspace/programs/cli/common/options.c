/*
 * options.c - see options.h.
 */
#include "cli/common/options.h"

#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>

#include "cli/common/cli.h"
#include "cli/common/incomplete.h"

#define FLAG_STRUCT struct cli_options

const struct flag cli_json_flags[] = {
    { "json", NULL, FLAG_BOOL(json, .shared = true), "machine-readable output" },
    { .name = NULL },
};

const struct flag cli_daemon_flags[] = {
    { "socket", "PATH", FLAG_TEXT(socket, .shared = true),
      "the node's admin socket (default: $SLUICE_SOCKET, then the socket of\n"
      "--config, of ./sluice-data, or of the installed node)" },
    { "config", "FILE", FLAG_TEXT(config, .shared = true),
      "the node's configuration file, used to find its socket" },
    { "address", "HOST:PORT", FLAG_TEXT(address, .shared = true),
      "connect to a node's admin.listen over TLS" },
    { .name = NULL },
};

const struct flag cli_profile_flags[] = {
    { "profile", "NAME", FLAG_TEXT(profile, .shared = true, .in_full = true),
      "a remote cluster: ~/.config/sluice/NAME/profile.yaml, or a path\n"
      "with a slash (default: $SLUICE_PROFILE)" },
    { "node", "NODE", FLAG_TEXT(node, .shared = true, .in_full = true),
      "a name or id from the profile (default: usually the leader)" },
    { .name = NULL },
};

const struct flag cli_tls_flags[] = {
    { "ca", "FILE", FLAG_TEXT(tls.ca, .shared = true), NULL },
    { "cert", "FILE", FLAG_TEXT(tls.cert, .shared = true), NULL },
    { "key", "FILE", FLAG_TEXT(tls.key, .shared = true),
      "for TLS: the CA's certificate, your certificate\n"
      "and its key (default: $SLUICE_CA, $SLUICE_CERT, $SLUICE_KEY)" },
    { .name = NULL },
};

const struct flag cli_help_flags[] = {
    { "help", NULL, FLAG_BOOL(help, .shared = true, .last = true), "this text" },
    { .name = NULL },
};

void (*cli_take_help)(const struct help_tables *t);

/* Any option that names a node wins over the environment. Returns as cli_parse() does. */
static int take_profile(struct cli_options *o)
{
    const char *name = getenv("SLUICE_PROFILE") ?: "";

    o->profile_is_inherited =
        name[0] != '\0' && !o->profile && !o->socket && !o->config && !o->address;
    if (o->profile_is_inherited)
        o->profile = name;
    if (o->profile != NULL && o->socket != NULL)
        return cli_usage("--profile is instead of --socket");
    if (o->node != NULL && (o->profile == NULL || o->address != NULL))
        return cli_usage("--node needs a profile, and is instead of --address");
    return -1;
}

static int parse(const struct help_tables *t, int argc, char **argv, void *own,
                 struct cli_options *common)
{
    int rc;

    cli_name = t->command->name;
    cli_subcommand = NULL;
    rc = command_line_parse(t->command, argc, argv, own, common, &common->words);
    if (common->json)
        incomplete_wants_json();
    if (rc == 0 && common->help) {
        if (cli_take_help != NULL)
            cli_take_help(t);
        else
            help_print(t, argc, argv);
        return cli_finish(CLI_OK);
    }
    if (rc >= 0)
        return rc > 0 ? rc : take_profile(common);
    if (common->words.error[0] != '\0')
        return cli_usage("%s", common->words.error);
    fputs(optopt >= '0' && optopt <= '9'
              ? "A negative value goes behind --, which ends the options\n"
              : "Try: --help shows the options\n",
          stderr);
    return CLI_USAGE;
}

int cli_parse(const struct command_line *c, int argc, char **argv, void *own,
              struct cli_options *common)
{
    return parse(&(struct help_tables){ .command = c }, argc, argv, own, common);
}

const void *cli_parse_subcommand(const struct command_line *c, struct subcommands all, int argc,
                                 char **argv, void *own, struct cli_options *common, int *ret_code)
{
    *ret_code = parse(&(struct help_tables){ c, all }, argc, argv, own, common);
    if (*ret_code >= 0)
        return NULL;
    *ret_code = CLI_USAGE;
    return subcommand_take(all, &common->words);
}
