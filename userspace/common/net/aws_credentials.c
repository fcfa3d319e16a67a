/*
 * aws_credentials.c - reads AWS's files of profiles, the output of `credential_process` and the
 * answers for roles, and keeps the keys until they are due.
 *
 * After a failed renewal, a role's endpoint is asked at most once a second.
 */
#include "net/aws_credentials.h"

#include <assert.h>
#include <limits.h>
#include <openssl/ssl.h>
#include <string.h>
#include <strings.h>

#include "base/file.h"
#include "base/json/json_tree.h"
#include "base/program.h"
#include "base/report.h"
#include "base/text.h"
#include "base/thread/second_try.h"
#include "base/thread/thread.h"
#include "net/aws_role.h"

#define FILE_BYTES_MAX   (1u << 20)
#define COMMAND_MS_MAX   30000
#define FILE_AGE_NS      (10 * NS_PER_S)
#define COMMAND_AGE_NS   (900 * NS_PER_S)
#define BEFORE_EXPIRY_NS (300 * NS_PER_S)
#define AFTER_FAILURE_NS NS_PER_S
#define ROLE_MARGIN_NS   (30 * NS_PER_S) /* for a request to arrive, and for a clock that is off */
#define STEP_NS          (100 * NS_PER_MS)

struct span {
    const char *text;
    size_t bytes;
};

static bool is_set(const char *text) { return text != NULL && text[0] != '\0'; }

static struct span span_of(const char *text)
{
    return (struct span){ text != NULL ? text : "", text != NULL ? strlen(text) : 0 };
}

static struct span trimmed(const char *from, const char *to)
{
    assert(from <= to);
    while (from < to && strchr(" \t\r", *from) != NULL)
        from++;
    while (from < to && strchr(" \t\r", to[-1]) != NULL)
        to--;
    return (struct span){ from, (size_t)(to - from) };
}

static bool is_word(struct span s, const char *word)
{
    return s.bytes == strlen(word) && strncasecmp(s.text, word, s.bytes) == 0;
}

static bool copy_visible(char *ret, size_t room, struct span s)
{
    for (size_t i = 0; i < s.bytes; i++) {
        if (s.text[i] <= ' ' || s.text[i] > '~')
            return false;
    }
    return (size_t)snprintf(ret, room, "%.*s", (int)s.bytes, s.bytes > 0 ? s.text : "") < room;
}

/* part: the key's id, the secret and the token. */
static int keys_take(struct aws_credentials *ret, const struct span part[3], char *why,
                     size_t why_bytes)
{
    if (part[0].bytes == 0 || part[1].bytes == 0)
        return text_refuse(why, why_bytes, "has no %s",
                           part[0].bytes == 0 ? "access key id" : "secret access key");
    if (!copy_visible(ret->key_id, sizeof ret->key_id, part[0]) ||
        !copy_visible(ret->secret, sizeof ret->secret, part[1]) ||
        !copy_visible(ret->token, sizeof ret->token, part[2]))
        return text_refuse(why, why_bytes,
                           "has a key or a token that is too long, or has a blank or a character "
                           "in it that is not ASCII");
    return 0;
}

/* ~/.aws/credentials writes [name], and ~/.aws/config [profile name]. */
static bool is_section_of(struct span line, const char *profile)
{
    const char *end = memchr(line.text, ']', line.bytes);
    struct span name = trimmed(line.text + 1, end != NULL ? end : line.text + 1);

    if (name.bytes > 8 && memcmp(name.text, "profile ", 8) == 0)
        name = trimmed(name.text + 8, name.text + name.bytes);
    return name.bytes == strlen(profile) && memcmp(name.text, profile, name.bytes) == 0;
}

int aws_profile_read(const char *text, const char *profile, struct aws_credentials *ret,
                     char *ret_command, size_t command_bytes, char *why, size_t why_bytes)
{
    enum { KEY_ID, SECRET, TOKEN, PROCESS, ROLE, SSO_SESSION, SSO_URL, NAMES };
    static const char *const names[NAMES] = {
        "aws_access_key_id", "aws_secret_access_key", "aws_session_token", "credential_process",
        "role_arn",          "sso_session",           "sso_start_url",
    };
    struct span value[NAMES] = { 0 };
    bool inside = false;

    assert(command_bytes > 0);
    ret_command[0] = '\0';
    text += strncmp(text, "\ufeff", 3) == 0 ? 3 : 0;
    for (const char *end; *text != '\0'; text = end + (*end != '\0')) {
        const struct span line = trimmed(text, end = strchrnul(text, '\n'));
        const char *equals = memchr(line.text, '=', line.bytes);

        if (line.bytes > 0 && line.text[0] == '[')
            inside = is_section_of(line, profile);
        for (size_t i = 0; inside && equals != NULL && i < NAMES; i++) {
            if (is_word(trimmed(line.text, equals), names[i]))
                value[i] = trimmed(equals + 1, end);
        }
    }
    /* The keys beside a role are not the ones that the operator means. */
    for (size_t i = ROLE; i < NAMES; i++) {
        if (value[i].bytes > 0)
            return text_refuse(why, why_bytes,
                               "has %s, which Sluice does not support: use credential_process, "
                               "or name a role in the configuration",
                               names[i]);
    }
    if (value[KEY_ID].bytes > 0 || value[SECRET].bytes > 0)
        return keys_take(ret, value, why, why_bytes);
    if (value[PROCESS].bytes == 0)
        return text_fail(why, why_bytes, -ENOENT, "is missing, or has no keys");
    if (value[PROCESS].bytes >= command_bytes)
        return text_refuse(why, why_bytes, "has a credential_process that is too long");
    snprintf(ret_command, command_bytes, "%.*s", (int)value[PROCESS].bytes, value[PROCESS].text);
    return 0;
}

static struct span member(const struct json_tree *t, const char *name)
{
    JSON_EACH (m, t, &t->node[1]) {
        if (strcmp(m->name, name) == 0 &&
            (m->value.kind == VALUE_TEXT || m->value.kind == VALUE_NUMBER))
            return (struct span){ m->value.text, m->value.bytes };
    }
    return span_of(NULL);
}

static int output_take(const struct json_tree *t, struct aws_credentials *ret, char *why,
                       size_t why_bytes)
{
    const struct span expires = member(t, "Expiration");
    const struct span part[3] = { member(t, "AccessKeyId"), member(t, "SecretAccessKey"),
                                  member(t, "SessionToken") };

    if (!is_word(member(t, "Version"), "1"))
        return text_refuse(why, why_bytes, "lacks \"Version\": 1");
    if (expires.bytes > 0 && text_time(expires.text, expires.bytes, &ret->expires_ns) < 0)
        return text_refuse(why, why_bytes, "has an Expiration that is not a time of RFC 3339");
    return keys_take(ret, part, why, why_bytes);
}

int aws_process_output_read(const char *text, size_t bytes, struct aws_credentials *ret, char *why,
                            size_t why_bytes)
{
    struct text_fault fault; /* not shown: it may quote a secret */
    struct json_tree t;
    int e = json_tree_read(&t, text, bytes, &fault);

    e = e == 0 && t.node[1].value.kind == VALUE_OBJECT
            ? output_take(&t, ret, why, why_bytes)
            : text_refuse(why, why_bytes, "is not a JSON object");
    json_tree_fini(&t);
    return e;
}

/* The elements that matter in an answer of STS have unique names, and no attributes or entities. */
static struct span element(const char *text, const char *tag)
{
    const char *at = strstr(text, tag), *end = at != NULL ? strpbrk(at + 1, "<&") : NULL;

    return end != NULL && *end == '<' ? trimmed(at + strlen(tag), end) : span_of(NULL);
}

int aws_role_answer_read(const char *text, enum config_aws_role role, struct aws_credentials *ret,
                         char *why, size_t why_bytes)
{
    enum { TOKEN = 2, EXPIRES, PARTS };
    static const char *const tags[PARTS] = { "<AccessKeyId>", "<SecretAccessKey>", "<SessionToken>",
                                             "<Expiration>" };
    static const char *const names[PARTS] = { "AccessKeyId", "SecretAccessKey", "Token",
                                              "Expiration" };
    struct span part[PARTS];
    struct text_fault fault;
    struct json_tree t;
    const bool is_object =
        json_tree_read(&t, text, strlen(text), &fault) == 0 && t.node[1].value.kind == VALUE_OBJECT;
    int e;

    for (size_t i = 0; i < PARTS; i++)
        part[i] = role == CONFIG_AWS_WEB_IDENTITY ? element(text, tags[i])
                  : is_object                     ? member(&t, names[i])
                                                  : span_of(NULL);
    e = keys_take(ret, part, why, why_bytes);
    if (e == 0 && (part[TOKEN].bytes == 0 ||
                   text_time(part[EXPIRES].text, part[EXPIRES].bytes, &ret->expires_ns) < 0))
        e = text_refuse(why, why_bytes, "lacks a session token or a valid Expiration");
    json_tree_fini(&t);
    return e;
}

/* One attempt to get keys. */
struct search {
    const _Atomic bool *stop;
    struct aws_credentials found;
    uint64_t age_ns_max, margin_ns;
    bool may_pass;         /* the failure */
    bool has_overdue_keys; /* of an instance, in `found`, although the attempt has failed */
    char why[AWS_WHY_BYTES];
};

static int from_command(struct search *s, const char *command)
{
    struct program_output output;
    char rest[AWS_WHY_BYTES / 2];
    const uint64_t now_ns = clock_unix_ns();
    int e = program_ask(&output, command, COMMAND_MS_MAX, s->stop, rest, sizeof rest);

    s->age_ns_max = COMMAND_AGE_NS;
    s->may_pass = e < 0;
    if (e < 0)
        snprintf(s->why, sizeof s->why, "the command for the credentials %s", rest);
    else if ((e = aws_process_output_read(output.text, output.bytes, &s->found, rest,
                                          sizeof rest)) < 0)
        snprintf(s->why, sizeof s->why, "the output of the command for the credentials %s", rest);
    else if (s->found.expires_ns != 0 && s->found.expires_ns <= now_ns)
        e = text_refuse(s->why, sizeof s->why,
                        "the command for the credentials gives keys that expired %llu s ago by "
                        "this machine's clock",
                        (now_ns - s->found.expires_ns) / NS_PER_S);
    program_fini(&output);
    return e;
}

/* Of a refusal, only STS's code is shown, because a message may repeat the token. */
static int from_role(struct search *s, const struct aws_provider *p)
{
    struct aws_role_request r = { .role = p->role, .region = p->region, .stop = s->stop };
    char rest[AWS_WHY_BYTES / 2], code[40];
    int e = aws_role_ask(&r);

    s->age_ns_max = COMMAND_AGE_NS;
    s->margin_ns = ROLE_MARGIN_NS;
    s->may_pass = r.may_pass;
    if (!copy_visible(code, sizeof code, element(r.answer, "<Code>")))
        code[0] = '\0';
    if (e == 0 && aws_role_answer_read(r.answer, p->role, &s->found, rest, sizeof rest) < 0)
        e = text_refuse(r.why, sizeof r.why, "the answer %s", rest);
    if (e == 0 && s->found.expires_ns <= clock_unix_ns() + ROLE_MARGIN_NS) {
        s->has_overdue_keys = p->role == CONFIG_AWS_INSTANCE;
        e = text_refuse(r.why, sizeof r.why, "its keys are at their end by this machine's clock");
    }
    snprintf(s->why, sizeof s->why, "the %s role gives no credentials: %s%s%s",
             config_aws_roles[p->role], r.why, code[0] != '\0' ? " " : "", code);
    explicit_bzero(&r, sizeof r);
    return e;
}

/* -ENOENT: there is no such file, or no such profile in it. */
static int from_file(struct search *s, const char *path, const char *profile)
{
    char *text = malloc(FILE_BYTES_MAX + 1), command[PATH_MAX], rest[AWS_WHY_BYTES / 2];
    ssize_t n = text != NULL ? file_load(AT_FDCWD, path, text, FILE_BYTES_MAX + 1) : -ENOMEM;
    int e;

    if (n < 0 || n > (ssize_t)FILE_BYTES_MAX) {
        e = n < 0 ? (int)n : -EFBIG;
        free(text);
        return text_fail(s->why, sizeof s->why, e, "cannot read the credentials in %s: %s", path,
                         strerror(-e));
    }
    text[n] = '\0';
    e = aws_profile_read(text, profile, &s->found, command, sizeof command, rest, sizeof rest);
    explicit_bzero(text, (size_t)n);
    free(text);
    if (e < 0)
        return text_fail(s->why, sizeof s->why, e, "the profile %s in %s %s", profile, path, rest);
    return command[0] != '\0' ? from_command(s, command) : 0;
}

static int from_usual_file(struct search *s, const char *variable, const char *name,
                           const char *profile)
{
    char path[PATH_MAX];

    if (is_set(getenv(variable)))
        return from_file(s, getenv(variable), profile);
    if (!is_set(getenv("HOME")))
        return -ENOENT;
    snprintf(path, sizeof path, "%s/.aws/%s", getenv("HOME"), name);
    return access(path, F_OK) == 0 ? from_file(s, path, profile) : -ENOENT;
}

static int search(struct search *s, const struct aws_provider *p)
{
    const char *profile = is_set(p->profile)              ? p->profile
                          : is_set(getenv("AWS_PROFILE")) ? getenv("AWS_PROFILE")
                                                          : "default";
    const struct span part[3] = { span_of(getenv("AWS_ACCESS_KEY_ID")),
                                  span_of(getenv("AWS_SECRET_ACCESS_KEY")),
                                  span_of(getenv("AWS_SESSION_TOKEN")) };
    char rest[AWS_WHY_BYTES / 2];
    int e;

    if (p->role != CONFIG_AWS_NONE)
        return from_role(s, p);
    if (is_set(p->command))
        return from_command(s, p->command);
    if (is_set(p->file))
        return from_file(s, p->file, profile);
    if (!is_set(p->profile) && part[0].bytes + part[1].bytes > 0) {
        e = keys_take(&s->found, part, rest, sizeof rest);
        return e == 0 ? 0 : text_refuse(s->why, sizeof s->why, "the environment %s", rest);
    }
    e = from_usual_file(s, "AWS_SHARED_CREDENTIALS_FILE", "credentials", profile);
    if (e == -ENOENT)
        e = from_usual_file(s, "AWS_CONFIG_FILE", "config", profile);
    if (e == -ENOENT)
        snprintf(s->why, sizeof s->why,
                 "there are no credentials: none are configured, AWS_ACCESS_KEY_ID is not set, "
                 "and AWS's usual files have no profile %.100s",
                 profile);
    return e;
}

static uint64_t renew_after_ns(const struct search *s)
{
    const uint64_t now_ns = clock_unix_ns() + s->margin_ns, expires_ns = s->found.expires_ns;
    const uint64_t left_ns = expires_ns > now_ns ? expires_ns - now_ns : 0;
    const uint64_t ns = left_ns > 2 * BEFORE_EXPIRY_NS ? left_ns - BEFORE_EXPIRY_NS : left_ns / 2;

    return expires_ns != 0 && ns < s->age_ns_max ? ns : s->age_ns_max;
}

static bool lasts(const struct aws_credentials *c, uint64_t ns)
{
    return c->key_id[0] != '\0' && (c->expires_ns == 0 || c->expires_ns > clock_unix_ns() + ns);
}

/* Can the keys sign a request that arrives so much later? */
static bool serves(const struct aws_provider *p, uint64_t ns)
{
    const bool is_outage = p->role == CONFIG_AWS_INSTANCE && p->why[0] != '\0';

    return lasts(&p->current, ns) || (is_outage && p->current.key_id[0] != '\0');
}

/* For the one who has set is_renewing. Gives up the lock meanwhile. A first failure is tried
 * again at once if no old keys serve. */
static void renew(struct aws_provider *p, const _Atomic bool *stop)
{
    struct search s = { .stop = stop, .age_ns_max = FILE_AGE_NS };
    const bool insists = p->why[0] == '\0' && !lasts(&p->current, 0);
    int e;

    assert(p->is_renewing);
    pthread_mutex_unlock(&p->lock);
    e = search(&s, p);
    for (unsigned n = 1; e < 0 && s.may_pass && insists && second_try_wait(n, stop); n++)
        e = search(&s, p);
    pthread_mutex_lock(&p->lock);
    if (e == 0 || (s.has_overdue_keys && s.found.expires_ns >= p->current.expires_ns))
        p->current = s.found;
    const bool is_first_failure = e < 0 && p->why[0] == '\0';

    snprintf(p->why, sizeof p->why, "%s", e == 0 ? "" : s.why);
    if (is_first_failure && p->role != CONFIG_AWS_NONE && serves(p, 0) && !atomic_load(stop))
        report_warn("credentials", "%s; the old ones serve until %s", s.why,
                    p->role == CONFIG_AWS_INSTANCE ? "there are new ones" : "they expire");
    p->tried_ns = clock_monotonic_ns();
    p->renew_ns = p->tried_ns + (e == 0 ? renew_after_ns(&s) : AFTER_FAILURE_NS);
    p->is_renewing = false;
    pthread_cond_broadcast(&p->renewed);
    explicit_bzero(&s.found, sizeof s.found);
}

static bool is_due(const struct aws_provider *p)
{
    return !p->is_renewing && clock_monotonic_ns() >= p->renew_ns;
}

static struct role {
    struct aws_provider shared; /* its lock guards the rest, too */
    struct thread thread;
    char region[CONFIG_BUCKET_WORD_BYTES];
} roles[CONFIG_AWS_ROLES];

static void role_main(void *arg)
{
    struct role *r = arg;

    pthread_mutex_lock(&r->shared.lock);
    renew(&r->shared, &r->thread.stop);
    pthread_mutex_unlock(&r->shared.lock);
}

static void roles_stop(void)
{
    for (struct role *r = roles; r < roles + CONFIG_AWS_ROLES; r++) {
        pthread_mutex_lock(&r->shared.lock);
        atomic_store(&r->thread.stop, true);
        pthread_mutex_unlock(&r->shared.lock);
        thread_join(&r->thread);
    }
}

/* In this order, exit() ends the threads before OpenSSL frees what they use. */
static void roles_init(void)
{
    (void)OPENSSL_init_ssl(0, NULL);
    (void)atexit(roles_stop);
}

/* Returns the provider that has the keys of p's role, and starts to renew them if they are due. */
static struct aws_provider *role_tend(const struct aws_provider *p)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    struct role *r = &roles[p->role];
    struct aws_provider *shared = &r->shared;

    pthread_once(&once, roles_init);
    pthread_mutex_lock(&shared->lock);
    /* The monotonic clock stands still while a machine is suspended. */
    if (shared->why[0] == '\0' && !lasts(&shared->current, ROLE_MARGIN_NS))
        shared->renew_ns = 0;
    if (is_due(shared) && !thread_stops(&r->thread)) {
        thread_join(&r->thread);
        snprintf(r->region, sizeof r->region, "%s", p->region);
        shared->role = p->role;
        shared->region = r->region;
        shared->is_renewing = thread_start(&r->thread, "sluice-role", role_main, r) == 0;
        if (!shared->is_renewing)
            strcpy(shared->why, "no thread can be started to get the role's credentials");
    }
    pthread_mutex_unlock(&shared->lock);
    return shared;
}

bool aws_credentials_ready(const struct aws_provider *p, char *why, size_t why_bytes)
{
    struct aws_provider *shared;
    bool is_ready;

    if (p->role == CONFIG_AWS_NONE)
        return true;
    shared = role_tend(p);
    pthread_mutex_lock(&shared->lock);
    is_ready = serves(shared, ROLE_MARGIN_NS);
    if (!is_ready)
        snprintf(why, why_bytes, "%s", shared->why);
    pthread_mutex_unlock(&shared->lock);
    return is_ready;
}

int aws_credentials_get(struct aws_provider *p, const _Atomic bool *stop,
                        struct aws_credentials *ret, char *why, size_t why_bytes)
{
    const bool is_role = p->role != CONFIG_AWS_NONE;
    int e = 0;

    p = is_role ? role_tend(p) : p;
    pthread_mutex_lock(&p->lock);
    while (p->is_renewing && !serves(p, 0) && (stop == NULL || !atomic_load(stop)))
        thread_wait(&p->renewed, &p->lock, clock_monotonic_ns() + STEP_NS);
    if (!is_role && is_due(p)) {
        p->is_renewing = true;
        renew(p, stop);
    }
    if (serves(p, 0)) {
        *ret = p->current;
        ret->is_overdue =
            p->role == CONFIG_AWS_INSTANCE && p->why[0] != '\0' && !lasts(ret, ROLE_MARGIN_NS);
        if (ret->is_overdue)
            snprintf(why, why_bytes, "%s", p->why);
    } else {
        e = text_fail(why, why_bytes, -ENOKEY, "%s",
                      p->why[0] != '\0'  ? p->why
                      : p->tried_ns != 0 ? "the credentials have expired"
                                         : "there are no credentials yet");
    }
    pthread_mutex_unlock(&p->lock);
    return e;
}

void aws_credentials_refused(struct aws_provider *p)
{
    const uint64_t pause_ns = p->role != CONFIG_AWS_NONE ? AFTER_FAILURE_NS : STEP_NS;

    p = p->role != CONFIG_AWS_NONE ? &roles[p->role].shared : p;
    pthread_mutex_lock(&p->lock);
    if (p->renew_ns > p->tried_ns + pause_ns)
        p->renew_ns = p->tried_ns + pause_ns;
    pthread_mutex_unlock(&p->lock);
}
