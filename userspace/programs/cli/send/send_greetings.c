/*
 * send_greetings.c - passes over the messages with which a stream begins, until one shows its
 * format. Each leaves an empty line in the input's head, so that lines keep their numbers.
 */
#include "cli/send/send.h"

#include <errno.h>
#include <string.h>

#include "import/mapping/mapping_set.h"

struct trial {
    bool is_quiet;
    bool is_skipped, is_error;
};

static int result_take(void *trial, const struct mapped *r)
{
    struct trial *t = trial;

    if (r->is_error && !t->is_quiet)
        mapped_error_say(r);
    t->is_skipped |= r->kind == MAPPED_SKIPPED;
    t->is_error |= r->is_error;
    return 0;
}

/* Does no ready format claim the message, and one of them leave it out? It shows an error. */
static bool is_greeting(struct send_events *e, const char *text, size_t bytes, uint64_t line)
{
    const struct mapping_sample sample = { .json = text, .json_bytes = bytes, .vendor = e->vendor };
    const char *const end = mapping_ready_list + mapping_ready_list_bytes;
    struct trial t = { .is_quiet = e->is_checked };
    const struct mapping_context c = { .symbol = "A", .take = result_take, .take_arg = &t };
    const struct named_mapping *m;
    struct mapping_fault fault;

    if (e->ready == NULL || mapping_set_recognise(e->ready, e->mapper, &sample, &m) != NULL)
        return false;
    for (const char *name = mapping_ready_list; name < end && !t.is_error;
         name = mapping_list_next(name)) {
        m = mapping_set_find(e->ready, name);
        if (m->mapping != NULL && !mapping_is_for_csv(m->mapping) &&
            mapper_begin(e->mapper, m->mapping, &c, &fault) == 0)
            mapper_object(e->mapper, text, bytes, NULL, line);
    }
    return t.is_error || (t.is_skipped && memmem(text, bytes, "\"price\"", 7) == NULL);
}

/* Empties the first lines that are bare words, or also greetings. Were there any? */
static bool lines_empty(struct send_events *e, bool takes_greetings)
{
    struct unpack *u = &e->unpack;
    const uint64_t before = e->filtered;
    char *const head = (char *)u->head, *at = head, *end;

    for (uint64_t line = 1; (end = memchr(at, '\n', u->head_end - (size_t)(at - head))); line++) {
        const size_t bytes = (size_t)(end - at) - (end > at && end[-1] == '\r');

        if (bytes == 0) {
            at = end + 1;
            continue;
        }
        if (!mapping_skips_word(e->mapping, at, bytes) &&
            !(takes_greetings && is_greeting(e, at, bytes, line)))
            break;
        memmove(at, end, u->head_end - (size_t)(end - head));
        u->head_end -= (size_t)(end - at++);
        e->filtered++;
    }
    return e->filtered > before;
}

int send_recognise_after_greetings(struct send_events *e)
{
    const struct input input = e->input;
    struct unpack *u = &e->unpack;
    char first[sizeof e->error] = "";
    bool is_said = u->is_file || e->options->quiet;

    for (;;) {
        if (!lines_empty(e, false)) {
            const bool is_full = u->head_end == UNPACK_HEAD_BYTES;
            const int rc = send_recognise(e);

            /* Only a ready format confirms that those lines were no events. */
            if (first[0] == '\0' ? rc >= 0 : rc > 0 && e->mapping != NULL && !e->is_planned)
                return rc;
            const bool may_go_on = e->is_json && (first[0] == '\0' || !is_full);

            if (first[0] == '\0')
                strcpy(first, e->error);
            e->mapping = e->is_planned ? NULL : e->mapping;
            if (!may_go_on || !lines_empty(e, true))
                return text_refuse(e->error, sizeof e->error, "%s", first);
            if (!is_said && !u->ended)
                send_error(0, "%s: waits for a message that shows the format", e->name);
            is_said = true;
            layout_fini(&e->layout);
            e->input = input;
            e->kind[0] = '\0';
        }
        if (unpack_look(u, true) < 0)
            return text_refuse(e->error, sizeof e->error, "%s", u->error);
    }
}
