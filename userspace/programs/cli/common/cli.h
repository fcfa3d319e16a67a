/*
 * cli.h - shared by the commands of `sluice`: exit codes, messages and output.
 *
 * Every command is `int x_main(int argc, char **argv)`, argv[0] being its name; it returns an exit
 * code. Results go to stdout, everything else to stderr. One thread.
 */
#ifndef SLUICE_CLI_COMMON_CLI_H
#define SLUICE_CLI_COMMON_CLI_H

#include <jansson.h>
#include <stdint.h>

#include "base/json/json_times.h"
#include "cli/common/ask.h"
#include "cli/common/options.h"

enum cli_exit {
    CLI_OK = 0,
    CLI_NEGATIVE = 1,    /* the result is negative: not found, does not balance, damaged */
    CLI_USAGE = 2,       /* wrong options or arguments */
    CLI_UNREACHABLE = 3, /* no daemon answers */
    CLI_REFUSED = 4,     /* the daemon or the system has refused the request */
};

#define CLI_EXIT_HELP                                                                              \
    "\nExit codes: 0 ok, 1 negative finding, 2 usage, 3 cannot reach the daemon, 4 refused.\n"

extern const char *cli_name; /* of the running command, without "sluice"; cli_parse() sets it */
extern const char *cli_subcommand; /* the name of the running subcommand, or NULL */

/* Prints "sluice NAME: ..." on stderr, and how to get --help. Returns CLI_USAGE. */
int cli_usage(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* The same without the pointer to --help. Returns code. */
int cli_error(int code, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* While this is not NULL, cli_error() prints nothing, and writes its sentence there. For a command
 * that will try again. */
#define CLI_ERROR_BYTES 1024u
extern char *cli_kept_error;

/* Returns zeroed memory for free(). Without memory the program ends, with CLI_REFUSED. */
[[nodiscard]] void *cli_alloc(size_t bytes) __attribute__((malloc, returns_nonnull));

/* Reads a decimal number of at most max. Returns false, and leaves ret unchanged, if text is not
 * such a number. */
bool cli_number(const char *text, uint64_t max, uint64_t *ret);

/* Prints and releases a JSON document, with the texts of json_times_add(). Returns code, or
 * CLI_REFUSED if it cannot be written. */
int cli_print_json(json_t *document, int code);

/* Flushes stdout. Returns code, or CLI_REFUSED after an error message if output was lost. */
[[nodiscard]] int cli_finish(int code);

/* 12345678 as "11.8 MiB". */
#define CLI_BYTES_BYTES 32u /* = BYTES_TEXT_BYTES */
const char *cli_bytes(char ret[CLI_BYTES_BYTES], uint64_t n);

/* Unix time as RFC 3339 with milliseconds, UTC; "-" for 0. */
#define CLI_TIME_BYTES 32u
const char *cli_time(char ret[CLI_TIME_BYTES], uint64_t unix_ns);

/* The commands. */
int status_main(int argc, char **argv);
int wait_main(int argc, char **argv);
int debug_main(int argc, char **argv);
int doctor_main(int argc, char **argv);
int top_main(int argc, char **argv);
int endpoints_main(int argc, char **argv);
int ledger_main(int argc, char **argv);
int book_main(int argc, char **argv);
int gaps_main(int argc, char **argv);
int get_main(int argc, char **argv);
/* Reads the arguments of `sluice get`. source NULL: id is an ingestion id. Returns an exit code. */
int get_request(sluice_v1_GetRequest *r, const char *id, const char *source);
int withdraw_main(int argc, char **argv);
int why_main(int argc, char **argv);
int refused_main(int argc, char **argv);
int tail_main(int argc, char **argv);
int config_main(int argc, char **argv);
int coverage_main(int argc, char **argv);
int query_main(int argc, char **argv);
int sql_main(int argc, char **argv);
int index_main(int argc, char **argv);
int replay_main(int argc, char **argv);
int log_main(int argc, char **argv);
int log_show(const char *path, bool json);
int log_audit(const char *dir, bool json);
int log_keys(const char *dir, const struct cli_options *o);
int restore_main(int argc, char **argv);
int archive_main(int argc, char **argv);
int table_main(int argc, char **argv);
int audit_main(int argc, char **argv);
int backup_main(int argc, char **argv);
int bench_main(int argc, char **argv);
int collect_main(int argc, char **argv);
int xdp_main(int argc, char **argv);
int tap_main(int argc, char **argv);
int deploy_main(int argc, char **argv);
int cert_main(int argc, char **argv);
int cluster_main(int argc, char **argv);
int format_main(int argc, char **argv);
int schema_main(int argc, char **argv);
int pattern_main(int argc, char **argv);
int subscription_main(int argc, char **argv);
int rule_main(int argc, char **argv);
int flow_main(int argc, char **argv);
int deadletter_main(int argc, char **argv);

#endif
