/*
 * deploy_install.c - `sluice deploy install`: copies a host's folder to /etc/sluice, and starts the
 * service. It never restarts a node, because it cannot know how the others are.
 */
#include <dirent.h>
#include <grp.h>
#include <ifaddrs.h>
#include <netdb.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/program.h"
#include "cli/deploy/deploy.h"
#include "config/config.h"

#define CONFIG      "sluiced.yaml"
#define KEYS_MS_MAX (3600 * 1000) /* a large bucket takes long to list */

struct install {
    const struct deploy_options *o;
    struct folder etc, system; /* /etc/sluice, and /etc */
    struct config wanted, present;
    struct keyring *ring; /* of the folder */
    bool is_own;          /* an earlier run has written the present configuration */
    bool adopts_data;     /* they are this node's, but the host was not set up for it */
};

/* The configuration comes last, so a node that starts with it has all other files. */
static void read_folder(struct install *in, const char *path, const char *shown)
{
    static const char *const needed[] = { "ca.crt", "node.crt",        "node.key",
                                          "keys",   "identities.yaml", CONFIG };
    struct folder from = { .path = path };
    DIR *d = opendir(DEPLOY_PATH("%s/files", path));

    for (const struct dirent *e; d != NULL && (e = readdir(d)) != NULL;) {
        const char *name = DEPLOY_PATH("files/%s", e->d_name);

        if (e->d_name[0] != '.' && certificate_name_valid(e->d_name, strlen(e->d_name)))
            folder_want(&in->etc, name, folder_read(&from, name));
    }
    if (d != NULL)
        closedir(d);
    for (size_t i = 0; i < sizeof needed / sizeof *needed; i++) {
        json_t *content = folder_read(&from, needed[i]);

        if (content == NULL)
            folder_fail(&in->etc, "%s has no %s: take one of the folders in hosts/", shown,
                        needed[i]);
        folder_want(&in->etc, needed[i], content);
    }
    from.rc = in->etc.rc;
    in->ring = deploy_check_secrets(&from);
    in->etc.rc = from.rc;
}

static void read_tar(struct install *in)
{
    char dir[] = "/tmp/sluice-deploy-XXXXXX";

    if (mkdtemp(dir) == NULL) {
        folder_fail(&in->etc, "/tmp: %s", strerror(errno));
        return;
    }
    /* The archive sets the mode of the inner folder only. */
    if (system(DEPLOY_PATH("cd %s && mkdir in && tar -xf - --no-same-owner -C in", dir)) != 0)
        folder_fail(&in->etc, "the standard input is no complete tar archive");
    read_folder(in, DEPLOY_PATH("%s/in", dir), "the archive");
    if (system(DEPLOY_PATH("rm -rf %s", dir)) != 0)
        folder_fail(&in->etc, "%s has secrets, and cannot be removed", dir);
}

static bool has_address(const struct addrinfo *a)
{
    char wanted[NI_MAXHOST], own[NI_MAXHOST];
    struct ifaddrs *all;
    bool found = false;

    if (getnameinfo(a->ai_addr, a->ai_addrlen, wanted, sizeof wanted, NULL, 0, NI_NUMERICHOST) !=
            0 ||
        getifaddrs(&all) < 0)
        return false;
    for (const struct ifaddrs *i = all; i != NULL && !found; i = i->ifa_next)
        found = i->ifa_addr != NULL && i->ifa_addr->sa_family == a->ai_family &&
                getnameinfo(i->ifa_addr, a->ai_addrlen, own, sizeof own, NULL, 0, NI_NUMERICHOST) ==
                    0 &&
                strcmp(own, wanted) == 0;
    freeifaddrs(all);
    return found;
}

static bool is_this_machine(const char *host)
{
    char own[HOST_NAME_MAX + 1] = "";
    struct addrinfo *all;
    bool is = gethostname(own, sizeof own) == 0 && strcasecmp(own, host) == 0;

    if (is || getaddrinfo(host, NULL, NULL, &all) != 0)
        return is;
    /* Debian gives a machine's own name an address that no interface lists. */
    for (const struct addrinfo *a = all; a != NULL && !is; a = a->ai_next)
        is = has_address(a) ||
             (a->ai_family == AF_INET &&
              ((struct sockaddr_in *)(void *)a->ai_addr)->sin_addr.s_addr == htonl(0x7f000101));
    freeaddrinfo(all);
    return is;
}

static void check_host(struct install *in)
{
    const char *at = in->wanted.peer.advertise, *given = in->o->host;
    const bool is_v6 = *at == '[';
    const char *host = DEPLOY_PATH("%.*s", (int)strcspn(at + is_v6, is_v6 ? "]" : ":"), at + is_v6);

    if (given != NULL ? strcasecmp(given, host) != 0 : !is_this_machine(host))
        folder_fail(&in->etc, "this folder is meant for the host %s, not for %s", host,
                    given ?: "this machine; if it has that name behind NAT, give it with --host");
}

/* For a disk whose host has a new system, or that has moved to another machine. */
static void check_owner(struct install *in, const char *dir)
{
    const struct config *is = &in->wanted;
    const enum deploy_owner owner =
        deploy_data_owner(dir, is, deploy_text(in->etc.files, "identities.yaml"), in->ring);

    if (owner == DEPLOY_OTHER_NODE)
        folder_fail(&in->etc,
                    "%s already has data, but no log of node %u in region %u: mount the right "
                    "disk, or stop sluiced and move the data away",
                    dir, is->node.id, is->node.region);
    else if (owner == DEPLOY_OTHER_KEYS)
        folder_fail(&in->etc,
                    "%s already has data, which need a key that this folder lacks: see `sluice log "
                    "keys`, and take the folder of their cluster",
                    dir);
    else if (owner == DEPLOY_UNKNOWN_CLUSTER && !in->o->own_data)
        folder_fail(
            &in->etc,
            "%s already has data of a node %u, but perhaps of another cluster: if they "
            "are this cluster's, give --own-data; otherwise stop sluiced, and move them away",
            dir, is->node.id);
    else
        in->adopts_data = true;
}

/* Data may only stay with the node that has written them. Its keys show which cluster that is. */
static void check_data(struct install *in, const char *root)
{
    json_auto_t *config = folder_read(&in->etc, CONFIG);
    const struct config *was = &in->present, *is = &in->wanted;
    const char *dir = DEPLOY_PATH("%s%s", root, is->data.dir);
    char error[CONFIG_ERROR_BYTES], other[PATH_MAX];

    if (config_parse(DEPLOY_PATH("%s/" CONFIG, in->etc.path), json_string_value(config) ?: "",
                     json_string_length(config), &in->present, error) < 0)
        folder_fail(&in->etc, "%s", error);
    in->is_own =
        strncmp(json_string_value(config) ?: "", DEPLOY_HEADER, strlen(DEPLOY_HEADER)) == 0;
    if (in->is_own && was->node.id == is->node.id && was->node.region == is->node.region)
        return;
    if (folder_is_empty(dir) && was->data.dir[0] == '/')
        dir = deploy_path(other, "%s%s", root, was->data.dir);
    if (folder_is_empty(dir))
        return;
    if (dir == other || (!in->is_own && was->peer.listen.port != 0))
        folder_fail(&in->etc,
                    "%s already has data, of a node that was set up by hand: stop sluiced, and "
                    "move the data away",
                    dir);
    else
        check_owner(in, dir);
}

/* Asks `sluice log keys` about a directory or a bucket. config may be NULL. */
static void check_retired(struct install *in, const char *place, const char *config)
{
    const char *argv[] = { "/proc/self/exe",           "log",  "keys", place, "--json",
                           config ? "--config" : NULL, config, NULL };
    json_auto_t *answer = NULL;
    struct program_output out;
    const json_t *key;
    size_t i;

    program_run(&out, (char *const *)argv, KEYS_MS_MAX);
    answer = out.code == 0 ? json_loadb(out.text, out.bytes, 0, NULL) : NULL;
    if (answer == NULL)
        folder_fail(&in->etc, "it is not known whether %s needs the key: %.*s", place,
                    (int)strcspn(out.error, "\n"), out.error);
    json_array_foreach (json_object_get(answer, "keys"), i, key) {
        if (strcmp(deploy_text(key, "id"), in->o->retired) == 0)
            folder_fail(
                &in->etc,
                "%s still needs the key %s: copy its line from %s/keys back into secrets/keys",
                place, in->o->retired, in->etc.path);
    }
    program_fini(&out);
}

static void check_keys(struct install *in)
{
    const char *dir = DEPLOY_PATH("%s%s", in->o->root ?: "", in->wanted.data.dir);

    folder_check_keys(&in->etc, "keys", deploy_text(in->etc.files, "keys"), in->o->retired);
    if (in->o->retired == NULL || in->etc.rc != CLI_OK)
        return;
    if (!folder_is_empty(dir))
        check_retired(in, dir, NULL);
    if (in->o->root == NULL && in->present.archive.bucket.url[0] != '\0')
        check_retired(in, in->present.archive.bucket.url, in->present.file);
}

static void keep_former_config(struct install *in)
{
    const char *path = DEPLOY_PATH("%s/" CONFIG, in->etc.path);

    if (in->etc.rc == CLI_OK && !in->is_own && !in->o->is_dry &&
        link(path, DEPLOY_PATH("%s.before", path)) < 0 && errno != ENOENT && errno != EEXIST)
        folder_fail(&in->etc, "%s cannot be kept: %s", path, strerror(errno));
}

/* A node makes its socket when it starts. */
static bool needs_restart(const struct install *in)
{
    char path[CONFIG_PATH_BYTES];
    struct stat config, socket;

    config_admin_socket(&in->wanted, path);
    return json_object_get(in->etc.changes, CONFIG) != NULL ||
           json_object_size(in->system.changes) > 0 ||
           (stat("/etc/sluice/" CONFIG, &config) == 0 && stat(path, &socket) == 0 &&
            config.st_mtime > socket.st_mtime);
}

static void start(struct install *in)
{
    const bool runs = system("systemctl --quiet is-active sluiced") == 0;

    if (json_object_get(in->system.changes, DEPLOY_DROP_IN) != NULL &&
        system("systemctl daemon-reload") != 0)
        folder_fail(&in->etc, "the files are installed, but `systemctl daemon-reload` has failed");
    else if (system(runs ? "systemctl reload sluiced" : "systemctl --quiet enable --now sluiced") !=
             0)
        folder_fail(&in->etc, "the files are installed, but the service has failed: see "
                              "`journalctl -u sluiced`");
    else if (runs && needs_restart(in))
        cli_error(CLI_OK,
                  "the new configuration applies after `systemctl restart sluiced`: restart "
                  "one node at a time, when `sluice cluster ok-to-stop` allows it; a member "
                  "needs no restart if only other hosts have changed");
    else if (!runs)
        cli_error(CLI_OK, "node %u is started", in->wanted.node.id);
}

static void print_changes(struct install *in)
{
    const bool system_has_changed = json_object_size(in->system.changes) > 0;

    /* The playbook takes "is up to date" to mean that nothing on the host has changed. */
    if (json_object_size(in->etc.changes) > 0 || !system_has_changed)
        folder_print(&in->etc);
    if (system_has_changed)
        folder_print(&in->system);
}

int deploy_install(const struct deploy_options *o, const char *from)
{
    static struct install in;
    json_auto_t *files = json_object();
    json_auto_t *changes = json_object();
    json_auto_t *system_changes = json_object();
    const struct group *group = getgrnam("sluice");
    struct folder *etc = &in.etc;
    char error[CONFIG_ERROR_BYTES];

    if (group == NULL || geteuid() != 0)
        return cli_error(CLI_REFUSED, "this needs root, on a host with the package sluice");
    umask(022);
    in.o = o;
    *etc = (struct folder){ .path = DEPLOY_PATH("%s/etc/sluice", o->root ?: ""),
                            .files = files,
                            .changes = changes,
                            .readers = group->gr_gid,
                            .is_dry = o->is_dry };
    in.system = (struct folder){ .path = DEPLOY_PATH("%s/etc", o->root ?: ""),
                                 .changes = system_changes,
                                 .is_public = true,
                                 .is_dry = o->is_dry };
    if (strcmp(from, "-") == 0)
        read_tar(&in);
    else
        read_folder(&in, from, from);
    if (etc->rc == CLI_OK &&
        config_parse(CONFIG, deploy_text(files, CONFIG), strlen(deploy_text(files, CONFIG)),
                     &in.wanted, error) < 0)
        folder_fail(etc, "%s", error);
    if (etc->rc == CLI_OK) {
        check_host(&in);
        check_data(&in, o->root ?: "");
        check_keys(&in);
        keep_former_config(&in);
        folder_write(etc);
    }
    if (etc->rc == CLI_OK) {
        deploy_system(&in.system, &in.wanted, o->root == NULL);
        etc->rc = in.system.rc;
    }
    if (etc->rc == CLI_OK && !o->common.json)
        print_changes(&in);
    fflush(stdout);
    if (etc->rc == CLI_OK && in.adopts_data &&
        (in.wanted.archive.bucket.url[0] != '\0' || in.wanted.table.url[0] != '\0'))
        cli_error(CLI_OK,
                  "the node keeps its data; if this machine or its system is new, it leaves its "
                  "bucket and its table alone until most other voters confirm it, or you run "
                  "`sluice archive take-over` here");
    if (etc->rc == CLI_OK && !o->is_dry && o->root == NULL)
        start(&in);
    keyring_close(in.ring);
    config_fini(&in.wanted);
    config_fini(&in.present);
    if (etc->rc == CLI_OK && o->common.json)
        return cli_print_json(json_pack("{ss sO sO}", "folder", etc->path, "files", changes,
                                        "systemFiles", system_changes),
                              CLI_OK);
    return cli_finish(etc->rc);
}
