/*
 * cluster_manifest.c - loss manifests: `sluice cluster manifest`, and --manifest of others.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/private_file.h"
#include "cli/cluster/cluster.h"
#include "cli/common/reach.h"
#include "cli/common/text_file.h"
#include "net/tls/signed.h"

/* --- one that a node has sent -------------------------------------------------------------------
 */

/* Opens the empty file that an interrupted command has left. */
static int open_empty(const char *path)
{
    int fd = open(path, O_WRONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    struct stat s;

    if (fd < 0 || (fstat(fd, &s) == 0 && S_ISREG(s.st_mode) && s.st_size == 0))
        return fd;
    close(fd);
    errno = EEXIST;
    return -1;
}

int cluster_manifest_create(const struct cluster_options *o, int *ret)
{
    *ret = -1;
    if (o->manifest == NULL)
        return CLI_OK;
    *ret = private_open(AT_FDCWD, o->manifest, O_WRONLY | O_EXCL);
    if (*ret < 0 && errno == EEXIST)
        *ret = open_empty(o->manifest);
    return *ret >= 0 ? CLI_OK : cli_error(CLI_USAGE, "%s: %s", o->manifest, strerror(errno));
}

int cluster_manifest_save(const struct cluster_options *o, int fd, int rc, const char *pem)
{
    const size_t n = strlen(pem);
    int saved = CLI_OK;

    if (fd < 0)
        return rc;
    /* NEGATIVE: the manifest itself says that members are missing in it. */
    if (rc != CLI_OK && (rc != CLI_NEGATIVE || n == 0))
        saved = rc;
    else if (n == 0)
        saved = cli_error(CLI_NEGATIVE, "there is no manifest: that node has no TLS, and so no key "
                                        "to sign with, or its log names another cause");
    else if (write(fd, pem, n) != (ssize_t)n || fsync(fd) < 0)
        saved = cli_error(CLI_REFUSED, "%s cannot be written: %s", o->manifest, strerror(errno));
    close(fd);
    if (saved != CLI_OK)
        (void)unlink(o->manifest);
    return saved != CLI_OK ? saved : rc;
}

int cluster_manifest_foretell(const struct cluster_options *o)
{
    const struct admin_request r = { .which = ADMIN_CLUSTER_STATUS,
                                     .cluster_status.timeout_ms = 1 }; /* it is about one node */
    sluice_v1_ClusterStatusResponse *s;
    int rc;

    if (o->manifest == NULL)
        return CLI_OK;
    s = cli_alloc(sizeof *s);
    rc = cli_call(&o->common, &r, ADMIN_BODY_CLUSTER_STATUS, sluice_v1_ClusterStatusResponse_fields,
                  s);
    if (rc == CLI_OK && s->self.certificate_until_s == 0)
        fprintf(stderr,
                "node %u has no TLS, and so no key to sign a manifest with: %s will not be "
                "written\n",
                (unsigned)s->self.node, o->manifest);
    free(s);
    return rc;
}

int cluster_manifest_of_failover(const struct cluster_options *o, int fd, int rc, const char *pem)
{
    if (cluster_manifest_save(o, fd, rc, pem) != CLI_OK && rc == CLI_OK)
        fputs("the failover itself is done\n", stderr);
    return rc;
}

/* --- one that was kept --------------------------------------------------------------------------
 */

static int show(const struct cluster_options *o, const char *text, const struct certificate *signer,
                int64_t time_s)
{
    char time[CLI_TIME_BYTES];
    json_t *manifest;

    if (!o->common.json) {
        fputs(text, stdout);
        fprintf(stderr, "signed by node %u (%s) at %s\n", signer->node, signer->name,
                cli_time(time, (uint64_t)time_s * 1000000000u));
        return cli_finish(CLI_OK);
    }
    manifest = json_loads(text, 0, NULL);
    if (manifest == NULL)
        return cli_error(CLI_NEGATIVE, "%s: what was signed is not JSON", o->common.words.arg[0]);
    return cli_print_json(json_pack("{s:i, s:s, s:I, s:o}", "signedBy", (int)signer->node, "name",
                                    signer->name, "signedS", (json_int_t)time_s, "manifest",
                                    manifest),
                          CLI_OK);
}

int cluster_manifest(const struct cluster_options *o)
{
    struct tls_files files = o->common.tls;
    char error[TLS_ERROR_BYTES], *pem, *text;
    struct certificate signer;
    int64_t time_s;
    ssize_t bytes;
    int rc;

    if (files.ca == NULL && reach_tls(&o->common, &files) != CLI_OK)
        return CLI_USAGE;
    (void)cli_tls_files(&files);
    if (files.ca == NULL)
        return cli_usage("manifest needs --ca, the CA's certificate, or $SLUICE_CA");
    pem = cli_alloc(SIGNED_BYTES_MAX + 1);
    bytes = text_file_bytes(o->common.words.arg[0], pem, SIGNED_BYTES_MAX + 1);
    if (bytes < 0) {
        rc = cli_error(CLI_USAGE, "%s: %s", o->common.words.arg[0], strerror((int)-bytes));
    } else {
        int n = signed_open(&text, &signer, &time_s, pem, (size_t)bytes, files.ca, error);

        if (n < 0) {
            rc = cli_error(n == -ENOENT ? CLI_USAGE : CLI_NEGATIVE, "%s is refused: %s",
                           o->common.words.arg[0], error);
        } else {
            rc = show(o, text, &signer, time_s);
            free(text);
        }
    }
    free(pem);
    return rc;
}
