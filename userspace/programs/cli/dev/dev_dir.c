/*
 * dev_dir.c - the directory of a local cluster, and the link that names its profile; see dev.h.
 *
 *   sluice-dev.json       {"nodes": 3, "port": 7400, "tls": false}; written before all other files
 *   dev.sock, nodeN.sock  the control socket, and the nodes' admin sockets
 *   hosts/nodeN           sluiced.yaml, sluiced.log and data/
 *   clients/sluice-dev    the profile
 *
 * With TLS, the directory also has the secrets of `sluice deploy`, in that command's layout.
 */
#include <ftw.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/un.h>

#include "base/file.h"
#include "cli/common/profile.h"
#include "cli/deploy/deploy.h"
#include "cli/dev/dev.h"

#define MARKER        "sluice-dev.json"
#define MARKER_FORMAT "{si si sb}"
#define DIR_BYTES_MAX (sizeof((struct sockaddr_un *)0)->sun_path - sizeof "/node1.sock")

/* The path becomes part of socket addresses, and of quoted strings in YAML and JSON. */
static int check_path(const char *path)
{
    json_auto_t *text = json_string(path);

    if (strlen(path) > DIR_BYTES_MAX)
        return cli_error(CLI_USAGE,
                         "the path %s is too long for Unix sockets (%zu bytes, at most %zu): "
                         "choose a shorter --dir or $TMPDIR",
                         path, strlen(path), DIR_BYTES_MAX);
    if (text == NULL || json_dumpb(text, NULL, 0, JSON_ENCODE_ANY) != strlen(path) + 2)
        return cli_error(CLI_USAGE,
                         "the path %s must be UTF-8 without double quotes, backslashes or control "
                         "characters: choose another --dir or $TMPDIR",
                         path);
    return CLI_OK;
}

static int create(struct dev_cluster *c, const char *given)
{
    const char *tmp = getenv("TMPDIR") ?: "";
    char path[PATH_MAX];
    bool is_new;
    int rc;

    deploy_path(path, "%s", given ?: DEPLOY_PATH("%s/sluice-dev.XXXXXX", tmp[0] ? tmp : "/tmp"));
    is_new = given != NULL ? mkdir(path, 0700) == 0 : mkdtemp(path) != NULL;
    if (!is_new && (given == NULL || errno != EEXIST))
        return cli_error(CLI_REFUSED, "%s cannot be created: %s", path, strerror(errno));
    rc = realpath(path, c->dir) != NULL ? check_path(c->dir)
                                        : cli_error(CLI_REFUSED, "%s: %s", path, strerror(errno));
    if (rc != CLI_OK && is_new)
        (void)rmdir(path);
    c->is_temporary = rc == CLI_OK && given == NULL;
    return rc;
}

/* Returns the descriptor that holds the directory's lock, or a negative errno. */
static int lock(const char *dir)
{
    const int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int e = -EWOULDBLOCK;

    if (fd < 0)
        return -errno;
    for (int ms = 0; e == -EWOULDBLOCK && ms < DEV_RELEASE_MS; ms += DEV_POLL_MS) {
        (void)poll(NULL, 0, ms > 0 ? DEV_POLL_MS : 0);
        e = flock(fd, LOCK_EX | LOCK_NB) < 0 ? -errno : 0;
    }
    if (e < 0)
        close(fd);
    return e ?: fd;
}

/* The log has the members and their addresses, so a later run cannot change them. */
static int resume(struct dev_cluster *c, const struct dev_options *o)
{
    json_auto_t *marker = json_load_file(DEPLOY_PATH("%s/" MARKER, c->dir), 0, NULL);
    int nodes = 0, port = 0, tls = 0;
    const int e = json_unpack(marker, MARKER_FORMAT, "nodes", &nodes, "port", &port, "tls", &tls);

    if (e < 0 || (nodes != 1 && nodes != 3 && nodes != 6) || port < 1 || port > (int)DEV_PORT_MAX)
        return cli_error(CLI_REFUSED, "%s/" MARKER " is unreadable or damaged", c->dir);
    c->nodes = (unsigned)nodes;
    c->port = (unsigned)port;
    c->tls = tls;
    c->is_resumed = true;
    if ((o->nodes != 0 && o->nodes != c->nodes) || (o->tls && !c->tls) ||
        (o->has_port && o->port != 0 && o->port != c->port))
        return cli_error(CLI_USAGE,
                         "the cluster in %s was created with --nodes %u --port %u and %s --tls, "
                         "which cannot change: omit these options, or choose another --dir",
                         c->dir, c->nodes, c->port, c->tls ? "with" : "without");
    return CLI_OK;
}

int dev_dir_open(struct dev_cluster *c, const struct dev_options *o)
{
    const int rc = create(c, o->dir);

    if (rc != CLI_OK)
        return rc;
    const int fd = lock(c->dir);

    if (fd < 0)
        return cli_error(CLI_REFUSED, "%s: %s", c->dir,
                         fd == -EWOULDBLOCK ? "another `sluice dev` uses it" : strerror(-fd));
    if (file_exists(fd, MARKER))
        return resume(c, o);
    if (!folder_is_empty(c->dir) || file_exists(fd, DEPLOY_WRITTEN))
        return cli_error(CLI_REFUSED,
                         "%s has files that `sluice dev` did not create: choose a new or empty "
                         "directory",
                         c->dir);
    c->nodes = o->nodes ?: 1;
    c->port = o->port;
    c->tls = o->tls;
    return CLI_OK;
}

int dev_dir_mark(const struct dev_cluster *c)
{
    json_auto_t *marker =
        json_pack(MARKER_FORMAT, "nodes", (int)c->nodes, "port", (int)c->port, "tls", c->tls);
    char text[64];
    const size_t bytes = json_dumpb(marker, text, sizeof text, 0);
    const int e = file_replace(AT_FDCWD, DEPLOY_PATH("%s/." MARKER, c->dir),
                               DEPLOY_PATH("%s/" MARKER, c->dir), text, bytes, true);

    return e < 0 ? cli_error(CLI_REFUSED, "%s cannot be written: %s", c->dir, strerror(-e))
                 : CLI_OK;
}

/* Finds the cluster's directory behind a link. Returns false unless `sluice dev` made the link. */
static bool read_link(const char *link, char dir[PATH_MAX])
{
    static const char suffix[] = "/" DEV_PROFILE;
    const ssize_t bytes = readlink(link, dir, PATH_MAX) - (ssize_t)strlen(suffix);

    if (bytes <= 0 || dir[0] != '/' || memcmp(dir + bytes, suffix, strlen(suffix)) != 0)
        return false;
    dir[bytes] = '\0';
    return true;
}

/* Is this the link of a supervisor that was killed? */
static bool is_abandoned(const struct dev_cluster *c, const char *link)
{
    char dir[PATH_MAX];

    if (!read_link(link, dir))
        return false;
    if (strcmp(dir, c->dir) == 0)
        return true;
    const int fd = lock(dir);

    if (fd >= 0)
        close(fd);
    return fd >= 0 || fd == -ENOENT;
}

int dev_dir_link(struct dev_cluster *c, const char *name)
{
    char link[PATH_MAX];

    if (!profile_find(name, link))
        return cli_error(CLI_USAGE, "the path of the profile %s is too long", name);
    *strrchr(link, '/') = '\0';
    (void)folder_make_parents(&(struct folder){ 0 }, link);
    if (is_abandoned(c, link))
        (void)unlink(link);
    const int e = symlink(DEPLOY_PATH("%s/" DEV_PROFILE, c->dir), link) < 0 ? errno : 0;

    /* A mere warning would let commands that are meant for this cluster reach the other one. */
    if (e == EEXIST)
        return cli_error(CLI_REFUSED,
                         "the profile %s belongs to another cluster: choose a name with --name",
                         link);
    if (e != 0)
        return cli_error(CLI_OK, "warning: %s cannot be created (%s), so use the profile's path",
                         link, strerror(e));
    strcpy(c->link, link);
    return CLI_OK;
}

static int remove_entry(const char *path, const struct stat *st, int type, struct FTW *at)
{
    (void)remove(path);
    return 0;
}

void dev_dir_close(const struct dev_cluster *c)
{
    char dir[PATH_MAX];

    if (read_link(c->link, dir) && strcmp(dir, c->dir) == 0)
        (void)unlink(c->link);
    if (!c->is_temporary)
        return;
    (void)nftw(c->dir, remove_entry, 16, FTW_DEPTH | FTW_PHYS);
    if (file_exists(AT_FDCWD, c->dir))
        cli_error(CLI_OK, "warning: %s could not be removed completely", c->dir);
}
