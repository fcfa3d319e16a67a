/*
 * redact.c - see redact.h.
 */
#include "cli/debug/redact.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "net/token_file.h"

#define HIDDEN      "***"
#define KNOWN_SHORT 8u /* a shorter secret counts as a whole word only */

/* A name that ends with one of these, in any letter case, has a secret value. */
static const char *const secret_names[] = {
    "password",      "passwd",      "secret",      "token",      "api_key", "api-key",
    "apikey",        "credentials", "access_key",  "access-key", "cookie",  "signature",
    "authorization", "private_key", "private-key", "sig"
};

struct scan {
    const struct redact *r;
    const char *text, *at, *end;
    FILE *out;
};

static bool is_word(char c) { return isalnum((unsigned char)c) || c == '_' || c == '-'; }

static bool begins(const struct scan *s, const char *at, const char *word)
{
    size_t n = strlen(word);

    return (size_t)(s->end - at) >= n && strncasecmp(at, word, n) == 0;
}

/* Is `at` the beginning of a word? */
static bool is_start(const struct scan *s, const char *at)
{
    return at == s->text || !is_word(at[-1]);
}

static void hide(struct scan *s, const char *until)
{
    fputs(HIDDEN, s->out);
    s->at = until;
}

/* --- the kinds of secrets -----------------------------------------------------------------------
 *
 * Each function returns true if there was one; s->at is then behind it.
 */

static bool skip_known(struct scan *s)
{
    const unsigned char first = (unsigned char)*s->at;

    for (size_t i = s->r->first[first]; i < s->r->first[first + 1]; i++) {
        const char *known = s->r->known[i];
        size_t n = strlen(known);

        if ((size_t)(s->end - s->at) < n || memcmp(s->at, known, n) != 0)
            continue;
        if (n < KNOWN_SHORT && (!is_start(s, s->at) || (s->at + n < s->end && is_word(s->at[n]))))
            continue;
        hide(s, s->at + n);
        return true;
    }
    return false;
}

static bool skip_pem(struct scan *s)
{
    const char *eol, *last;

    if (!begins(s, s->at, "-----BEGIN "))
        return false;
    eol = memchr(s->at, '\n', (size_t)(s->end - s->at));
    eol = eol != NULL ? eol : s->end;
    if (memmem(s->at, (size_t)(eol - s->at), "PRIVATE KEY", 11) == NULL)
        return false;
    /* Without an end, all that follows may be of the key. */
    last = memmem(s->at, (size_t)(s->end - s->at), "-----END ", 9);
    last = last != NULL ? memchr(last, '\n', (size_t)(s->end - last)) : NULL;
    hide(s, last != NULL ? last : s->end);
    return true;
}

/* USER:PASSWORD@ behind "://". */
static bool skip_user(struct scan *s)
{
    const char *begin = s->at + 3, *at = begin, *last = NULL;

    if (!begins(s, s->at, "://"))
        return false;
    for (; at < s->end && strchr("/?#\"'<> \t\r\n", *at) == NULL; at++)
        last = *at == '@' ? at : last;
    if (last == NULL)
        return false;
    fputs("://", s->out);
    hide(s, last);
    return true;
}

/* Characters of tokens: RFC 6750, section 2.1. */
static const char *token_end(const struct scan *s, const char *at)
{
    while (at < s->end && (isalnum((unsigned char)*at) || strchr("-._~+/=", *at) != NULL) &&
           *at != '\0')
        at++;
    return at;
}

static bool skip_scheme(struct scan *s)
{
    const char *at = s->at;

    if (!is_start(s, at) || !(begins(s, at, "bearer ") || begins(s, at, "basic ")))
        return false;
    at = memchr(at, ' ', (size_t)(s->end - at));
    while (at < s->end && *at == ' ')
        at++;
    if (token_end(s, at) == at)
        return false;
    fwrite(s->at, 1, (size_t)(at - s->at), s->out);
    hide(s, token_end(s, at));
    return true;
}

static bool skip_jwt(struct scan *s)
{
    const char *end = token_end(s, s->at), *dot;

    if (!begins(s, s->at, "eyJ"))
        return false;
    dot = memchr(s->at, '.', (size_t)(end - s->at));
    if (dot == NULL || memchr(dot + 1, '.', (size_t)(end - dot - 1)) == NULL)
        return false;
    hide(s, end);
    return true;
}

static bool is_secret_name(const char *name, size_t bytes)
{
    for (size_t i = 0; i < sizeof secret_names / sizeof *secret_names; i++) {
        size_t n = strlen(secret_names[i]);

        if (bytes >= n && strncasecmp(name + bytes - n, secret_names[i], n) == 0)
            return true;
    }
    return false;
}

/* The end of a value: of a quoted one its quote, else the next character that separates values. */
static const char *value_end(const struct scan *s, const char *at, char quote)
{
    while (at < s->end && *at != '\n' &&
           (quote != '\0' ? *at != quote : strchr(" \t\r,;&\"')}]", *at) == NULL || *at == '\0')) {
        at += quote != '\0' && *at == '\\' && at + 1 < s->end;
        at++;
    }
    return at < s->end ? at : s->end;
}

/* NAME=VALUE, NAME: VALUE, "NAME": "VALUE". */
static bool skip_named(struct scan *s)
{
    const char *at = s->at, *name_end;
    char quote = '\0';

    if (!is_start(s, at))
        return false;
    while (at < s->end && is_word(*at))
        at++;
    name_end = at;
    if (!is_secret_name(s->at, (size_t)(name_end - s->at)))
        return false;
    at += at < s->end && (*at == '"' || *at == '\'');
    while (at < s->end && (*at == ' ' || *at == '\t'))
        at++;
    if (at == s->end || (*at != '=' && *at != ':'))
        return false;
    at++;
    while (at < s->end && (*at == ' ' || *at == '\t'))
        at++;
    if (at < s->end && (*at == '"' || *at == '\''))
        quote = *at++;
    /* "Authorization: Bearer TOKEN" has its secret in the second word. */
    if (quote == '\0' && (begins(s, at, "bearer ") || begins(s, at, "basic ")))
        return false;
    if (value_end(s, at, quote) == at)
        return false;
    fwrite(s->at, 1, (size_t)(at - s->at), s->out);
    hide(s, value_end(s, at, quote));
    return true;
}

/* --- the face -----------------------------------------------------------------------------------
 */

static int by_text(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

static int learn(struct redact *r, const char *line, size_t n)
{
    if (n == 0 || r->n == REDACT_KNOWN_MAX)
        return 0;
    r->known[r->n] = strndup(line, n);
    if (r->known[r->n] == NULL)
        return -ENOMEM;
    r->n++;
    return 0;
}

/* A line of a tokens file may have more than its token, such as a comment. */
static int learn_trimmed(struct redact *r, const char *line, size_t n)
{
    const char *token;
    const size_t bytes =
        token_file_next(&(struct token_file){ .next = line, .end = line + n }, &token);
    const bool is_yaml = bytes > 0 && memmem(token, bytes, ": ", 2) != NULL;

    return bytes > 0 && bytes < n && !is_yaml ? learn(r, token, bytes) : 0;
}

/* A line may have several entries in braces, and each of them a token and a key. */
static int learn_line(struct redact *r, const char *line)
{
    static const char *const names[] = { "token", "secret_access_key" };
    size_t n = strcspn(line, "\r\n");
    bool is_named = false;
    int e = 0;

    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        for (const char *at = line; e == 0 && (at = strstr(at, names[i])) != NULL;) {
            at += strlen(names[i]);
            at += strspn(at, " \"'");
            if (*at != ':')
                continue;
            is_named = true;
            at += 1 + strspn(at + 1, " \t\"'");
            e = learn(r, at, strcspn(at, " \t\"',}\r\n"));
        }
    }
    while (n > 0 && line[n - 1] == ' ')
        n--;
    return e ?: learn_trimmed(r, line, n) ?: is_named ? 0 : learn(r, line, n);
}

int redact_learn(struct redact *r, const char *path)
{
    FILE *f = fopen(path, "re");
    size_t room = 0, bytes = 0;
    char *line = NULL;
    ssize_t n;
    int e = 0;

    if (f == NULL)
        return -errno;
    if (r->known == NULL)
        r->known = calloc(REDACT_KNOWN_MAX, sizeof *r->known);
    if (r->known == NULL)
        e = -ENOMEM;
    while (e == 0 && bytes < REDACT_FILE_BYTES_MAX && (n = getline(&line, &room, f)) > 0) {
        bytes += (size_t)n;
        e = learn_line(r, line);
    }
    free(line);
    fclose(f);
    if (r->n > 0)
        qsort(r->known, r->n, sizeof *r->known, by_text);
    for (size_t i = 0, c = 0; c <= 256; c++) {
        while (i < r->n && (unsigned char)r->known[i][0] < c)
            i++;
        r->first[c] = i;
    }
    return e;
}

void redact_fini(struct redact *r)
{
    for (size_t i = 0; i < r->n; i++)
        free(r->known[i]);
    free(r->known);
    *r = (struct redact){ .known = NULL };
}

static char *pass(const struct redact *r, bool known, const char *text, size_t bytes,
                  size_t *ret_bytes)
{
    struct scan s = { .r = r, .text = text, .at = text, .end = text + bytes };
    char *ret = NULL;

    s.out = open_memstream(&ret, ret_bytes);
    if (s.out == NULL)
        return NULL;
    while (s.at < s.end) {
        if (known ? !skip_known(&s)
                  : !skip_pem(&s) && !skip_user(&s) && !skip_scheme(&s) && !skip_jwt(&s) &&
                        !skip_named(&s))
            putc(*s.at++, s.out);
    }
    if (fclose(s.out) == 0)
        return ret;
    free(ret);
    return NULL;
}

/* Known secrets go first, because they may have characters at which the others would end. */
char *redact_text(const struct redact *r, const char *text, size_t bytes, size_t *ret_bytes)
{
    char *first = pass(r, true, text, bytes, ret_bytes), *ret;

    if (first == NULL)
        return NULL;
    ret = pass(r, false, first, *ret_bytes, ret_bytes);
    free(first);
    return ret;
}

static void hide_string(const struct redact *r, json_t *string, bool all)
{
    char *text;
    size_t n;

    if (all) {
        json_string_set(string, HIDDEN);
        return;
    }
    text = redact_text(r, json_string_value(string), json_string_length(string), &n);
    if (text == NULL || json_string_setn(string, text, n) < 0)
        json_string_set(string, HIDDEN);
    free(text);
}

/* all: a name above has said that it is secret */
static void walk(const struct redact *r, json_t *j, bool all)
{
    const char *name;
    json_t *member;
    size_t i;

    if (json_is_string(j))
        hide_string(r, j, all);
    json_array_foreach(j, i, member) { walk(r, member, all); }
    json_object_foreach(j, name, member)
    {
        walk(r, member, all || is_secret_name(name, strlen(name)));
    }
}

void redact_json(const struct redact *r, json_t *document) { walk(r, document, false); }
