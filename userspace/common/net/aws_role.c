/*
 * aws_role.c - the requests of STS's AssumeRoleWithWebIdentity, of the endpoint for containers, and
 * of IMDSv2. Addresses, variables and headers are those of botocore 1.43.
 */
#include "net/aws_role.h"

#include <assert.h>
#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/text_fault.h"
#include "config/config.h"
#include "net/transfer.h"

#define REQUEST_NS     (10 * NS_PER_S)
#define ROLES_PATH     "/latest/meta-data/iam/security-credentials/"
#define LOWER_CASE     "abcdefghijklmnopqrstuvwxyz0123456789-"
#define REFUSE(r, ...) text_refuse((r)->why, sizeof(r)->why, __VA_ARGS__)

const char *aws_domain(const char *region)
{
    return strncmp(region, "cn-", strlen("cn-")) == 0       ? "amazonaws.com.cn"
           : strncmp(region, "eusc-", strlen("eusc-")) == 0 ? "amazonaws.eu"
                                                            : "amazonaws.com";
}

static const char *variable(const char *name, const char *otherwise)
{
    const char *value = getenv(name);

    return value != NULL && value[0] != '\0' ? value : otherwise;
}

/* The addresses of ECS, EKS and EC2 do not lead out of the machine. */
static bool is_local(const char *url, const char *server)
{
    static const char *const own[] = { "169.254.170.2:", "169.254.170.23:", "[fd00:ec2::23]:",
                                       "169.254.169.254:", "[fd00:ec2::254]:" };

    for (size_t i = 0; i < sizeof own / sizeof *own; i++) {
        if (strncmp(server, own[i], strlen(own[i])) == 0)
            return true;
    }
    return config_url_is_local(url);
}

/* STS answers 400 also when it throttles, or cannot reach the token's issuer. */
static bool status_may_pass(long status)
{
    return status == 400 || status == 408 || status == 429 || status >= 500;
}

/* Errors name only the server, because on ECS the path is the secret. */
static int ask(struct aws_role_request *r, const char *method, const char *base, const char *path,
               const char *header, const char *body)
{
    char url[2048], server[280];
    const bool is_plain = strncmp(base, "http://", 7) == 0;
    const int base_bytes = (int)strlen(base) - (path[0] == '/' && base[strlen(base) - 1] == '/');
    const struct transfer_options options = {
        .url = url,
        .scheme = is_plain ? "http" : "https",
        .proxy = !is_plain && r->role == CONFIG_AWS_WEB_IDENTITY,
        .ca = getenv("AWS_CA_BUNDLE"),
    };
    struct transfer_request request = {
        .wait = { clock_monotonic_ns() + REQUEST_NS, .stop = r->stop },
        .method = method,
        .body = body,
        .body_bytes = body != NULL ? strlen(body) : 0,
        .answer = r->answer,
        .answer_room = sizeof r->answer - 1,
        .answer_bytes_max = sizeof r->answer - 1,
    };
    struct transfer x = { 0 };
    int e;

    if (strpbrk(header, "\r\n") != NULL)
        return REFUSE(r, "the token has several lines");
    snprintf(url, sizeof url, "%.*s%s", base_bytes, base, path);
    if (transfer_open(&x, &options) < 0)
        return REFUSE(r, "%s", x.why);
    transfer_add_line(&x, header);
    if (!transfer_server(&x, server, sizeof server) || (is_plain && !is_local(url, server))) {
        transfer_close(&x);
        return REFUSE(r, "an endpoint on another machine needs https://");
    }
    e = transfer_http(&x, &request);
    r->may_pass = e < 0 ? e != -EFBIG : status_may_pass(request.status);
    if (e < 0)
        e = REFUSE(r, "%s: %s", server, e == -EFBIG ? "the answer is too long" : x.why);
    else if (request.status != 200)
        e = REFUSE(r, "%s answers %ld", server, request.status);
    r->answer[request.answer_bytes] = '\0';
    transfer_close(&x);
    return e;
}

static int token_read(struct aws_role_request *r, const char *path)
{
    ssize_t n = file_load(AT_FDCWD, path, r->token, sizeof r->token);

    if (n < 0 || n == sizeof r->token)
        return REFUSE(r, "cannot read the token in %s: %s", path,
                      strerror(n < 0 ? (int)-n : EFBIG));
    while (n > 0 && strchr("\r\n", r->token[n - 1]) != NULL)
        n--;
    r->token[n] = '\0';
    return n > 0 ? 0 : REFUSE(r, "there is no token in %s", path);
}

static bool form_add(struct aws_role_request *r, const char *name, const char *value)
{
    size_t n = strlen(r->text);

    n += (size_t)snprintf(r->text + n, sizeof r->text - n, "&%s=", name);
    for (const uint8_t *c = (const uint8_t *)value; *c != '\0' && n < sizeof r->text; c++)
        n += (size_t)snprintf(r->text + n, sizeof r->text - n, isalnum(*c) ? "%c" : "%%%02X", *c);
    return n < sizeof r->text;
}

/* The node's own region comes first, as it must not depend on the other one. */
static int ask_sts(struct aws_role_request *r)
{
    const char *region = variable("AWS_REGION", variable("AWS_DEFAULT_REGION", r->region));
    const char *file = variable("AWS_WEB_IDENTITY_TOKEN_FILE", NULL);
    const char *arn = variable("AWS_ROLE_ARN", NULL);
    char amazon[128];

    if (file == NULL || arn == NULL)
        return REFUSE(r, "AWS_ROLE_ARN and AWS_WEB_IDENTITY_TOKEN_FILE must be set");
    if (region[strspn(region, LOWER_CASE)] != '\0')
        return REFUSE(r, "\"%.64s\" is not the name of a region", region);
    if (token_read(r, file) < 0)
        return -EINVAL;
    strcpy(r->text, "Action=AssumeRoleWithWebIdentity&Version=2011-06-15");
    if (!form_add(r, "RoleArn", arn) || !form_add(r, "WebIdentityToken", r->token) ||
        !form_add(r, "RoleSessionName", variable("AWS_ROLE_SESSION_NAME", "sluice")))
        return REFUSE(r, "AWS_ROLE_ARN or AWS_ROLE_SESSION_NAME is too long");
    snprintf(amazon, sizeof amazon, "https://sts.%.64s.%s", region, aws_domain(region));
    return ask(r, "POST", variable("AWS_ENDPOINT_URL_STS", variable("AWS_ENDPOINT_URL", amazon)),
               "", "Content-Type: application/x-www-form-urlencoded; charset=utf-8", r->text);
}

static int ask_container(struct aws_role_request *r)
{
    const char *path = variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "");
    const char *base = path[0] != '\0' ? "http://169.254.170.2"
                                       : variable("AWS_CONTAINER_CREDENTIALS_FULL_URI", NULL);
    const char *file = variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", NULL);

    if (base == NULL)
        return REFUSE(r, "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI or "
                         "AWS_CONTAINER_CREDENTIALS_FULL_URI must be set");
    if (file != NULL && token_read(r, file) < 0)
        return -EINVAL;
    /* libcurl leaves out a header without a value. */
    snprintf(r->text, sizeof r->text, "Authorization: %s",
             file != NULL ? r->token : variable("AWS_CONTAINER_AUTHORIZATION_TOKEN", ""));
    return ask(r, "GET", base, path, r->text, NULL);
}

static int ask_instance(struct aws_role_request *r)
{
    const char *base = variable("AWS_EC2_METADATA_SERVICE_ENDPOINT", "http://169.254.169.254");
    char path[sizeof ROLES_PATH + 128];

    if (strcasecmp(variable("AWS_EC2_METADATA_DISABLED", ""), "true") == 0)
        return REFUSE(r, "AWS_EC2_METADATA_DISABLED forbids it");
    if (ask(r, "PUT", base, "/latest/api/token", "X-aws-ec2-metadata-token-ttl-seconds: 60", "") <
        0)
        return -EINVAL;
    if (r->answer[0] == '\0')
        return REFUSE(r, "the endpoint gives no token for IMDSv2");
    snprintf(r->text, sizeof r->text, "X-aws-ec2-metadata-token: %s", r->answer);
    if (ask(r, "GET", base, ROLES_PATH, r->text, NULL) < 0)
        return -EINVAL;
    r->answer[strcspn(r->answer, "\r\n/?#")] = '\0';
    snprintf(path, sizeof path, ROLES_PATH "%.128s", r->answer);
    return ask(r, "GET", base, path, r->text, NULL);
}

int aws_role_ask(struct aws_role_request *r)
{
    assert(r->role != CONFIG_AWS_NONE && r->role < CONFIG_AWS_ROLES);
    return r->role == CONFIG_AWS_WEB_IDENTITY ? ask_sts(r)
           : r->role == CONFIG_AWS_CONTAINER  ? ask_container(r)
                                              : ask_instance(r);
}
