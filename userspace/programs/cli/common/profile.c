/*
 * profile.c - see profile.h.
 */
#include "cli/common/profile.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "cli/common/cli.h"
#include "cli/common/text_file.h"

static int read_node(struct profile *p, const struct yaml_node *y, struct text_fault *f)
{
    static const char *const keys[] = { "id",     "name", "region", "admin",
                                        "ingest", "http", "socket", NULL };
    struct profile_node n = { .region = 1, .name = "", .admin = "", .ingest = "", .socket = "" };
    const char *http = NULL; /* only the client libraries use it */

    if (spec_keys(y, "a node", keys, f) < 0 || spec_number(y, "id", 1, UINT16_MAX, &n.id, f) < 0 ||
        spec_text(y, "name", 255, &n.name, f) < 0 ||
        spec_number(y, "region", 1, 2, &n.region, f) < 0 ||
        spec_text(y, "admin", PROFILE_ADDRESS_MAX, &n.admin, f) < 0 ||
        spec_text(y, "ingest", PROFILE_ADDRESS_MAX, &n.ingest, f) < 0 ||
        spec_text(y, "http", PATH_MAX, &http, f) < 0 ||
        spec_text(y, "socket", PATH_MAX, &n.socket, f) < 0)
        return -EINVAL;
    if (http != NULL && strncmp(http, "http://", 7) != 0 && strncmp(http, "https://", 8) != 0)
        return spec_fault(f, y, "`http` is a URL, such as https://ams1.example.org:7480");
    if (p->tls.ca == NULL && n.admin[0] != '\0')
        return spec_fault(f, y, "a profile needs ca, cert and key for an `admin` address");
    if (n.socket[0] != '\0' && (p->tls.ca != NULL || n.socket[0] != '/'))
        return spec_fault(f, y, "`socket` is an absolute path, in a profile without TLS");
    if (n.id == 0 || n.name[0] == '\0')
        return spec_fault(f, y, "a node needs an id and a name");
    for (unsigned i = 0; i < p->nodes; i++) {
        if (p->node[i].id == n.id || strcmp(p->node[i].name, n.name) == 0)
            return spec_fault(f, y, "an earlier node has the same id or name");
    }
    if (p->nodes == PROFILE_NODES_MAX)
        return spec_fault(f, y, "a profile has at most %u nodes", PROFILE_NODES_MAX);
    p->node[p->nodes++] = n;
    return 0;
}

int profile_read(struct profile *ret, const struct yaml_node *root, struct text_fault *f)
{
    static const char *const keys[] = { "ca", "cert", "key", "retry", "nodes", NULL };
    static const char *const retries[] = { "default", "forever", NULL };
    const struct yaml_node *nodes = yaml_child(root, "nodes");
    struct tls_files *t = &ret->tls;
    unsigned retry = 0;

    if (spec_keys(root, "a profile", keys, f) < 0 ||
        spec_text(root, "ca", PATH_MAX, &t->ca, f) < 0 ||
        spec_text(root, "cert", PATH_MAX, &t->cert, f) < 0 ||
        spec_text(root, "key", PATH_MAX, &t->key, f) < 0 ||
        spec_word(root, "retry", retries, &retry, f) < 0)
        return -EINVAL;
    ret->retries_forever = retry == 1;
    if (!t->ca != !t->cert || !t->ca != !t->key)
        return spec_fault(f, root, "a profile needs all of ca, cert and key, or none without TLS");
    if (!nodes || nodes->type != YAML_SEQUENCE)
        return spec_fault(f, root, "a profile needs a list of nodes");
    for (const struct yaml_node *y = nodes->first; y != NULL; y = y->next) {
        if (read_node(ret, y, f) < 0)
            return -EINVAL;
    }
    return 0;
}

bool profile_find(const char *name, char ret[PATH_MAX])
{
    const char *config = getenv("XDG_CONFIG_HOME") ?: "", *home = getenv("HOME") ?: "";
    struct stat st;

    if (strchr(name, '/') != NULL)
        return snprintf(ret, PATH_MAX, "%s%s", name,
                        stat(name, &st) == 0 && S_ISDIR(st.st_mode) ? "/profile.yaml" : "") <
               PATH_MAX;
    return snprintf(ret, PATH_MAX, "%s%s/sluice/%s/profile.yaml", config[0] ? config : home,
                    config[0] ? "" : "/.config", name) < PATH_MAX;
}

static const char *beside(const char *path, const char *file)
{
    const size_t folder = file[0] == '/' ? 0 : (size_t)(strrchr(path, '/') + 1 - path);
    char *ret = cli_alloc(folder + strlen(file) + 1);

    strcpy(mempcpy(ret, path, folder), file);
    return ret;
}

/* Fills in p, which borrows the texts of doc. */
static const struct profile *load(struct profile *p, struct yaml_doc *doc, const char *name)
{
    char path[PATH_MAX], error[YAML_ERROR_BYTES];
    struct text_file file = { 0 };
    struct text_fault f;
    int rc = profile_find(name, path) ? text_file_read(&file, path, YAML_BYTES_MAX, CLI_USAGE)
                                      : cli_error(CLI_USAGE, "the name of the profile is too long");

    if (rc == CLI_OK && yaml_parse(doc, path, file.data, file.bytes, error) < 0)
        rc = cli_error(CLI_USAGE, "%s", error);
    if (rc == CLI_OK && doc->nodes == 0)
        rc = cli_error(CLI_USAGE, "%s is empty", path);
    if (rc == CLI_OK && profile_read(p, doc->node, &f) < 0)
        rc = cli_error(CLI_USAGE, "%s:%u:%u: %s", path, f.line, f.column, f.sentence);
    free(file.data);
    if (rc != CLI_OK)
        return NULL;
    if (p->tls.ca == NULL)
        return p;
    p->tls.ca = beside(path, p->tls.ca);
    p->tls.cert = beside(path, p->tls.cert);
    p->tls.key = beside(path, p->tls.key);
    return p;
}

static struct profile loaded;

bool profile_retries_forever(void) { return loaded.retries_forever; }

const struct profile *profile_load(const char *name)
{
    static struct yaml_doc doc;

    return load(&loaded, &doc, name);
}

const struct profile *profile_load_target(const char *name)
{
    static struct profile target;
    static struct yaml_doc doc;

    return load(&target, &doc, name);
}
