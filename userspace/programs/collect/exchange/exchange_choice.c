/*
 * exchange_choice.c - decides which symbols a feed collects: those that its key `symbols` names,
 * and those of the exchange's list that match a pattern there.
 *
 * Thread:  the feed's reader, except for exchange_choice_reload().
 */
#include "collect/exchange/exchange.h"

#include <ctype.h>
#include <fnmatch.h>

#include "base/report.h"

#define LIST_WORD "symbols" /* stands for the list in the feed's status */

#define REFUSE(n, ...) yaml_refuse(error, file, (n)->line, (n)->column, __VA_ARGS__)

/* The symbols that one list or one reload has added, or removed. */
struct change {
    size_t count;
    struct buffer names;
};

/* Returns a sentence in x->text. */
static const char *quota_refusal(struct exchange *x)
{
    const struct exchange_keys *k = &x->keys;

    buffer_reset(&x->text);
    buffer_put_text(&x->text, "exceeds the limit of");
    if (k->connections_max != 0)
        buffer_print(&x->text, " %" PRIu64 " connections%s", k->connections_max,
                     k->subscriptions_max != 0 ? " or" : "");
    if (k->subscriptions_max != 0)
        buffer_print(&x->text, " %" PRIu64 " subscriptions", k->subscriptions_max);
    buffer_put_text(&x->text, " per IP address; use fewer symbols, channels or feeds");
    return buffer_text(&x->text);
}

/* Explains an error of exchange_symbol_add(), after the symbol's name. */
static const char *refusal_of(struct exchange *x, int error)
{
    switch (error) {
    case -EEXIST:
        return "is named twice";
    case -EINVAL:
        return "is no symbol";
    case -ENAMETOOLONG:
        return "and the source are too long for a stream's name";
    case -E2BIG:
        return "is more than one feed takes; give the others a feed with another name";
    case -EDQUOT:
        return quota_refusal(x);
    default:
        return "finds no memory";
    }
}

static int word_read(struct exchange *x, const char *file, const struct yaml_node *n,
                     char error[YAML_ERROR_BYTES])
{
    struct choice_word *w = &x->choice->word[x->choice->words++];

    if (strlen(n->text) >= sizeof w->text)
        return REFUSE(n, "\"%s\" %s", n->text, refusal_of(x, -ENAMETOOLONG));
    strcpy(w->text, n->text);
    w->is_pattern = strpbrk(w->text, x->keys.list != NULL ? "*?[" : "*?") != NULL;
    if (w->is_pattern && x->keys.list == NULL)
        return REFUSE(n, "the pattern %s needs a `list` in the exchange's file", w->text);
    if (w->is_pattern && x->keys.rest_url == NULL)
        return REFUSE(n, "the pattern %s needs the exchange's list: give rest_url beside url",
                      w->text);
    if (w->is_pattern) {
        x->choice->patterns++;
        return 0;
    }
    for (char *at = w->text; x->keys.upper && *at != '\0'; at++)
        *at = (char)toupper((uint8_t)*at);
    const int e = exchange_symbol_add(x, w->text);

    return e < 0 ? REFUSE(n, "\"%s\" %s", n->text, refusal_of(x, e)) : 0;
}

int exchange_choice_read(struct exchange *x, const char *file, const struct yaml_node *keys,
                         char error[YAML_ERROR_BYTES])
{
    const struct yaml_node *list = yaml_child(keys, "symbols");
    const struct yaml_node *first = list != NULL ? list->first : NULL;
    size_t words = 0;

    assert(x->choice == NULL && x->symbols == 0);
    if (list != NULL && (list->type != YAML_SEQUENCE || first == NULL))
        return REFUSE(keys, "an exchange needs a list of symbols");
    for (const struct yaml_node *n = first; n != NULL; n = n->next)
        words++;
    x->choice = calloc(1, sizeof *x->choice + words * sizeof *x->choice->word);
    if (x->choice == NULL)
        return REFUSE(keys, "there is no memory for the symbols");
    for (const struct yaml_node *n = first; n != NULL; n = n->next)
        if (word_read(x, file, n, error) < 0)
            return -EINVAL;
    return 0;
}

bool exchange_choice_matches(const struct exchange *x, const struct choice_word *w,
                             const char *name)
{
    if (!w->is_pattern)
        return strcmp(w->text, name) == 0;
    return fnmatch(w->text, name, x->keys.upper ? FNM_CASEFOLD : 0) == 0;
}

/* Sets the standing failure of one word in the feed's status, or with "" ends it. */
static void word_report(struct exchange *x, const char *word, const char *why)
{
    char name[2 * FEED_NAME_BYTES];

    snprintf(name, sizeof name, "%s/%s", feed_source(x->feed), word);
    if (*why != '\0')
        feed_stream_fail(x->feed, name, "%s", why);
    else
        feed_stream_recover(x->feed, name);
}

static void change_note(struct change *c, const char *name)
{
    c->count++;
    buffer_print(&c->names, " %s", name);
}

static void change_report(const struct exchange *x, struct change *c, const char *verb)
{
    if (c->count > 0)
        report_info("feed_symbols", "%s: %zu %s %s:%s", feed_name(x->feed), c->count,
                    c->count == 1 ? "symbol is" : "symbols are", verb, buffer_text(&c->names));
    buffer_fini(&c->names);
}

/* A symbol that matches a pattern stays, unless a list shows that it is gone. */
static bool symbol_stays(const struct exchange *x, const struct exchange_list *list,
                         const char *name)
{
    const bool is_gone = list != NULL && !list->is_partial && !exchange_list_has(list, name);

    for (size_t i = 0; i < x->choice->words; i++) {
        const struct choice_word *w = &x->choice->word[i];

        if (!(w->is_pattern && is_gone) && exchange_choice_matches(x, w, name))
            return true;
    }
    return false;
}

static void symbols_remove(struct exchange *x, const struct exchange_list *list)
{
    struct change removed = { 0 };

    for (size_t i = x->symbols; i > 0; i--) {
        struct exchange_symbol *symbol = x->symbol[i - 1];

        if (symbol_stays(x, list, symbol->name))
            continue;
        change_note(&removed, symbol->name);
        exchange_rest_forget(x, symbol);
        exchange_symbol_remove(x, symbol);
    }
    change_report(x, &removed, "removed");
}

/* Returns the symbol if it is new. Writes `why` only if it cannot be collected. */
static struct exchange_symbol *symbol_add(struct exchange *x, const char *name,
                                          struct change *added, char why[FEED_ERROR_BYTES])
{
    if (exchange_symbol_find(x, name, strlen(name)) != NULL)
        return NULL;
    const int e = exchange_symbol_add(x, name);

    if (e == 0)
        change_note(added, name);
    else
        snprintf(why, FEED_ERROR_BYTES, "not collected: \"%s\" %s", name, refusal_of(x, e));
    return e == 0 ? exchange_symbol_find(x, name, strlen(name)) : NULL;
}

static void pattern_add(struct exchange *x, const struct choice_word *w,
                        const struct exchange_list *list, struct change *added)
{
    char why[FEED_ERROR_BYTES] = "";
    size_t matches = 0;

    for (size_t i = 0; i < list->names; i++) {
        if (exchange_choice_matches(x, w, list->name[i])) {
            struct exchange_symbol *symbol = symbol_add(x, list->name[i], added, why);

            matches++;
            if (symbol != NULL)
                symbol->unlisted_ms = x->listed_ms;
        }
    }
    if (matches == 0)
        snprintf(why, sizeof why,
                 "the pattern matches none of the exchange's %zu symbols, such as %s", list->names,
                 list->name[0]);
    word_report(x, w->text, why);
}

/* Without a list, patterns add nothing. */
static void symbols_add(struct exchange *x, const struct exchange_list *list)
{
    struct change added = { 0 };

    for (size_t i = 0; i < x->choice->words; i++) {
        const struct choice_word *w = &x->choice->word[i];
        char why[FEED_ERROR_BYTES] = "";

        if (!w->is_pattern) {
            symbol_add(x, w->text, &added, why);
            word_report(x, w->text, why);
        } else if (list != NULL) {
            pattern_add(x, w, list, &added);
        }
    }
    change_report(x, &added, "added");
}

void exchange_choice_follow(struct exchange *x, const struct exchange_list *list, uint64_t asked_ns)
{
    assert(list->names > 0);
    word_report(x, LIST_WORD, "");
    if (list->is_partial)
        feed_error(x->feed, "the list of symbols has an empty page or an entry without a name, "
                            "so no symbol is removed");
    symbols_remove(x, list);
    symbols_add(x, list);
    if (!list->is_partial || x->listed_ms == 0)
        x->listed_ms = exchange_to_unix_ns(x, asked_ns) / NS_PER_MS;
}

void exchange_choice_fail(struct exchange *x, const char *why)
{
    if (x->choice->patterns > 0) /* a reload may have taken them away during the request */
        word_report(x, LIST_WORD, why);
}

void exchange_choice_reload(void *reader, void *fresh)
{
    struct exchange *x = reader, *from = fresh;

    assert(from->choice != NULL && x != from);
    if (from->doc.text_bytes != x->doc.text_bytes ||
        memcmp(from->doc.text, x->doc.text, x->doc.text_bytes) != 0)
        report_warn("reload_needs_restart", "%s: the change of the exchange's file needs a restart",
                    feed_name(x->feed));
    free(atomic_exchange(&x->next_choice, from->choice));
    from->choice = NULL;
}

static bool choice_has(const struct exchange_choice *c, const char *word)
{
    for (size_t i = 0; i < c->words; i++)
        if (strcmp(c->word[i].text, word) == 0)
            return true;
    return false;
}

bool exchange_choice_renew(struct exchange *x)
{
    struct exchange_choice *old = x->choice;

    if (x->next_choice == NULL)
        return false;
    x->choice = atomic_exchange(&x->next_choice, NULL);
    assert(x->choice != NULL);
    for (size_t i = 0; i < old->words; i++)
        if (!choice_has(x->choice, old->word[i].text))
            word_report(x, old->word[i].text, "");
    /* The matches of a new pattern are not newly listed. */
    for (size_t i = 0; i < x->choice->words; i++)
        if (x->choice->word[i].is_pattern && !choice_has(old, x->choice->word[i].text))
            x->listed_ms = 0;
    free(old);
    if (x->choice->patterns == 0)
        word_report(x, LIST_WORD, "");
    /* The description may have gained its list only after this reader has read it. */
    if (x->keys.list == NULL || x->keys.rest_url == NULL)
        exchange_choice_fail(x, "the patterns need a restart, which reads the exchange's file");
    symbols_remove(x, NULL);
    symbols_add(x, NULL);
    return true;
}
