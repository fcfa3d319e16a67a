/*
 * credentials.c - the token file and the PEM files, which are read for each connection, and the
 * retries of a client whose credentials are refused.
 *
 * A renewal cannot change the nodes and the client's files at the same moment. So a client that was
 * accepted before may keep connecting for retry_ms_max after all servers have refused it.
 *
 * Thread:  sluice_open()'s, then the client's.
 * Errors:  after sluice_open(), a file that is unusable changes nothing: the last valid credentials
 *          stay in use.
 */
#include "client/internal.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/file.h"
#include "net/token_file.h"

/* Returns a path that stays valid if the program changes its directory. Symbolic links are kept,
 * because a renewal may replace them. If the absolute path is unusable, for example below a
 * directory that the user may not search, returns the given path. */
static const char *path_pin(const char *path, char buffer[PATH_MAX])
{
    char directory[PATH_MAX];

    if (path[0] == '/' || getcwd(directory, sizeof directory) == NULL)
        return path;
    const int bytes = snprintf(buffer, PATH_MAX, "%s/%s", directory, path);

    return bytes < PATH_MAX && access(buffer, R_OK) == 0 ? buffer : path;
}

int credentials_load_token(struct sluice_client *c)
{
    char text[2 * CLIENT_TOKEN_BYTES_MAX]; /* with room for comments */
    const char *token = text;
    ssize_t n;

    if (!c->token_file)
        return 0;
    n = file_load(AT_FDCWD, c->token_file, text, sizeof(text));
    if (n > 0 && n < (ssize_t)sizeof(text))
        n = (ssize_t)token_file_next(&(struct token_file){ .next = text, .end = text + n }, &token);
    if (n > (ssize_t)CLIENT_TOKEN_BYTES_MAX)
        n = -EMSGSIZE;
    if (n < 0) {
        client_say(c, 0, "%s: %s", c->token_file, strerror((int)-n));
        return (int)n;
    }
    if (n == 0 && c->connection.number > 0) /* the file is being rewritten */
        return 0;
    memcpy(c->token, token, (size_t)n);
    c->options.token_bytes = (size_t)n;
    return 0;
}

/* The kernel gives a socket a loopback address only if the peer has one, too. The socket's own
 * address is still known after the server has reset the connection. */
static bool is_over_loopback(int fd)
{
    struct sockaddr_storage own = { 0 };
    const struct in6_addr *ip6 = &((struct sockaddr_in6 *)&own)->sin6_addr;
    socklen_t bytes = sizeof(own);

    if (getsockname(fd, (struct sockaddr *)&own, &bytes) < 0)
        return false;
    if (own.ss_family == AF_INET)
        return ntohl(((struct sockaddr_in *)&own)->sin_addr.s_addr) >> 24 == IN_LOOPBACKNET;
    return IN6_IS_ADDR_LOOPBACK(ip6) ||
           (IN6_IS_ADDR_V4MAPPED(ip6) && ip6->s6_addr[12] == IN_LOOPBACKNET);
}

int credentials_check_connection(struct sluice_client *c)
{
    if (c->options.token_bytes == 0 || c->tls || c->options.insecure ||
        is_over_loopback(c->connection.fd))
        return 0;
    client_say(c, 0,
               "%s: the token would travel in clear text: use TLS, or allow that with "
               "--insecure-token (in C: options.insecure)",
               c->connection.peer);
    return -EACCES;
}

static int tls_open(struct sluice_client *c, const struct sluice_options *o)
{
    char ca[PATH_MAX], cert[PATH_MAX], key[PATH_MAX], sentence[TLS_ERROR_BYTES];

    if (!o->ca && !o->cert && !o->key)
        return 0;
    if (!o->ca || !o->cert || !o->key)
        return -EINVAL;
    const struct tls_files files = { path_pin(o->ca, ca), path_pin(o->cert, cert),
                                     path_pin(o->key, key) };
    const int rc = tls_context_new(&c->tls, &files, sentence);

    if (rc < 0)
        client_say(c, 0, "%s", sentence);
    return rc;
}

int credentials_open(struct sluice_client *c, const struct sluice_options *o)
{
    char path[PATH_MAX];

    c->options.token_file = c->options.ca = c->options.cert = c->options.key = NULL;
    c->credentials_retry_ms = o->token_file || o->retry_credentials ? o->retry_ms_max : 0;
    if (o->token_file) {
        c->token_file = strdup(path_pin(o->token_file, path));
        if (!c->token_file)
            return -ENOMEM;
    }
    return credentials_load_token(c) ?: tls_open(c, o);
}

bool credentials_are_retried(struct sluice_client *c)
{
    pthread_mutex_lock(&c->mutex);
    const bool may_retry = c->stats.connects > 0 && !c->no_retries;

    pthread_mutex_unlock(&c->mutex);
    return may_retry && c->credentials_retry_ms > 0;
}

void credentials_accepted(struct sluice_client *c)
{
    c->refused_attempts = 0;
    c->all_refused_ns = 0;
}

bool credentials_note_failure(struct sluice_client *c, int rc, bool all_refuse)
{
    const uint64_t now_ns = clock_monotonic_ns();

    if (c->refused_attempts == 0 && (rc != -EACCES || c->connection.welcome))
        return all_refuse;
    c->refused_attempts++;
    if (!all_refuse || !credentials_are_retried(c))
        return all_refuse;
    if (c->all_refused_ns == 0)
        c->all_refused_ns = now_ns;
    return c->credentials_retry_ms != SLUICE_RETRY_FOREVER &&
           now_ns - c->all_refused_ns >= c->credentials_retry_ms * NS_PER_MS;
}

bool sluice_is_refused(const struct sluice_client *c) { return c->refused_attempts > c->addresses; }
