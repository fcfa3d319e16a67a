/*
 * collect_reload.c - see collect_reload.h.
 */
#include "cli/collect/collect_reload.h"

#define NEEDS_RESTART "reload_needs_restart"

/* A feed and its entry in the file. Both are NULL if there is none. */
struct entry {
    const struct feed *feed;
    const struct yaml_node *keys;
};

static struct entry entry_first(const struct collect_file *file)
{
    return (struct entry){ file->feed, yaml_child(file->root, "feeds")->first };
}

static struct entry entry_next(struct entry e)
{
    return (struct entry){ e.keys->next != NULL ? e.feed + 1 : NULL, e.keys->next };
}

static struct entry entry_find(const struct collect_file *file, const char *name)
{
    struct entry e = entry_first(file);

    while (e.feed != NULL && strcmp(feed_name(e.feed), name) != 0)
        e = entry_next(e);
    return e;
}

/* Either may be NULL. The order of keys does not count. */
static bool nodes_are_equal(const struct yaml_node *a, const struct yaml_node *b)
{
    if (a == NULL || b == NULL)
        return a == b;
    const struct yaml_node *in_a = a->first, *in_b = b->first;

    if (a->type != b->type || strcmp(a->text, b->text) != 0)
        return false;
    for (; in_a != NULL && in_b != NULL; in_a = in_a->next, in_b = in_b->next)
        if (!nodes_are_equal(in_a, a->type == YAML_MAPPING ? yaml_child(b, in_a->name) : in_b))
            return false;
    return in_a == NULL && in_b == NULL;
}

/* Logs each key that differs, except for one that the caller applies. Returns their number. */
static unsigned keys_compare(const char *owner, const struct yaml_node *old,
                             const struct yaml_node *new, const char *applied)
{
    unsigned changes = 0;

    for (const struct yaml_node *k = new->first; k != NULL; k = k->next) {
        if (strcmp(k->name, applied) != 0 && !nodes_are_equal(k, yaml_child(old, k->name))) {
            report_warn(NEEDS_RESTART, "%s: the change of `%s` needs a restart", owner, k->name);
            changes++;
        }
    }
    for (const struct yaml_node *k = old->first; k != NULL; k = k->next) {
        if (yaml_child(new, k->name) == NULL) {
            report_warn(NEEDS_RESTART, "%s: the removal of `%s` needs a restart", owner, k->name);
            changes++;
        }
    }
    return changes;
}

/* With another exchange or address, the new symbols may be those of another market. */
static bool can_reload(struct entry old, struct entry new)
{
    static const char *const market[] = { "from", "url", "rest_url" };

    for (size_t i = 0; i < sizeof market / sizeof *market; i++)
        if (!nodes_are_equal(yaml_child(old.keys, market[i]), yaml_child(new.keys, market[i])))
            return false;
    assert(old.feed->kind == new.feed->kind);
    return old.feed->kind->reload != NULL && !old.feed->has_read_all;
}

/* Returns how many changes need a restart. */
static unsigned feed_reload(struct entry old, struct entry new)
{
    const char *name = feed_name(new.feed);

    if (old.feed == NULL) {
        report_warn(NEEDS_RESTART, "%s: a new feed needs a restart, and is not collected", name);
        return 1;
    }
    if (!can_reload(old, new))
        return keys_compare(name, old.keys, new.keys, "");
    old.feed->kind->reload(old.feed->reader, new.feed->reader);
    return keys_compare(name, old.keys, new.keys, "symbols");
}

void collect_reload(const struct collect_file *running, const struct collect_file *fresh)
{
    unsigned left = keys_compare("the collector", running->root, fresh->root, "feeds");

    for (struct entry e = entry_first(fresh); e.feed != NULL; e = entry_next(e))
        left += feed_reload(entry_find(running, feed_name(e.feed)), e);
    for (struct entry e = entry_first(running); e.feed != NULL; e = entry_next(e)) {
        if (entry_find(fresh, feed_name(e.feed)).feed == NULL) {
            report_warn(NEEDS_RESTART, "%s: the removal of a feed needs a restart, so it goes on",
                        feed_name(e.feed));
            left++;
        }
    }
    if (left > 0)
        report_warn("reloaded", "the file is reloaded, except for %u of its changes", left);
    else
        report_info("reloaded", "the file is reloaded");
}
