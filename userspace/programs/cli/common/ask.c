/*
 * ask.c - see ask.h.
 */
#include "cli/common/ask.h"

#include <errno.h>
#include <limits.h>
#include <pb_decode.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/calendar/calendar.h"
#include "base/clock.h"
#include "base/io_engine.h"
#include "base/protobuf/field_walk.h"
#include "cli/common/await.h"
#include "cli/common/cli.h"
#include "cli/common/reach.h"
#include "config/config.h"

#define INSTALLED_CONFIG "/etc/sluice/sluiced.yaml"
#define INSTALLED_DATA   "/var/lib/sluice"

unsigned cli_tls_files(struct tls_files *f)
{
    const char **to[] = { &f->ca, &f->cert, &f->key };
    static const char *const name[] = { "SLUICE_CA", "SLUICE_CERT", "SLUICE_KEY" };
    unsigned n = 0;

    for (unsigned i = 0; i < 3; i++) {
        const char *given = getenv(name[i]);

        if (*to[i] == NULL && given != NULL && given[0] != '\0')
            *to[i] = given;
        n += *to[i] != NULL;
    }
    return n;
}

bool cli_config_load(const char *file, struct config **ret, char *error)
{
    int rc;

    *ret = cli_alloc(sizeof **ret);
    error[0] = '\0';
    rc = file != NULL ? config_load(file, *ret, error) : config_init_defaults(*ret);
    if (rc < 0 && error[0] == '\0')
        snprintf(error, CONFIG_ERROR_BYTES, "%s", rc == -EINVAL ? CALENDAR_NO_ZONE : strerror(-rc));
    /* A command that opens the log does without io_uring if its node is told to. */
    if (rc == 0 && (*ret)->io_engine == CONFIG_IO_EPOLL)
        io_engine_set(IO_ENGINE_EPOLL);
    return rc == 0;
}

void cli_config_free(struct config *c)
{
    config_fini(c);
    free(c);
}

/* A data directory here counts even while its node is stopped. */
static bool means_installed(const struct cli_options *o)
{
    return cli_names_no_node(o) && o->profile == NULL && access(ASK_DATA_HERE, F_OK) < 0;
}

const char *cli_config_file(const struct cli_options *o)
{
    return means_installed(o) && access(INSTALLED_CONFIG, R_OK) == 0 ? INSTALLED_CONFIG : o->config;
}

int cli_socket_path(const struct cli_options *o, char *ret)
{
    const char *given = o->socket ? o->socket : o->config ? NULL : getenv("SLUICE_SOCKET");
    char error[CONFIG_ERROR_BYTES];
    struct config *config;
    bool good;

    if (given != NULL && given[0] != '\0') {
        snprintf(ret, CONFIG_PATH_BYTES, "%s", given);
        return CLI_OK;
    }
    good = cli_config_load(cli_config_file(o), &config, error);
    if (good)
        config_admin_socket(config, ret);
    cli_config_free(config);
    /* The installed file may be closed to this user, or broken by an edit since the start. */
    if (means_installed(o) && (!good || ret[0] != '/') && access(INSTALLED_DATA, F_OK) == 0) {
        strcpy(ret, INSTALLED_DATA "/admin.sock");
        return CLI_OK;
    }
    return good ? CLI_OK : cli_error(CLI_USAGE, "%s", error);
}

bool cli_names_no_node(const struct cli_options *o)
{
    const char *given = getenv("SLUICE_SOCKET");

    return o->socket == NULL && o->config == NULL && o->address == NULL &&
           (o->profile == NULL || o->profile_is_inherited) && (given == NULL || given[0] == '\0');
}

static int cannot_reach(const char *path, int rc)
{
    switch (-rc) {
    case ENOENT:
        return cli_error(
            CLI_UNREACHABLE,
            "no daemon: %s does not exist. Is sluiced running, and from this directory?"
            " --socket PATH names another place, and --profile NAME a remote cluster",
            path);
    case ECONNREFUSED:
        return cli_error(CLI_UNREACHABLE, "no daemon answers on %s: sluiced is not running", path);
    case EACCES:
    case EPERM:
        return cli_error(CLI_REFUSED,
                         "%s: you may not use this socket; try it with sudo, or see admin.uids",
                         path);
    default:
        return cli_error(CLI_UNREACHABLE, "%s: %s", path, strerror(-rc));
    }
}

static int open_socket(struct admin_client *c, const struct cli_options *o)
{
    char path[CONFIG_PATH_BYTES];
    int rc = cli_socket_path(o, path);

    if (rc != CLI_OK)
        return rc;
    if (o->tls.ca != NULL || o->tls.cert != NULL || o->tls.key != NULL)
        return cli_error(CLI_USAGE, "--ca, --cert and --key are for --address HOST:PORT");
    rc = admin_client_open(c, path);
    return rc < 0 ? cannot_reach(path, rc) : CLI_OK;
}

static int open_address(struct admin_client *c, const struct cli_options *o)
{
    char sentence[ADMIN_CLIENT_ERROR_BYTES];
    struct tls_files files = o->tls;
    int rc;

    if (o->socket != NULL || o->config != NULL)
        return cli_error(CLI_USAGE, "--address is instead of --socket and --config");
    if (cli_tls_files(&files) < 3)
        return cli_error(CLI_USAGE, "--address needs --ca, --cert and --key, or $SLUICE_CA, "
                                    "$SLUICE_CERT and $SLUICE_KEY");
    rc = admin_client_open_tls(c, o->address, &files, sentence);
    if (rc == 0)
        return CLI_OK;
    return cli_error(rc == -EINVAL                    ? CLI_USAGE
                     : rc == -EACCES || rc == -EPROTO ? CLI_REFUSED
                                                      : CLI_UNREACHABLE,
                     "%s", sentence);
}

static int send_request(struct admin_client *c, const struct admin_request *r)
{
    const int rc = admin_client_send(c, r);

    if (rc == -EACCES || rc == -EPROTO)
        return cli_error(CLI_REFUSED, "%s", admin_client_error(c));
    if (rc < 0)
        return cli_error(CLI_UNREACHABLE, "the request cannot be sent: %s", strerror(-rc));
    return CLI_OK;
}

int cli_ask(struct admin_client *c, const struct cli_options *o, const struct admin_request *r)
{
    struct cli_options at = *o;
    int rc = reach_admin(&at);

    *c = (struct admin_client){ .fd = -1 };
    if (rc == CLI_OK)
        rc = at.address != NULL ? open_address(c, &at) : open_socket(c, &at);
    return rc ?: send_request(c, r);
}

int cli_unreadable(void)
{
    return cli_error(CLI_REFUSED, "the daemon's answer is not of this version");
}

/* Reports a failure of admin_client_next(), and returns the exit code. */
static int check_received(const struct admin_client *c, int rc)
{
    if (rc == -EACCES || (rc < 0 && c->port != NULL) ||
        (rc == -EPROTO && admin_client_error(c) != NULL))
        return cli_error(CLI_REFUSED, "%s", admin_client_error(c));
    if (rc == -ECONNRESET)
        return cli_error(CLI_UNREACHABLE, "the daemon closed the connection");
    if (rc == -EMSGSIZE || rc == -EBADMSG)
        return cli_unreadable();
    if (rc < 0)
        return cli_error(CLI_UNREACHABLE, "the connection to the daemon broke: %s", strerror(-rc));
    return CLI_OK;
}

int cli_any_response_in(struct admin_client *c, int ms, struct admin_response *ret)
{
    const int rc = admin_client_next(c, ms, ret);

    return rc == -ETIMEDOUT ? -1 : check_received(c, rc);
}

/* Reports the response's error, if it has one. */
static int check_refusal(const struct admin_response *r)
{
    if (r->error[0] == '\0' && r->code == 0)
        return CLI_OK;
    return cli_error(r->code == ENOENT ? CLI_NEGATIVE : CLI_REFUSED, "%s",
                     r->error[0] ? r->error : strerror((int)r->code));
}

int cli_response_in(struct admin_client *c, int ms, struct admin_response *ret)
{
    return cli_any_response_in(c, ms, ret) ?: check_refusal(ret);
}

static int await_response(struct await *w, struct admin_client *c, struct admin_response *ret)
{
    const int rc = await_next(w, c, ret);

    if (rc == -ETIMEDOUT)
        return cli_error(CLI_UNREACHABLE, "the daemon does not answer within %d s",
                         (int)(MIN(w->limit_ms ?: UINT64_MAX, ASK_MS_MAX) / 1000));
    if (rc == -ETIME)
        return cli_error(CLI_NEGATIVE,
                         "the query has passed its timeout, and the answer is incomplete: the node "
                         "still waits for its disk, its bucket or other queries");
    return check_received(c, rc);
}

int cli_any_response_to(struct admin_client *c, const struct admin_request *r,
                        struct admin_response *ret)
{
    struct await w;
    int rc;

    await_init(&w, r, ASK_MS_MAX);
    rc = await_response(&w, c, ret);
    await_fini(&w);
    return rc;
}

int cli_response_to(struct admin_client *c, const struct admin_request *r,
                    struct admin_response *ret)
{
    return cli_any_response_to(c, r, ret) ?: check_refusal(ret);
}

int cli_decode(const struct admin_response *r, enum admin_response_body which,
               const pb_msgdesc_t *fields, void *ret_message)
{
    pb_istream_t in = pb_istream_from_buffer(r->body, r->body_bytes);

    return r->which == which && pb_decode(&in, fields, ret_message) ? CLI_OK : cli_unreadable();
}

static int converse(const struct cli_options *o, const struct admin_request *r, bool all,
                    cli_take take, void *arg)
{
    struct admin_response response = { .done = false };
    struct admin_client c;
    struct await w;
    int rc = cli_ask(&c, o, r);

    await_init(&w, r, ASK_MS_MAX);
    for (bool more = true; rc == CLI_OK && more; more = all && !response.done) {
        rc = await_response(&w, &c, &response) ?: check_refusal(&response);
        if (rc == CLI_OK)
            rc = take(arg, &response);
    }
    await_fini(&w);
    admin_client_close(&c);
    return rc;
}

int cli_answer(const struct cli_options *o, const struct admin_request *r, cli_take take, void *arg)
{
    return converse(o, r, false, take, arg);
}

int cli_answers(const struct cli_options *o, const struct admin_request *r, cli_take take,
                void *arg)
{
    return converse(o, r, true, take, arg);
}

int cli_call(const struct cli_options *o, const struct admin_request *r,
             enum admin_response_body which, const pb_msgdesc_t *fields, void *ret_message)
{
    struct admin_client c;
    struct admin_response response;
    int rc = cli_ask(&c, o, r);

    if (rc == CLI_OK)
        rc = cli_response_to(&c, r, &response);
    if (rc == CLI_OK)
        rc = cli_decode(&response, which, fields, ret_message);
    admin_client_close(&c);
    return rc;
}

int cli_follow(const struct cli_options *o, const struct admin_request *r,
               int (*print)(const struct admin_response *response, bool json))
{
    struct admin_client c;
    struct admin_response response = { .done = false };
    int rc = cli_ask(&c, o, r);

    while (rc == CLI_OK && !response.done) {
        if (!admin_client_ready(&c)) /* no more output is there now */
            rc = cli_finish(CLI_OK);
        if (rc == CLI_OK)
            rc = cli_response_in(&c, -1, &response);
        if (rc == CLI_OK && response.which != ADMIN_BODY_NONE)
            rc = print(&response, o->json);
    }
    admin_client_close(&c);
    return cli_finish(rc);
}

/* --- requests that several commands make ------------------------------------------------------ */

int cli_status(const struct cli_options *o, sluice_v1_StatusResponse *ret)
{
    const struct admin_request r = { .which = ADMIN_STATUS };

    return cli_call(o, &r, ADMIN_BODY_STATUS, sluice_v1_StatusResponse_fields, ret);
}

static int read_status_pages(struct admin_client *c, struct status_list *list)
{
    struct admin_request r = {
        .which = ADMIN_STATUS_PAGE,
        .status_page = { .sections = STATUS_SECTIONS, .items_max = STATUS_PAGE_ITEMS },
    };
    struct admin_response response;
    sluice_v1_StatusPage page;

    do {
        int rc = send_request(c, &r) ?: cli_any_response_to(c, &r, &response);

        if (rc == CLI_OK)
            rc = check_refusal(&response);
        if (rc == CLI_OK)
            rc = cli_decode(&response, ADMIN_BODY_STATUS_PAGE, sluice_v1_StatusPage_fields, &page);
        if (rc != CLI_OK)
            return rc;
        if (page.next != 0 && page.next <= r.status_page.first)
            return cli_unreadable();
        status_list_add_page(list, &page);
        r.status_page.first = page.next;
    } while (page.next != 0);
    return list->error < 0 ? cli_error(CLI_REFUSED, "no memory") : CLI_OK;
}

int cli_status_and_list(const struct cli_options *o, sluice_v1_StatusResponse *ret,
                        struct status_list *list)
{
    const struct admin_request r = { .which = ADMIN_STATUS };
    struct admin_response response;
    struct admin_client c;
    int rc = cli_ask(&c, o, &r) ?: cli_response_to(&c, &r, &response);

    if (rc == CLI_OK)
        rc = cli_decode(&response, ADMIN_BODY_STATUS, sluice_v1_StatusResponse_fields, ret);
    if (rc == CLI_OK)
        rc = read_status_pages(&c, list);
    admin_client_close(&c);
    return rc;
}

int cli_settings_each(const struct cli_options *o, bool history,
                      int (*each)(void *arg, const sluice_v1_SettingEntry *e), void *arg)
{
    const struct admin_request r = { .which = ADMIN_SETTINGS, .settings.history = history };
    struct admin_response response;
    struct admin_client c;
    struct field_walk walk;
    struct field f;
    int rc = cli_ask(&c, o, &r), more = 0;

    if (rc == CLI_OK)
        rc = cli_response_to(&c, &r, &response);
    if (rc == CLI_OK)
        field_walk_init(&walk, response.body, response.body_bytes);
    while (rc == CLI_OK && (more = field_walk_next(&walk, &f)) > 0) {
        sluice_v1_SettingEntry e = sluice_v1_SettingEntry_init_zero;
        pb_istream_t in;

        if (f.tag != sluice_v1_SettingsResponse_settings_tag || f.wire != PB_WT_STRING)
            continue;
        in = pb_istream_from_buffer(f.data, f.bytes);
        rc = pb_decode(&in, sluice_v1_SettingEntry_fields, &e) ? each(arg, &e) : cli_unreadable();
    }
    admin_client_close(&c);
    return more < 0 ? cli_unreadable() : rc;
}

int cli_subscriptions_each(const struct cli_options *o, struct admin_request *q,
                           int (*each)(void *arg, struct shares s), void *arg)
{
    sluice_v1_SubscriptionsResponse *r = cli_alloc(sizeof *r);
    bool more = true;
    int rc = CLI_OK;

    while (more) {
        rc = cli_call(o, q, ADMIN_BODY_SUBSCRIPTIONS, sluice_v1_SubscriptionsResponse_fields, r);
        for (struct shares s = { 0 };
             rc == CLI_OK && shares_next(&s, r->subscriptions, r->subscriptions_count);)
            rc = each(arg, s);
        more = rc == CLI_OK && r->more && r->subscriptions_count > 0;
        if (more)
            memcpy(q->subscriptions.after,
                   r->subscriptions[r->subscriptions_count - 1].position.name,
                   sizeof q->subscriptions.after);
    }
    free(r);
    return rc;
}
