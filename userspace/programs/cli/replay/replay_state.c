/*
 * replay_state.c - see replay_state.h.
 *
 * A name is letters, digits and a few signs, so it never leads to another directory. The request is
 * kept as it was sent, with its times and its pattern. So neither "15m ago" nor a file that has
 * changed since means something else when the replay goes on.
 */
#include "cli/replay/replay_state.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <pb_decode.h>
#include <pb_encode.h>
#include <pwd.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "base/hex.h"
#include "base/json/json_make.h"
#include "base/text.h"

#define STATE     "state.json"
#define LOCK      "lock"
#define ASK       "ask"
#define ASK_BYTES 16

/* Options that are texts. */
static const struct {
    const char *member;
    size_t at;
} texts[] = {
#define TEXT(member, at)                                                                           \
    {                                                                                              \
        member, offsetof(struct replay_options, at)                                                \
    }
    TEXT("target", target),
    TEXT("speed", speed),
    TEXT("run", run),
    TEXT("gapMax", gap_max),
    TEXT("format", form),
    TEXT("tokenFile", token_file),
    TEXT("divert", divert),
    TEXT("dir", query.dir),
    TEXT("socket", query.common.socket),
    TEXT("config", query.common.config),
    TEXT("address", query.common.address),
    TEXT("profile", query.common.profile),
    TEXT("node", query.common.node),
    TEXT("ca", query.common.tls.ca),
    TEXT("cert", query.common.tls.cert),
    TEXT("key", query.common.tls.key),
#undef TEXT
};
#define TEXTS (sizeof texts / sizeof *texts)

static int failed(const struct replay_state *s, const char *what, int e)
{
    return cli_error(CLI_REFUSED, "the replay '%s': %s: %s", s->name, what, strerror(e));
}

/* --- directories ------------------------------------------------------------------------------ */

/* Returns the open directory `sluice/replays`, or a negative errno. */
static int open_home(bool make)
{
    const char *state = getenv("XDG_STATE_HOME"), *home = getenv("HOME");
    static const char *const below[] = { ".local", "state", "sluice", "replays" };
    const struct passwd *user;
    unsigned first = 2;
    int dir, next;

    if (state == NULL || state[0] != '/') { /* as its specification requires */
        user = home == NULL || home[0] != '/' ? getpwuid(geteuid()) : NULL;
        state = user != NULL ? user->pw_dir : home;
        first = 0;
    }
    if (state == NULL)
        return -ENOENT;
    if (make && first == 2)
        (void)mkdir(state, 0700);
    dir = open(state, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    for (unsigned i = first; dir >= 0 && i < 4; i++) {
        if (make)
            (void)mkdirat(dir, below[i], 0700);
        next = openat(dir, below[i], O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        if (next < 0)
            next = -errno;
        close(dir);
        dir = next;
    }
    return dir == -1 ? -errno : dir;
}

static bool is_name(const char *name)
{
    static const char letters[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-";
    size_t bytes = strlen(name);

    return bytes > 0 && bytes <= REPLAY_NAME_MAX && strspn(name, letters) == bytes &&
           name[0] != '.' && name[0] != '-';
}

int replay_state_open(struct replay_state *s, const char *name, bool make)
{
    int home, e;

    *s = (struct replay_state){ .dir = -1, .lock = -1 };
    if (!is_name(name))
        return cli_usage("a name has 1 to %u letters, digits and . _ -, and begins with a "
                         "letter or a digit",
                         REPLAY_NAME_MAX);
    strcpy(s->name, name);
    home = open_home(make);
    if (home < 0)
        return home == -ENOENT && !make ? cli_error(CLI_NEGATIVE, "there is no replay '%s'", name)
                                        : failed(s, "its directory cannot be opened", -home);
    if (make)
        (void)mkdirat(home, name, 0700);
    s->dir = openat(home, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC | O_NOFOLLOW);
    e = errno;
    close(home);
    if (s->dir < 0)
        return e == ENOENT ? cli_error(CLI_NEGATIVE, "there is no replay '%s'", name)
                           : failed(s, "its directory cannot be opened", e);
    s->lock = openat(s->dir, LOCK, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    return s->lock < 0 ? failed(s, LOCK, errno) : CLI_OK;
}

void replay_state_close(struct replay_state *s)
{
    if (s->dir >= 0)
        close(s->dir);
    if (s->lock >= 0)
        close(s->lock);
    json_decref(s->document);
    *s = (struct replay_state){ .dir = -1, .lock = -1 };
}

int replay_state_lock(struct replay_state *s)
{
    struct flock whole = { .l_type = F_WRLCK, .l_whence = SEEK_SET };
    struct stat st;

    if (fcntl(s->lock, F_OFD_SETLK, &whole) < 0)
        return errno == EAGAIN || errno == EACCES
                   ? cli_error(CLI_REFUSED, "the replay '%s' is running already", s->name)
                   : failed(s, LOCK, errno);
    /* If the replay was cancelled in this moment, the file is gone. */
    return fstat(s->lock, &st) == 0 && st.st_nlink > 0
               ? CLI_OK
               : cli_error(CLI_REFUSED, "the replay '%s' has just been cancelled", s->name);
}

bool replay_state_is_locked(const struct replay_state *s)
{
    struct flock whole = { .l_type = F_WRLCK, .l_whence = SEEK_SET };

    return fcntl(s->lock, F_OFD_GETLK, &whole) == 0 && whole.l_type != F_UNLCK;
}

int replay_state_remove(struct replay_state *s)
{
    int home = open_home(false), e = home < 0 ? -home : 0;

    (void)unlinkat(s->dir, ASK, 0);
    if (e == 0 && unlinkat(s->dir, STATE, 0) < 0 && errno != ENOENT)
        e = errno;
    if (e == 0 && (unlinkat(s->dir, LOCK, 0) < 0 || unlinkat(home, s->name, AT_REMOVEDIR) < 0))
        e = errno;
    if (home >= 0)
        close(home);
    return e == 0 ? CLI_OK : failed(s, "it cannot be removed", e);
}

int replay_state_each(int (*each)(void *arg, const char *name), void *arg)
{
    struct dirent **entry = NULL;
    int home = open_home(false), n, rc = CLI_OK;

    if (home < 0)
        return home == -ENOENT ? CLI_OK : cli_error(CLI_REFUSED, "%s", strerror(-home));
    n = scandirat(home, ".", &entry, NULL, alphasort);
    close(home);
    for (int i = 0; i < n; i++) {
        if (rc == CLI_OK && is_name(entry[i]->d_name))
            rc = each(arg, entry[i]->d_name);
        free(entry[i]);
    }
    free(entry);
    return rc;
}

/* --- files ------------------------------------------------------------------------------------ */

/* Replaces the file as a whole. Returns 0 or an errno. */
static int replace(const struct replay_state *s, const char *name, const char *text)
{
    char fresh[32];

    snprintf(fresh, sizeof fresh, "%s.new", name);
    return -file_replace(s->dir, fresh, name, text, strlen(text), true);
}

int replay_state_ask(struct replay_state *s, const char *word)
{
    int e = replace(s, ASK, word);

    return e == 0 ? CLI_OK : failed(s, ASK, e);
}

void replay_state_asked(struct replay_state *s, char ret[16])
{
    ssize_t n = file_load(s->dir, ASK, ret, ASK_BYTES - 1);

    ret[n > 0 ? n : 0] = '\0';
    if (n >= 0)
        (void)unlinkat(s->dir, ASK, 0);
}

/* --- the document ----------------------------------------------------------------------------- */

static json_t *request_text(const sluice_v1_QueryRequest *request)
{
    static uint8_t bytes[sluice_v1_QueryRequest_size];
    static char hex[2 * sizeof bytes + 1];
    pb_ostream_t out = pb_ostream_from_buffer(bytes, sizeof bytes);

    return pb_encode(&out, sluice_v1_QueryRequest_fields, request)
               ? json_string(hex_put(hex, bytes, out.bytes_written))
               : NULL;
}

static bool request_take(const char *hex, sluice_v1_QueryRequest *ret)
{
    static uint8_t bytes[sluice_v1_QueryRequest_size];
    const ssize_t n = text_hex(hex, strlen(hex), bytes, sizeof bytes);
    pb_istream_t in = pb_istream_from_buffer(bytes, n > 0 ? (size_t)n : 0);

    return n >= 0 && pb_decode(&in, sluice_v1_QueryRequest_fields, ret);
}

/* The replay continues in the directory where it began, because of relative file names. */
static int put_options(json_t *j, const struct replay_options *o)
{
    char here[PATH_MAX];

    for (size_t i = 0; i < TEXTS; i++) {
        const char *text = *(const char *const *)((const char *)o + texts[i].at);

        if (text != NULL && json_object_set_new(j, texts[i].member, json_string(text)) < 0)
            return -EINVAL; /* no UTF-8 */
    }
    if (getcwd(here, sizeof here) == NULL)
        return -errno;
    json_object_set_new(j, "directory", json_string(here));
    json_object_set_new(j, "history", json_boolean(o->history));
    json_object_set_new(j, "insecureToken", json_boolean(o->insecure_token));
    json_object_set_new(j, "sameCluster", json_boolean(o->same_cluster));
    json_object_set_new(j, "retryForever", json_boolean(o->retries_forever));
    return 0;
}

int replay_state_save(struct replay_state *s, const struct replay_options *o,
                      const struct replay_place *place, const char *word)
{
    json_t *j = JSON_MAKE(FIELDS(s, name), MEMBER("state", word), FIELDS(place, events),
                          MEMBER("lastTimeNs", place->time_ns),
                          FIELDS(place, epoch, index, slot, log_epoch, was_in_doubt, file_bytes));
    char *text = NULL;
    int e = j != NULL ? -put_options(j, o) : ENOMEM;

    if (e == 0 && json_object_set_new(j, "request", request_text(&o->query.request)) < 0)
        e = ENOMEM;
    if (e == 0) {
        text = json_dumps(j, JSON_INDENT(1));
        e = text != NULL ? replace(s, STATE, text) : ENOMEM;
    }
    free(text);
    json_decref(j);
    return e == 0 ? CLI_OK : failed(s, "its place cannot be saved", e);
}

int replay_state_read(struct replay_state *s)
{
    int fd = openat(s->dir, STATE, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);

    json_decref(s->document);
    s->document = fd >= 0 ? json_loadfd(fd, 0, NULL) : NULL;
    if (fd < 0)
        return -ENOENT;
    close(fd);
    return json_is_object(s->document) ? 0 : -EBADMSG;
}

const char *replay_state_text(const struct replay_state *s, const char *member)
{
    const char *text = json_string_value(json_object_get(s->document, member));

    return text != NULL ? text : "";
}

static uint64_t number(const struct replay_state *s, const char *member)
{
    json_int_t n = json_integer_value(json_object_get(s->document, member));

    return n > 0 ? (uint64_t)n : 0;
}

const char *replay_state_word(const struct replay_state *s, struct replay_place *ret)
{
    *ret = (struct replay_place){ .begun = true,
                                  .events = number(s, "events"),
                                  .time_ns = number(s, "lastTimeNs"),
                                  .epoch = number(s, "epoch"),
                                  .index = number(s, "index"),
                                  .slot = (uint32_t)number(s, "slot"),
                                  .log_epoch = number(s, "logEpoch"),
                                  .file_bytes = number(s, "fileBytes") };
    ret->was_in_doubt = json_is_true(json_object_get(s->document, "wasInDoubt"));
    return replay_state_text(s, "state");
}

int replay_state_options(const struct replay_state *s, struct replay_options *ret)
{
    for (size_t i = 0; i < TEXTS; i++)
        *(const char **)((char *)ret + texts[i].at) =
            json_string_value(json_object_get(s->document, texts[i].member));
    ret->history = json_is_true(json_object_get(s->document, "history"));
    ret->insecure_token = json_is_true(json_object_get(s->document, "insecureToken"));
    ret->same_cluster = json_is_true(json_object_get(s->document, "sameCluster"));
    ret->retries_forever = json_is_true(json_object_get(s->document, "retryForever"));
    ret->name = s->name;
    if (!request_take(replay_state_text(s, "request"), &ret->query.request))
        return cli_error(
            CLI_REFUSED,
            "the replay '%s' was saved by another version: start it again from the beginning",
            s->name);
    if (chdir(replay_state_text(s, "directory")) < 0)
        return failed(s, replay_state_text(s, "directory"), errno);
    return CLI_OK;
}
