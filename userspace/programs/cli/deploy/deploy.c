/*
 * deploy.c - `sluice deploy`: its command line, and the list of the files that it writes.
 */
#include "cli/deploy/deploy.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/text.h"
#include "cli/common/text_file.h"
#include "net/auth/identities.h"

/* `kubectl apply` copies a Secret, in base64, into an annotation of at most 256 KiB. */
#define APPLY_BYTES_MAX  (185u << 10)
#define SECRET_BYTES_MAX (1u << 20)

#define FOUNDERS "secrets/founders" /* ID=HOST of the nodes that are taken to have the cluster */

static const char about[] =
    "sluice deploy FILE [options]\n"
    "sluice deploy SUBCOMMAND [options]\n"
    "\n"
    "Generates a directory for each host and each client of a cluster. FILE names\n"
    "the regions, hosts, bucket and clients: see docs/operate/production.md, or\n"
    "docs/operate/kubernetes.md. A later run applies the changes in FILE, and renews\n"
    "certificates that expire within 60 days.\n"
    "\n"
    "To rotate a client's token, rename its file `token` to `token.old`, and\n"
    "deploy. The hosts accept both tokens until you delete `token.old` and deploy\n"
    "again.\n";

static const char examples[] = "Examples:\n"
                               "  sluice deploy prod.yaml --dry-run\n"
                               "  sluice deploy install ./ams1.example.org\n"
                               "\n"
                               "Exit codes: 0 ok, 2 usage or a mistake in FILE, 4 refused.\n";

#define FLAG_STRUCT struct deploy_options
static const struct flag flags[] = {
    { "dry-run", NULL, FLAG_BOOL(is_dry), "show what would change, and write nothing" },
    { "out", "DIR", FLAG_TEXT(out),
      "the output directory (default: the cluster's name, beside\n"
      "FILE)" },
    { "retire-key", "ID", FLAG_TEXT(retired),
      "allow the removal of this encryption key; data that still\n"
      "needs the key becomes unreadable" },
    { "all-hosts-new", NULL, FLAG_BOOL(all_hosts_new),
      "allow a FILE in which no node keeps both its id and its host" },
    { "own-data", NULL, FLAG_BOOL(own_data),
      "confirm that the existing data on this host belongs to this\n"
      "cluster" },
    { "host", "HOST", FLAG_TEXT(host),
      "this machine's name in the cluster's file, for a host behind\n"
      "NAT" },
    { "root", "DIR", FLAG_TEXT(root), "install below DIR, and do not start the service" },
    { .name = NULL },
};

static const struct command_line command = {
    .name = "deploy",
    .about = about,
    .flags = { flags, CLI_LOCAL_FLAGS },
    .more = examples,
    .arguments = true,
};

static const char first_words[] =
    "Wrote the folders of all hosts and clients into <<out>>.\n\n"
    "Keep a copy of it in a safe place OUTSIDE BOTH REGIONS, above all of these secrets:\n"
    "  <<out>>/secrets/keys     without it, no pack, bucket or backup can be read\n"
    "  <<out>>/secrets/ca.key   whoever has it can be any node or admin\n\n";

static const char first_steps[] =
    "Next, in that folder:\n"
    "  ansible-playbook -i inventory.yaml playbook.yaml   # or `sluice deploy install` on each "
    "host\n"
    "  sluice cluster status --profile clients/operator\n"
    "<<#has_names>>For Kubernetes, see docs/operate/kubernetes.md.\n<</has_names>>";

static const char kubernetes_steps[] =
    "Next, in that folder, as docs/operate/kubernetes.md explains:\n"
    "<<#regions>>  kubectl apply --server-side -f kubernetes/<<region_name>>.yaml\n<</regions>>"
    "<<#is_later>>  sh kubernetes/restart.sh   # for a new image or configuration\n"
    "Then apply the changed Secrets in kubernetes/clients.\n<</is_later>>";

static const char later_steps[] =
    "Next, install the hosts' folders again, and give the clients their changed ones.\n";

static const char new_nodes[] =
    "<<#hosts>><<#is_new>>If the cluster has formed without <<id>>=<<reached>>:7401, tell it with "
    "`sluice cluster add` or `replace`.\n<</is_new>><</hosts>>";

static const char *beside(char ret[PATH_MAX], const char *file, const char *name)
{
    return deploy_path(ret, "%.*s%s", *name == '/' ? 0 : (int)(basename(file) - file), file, name);
}

/* Owns the content. */
static void give_hosts(struct folder *f, const json_t *values, const char *name, json_t *content)
{
    const json_t *host;
    size_t i;

    json_array_foreach (json_object_get(values, "hosts"), i, host)
        folder_want(f, DEPLOY_PATH("hosts/%s/%s", deploy_text(host, "host"), name),
                    json_incref(content));
    json_decref(content);
}

static void want_shared(struct folder *f, const json_t *values, const char *file)
{
    json_t *one = deploy_fill(deploy_identities, NULL, values);
    char error[IDENTITIES_ERROR_BYTES], path[PATH_MAX];
    size_t i, room = DEPLOY_FILE_BYTES_MAX;
    struct identities *all = NULL;

    if (identities_parse(&all, "identities.yaml", json_string_value(one), json_string_length(one),
                         error) < 0)
        folder_fail(f, "%s", error);
    else
        identities_free(all);
    give_hosts(f, values, "identities.yaml", one);
    json_array_foreach (json_object_get(values, "files"), i, one) {
        static char buf[DEPLOY_FILE_BYTES_MAX + 1];
        const ssize_t n =
            text_file_bytes(beside(path, file, json_string_value(one)), buf, room + 1);

        if (n < 0 || (size_t)n > room) {
            folder_fail(f, "%s: %s", path, n < 0 ? strerror((int)-n) : "the files exceed 1 MiB");
            return;
        }
        room -= (size_t)n;
        give_hosts(f, values, DEPLOY_PATH("files/%s", basename(path)),
                   json_stringn_nocheck(buf, (size_t)n));
    }
}

/* The files whose names begin with `dir`, as a Secret of Kubernetes has them. */
static json_t *encoded(const struct folder *f, const char *dir)
{
    json_t *list = json_array(), *content;
    const char *name;

    json_object_foreach (f->files, name, content) {
        const size_t bytes = json_string_length(content);
        char *text;

        if (strncmp(name, dir, strlen(dir)) != 0)
            continue;
        text = cli_alloc(text_base64_bytes(bytes) + 1);
        text_base64_put(text, (const uint8_t *)json_string_value(content), bytes);
        json_array_append_new(list, json_pack("{ss ss+ ss}", "path", name + strlen(dir), "file",
                                              strchr(name + strlen(dir), '/') ? "files." : "",
                                              basename(name), "base64", text));
        free(text);
    }
    return list;
}

/* Finds what would break a host that has its folder already. */
static void check_config(struct folder *f, const json_t *host, const char *dir)
{
    static const char files[] = "\"/etc/sluice/files/";
    json_auto_t *before = folder_read(f, DEPLOY_PATH("%ssluiced.yaml", dir));
    const char *region = DEPLOY_PATH("\n  region: %s\n", deploy_text(host, "region"));

    if (before != NULL && !json_object_get(host, "is_new") &&
        !strstr(json_string_value(before), region))
        folder_fail(
            f,
            "node %s cannot change its region: keep the order of the regions, or give it a new id",
            deploy_text(host, "id"));
    for (const char *at = deploy_text(host, "config"); (at = strstr(at, files)) != NULL;) {
        const int bytes = (int)strcspn(at += sizeof files - 1, "\" ");

        if (bytes > 0 && !json_object_get(f->files, DEPLOY_PATH("%sfiles/%.*s", dir, bytes, at)))
            folder_fail(f, "the configuration needs %.*s, which `files` does not list", bytes, at);
    }
}

static bool has_line(const json_t *text, const char *wanted)
{
    size_t bytes;

    EACH_LINE (line, bytes, json_string_value(text) ?: "") {
        if (bytes == strlen(wanted) && memcmp(line, wanted, bytes) == 0)
            return true;
    }
    return false;
}

/* New nodes wait to be added only as long as one of their founders has a cluster. Without the
 * hosts' folders, all nodes look new, and the list of the last run's files tells their hosts. */
static void check_hosts(struct folder *f, const json_t *values)
{
    const bool has_folders = !folder_is_empty(DEPLOY_PATH("%s/hosts", f->path));
    json_auto_t *written = folder_read(f, DEPLOY_WRITTEN);
    const json_t *host;
    size_t i;

    json_array_foreach (json_object_get(values, "hosts"), i, host) {
        if (has_folders
                ? json_object_get(host, "is_new") == NULL
                : has_line(written, DEPLOY_PATH("hosts/%s/node.crt", deploy_text(host, "host"))))
            return;
    }
    if (has_folders || written != NULL)
        folder_fail(f, "no node keeps its id and its host, so the new ones would begin a second, "
                       "empty cluster: change one line at a time, and finish `sluice cluster "
                       "replace` before the next; give --all-hosts-new if no cluster runs, or if "
                       "the nodes take their data along");
}

/* Keeps the founders that remain. Returns whether the last one leaves, and then begins the list
 * anew. That is no failure, because a correct move to new machines ends in the same way. */
static bool want_founders(struct folder *f, const json_t *values, bool renews)
{
    json_auto_t *before = folder_read(f, FOUNDERS);
    json_auto_t *kept = json_pack("{s[]}", "hosts");
    json_t *host;
    size_t i;

    json_array_foreach (json_object_get(values, "hosts"), i, host) {
        const char *pair = DEPLOY_PATH("%s=%s", deploy_text(host, "id"), deploy_text(host, "host"));

        if (before != NULL ? has_line(before, pair) : json_object_get(host, "is_new") == NULL)
            json_array_append(json_object_get(kept, "hosts"), host);
    }
    const bool is_empty = json_array_size(json_object_get(kept, "hosts")) == 0;

    folder_want(f, FOUNDERS,
                deploy_fill("<<#hosts>><<id>>=<<host>>\n<</hosts>>", NULL,
                            is_empty || renews ? values : kept));
    return before != NULL && is_empty && !renews;
}

/* Warns for one host only, because most share their urls. */
static void check_urls(const json_t *values)
{
    char sentence[CONFIG_ERROR_BYTES];
    bool is_doubtful = false;
    const json_t *hosts = json_object_get(values, "hosts");

    for (size_t i = 0; i < json_array_size(hosts) && !is_doubtful; i++) {
        const char *text = deploy_text(json_array_get(hosts, i), "config");
        struct config *c = cli_alloc(sizeof *c);

        is_doubtful =
            config_parse("", text, strlen(text), c, sentence) == 0 && config_url_doubt(c, sentence);
        config_fini(c);
        free(c);
    }
    if (is_doubtful)
        cli_error(CLI_OK, "warning: %s", sentence);
}

/* Only a warning, because most users of the folder do not need the manifests. */
static void check_secret_size(const struct folder *f, const json_t *host)
{
    const char *dir = DEPLOY_PATH("hosts/%s/", deploy_text(host, "host")), *name;
    const json_t *content;
    size_t bytes = 0;

    json_object_foreach (f->files, name, content)
        bytes += strncmp(name, dir, strlen(dir)) == 0 ? json_string_length(content) : 0;
    if (f->rc == CLI_OK && bytes > APPLY_BYTES_MAX)
        cli_error(CLI_OK, "a host's files have %zu KiB, so Kubernetes %s", bytes >> 10,
                  bytes > SECRET_BYTES_MAX ? "refuses them: a Secret holds 1 MiB"
                                           : "takes them only with `kubectl apply --server-side`");
}

/* Gives a host the parts of a manifest that its StatefulSet and the Job of a restore share. */
static void add_parts(json_t *host, json_t *region, const json_t *values)
{
    json_auto_t *both = json_copy(region);

    json_object_update(both, host);
    json_object_set_new(host, "secret_object", deploy_fill(deploy_kubernetes_secret, both, values));
    json_object_set_new(host, "pod_spec", deploy_fill(deploy_kubernetes_pod, both, values));
}

/* Only the regions' manifests are directly in kubernetes/, so that `kubectl apply` can take the
 * whole directory. */
static void want_manifests(struct folder *f, json_t *region, const json_t *values)
{
    const char *name = deploy_text(region, "region_name");
    json_t *hosts = json_object_get(region, "hosts");
    json_auto_t *job = json_pack("{sb}", "is_job", true);

    for (size_t i = 0; i < json_array_size(hosts); i++)
        add_parts(json_array_get(hosts, i), region, values);
    if (json_is_true(json_object_get(region, "is_scattered")))
        cli_error(CLI_OK,
                  "warning: the hosts of %s do not all name one namespace, so its nodes would not "
                  "find each other on Kubernetes",
                  name);
    folder_want(f, DEPLOY_PATH("kubernetes/%s.yaml", name),
                deploy_fill(deploy_kubernetes, region, values));
    folder_want(f, DEPLOY_PATH("kubernetes/monitor/%s.yaml", name),
                deploy_fill(deploy_kubernetes_monitor, region, values));
    if (json_object_get(values, "bucket_argument") == NULL)
        return;
    json_object_update(job, region);
    json_object_update(job, json_array_get(hosts, 0));
    add_parts(job, region, values);
    folder_want(f, DEPLOY_PATH("kubernetes/restore/%s.yaml", name),
                deploy_fill(deploy_kubernetes_restore, job, values));
}

/* A Secret has the client's profile, and not a token that is being rotated out. */
static void want_client_secret(struct folder *f, const json_t *values, json_t *client)
{
    const char *name = deploy_text(client, "client");
    json_t *files = encoded(f, DEPLOY_PATH("clients/%s/", name));

    for (size_t i = json_array_size(files); i-- > 0;) {
        if (strcmp(deploy_text(json_array_get(files, i), "file"), "token.old") == 0)
            json_array_remove(files, i);
    }
    json_object_set_new(client, "files", files);
    folder_want(f, DEPLOY_PATH("kubernetes/clients/%s.yaml", name),
                deploy_fill(deploy_kubernetes_client, client, values));
}

static void want_texts(struct folder *f, const json_t *values)
{
    json_t *one;
    size_t i;

    json_array_foreach (json_object_get(values, "hosts"), i, one) {
        const char *dir = DEPLOY_PATH("hosts/%s/", deploy_text(one, "host"));

        check_config(f, one, dir);
        folder_want(f, DEPLOY_PATH("%ssluiced.yaml", dir),
                    json_incref(json_object_get(one, "config")));
        json_object_set_new(one, "files", encoded(f, dir));
    }
    json_array_foreach (json_object_get(values, "clients"), i, one) {
        if (json_object_get(one, "token") != NULL)
            folder_want(f, DEPLOY_PATH("clients/%s/profile.yaml", deploy_text(one, "client")),
                        deploy_fill(deploy_profile, one, values));
    }
    folder_want(f, "clients/prometheus/prometheus.yml",
                deploy_fill(deploy_prometheus, NULL, values));
    folder_want(f, "clients/prometheus/sluice.rules.yml", json_string(deploy_alerts));
    folder_want(f, "inventory.yaml", deploy_fill(deploy_inventory, NULL, values));
    folder_want(f, "playbook.yaml", json_string(deploy_playbook));
    if (json_object_get(values, "has_names") == NULL)
        return;
    check_secret_size(f, json_array_get(json_object_get(values, "hosts"), 0));
    folder_want(f, "compose.yaml", deploy_fill(deploy_compose, NULL, values));
    folder_want(f, "seccomp.json", json_string(deploy_seccomp));
    json_array_foreach (json_object_get(values, "regions"), i, one)
        want_manifests(f, one, values);
    folder_want(f, "kubernetes/restart.sh", deploy_fill(deploy_kubernetes_restart, NULL, values));
    json_array_foreach (json_object_get(values, "clients"), i, one) {
        if (json_object_get(one, "token") != NULL)
            want_client_secret(f, values, one);
    }
}

static void tell(struct folder *f, const json_t *values, bool is_first)
{
    json_auto_t *out = json_pack("{ss}", "out", f->path) ?: json_pack("{ss}", "out", "DIR");
    const char *next = is_first ? first_steps : later_steps, *name;
    json_t *change;

    if (json_object_get(values, "is_for_kubernetes") != NULL)
        next = kubernetes_steps;
    json_object_set_new(out, "is_later", json_boolean(!is_first));
    json_auto_t *steps = deploy_fill(
        DEPLOY_PATH("%s%s%s", is_first ? first_words : "", next, is_first ? "" : new_nodes), out,
        values);

    if (!is_first || f->is_dry)
        folder_print(f);
    json_object_foreach (f->changes, name, change) {
        if (strcmp(basename(name), "client.crt") == 0 && json_object_get(f->files, name) == NULL)
            printf("A copy of %s loses its access when the hosts have their new folders.\n", name);
    }
    if (!f->is_dry && json_object_size(f->changes) > 0)
        fputs(json_string_value(steps), stdout);
}

static int deploy(const struct deploy_options *o, const char *file, json_t *values)
{
    json_auto_t *files = json_object();
    json_auto_t *changes = json_object();
    char path[PATH_MAX];
    struct folder f = { .path = o->out ?: beside(path, file, deploy_text(values, "name")),
                        .files = files,
                        .changes = changes,
                        .is_dry = o->is_dry };
    const bool is_first = access(DEPLOY_PATH("%s/" DEPLOY_WRITTEN, f.path), F_OK) < 0;
    struct cert_dir dir = { .fd = -1 };

    if (is_first && !folder_is_empty(f.path) && access(DEPLOY_PATH("%s/secrets", f.path), F_OK) < 0)
        return cli_error(CLI_REFUSED, "%s has other files: name another folder with --out", f.path);
    if (!o->is_dry &&
        (cert_dir_open(&dir, f.path, true) != CLI_OK || cert_dir_lock(&dir) != CLI_OK))
        f.rc = CLI_REFUSED;
    folder_want(&f, ".gitignore", folder_read(&f, ".gitignore") ?: json_string("*\n"));
    deploy_secrets(&f, values, o->retired);
    if (!o->all_hosts_new)
        check_hosts(&f, values);
    if (f.rc == CLI_OK) {
        want_shared(&f, values, file);
        want_texts(&f, values);
        const bool loses_founders = want_founders(&f, values, o->all_hosts_new);

        folder_write(&f);
        if (f.rc == CLI_OK)
            check_urls(values);
        if (f.rc == CLI_OK && loses_founders)
            cli_error(CLI_OK, "warning: the last of the original nodes leaves the file: install "
                              "the folders only if `sluice cluster status` lists the nodes that "
                              "stay as members, or they will begin a second, empty cluster");
    }
    cert_dir_close(&dir);
    if (f.rc == CLI_OK && o->common.json)
        return cli_print_json(json_pack("{ss sO}", "folder", f.path, "files", changes), CLI_OK);
    if (f.rc == CLI_OK)
        tell(&f, values, is_first);
    return cli_finish(f.rc);
}

static int generate(const struct deploy_options *o)
{
    const char *path = o->common.words.arg[0];
    char error[YAML_ERROR_BYTES] = "there is not enough memory";
    json_auto_t *values = NULL;
    struct text_file file;
    int rc = text_file_read(&file, path, YAML_BYTES_MAX, CLI_USAGE);

    if (rc == CLI_OK) {
        values = deploy_file_read(file.name, file.data, file.bytes, error);
        rc = values != NULL ? deploy(o, path, values) : cli_error(CLI_USAGE, "%s", error);
    }
    free(file.data);
    return rc;
}

static int install(const struct deploy_options *o)
{
    return deploy_install(o, o->common.words.arg[0]);
}

static const struct deploy_command {
    struct subcommand is;
    int (*run)(const struct deploy_options *o);
} commands[] = {
    { { .name = "",
        .is_default = true,
        .args = { 1, 1, "one file" },
        .options = "dry-run|out|retire-key|all-hosts-new" },
      generate },
    { { .name = "install",
        .usage = "DIR",
        .args = { 1, 1, "one directory" },
        .summary = "installs a host's directory and starts the service",
        .about = "Installs a host's directory from `sluice deploy` into /etc/sluice, and starts\n"
                 "the service. A running service is only reloaded, and the command says if it\n"
                 "needs a restart. Run it on that host, as root. If DIR is -, the directory is\n"
                 "read as a tar archive from standard input.\n",
        .options = "dry-run|retire-key|own-data|host|root",
        .ignores = "all-hosts-new",
        .examples = "  sluice deploy install ./ams1.example.org\n",
        .exits = "0 ok, 2 usage, 4 refused" },
      install },
};

int deploy_main(int argc, char **argv)
{
    struct deploy_options o = { 0 };
    const struct deploy_command *c;
    int rc;

    c = cli_parse_subcommand(&command, SUBCOMMANDS(commands), argc, argv, &o, &o.common, &rc);
    return c != NULL ? c->run(&o) : rc;
}
