/*
 * conditions.c - reads a table of sale conditions from YAML. The assembler includes the tables that
 * ship as they are.
 */
#include "query/bars/conditions.h"

#include <errno.h>
#include <string.h>
#include <strings.h>

#include "config/quantity.h"
#include "query/index/format/traits.h"

#define SHIPPED(name)                                                                              \
    ".global conditions_" name "\nconditions_" name                                                \
    ": .incbin \"userspace/services/query/bars/" name ".yaml\"\n.byte 0\n"
__asm__(".pushsection .rodata\n" SHIPPED("cta") SHIPPED("utp") ".popsection\n");
extern const char conditions_cta[], conditions_utp[];

#define UNLISTED (1u << 15) /* while a table is read */

static const struct key {
    const char *name, *takes;
    uint16_t if_true, if_false;
    struct {
        const char *text;
        uint16_t rule;
    } word[6];
} keys[] = {
    { "open-close",
      "true, false, first, same-venue, extended, official-open or official-close",
      0,
      SALE_NO_OPEN_CLOSE,
      { { "first", SALE_FIRST },
        { "same-venue", SALE_SAME_VENUE },
        { "extended", SALE_OPEN_CLOSE_EXTENDED },
        { "official-open", SALE_OFFICIAL_OPEN },
        { "official-close", SALE_OFFICIAL_CLOSE } } },
    { "high-low",
      "true, false or extended",
      0,
      SALE_NO_HIGH_LOW,
      { { "extended", SALE_HIGH_LOW_EXTENDED } } },
    { "volume", "true or false", .if_false = SALE_NO_VOLUME },
    { "listing-only", "true or false", .if_true = SALE_LISTING_ONLY },
    { "auction", "true or false", .if_true = SALE_AUCTION },
};

struct reading {
    struct conditions table;
    uint16_t unlisted;
    const char *file;
    char *error;
};

#define REFUSE(r, n, ...) yaml_refuse((r)->error, (r)->file, (n)->line, (n)->column, __VA_ARGS__)
#define REFUSE_KEY(r, n, ...)                                                                      \
    yaml_refuse((r)->error, (r)->file, (n)->name_line, (n)->name_column, __VA_ARGS__)

static const char *shipped(const char *name)
{
    return strcasecmp(name, "cta") == 0   ? conditions_cta
           : strcasecmp(name, "utp") == 0 ? conditions_utp
                                          : NULL;
}

bool conditions_is_shipped(const char *name) { return shipped(name) != NULL; }

void conditions_undecided(struct conditions *ret)
{
    for (unsigned c = 0; c < 256; c++)
        ret->rule[c] = traits_is_regular((uint8_t)c) ? 0 : SALE_UNDECIDED;
}

/* Returns the restrictions that this key states. */
static int read_key(const struct reading *r, const struct yaml_node *n)
{
    bool yes;

    for (const struct key *k = keys; k < keys + sizeof keys / sizeof *keys; k++) {
        if (strcmp(k->name, n->name) != 0)
            continue;
        for (unsigned i = 0; k->word[i].text != NULL; i++)
            if (strcmp(k->word[i].text, n->text) == 0)
                return k->word[i].rule;
        if (!quantity_switch(n->text, &yes))
            return REFUSE(r, n, "%s takes %s", k->name, k->takes);
        return yes ? k->if_true : k->if_false;
    }
    if (strcmp(n->name, "name") == 0)
        return 0;
    return REFUSE_KEY(r, n,
                      "there is no key '%.40s'; a rule has name, open-close, high-low, volume, "
                      "listing-only and auction",
                      n->name);
}

static int read_rule(const struct reading *r, const struct yaml_node *rule, uint16_t *ret)
{
    if (rule->type != YAML_MAPPING)
        return REFUSE(r, rule, "a rule is a mapping, like {open-close: false, high-low: false}");
    *ret = 0;
    for (const struct yaml_node *n = rule->first; n != NULL; n = n->next) {
        const int bits = read_key(r, n);

        if (bits < 0)
            return bits;
        *ret |= (uint16_t)bits;
    }
    return 0;
}

static int read_conditions(struct reading *r, const struct yaml_node *all)
{
    int e = 0;

    if (all->type != YAML_MAPPING)
        return REFUSE(r, all, "conditions is a mapping from characters to rules");
    for (const struct yaml_node *n = all->first; e == 0 && n != NULL; n = n->next) {
        if (strlen(n->name) != 1 || n->name[0] == ' ')
            return REFUSE_KEY(r, n, "a condition is one ASCII character, and not a space");
        e = read_rule(r, n, &r->table.rule[(uint8_t)n->name[0]]);
    }
    return e;
}

static int read_text(struct reading *r, const char *text);

static int read_root(struct reading *r, const struct yaml_node *root)
{
    const struct yaml_node *base = yaml_child(root, "extends");
    int e = 0;

    if (root->type != YAML_MAPPING)
        return REFUSE(r, root, "a table is cta, utp, none, or a mapping with the key conditions");
    if (base != NULL)
        e = shipped(base->text) != NULL ? read_text(r, shipped(base->text))
                                        : REFUSE(r, base, "extends takes cta or utp");
    for (const struct yaml_node *n = root->first; e == 0 && n != NULL; n = n->next) {
        if (strcmp(n->name, "conditions") == 0)
            e = read_conditions(r, n);
        else if (strcmp(n->name, "unlisted") == 0)
            e = read_rule(r, n, &r->unlisted);
        else if (n != base)
            e = REFUSE_KEY(r, n,
                           "there is no key '%.40s'; a table has extends, conditions and unlisted",
                           n->name);
    }
    return e;
}

static int read_text(struct reading *r, const char *text)
{
    struct yaml_doc doc;
    int e = yaml_parse(&doc, r->file, text, strlen(text), r->error);

    if (e == 0)
        e = doc.nodes > 0 ? read_root(r, &doc.node[0])
                          : yaml_refuse(r->error, r->file, 1, 1, "the table is empty");
    yaml_fini(&doc);
    return e < 0 && e != -ENOMEM ? -EINVAL : e;
}

int conditions_read(struct conditions *ret, const char *file, const char *text,
                    char error[YAML_ERROR_BYTES])
{
    struct reading r = { .unlisted = SALE_NO_OPEN_CLOSE | SALE_NO_HIGH_LOW,
                         .file = file,
                         .error = error };
    int e;

    for (unsigned c = 0; c < 256; c++)
        r.table.rule[c] = c == ' ' ? 0 : UNLISTED;
    e = read_text(&r, shipped(text) ?: text);
    for (unsigned c = 0; e == 0 && c < 256; c++)
        ret->rule[c] = r.table.rule[c] == UNLISTED ? r.unlisted : r.table.rule[c];
    return e;
}
