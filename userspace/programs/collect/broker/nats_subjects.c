/*
 * nats_subjects.c - see nats_subjects.h.
 */
#include "collect/broker/nats_subjects.h"

#include <sys/param.h>
#include <xxhash.h>

#include "base/clock.h"

#define LISTED_MAX    20000u /* subjects of a stream whose list is asked for */
#define QUESTIONS_MAX 1000u  /* about single subjects, for one judgment */

enum pattern_state { PATTERN_UNMATCHED, PATTERN_FAILING, PATTERN_MATCHED };

struct nats_pattern {
    const char *text;
    enum pattern_state state;
};

static int by_text(const void *a, const void *b)
{
    return strcmp(((const struct nats_pattern *)a)->text, ((const struct nats_pattern *)b)->text);
}

int nats_subjects_init(struct nats_subjects *s, struct broker *b, const struct yaml_node *first)
{
    size_t n = 0;

    assert(first != NULL && s->n == 0);
    for (const struct yaml_node *one = first; one != NULL; one = one->next)
        n++;
    s->broker = b;
    s->pattern = calloc(n, sizeof *s->pattern);
    if (s->pattern == NULL)
        return -ENOMEM;
    for (const struct yaml_node *one = first; one != NULL; one = one->next)
        s->pattern[s->n++].text = one->text ?: "";
    s->unmatched = n;
    qsort(s->pattern, n, sizeof *s->pattern, by_text);
    for (size_t i = 0; i < n; i++)
        if (i == 0 || by_text(&s->pattern[i - 1], &s->pattern[i]) != 0)
            s->digest = XXH32(s->pattern[i].text, strlen(s->pattern[i].text), s->digest) ?: 1;
    return 0;
}

void nats_subjects_fini(struct nats_subjects *s) { free(s->pattern); }

static bool matches(const char *pattern, const char *subject)
{
    for (; *subject != '\0' && (*pattern == *subject || *pattern == '*'); pattern++)
        subject += *pattern == '*' ? strcspn(subject, ".") : 1;
    return *pattern == *subject || (*pattern == '>' && *subject != '\0');
}

static bool is_wanted(const struct nats_subjects *s, const char *subject)
{
    for (size_t i = 0; i < s->n; i++)
        if (matches(s->pattern[i].text, subject))
            return true;
    return s->n == 0;
}

/* Says why a pattern seems mistyped, or with NULL that it has matched a message. */
static void pattern_report(struct nats_subjects *s, struct nats_pattern *p, const char *why)
{
    struct feed_range r;
    char ending[128];

    assert(p->state != PATTERN_MATCHED && s->unmatched > 0);
    snprintf(ending, sizeof ending, "/%s", p->text);
    broker_name(s->broker, &r, s->broker->topics->text, ending);
    if (why != NULL)
        feed_stream_fail(s->broker->feed, r.stream, "%s %s", why, p->text);
    else if (p->state == PATTERN_FAILING)
        feed_stream_recover(s->broker->feed, r.stream);
    p->state = why != NULL ? PATTERN_FAILING : PATTERN_MATCHED;
    s->unmatched -= why == NULL;
}

bool nats_subjects_take(struct nats_subjects *s, const char *subject)
{
    bool has_match = s->n == 0;

    s->first_ns = s->first_ns ?: clock_monotonic_ns();
    for (size_t i = 0; i < s->n && (!has_match || s->unmatched > 0); i++) {
        struct nats_pattern *p = &s->pattern[i];

        if ((has_match && p->state == PATTERN_MATCHED) || !matches(p->text, subject))
            continue;
        has_match = true;
        if (p->state != PATTERN_MATCHED)
            pattern_report(s, p, NULL);
    }
    return has_match;
}

/* Can one subject match both patterns? */
static bool overlaps(const char *a, const char *b)
{
    for (;;) {
        const size_t m = strcspn(a, "."), n = strcspn(b, ".");

        if (memchr(a, '>', m) != NULL || memchr(b, '>', n) != NULL)
            return true;
        if (memchr(a, '*', m) == NULL && memchr(b, '*', n) == NULL &&
            (m != n || memcmp(a, b, n) != 0))
            return false;
        if (a[m] == '\0' || b[n] == '\0')
            return a[m] == b[n];
        a += m + 1;
        b += n + 1;
    }
}

/* Can a stream with this configuration get a message that matches the pattern? */
static bool stream_admits(const json_t *config, const char *pattern)
{
    const json_t *subjects = json_object_get(config, "subjects");

    for (size_t i = 0; i < json_array_size(subjects); i++)
        if (overlaps(pattern, json_string_value(json_array_get(subjects, i)) ?: ">"))
            return true;
    return json_array_size(subjects) == 0 || json_object_get(config, "sources") != NULL ||
           json_object_get(config, "subject_transform") != NULL;
}

void nats_subjects_check(struct nats_subjects *s, struct nats_api *a)
{
    json_t *config = json_incref(nats_api_member(a, NULL, "config"));
    const uint64_t silence_ns = feed_silence_ms(a->broker->feed) * NS_PER_MS;
    const bool is_overdue =
        silence_ns != 0 && s->first_ns != 0 && clock_monotonic_ns() - s->first_ns > silence_ns;

    for (size_t i = 0; i < s->n; i++) {
        struct nats_pattern *p = &s->pattern[i];

        if (p->state != PATTERN_UNMATCHED)
            continue;
        if (!stream_admits(config, p->text)) {
            pattern_report(s, p, "the stream takes no subject that matches");
        } else if (is_overdue) {
            const int e = nats_api_next(a, 1, p->text);

            pattern_report(s, p, e == 0 ? NULL : "messages come, but none has matched");
        }
    }
    json_decref(config);
}

/* Can a limit or a roll-up of the whole stream have removed a message from after since_ns? Only
 * half of the age counts, because the server has another clock. */
static bool may_drop_oldest(const struct nats_api *a, uint64_t since_ns)
{
    const uint64_t age_ns = nats_api_number(a, "config", "max_age");

    return (age_ns > 0 && since_ns + age_ns / 2 < clock_unix_ns()) ||
           nats_api_number(a, "config", "max_msgs") > 0 ||
           nats_api_number(a, "config", "max_bytes") > 0 ||
           json_is_true(nats_api_member(a, "config", "allow_rollup_hdrs"));
}

/* A subject's limit and its roll-ups remove its oldest messages. So a subject can only have lost
 * numbers before its oldest message, and only if it is full, or that message has headers. */
uint64_t nats_subjects_whole_from(const struct nats_subjects *s, struct nats_api *a, uint64_t end,
                                  uint64_t since_ns)
{
    const uint64_t limit = nats_api_number(a, "config", "max_msgs_per_subject") ?: UINT64_MAX;
    const bool rolls_up = json_is_true(nats_api_member(a, "config", "allow_rollup_hdrs"));

    assert(s->n > 0);
    if ((limit == UINT64_MAX && !rolls_up) ||
        nats_api_number(a, "state", "num_subjects") > LISTED_MAX)
        return end;
    (void)nats_api_ask(a, "STREAM.INFO", NULL, "{\"subjects_filter\":\">\"}");
    json_t *counts = json_incref(nats_api_member(a, "state", "subjects"));
    uint64_t from = may_drop_oldest(a, since_ns) ? nats_api_number(a, "state", "first_seq") : 0;
    bool is_explained = false;
    unsigned questions = 0;

    for (void *at = json_object_iter(counts); at != NULL && from < end;
         at = json_object_iter_next(counts, at)) {
        const char *subject = json_object_iter_key(at);
        const bool is_full = (uint64_t)json_integer_value(json_object_iter_value(at)) >= limit;
        const bool is_own = is_wanted(s, subject);

        is_explained |= is_full && !is_own;
        if ((!is_full && !rolls_up) || (is_explained && !is_own))
            continue;
        questions++;
        const int e = questions <= QUESTIONS_MAX ? nats_api_next(a, 1, subject) : -E2BIG;
        const bool may_have_lost = is_full || nats_api_member(a, "message", "hdrs") != NULL;

        if (e < 0)
            from = end;
        else if (may_have_lost && is_own)
            from = MAX(from, nats_api_number(a, "message", "seq"));
        else if (may_have_lost)
            is_explained = true;
    }
    json_decref(counts);
    return is_explained ? from : end;
}
