/*
 * ask.h - finds the daemon, sends it a request, and hands over its answer.
 *
 * The functions return CLI_OK, or an exit code after an error message on stderr. So do those that
 * they call, and any result but CLI_OK ends the answer.
 */
#ifndef SLUICE_CLI_COMMON_ASK_H
#define SLUICE_CLI_COMMON_ASK_H

#include "cli/common/admin_client.h"
#include "cli/common/options.h"
#include "net/admin_frame.h"
#include "net/status_list.h"
#include "serve/shares.h"

#define ASK_MS_MAX    20000           /* a daemon that is silent for so long does not answer */
#define ASK_DATA_HERE "./sluice-data" /* the default of data.dir */

struct config;
/* Loads a configuration file, or with NULL the defaults. Prints nothing: error, which has
 * CONFIG_ERROR_BYTES, says why the result is false. *ret needs cli_config_free() in every case. */
bool cli_config_load(const char *file, struct config **ret, char *error);
void cli_config_free(struct config *c);

/* Returns --config; or the installed node's file, if nothing points to another node; or NULL. */
const char *cli_config_file(const struct cli_options *o);
/* Finds the socket's path in the options, the environment or a configuration, or takes the default.
 * ret has CONFIG_PATH_BYTES. */
int cli_socket_path(const struct cli_options *o, char *ret);
/* Do neither the options nor $SLUICE_SOCKET say which node is asked? */
bool cli_names_no_node(const struct cli_options *o);
/* Fills in missing options from the environment. Returns how many of the three are set. */
unsigned cli_tls_files(struct tls_files *f);

/* Connects and sends. The caller must close c in every case. */
int cli_ask(struct admin_client *c, const struct cli_options *o, const struct admin_request *r);
/* Reads the next response, which is in c's buffer until the next call. Waits at most so many ms, or
 * for ever with -1. Returns -1 if there was no response. */
int cli_response_in(struct admin_client *c, int ms, struct admin_response *ret);
/* The same, but it leaves a refusal to the caller. */
int cli_any_response_in(struct admin_client *c, int ms, struct admin_response *ret);
/* The same two for the only response to r. They wait as await.h describes, and so do cli_answer(),
 * cli_answers() and cli_call(). */
int cli_response_to(struct admin_client *c, const struct admin_request *r,
                    struct admin_response *ret);
int cli_any_response_to(struct admin_client *c, const struct admin_request *r,
                        struct admin_response *ret);

/* Reports an answer that cannot be decoded. */
int cli_unreadable(void);
/* Decodes a response, whose body must be `which`. */
int cli_decode(const struct admin_response *r, enum admin_response_body which,
               const pb_msgdesc_t *fields, void *ret_message);

typedef int (*cli_take)(void *arg, const struct admin_response *response);

/* Sends a request, and passes its one response to take(). */
int cli_answer(const struct cli_options *o, const struct admin_request *r, cli_take take,
               void *arg);
/* The same for all responses up to the last. */
int cli_answers(const struct cli_options *o, const struct admin_request *r, cli_take take,
                void *arg);
/* Sends a request, and decodes its one response. */
int cli_call(const struct cli_options *o, const struct admin_request *r,
             enum admin_response_body which, const pb_msgdesc_t *fields, void *ret_message);
/* Prints responses until the daemon has sent the last one. */
int cli_follow(const struct cli_options *o, const struct admin_request *r,
               int (*print)(const struct admin_response *response, bool json));

int cli_status(const struct cli_options *o, sluice_v1_StatusResponse *ret);
/* The same, and adds all jobs and notes to `list`, which needs status_list_fini() in every case. */
int cli_status_and_list(const struct cli_options *o, sluice_v1_StatusResponse *ret,
                        struct status_list *list);
/* Calls each() for every setting, or with `history` for every change of one. */
int cli_settings_each(const struct cli_options *o, bool history,
                      int (*each)(void *arg, const sluice_v1_SettingEntry *e), void *arg);
/* Calls each() for every subscription in the answer to q, and asks again until the list ends. */
int cli_subscriptions_each(const struct cli_options *o, struct admin_request *q,
                           int (*each)(void *arg, struct shares s), void *arg);

#endif
