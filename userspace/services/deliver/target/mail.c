/*
 * mail.c - the target `mail`: one mail for each attempt, which lists its events.
 *
 * Events appear in two places alone: in a text/plain body as base64, and in the subject, which is
 * encoded as RFC 2047 says unless it is short and plain.
 *
 * Thread:  an errand sends the mail on a connection of its own, because libcurl blocks while it
 *          waits for the last answers of SMTP.
 */
#include <arpa/inet.h>
#include <errno.h>
#include <inttypes.h>
#include <net/if.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/text.h"
#include "deliver/message/attributes.h"
#include "deliver/target/attempt.h"
#include "deliver/target/errand.h"
#include "net/transfer.h"

#define SUBJECT_BYTES_MAX 400u
#define WORD_BYTES        39u  /* as base64 in a line of 76 characters, with "Subject: " */
#define LINE_BYTES        57u  /* 76 characters of base64 */
#define QUIT_STATUS       221u /* after an error, libcurl may send QUIT before it returns */

struct mail {
    struct errand errand;
    struct transfer transfer;
    struct buffer message;
    struct host server;
    char ehlo[HOST_NAME_BYTES]; /* empty: this machine's own name */
    size_t sent;
    uint64_t deadline_ns;
    _Atomic bool is_sent; /* libcurl has read the end of the message */
    int result;
    long status;                   /* of the server's last reply */
    char said[TARGET_ERROR_BYTES]; /* its text */
    bool reply_goes_on, has_ended;
    char why[TRANSFER_WHY_BYTES];
};

/* --- the message ------------------------------------------------------------------------------ */

static void summary_put(struct target *t, struct buffer *out, const char *end)
{
    const struct value summary = attributes_find(&t->view, "summary");

    template_escape(out, TEMPLATE_LINE, summary.text, summary.bytes);
    buffer_put_text(out, summary.bytes > 0 ? end : "");
}

/* Writes it to t->text, for the event that was looked at. */
static void subject_make(struct target *t)
{
    const uint64_t count = t->values.count;

    if (t->o->subject.part != NULL) {
        (void)template_render(&t->o->subject, &t->values, &t->text);
        return;
    }
    buffer_print(&t->text, "[sluice] %s: ", t->rule);
    buffer_put_text(&t->text, t->values.error != NULL ? "not delivered: " : "");
    if (attributes_find(&t->view, "summary").bytes == 0) {
        buffer_print(&t->text, "%" PRIu64 " event%s", count, count == 1 ? "" : "s");
        return;
    }
    summary_put(t, &t->text, "");
    if (count > 1)
        buffer_print(&t->text, " (and %" PRIu64 " more)", count - 1);
}

/* Up to max bytes of whole characters. */
static size_t cut(const char *text, size_t bytes, size_t max)
{
    if (bytes <= max)
        return bytes;
    while (max > 1 && (text[max] & 0xc0) == 0x80)
        max--;
    return max;
}

static void subject_put(struct buffer *out, const char *text, size_t bytes)
{
    bool is_plain = bytes <= 69 && strstr(text, "=?") == NULL;

    bytes = cut(text, bytes, SUBJECT_BYTES_MAX);
    for (size_t i = 0; i < bytes; i++)
        is_plain &= text[i] >= ' ' && text[i] <= '~';
    if (is_plain) {
        buffer_print(out, "Subject: %s\r\n", text);
        return;
    }
    buffer_put_text(out, "Subject:");
    for (size_t at = 0, n; at < bytes; at += n) {
        n = cut(text + at, bytes - at, WORD_BYTES);
        buffer_put_text(out, " =?UTF-8?B?");
        buffer_put_base64(out, text + at, n);
        buffer_put_text(out, "?=\r\n");
    }
}

static void head_put(struct target *t, const struct delivery *d, struct buffer *out)
{
    const struct target_options *o = t->o;
    const time_t now = (time_t)(clock_unix_ns() / NS_PER_S);
    char date[64], key[ATTEMPT_KEY_BYTES];
    struct tm utc;

    strftime(date, sizeof date, "%a, %d %b %Y %H:%M:%S +0000", gmtime_r(&now, &utc));
    buffer_print(out, "Date: %s\r\nFrom: %s\r\nTo:", date, o->from);
    for (uint32_t i = 0; i < o->recipients; i++)
        buffer_print(out, " %s%s\r\n", o->to[i], i + 1 < o->recipients ? "," : "");
    subject_make(t);
    subject_put(out, buffer_text(&t->text), t->text.failed ? 0 : t->text.bytes);
    buffer_print(out, "Message-ID: <%s%s>\r\n", attempt_batch_key(key, d), strchr(o->from, '@'));
    buffer_put_text(out, "Auto-Submitted: auto-generated\r\n"
                         "MIME-Version: 1.0\r\n"
                         "Content-Type: text/plain; charset=utf-8\r\n"
                         "Content-Transfer-Encoding: base64\r\n\r\n");
}

/* Appends the event that was looked at to t->out. */
static void event_put(struct target *t, struct delivery_event *e)
{
    if (t->o->body.part != NULL) {
        attempt_render(t, e, &t->o->body, &t->out);
    } else {
        summary_put(t, &t->out, "\n");
        if (template_put_whole(&t->out, &t->values) < 0)
            buffer_put_text(&t->out, "This event cannot be read.");
        buffer_put_text(&t->out, "\n");
    }
    buffer_put_text(&t->out, "\n");
}

/* Encodes t->out, with the line breaks of RFC 2045. */
static void body_put(struct target *t, struct buffer *out)
{
    t->text.bytes = 0;
    for (size_t i = 0; i < t->out.bytes; i++) {
        buffer_put(&t->text, "\r", t->out.at[i] == '\n');
        buffer_put(&t->text, &t->out.at[i], 1);
    }
    for (size_t at = 0; at < t->text.bytes; at += LINE_BYTES) {
        const size_t left = t->text.bytes - at;

        buffer_put_base64(out, t->text.at + at, left < LINE_BYTES ? left : LINE_BYTES);
        buffer_put_text(out, "\r\n");
    }
}

static void message_make(struct target *t, struct delivery *d, struct buffer *out)
{
    for (size_t i = 0; i < d->n; i++) {
        if (!attempt_look(t, d, i))
            continue;
        if (out->bytes == 0) {
            head_put(t, d, out);
            if (t->values.error != NULL)
                buffer_print(&t->out, "The rule %s gave up after %u attempt%s: %s\n\n", t->rule,
                             d->attempts, d->attempts == 1 ? "" : "s", t->values.error);
        }
        event_put(t, &d->event[i]);
    }
    if (out->bytes == 0)
        return;
    if (d->more > 0)
        buffer_print(&t->out, "%" PRIu64 " more event%s %s the rule %s.\n", d->more,
                     d->more == 1 ? "" : "s", t->values.error != NULL ? "failed in" : "matched",
                     t->rule);
    body_put(t, out);
}

/* --- sending ---------------------------------------------------------------------------------- */

static size_t on_read(char *to, size_t size, size_t n, void *arg)
{
    struct mail *m = arg;
    const size_t left = m->message.bytes - m->sent, bytes = left < size * n ? left : size * n;

    memcpy(to, m->message.at + m->sent, bytes);
    m->sent += bytes;
    m->is_sent = left == 0;
    return bytes;
}

/* libcurl calls it once a second, also while it blocks. */
static int on_progress(void *arg, curl_off_t a, curl_off_t b, curl_off_t c, curl_off_t d)
{
    return atomic_load(&((struct mail *)arg)->errand.abandoned);
}

/* Gets each line of the server, and keeps the last reply. A reply ends with the
 * line that has no '-' after its code. */
static size_t on_reply(char *line, size_t size, size_t n, void *arg)
{
    struct mail *m = arg;
    size_t bytes = size * n, at;
    uint64_t status;

    while (bytes > 0 && (line[bytes - 1] == '\n' || line[bytes - 1] == '\r'))
        bytes--;
    if (m->has_ended || bytes < 3 || text_uint64(line, 3, &status) < 0 || status == QUIT_STATUS)
        return size * n;
    at = m->reply_goes_on ? strlen(m->said) : 0;
    snprintf(m->said + at, sizeof m->said - at, "%s%.*s", at > 0 ? " " : "",
             bytes > 4 ? (int)bytes - 4 : 0, line + (bytes > 4 ? 4 : 0));
    m->status = (long)status;
    m->reply_goes_on = bytes > 3 && line[3] == '-';
    return size * n;
}

/* Writes the address from which this machine reaches the server, as RFC 5321, 4.1.3 has it.
 * Connecting a UDP socket sends nothing. */
static void address_literal(char ret[HOST_NAME_BYTES], const struct host *server)
{
    struct sockaddr_storage own;
    struct addrinfo *list = NULL;
    char text[INET6_ADDRSTRLEN + IF_NAMESIZE] = "127.0.0.1", port[8];
    bool found = false;

    snprintf(port, sizeof port, "%u", server->port);
    if (getaddrinfo(server->name, port, &(struct addrinfo){ .ai_socktype = SOCK_DGRAM }, &list) !=
        0)
        list = NULL;
    for (const struct addrinfo *to = list; to != NULL && !found; to = to->ai_next) {
        const int fd = socket(to->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
        socklen_t bytes = sizeof own;

        if (fd < 0)
            continue;
        found = connect(fd, to->ai_addr, to->ai_addrlen) == 0 &&
                getsockname(fd, (struct sockaddr *)&own, &bytes) == 0 &&
                getnameinfo((struct sockaddr *)&own, bytes, text, sizeof text, NULL, 0,
                            NI_NUMERICHOST) == 0;
        close(fd);
    }
    if (list != NULL)
        freeaddrinfo(list);
    snprintf(ret, HOST_NAME_BYTES, "[%s%.*s]", strchr(text, ':') != NULL ? "IPv6:" : "",
             (int)strcspn(text, "%"), text);
}

/* RFC 5321, 4.1.4 wants a full name or an address, and libcurl would send the first label of this
 * machine's name. It takes another name from the URL's path. */
static bool ehlo_set(struct mail *m)
{
    char path[1 + HOST_NAME_BYTES];
    struct host own;

    if (m->ehlo[0] == '\0' &&
        (gethostname(m->ehlo, sizeof m->ehlo) < 0 || strchr(m->ehlo, '.') == NULL ||
         host_read(&own, m->ehlo, strlen(m->ehlo)) < 0 || own.is_address ||
         strncmp(own.name, "localhost.", 10) == 0))
        address_literal(m->ehlo, &m->server);
    snprintf(path, sizeof path, "/%s", m->ehlo);
    return transfer_set_url(&m->transfer, CURLUPART_PATH, path);
}

static void mail_work(struct errand *e)
{
    struct mail *m = (struct mail *)e;
    const struct transfer_wait wait = { .deadline_ns = m->deadline_ns, .stop = &e->abandoned };

    m->result = ehlo_set(m) ? transfer_run(&m->transfer, &wait) : -ENOMEM;
    m->has_ended = true; /* the target's thread reads the reply from now on */
    snprintf(m->why, sizeof m->why, "%s", m->result == -ENOMEM ? "Out of memory" : m->transfer.why);
    errand_answer(e);
    transfer_close(&m->transfer); /* it waits for the answer to QUIT */
}

static void mail_drop(struct errand *e)
{
    struct mail *m = (struct mail *)e;

    transfer_close(&m->transfer);
    buffer_fini(&m->message);
    free(m);
}

static int prepare(struct target *t, struct mail *m, struct target_outcome *ret)
{
    const struct target_options *o = t->o;
    struct transfer *x = &m->transfer;

    if (attempt_open_transfer(t, x, ret) < 0)
        return -EIO;
    for (uint32_t i = 0; i < o->recipients; i++)
        transfer_add_line(x, o->to[i]);
    m->server = o->host[0];
    snprintf(m->ehlo, sizeof m->ehlo, "%s", o->ehlo != NULL ? o->ehlo : "");
    const bool is_set =
        TRANSFER_SET(x, MAIL_FROM, o->from) && TRANSFER_SET(x, MAIL_RCPT, x->lines) &&
        TRANSFER_SET(x, USE_SSL, (long)(o->tls ? CURLUSESSL_ALL : CURLUSESSL_NONE)) &&
        TRANSFER_SET(x, USERNAME, o->user) &&
        TRANSFER_SET(x, PASSWORD, t->secret[SECRET_PASSWORD].at) && TRANSFER_SET(x, UPLOAD, 1L) &&
        TRANSFER_SET(x, READFUNCTION, on_read) && TRANSFER_SET(x, READDATA, m) &&
        TRANSFER_SET(x, NOPROGRESS, 0L) && TRANSFER_SET(x, XFERINFOFUNCTION, on_progress) &&
        TRANSFER_SET(x, XFERINFODATA, m) && TRANSFER_SET(x, HEADERFUNCTION, on_reply) &&
        TRANSFER_SET(x, HEADERDATA, m);

    t->out.failed |= !is_set || x->lines_failed || m->message.failed;
    return attempt_check_memory(t, ret);
}

/* Only a refusal of the message itself is for good. A refused sender or recipient is a fault of the
 * rule or the server, which somebody can mend. */
static void judge(const struct mail *m, const struct delivery *d, struct target_outcome *ret)
{
    if (m->result == 0)
        return;
    if (m->result == -ETIMEDOUT) {
        attempt_give_up(ret, d, "the mail server");
    } else if (m->is_sent && m->status >= 400) {
        attempt_fail(ret, "the mail server answered the message with %ld%s%s", m->status,
                     m->said[0] != '\0' ? ": " : "", m->said);
        ret->result = m->status >= 500 ? TARGET_REFUSED : TARGET_FAILED;
    } else if (m->status >= 400) {
        attempt_fail(ret, "the mail server answered with %ld: %s", m->status,
                     m->said[0] != '\0' ? m->said : m->why);
    } else {
        attempt_fail(ret, "%s", m->why);
    }
}

static void mail_send(struct target *t, struct delivery *d, struct target_outcome *ret)
{
    struct mail *m = calloc(1, sizeof *m);
    int e;

    if (m == NULL) {
        attempt_fail(ret, "there is no memory for the message");
        return;
    }
    m->errand.kind = ERRAND_MAIL;
    m->errand.work = mail_work;
    m->errand.drop = mail_drop;
    m->deadline_ns = d->deadline_ns;
    message_make(t, d, &m->message);
    if (prepare(t, m, ret) < 0 || m->message.bytes == 0) {
        mail_drop(&m->errand);
        return;
    }
    e = errand_run(t->errands, &m->errand, d->deadline_ns, d->stop);
    if (e == 0)
        judge(m, d, ret);
    else if (e == -ETIMEDOUT)
        attempt_give_up(ret, d, "the mail server");
    else
        attempt_fail(ret, "too many earlier attempts still wait for the mail server");
    /* A reply of 4xx asks for a later attempt. But the message itself may make a server hang. */
    if (m->is_sent && (e != 0 || m->status < 400))
        ret->blame = BLAME_EVENT;
    errand_leave(&m->errand);
}

const struct target_driver mail_driver = { 1, mail_send, NULL, &transfer_library };
