/*
 * dev_control.c - both ends of the socket between a subcommand and the supervisor; see dev.h.
 *
 * A connection carries two packets: a struct dev_request, and a response in JSON. The response is
 * the cluster's status, or {"error": TEXT}. Only the cluster's owner may connect.
 */
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "cli/common/profile.h"
#include "cli/deploy/deploy.h"
#include "cli/dev/dev.h"

#define CONTROL_SOCKET     "dev.sock"
#define REQUEST_MS_MAX     5000
#define RESPONSE_BYTES_MAX 8192

/* Returns a new socket and its address, or -1 with errno. */
static int socket_for(const char *path, struct sockaddr_un *ret)
{
    if (strlen(path) >= sizeof ret->sun_path) {
        errno = ENAMETOOLONG;
        return -1;
    }
    *ret = (struct sockaddr_un){ .sun_family = AF_UNIX };
    strcpy(ret->sun_path, path);
    return socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
}

int dev_control_open(const struct dev_cluster *c, int *ret_fd)
{
    const char *path = DEPLOY_PATH("%s/" CONTROL_SOCKET, c->dir);
    struct sockaddr_un address;

    (void)unlink(path); /* an earlier run's */
    const int fd = socket_for(path, &address);

    if (fd < 0 || bind(fd, (struct sockaddr *)&address, sizeof address) < 0 ||
        chmod(path, 0600) < 0 || listen(fd, 16) < 0) {
        cli_error(CLI_REFUSED, "%s: %s", path, strerror(errno));
        close(fd);
        return CLI_REFUSED;
    }
    *ret_fd = fd;
    return CLI_OK;
}

static int carry_out(struct dev_cluster *c, const struct dev_request *request)
{
    unsigned set = request->nodes;

    if (set != DEV_ALL && set >= DEV_BIT(c->nodes + 1))
        return cli_error(CLI_REFUSED, "this cluster has only %u node%s", c->nodes,
                         c->nodes == 1 ? "" : "s");
    if (request->region > dev_region(&c->node[c->nodes - 1]))
        return cli_error(CLI_REFUSED, "this cluster has one region; --nodes 6 starts two");
    DEV_EACH_NODE (n, c)
        set |= dev_region(n) == request->region ? DEV_BIT(n->id) : 0;
    if (request->action == DEV_STOP || request->action == DEV_KILL)
        dev_nodes_stop(c, set, request->action == DEV_STOP ? SIGTERM : SIGKILL);
    return request->action == DEV_START ? dev_nodes_start(c, set) : CLI_OK;
}

static void respond(struct dev_cluster *c, int fd, const struct dev_request *request)
{
    char error[CLI_ERROR_BYTES] = "", text[RESPONSE_BYTES_MAX];

    cli_kept_error = error;
    const int rc = carry_out(c, request);

    cli_kept_error = NULL;
    if (rc == CLI_OK && error[0] != '\0') /* another node has died meanwhile */
        cli_error(CLI_OK, "%s", error);
    json_auto_t *response = rc == CLI_OK ? dev_status(c) : json_pack("{ss}", "error", error);
    const size_t bytes = json_dumpb(response, text, sizeof text, JSON_COMPACT);

    if (bytes <= sizeof text && !c->is_ending)
        (void)send(fd, text, bytes, MSG_NOSIGNAL);
}

void dev_control_serve(struct dev_cluster *c, int listener)
{
    const int fd = accept(listener, NULL, NULL);
    struct dev_request request;

    if (fd < 0)
        return;
    (void)poll(&(struct pollfd){ .fd = fd, .events = POLLIN }, 1, REQUEST_MS_MAX);
    const ssize_t bytes = recv(fd, &request, sizeof request, MSG_DONTWAIT | MSG_TRUNC);

    if (bytes == sizeof request)
        respond(c, fd, &request);
    close(fd);
}

/* Returns a connection to the supervisor, or -1. */
static int connect_to(const char *profile)
{
    static const char suffix[] = "/" DEV_PROFILE "/profile.yaml";
    char given[PATH_MAX], path[PATH_MAX];
    struct sockaddr_un address;

    if (!profile_find(profile, given) || realpath(given, path) == NULL)
        return -1;
    const char *dir_end = strstr(path, suffix);

    if (dir_end == NULL)
        return -1;
    const int fd =
        socket_for(DEPLOY_PATH("%.*s/" CONTROL_SOCKET, (int)(dir_end - path), path), &address);

    if (fd < 0 || connect(fd, (struct sockaddr *)&address, sizeof address) == 0)
        return fd;
    close(fd);
    return -1;
}

int dev_control_call(const char *profile, const struct dev_request *request, json_t **ret_status)
{
    const int fd = connect_to(profile);
    char text[RESPONSE_BYTES_MAX];

    if (fd < 0)
        return cli_error(CLI_UNREACHABLE,
                         "no local cluster runs with the profile %s: start one with `sluice dev`, "
                         "or give the --profile that it has printed",
                         profile);
    (void)send(fd, request, sizeof *request, MSG_NOSIGNAL);
    const ssize_t bytes = recv(fd, text, sizeof text, 0);
    json_auto_t *response = bytes > 0 ? json_loadb(text, (size_t)bytes, 0, NULL) : NULL;

    close(fd);
    if (response == NULL)
        return cli_error(CLI_UNREACHABLE, "`sluice dev` closed the connection without a response");
    if (deploy_text(response, "error") != NULL)
        return cli_error(CLI_REFUSED, "%s", deploy_text(response, "error"));
    *ret_status = json_incref(response);
    return CLI_OK;
}
