/*
 * start_check.c - see start_check.h.
 */
#include "daemon/state/start_check.h"

#include <libgen.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "archive/bucket/bucket.h"
#include "base/clock.h"
#include "base/crypto/keyring.h"
#include "base/report.h"
#include "base/text_fault.h"
#include "cluster/copy/log_owner.h"
#include "daemon/state/pipeline_internal.h"
#include "doctor/libraries.h"
#include "doctor/memory.h"
#include "doctor/ports.h"
#include "net/free_bind.h"
#include "serve/admin/admin_path.h"

#define ADDRESS_WAIT_MS  8000u /* a link's negotiation, and then DHCP */
#define ADDRESS_PAUSE_MS 50u

static_assert(PIPELINE_ERROR_BYTES >= AUTH_ERROR_BYTES &&
                  PIPELINE_ERROR_BYTES >= KEYRING_ERROR_BYTES &&
                  PIPELINE_ERROR_BYTES >= BUCKET_WHY_BYTES &&
                  PIPELINE_ERROR_BYTES >= MEMORY_SENTENCE_BYTES,
              "sentences are passed on in place");

int start_check_host(const struct config *c, struct uring_choice *ret_io,
                     char error[PIPELINE_ERROR_BYTES])
{
    struct memory_limit limit;
    int e = uring_choose(c->io_engine, ret_io);

    if (e < 0)
        return text_fail(error, PIPELINE_ERROR_BYTES, e,
                         "io_engine demands io_uring, but %s: set io_engine: auto, or %s",
                         ret_io->reason, ret_io->remedy);
    e = libraries_check(c, error, PIPELINE_ERROR_BYTES);
    if (e < 0)
        return e;
    memory_limit_of(c, &limit);
    e = memory_check(c, &limit, error);
    return e < 0 ? -EINVAL : e;
}

/* --- files ----------------------------------------------------------------------------------- */

void start_check_list(const struct config *c, struct start_file ret[START_FILES])
{
    const struct start_file files[START_FILES] = {
        { "tls.ca", c->tls.ca },
        { "tls.cert", c->tls.cert },
        { "tls.key", c->tls.key },
        { "ingest.tcp.tokens_file", auth_path(c, AUTH_TOKENS) },
        { "auth.identities_file", auth_path(c, AUTH_IDENTITIES) },
        { "auth.jwt.keys", auth_path(c, AUTH_KEYS) },
        { "encryption.keys_file", c->encryption.keys_file },
    };

    memcpy(ret, files, sizeof files);
}

/* systemd creates the files of LoadCredential= only when it starts the service. */
static bool is_credential(const char *path)
{
    static const char credentials[] = "/run/credentials/";

    return strncmp(path, credentials, strlen(credentials)) == 0;
}

bool start_check_is_missing(const char *path)
{
    struct stat st;

    return path[0] != '\0' && !is_credential(path) && stat(path, &st) < 0 &&
           (errno == ENOENT || errno == ENOTDIR);
}

/* Returns true if reading the file now gives the result that a start would get. A pipe or a
 * terminal cannot be read a second time. */
static bool can_judge(const char *path, bool was_privileged)
{
    struct stat st;

    if (path[0] == '\0' || is_credential(path))
        return false;
    if (stat(path, &st) == 0 && !S_ISREG(st.st_mode) && !S_ISDIR(st.st_mode))
        return false;
    return !was_privileged || euidaccess(path, R_OK) == 0 || errno != EACCES;
}

int start_check_files(const struct config *c, bool was_privileged, char error[PIPELINE_ERROR_BYTES])
{
    struct tls_context *tls = NULL;
    struct keyring *ring = NULL;
    int e = 0;

    if (can_judge(c->tls.ca, was_privileged) && can_judge(c->tls.cert, was_privileged) &&
        can_judge(c->tls.key, was_privileged))
        e = files_load_tls(&tls, c, error);
    for (enum auth_file file = 0; e == 0 && file < AUTH_FILES; file++) {
        if (can_judge(auth_path(c, file), was_privileged))
            e = auth_check(c, file, error);
    }
    if (e == 0 && can_judge(c->encryption.keys_file, was_privileged))
        e = keyring_open(&ring, c->encryption.keys_file, NULL, error);
    keyring_close(ring);
    tls_context_free(tls);
    return e;
}

/* --- places ---------------------------------------------------------------------------------- */

/* Tests whether a start could create files in the directory. A read-only mount proves nothing,
 * because systemd sets up the mounts of a service at each start. */
static int try_directory(const char *path, bool was_privileged)
{
    struct stat st;

    if (stat(path, &st) == 0 && !S_ISDIR(st.st_mode))
        return -ENOTDIR;
    if (euidaccess(path, W_OK | X_OK) == 0 || errno == EROFS || (was_privileged && errno == EACCES))
        return 0;
    return -errno;
}

/* A start creates the data directory, but neither its parent nor the admin socket's directory. */
static int check_directories(const struct config *c, bool was_privileged,
                             char error[PIPELINE_ERROR_BYTES])
{
    char data[CONFIG_PATH_BYTES], admin[CONFIG_PATH_BYTES];
    const char *admin_dir;
    int e = try_directory(c->data.dir, was_privileged);

    strcpy(data, c->data.dir);
    if (e == -ENOENT)
        e = try_directory(dirname(data), was_privileged);
    if (e < 0)
        return text_fail(error, PIPELINE_ERROR_BYTES, e, "data.dir: %s: %s", strerror(-e),
                         c->data.dir);
    strcpy(admin, c->admin.socket);
    admin_dir = dirname(admin);
    if (c->admin.socket[0] != '\0' && strcmp(admin_dir, c->data.dir) != 0)
        e = try_directory(admin_dir, was_privileged);
    if (e < 0)
        return text_fail(error, PIPELINE_ERROR_BYTES, e, "admin.socket: %s: %s", strerror(-e),
                         admin_dir);
    return 0;
}

/* A restored copy belongs to no node yet. An empty or missing directory passes, too, because an
 * operator moves the data there only after the stop. */
static int check_owner(const struct config *next, const struct config *running,
                       char error[PIPELINE_ERROR_BYTES])
{
    struct node_state owner = { .node = running->node.id, .region = running->node.region };
    char log[CONFIG_PATH_BYTES + sizeof "/log"];

    snprintf(log, sizeof log, "%s/log", next->data.dir);
    if (strcmp(next->data.dir, running->data.dir) != 0 && log_owner_read(log, &owner) < 0)
        return 0;
    if (owner.copied || (owner.node == next->node.id && owner.region == next->node.region))
        return 0;
    return text_refuse(error, PIPELINE_ERROR_BYTES,
                       "data.dir belongs to node.id %u and node.region %u", owner.node,
                       owner.region);
}

static bool is_same_file(const char *a, const char *b)
{
    struct stat x, y;

    return strcmp(a, b) == 0 ||
           (stat(a, &x) == 0 && stat(b, &y) == 0 && x.st_dev == y.st_dev && x.st_ino == y.st_ino);
}

static int check_admin_socket(const struct config *next, const struct config *running,
                              char error[PIPELINE_ERROR_BYTES])
{
    char why[ADMIN_OPEN_ERROR_BYTES];
    const char *path = next->admin.socket;
    const int e = is_same_file(path, running->admin.socket) ? 0 : admin_path_check(path, why);

    if (e != -EEXIST && e != -EADDRINUSE)
        return 0;
    return text_fail(error, PIPELINE_ERROR_BYTES, e, "admin.socket: %s", why);
}

/* Opening a bucket validates its settings, and makes no request. */
static int check_bucket(const struct config_bucket *c, char error[PIPELINE_ERROR_BYTES])
{
    struct bucket *b = NULL;
    const int e = c->url[0] != '\0' ? bucket_open(&b, c, error) : 0;

    bucket_close(b);
    return e;
}

static int check_ports(const struct config *next, const struct config *running, bool was_privileged,
                       char error[PIPELINE_ERROR_BYTES])
{
    struct listen_ports wanted, own;
    char text[CONFIG_ITEM_BYTES];

    ports_list(next, &wanted);
    ports_list(running, &own);
    for (const struct listen_port *p = wanted.port; p < wanted.port + wanted.n; p++) {
        struct config_endpoint at = p->at;
        int e;

        /* The node frees its own ports when it stops, so only their address is tested. */
        for (unsigned i = 0; i < own.n; i++) {
            if (own.port[i].type == p->type && own.port[i].at.port == p->at.port)
                at.port = 0;
        }
        e = ports_is_repeated(&wanted, p) ? -EADDRINUSE : ports_try(&at, p->type);
        if (e == -EADDRINUSE || e == -EADDRNOTAVAIL || (e == -EACCES && !was_privileged)) {
            config_endpoint_text(&p->at, text);
            return text_fail(error, PIPELINE_ERROR_BYTES, e, "%s: %s: %s", p->key, text,
                             strerror(-e));
        }
    }
    return 0;
}

static int check_addresses(const struct listen_ports *all, char error[PIPELINE_ERROR_BYTES])
{
    char text[CONFIG_ITEM_BYTES];

    for (const struct listen_port *p = all->port; p < all->port + all->n; p++) {
        if (ports_try(&(struct config_endpoint){ .ip = p->at.ip }, p->type) != -EADDRNOTAVAIL)
            continue;
        config_endpoint_text(&p->at, text);
        return text_fail(error, PIPELINE_ERROR_BYTES, -EADDRNOTAVAIL, "cannot bind %s (%s): %s",
                         text, p->key, strerror(EADDRNOTAVAIL));
    }
    error[0] = '\0';
    return 0;
}

int start_check_addresses(const struct config *c, char error[PIPELINE_ERROR_BYTES])
{
    const struct timespec pause = clock_timespec(ADDRESS_PAUSE_MS * NS_PER_MS);
    struct listen_ports all;
    int e;

    if (c->ingest.xdp.mode == CONFIG_XDP_SOCKET || c->ingest.xdp.interfaces.n == 0)
        return 0;
    ports_list(c, &all);
    e = check_addresses(&all, error);
    if (e < 0)
        report_info("address_missing", "%s: waiting up to %u ms for it", error, ADDRESS_WAIT_MS);
    for (unsigned ms = 0; e < 0 && ms < ADDRESS_WAIT_MS; ms += ADDRESS_PAUSE_MS) {
        nanosleep(&pause, NULL);
        e = check_addresses(&all, error);
    }
    if (e == 0)
        free_bind_enable();
    return e;
}

int start_check_places(const struct config *next, const struct config *running, bool was_privileged,
                       char error[PIPELINE_ERROR_BYTES])
{
    struct config_bucket table;
    int e;

    config_table_bucket(next, &table);
    e = check_owner(next, running, error);
    e = e ?: check_directories(next, was_privileged, error);
    e = e ?: check_admin_socket(next, running, error);
    e = e ?: check_bucket(&next->archive.bucket, error);
    e = e ?: check_bucket(&table, error);
    return e ?: check_ports(next, running, was_privileged, error);
}
