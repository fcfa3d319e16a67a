/*
 * wildcard.c - see wildcard.h.
 */
#include "pattern/wildcard.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

const char *wildcard_read(struct wildcard *ret, char *text, size_t bytes)
{
    struct wildcard_part *part = &ret->part[0];
    char *to = text;

    ret->stars = 0;
    *part = (struct wildcard_part){ text, 0 };
    for (size_t i = 0; i < bytes; i++) {
        if (text[i] == '*') {
            if (i + 1 < bytes && text[i + 1] == '*')
                return "two asterisks follow each other";
            if (ret->stars == WILDCARD_STARS_MAX)
                return "it has more than 10 asterisks";
            part->bytes = (uint32_t)(to - part->text);
            *(part = &ret->part[++ret->stars]) = (struct wildcard_part){ to, 0 };
            continue;
        }
        if (text[i] == '\\' && (++i == bytes || (text[i] != '*' && text[i] != '\\')))
            return "an asterisk or a backslash must follow a backslash (in JSON, write each "
                   "backslash twice)";
        *to++ = text[i];
    }
    part->bytes = (uint32_t)(to - part->text);
    return NULL;
}

/* The first part begins the text, the last one ends it, and each of the others is where it is found
 * first: so no place is ever tried again. memmem() takes linear time. */
bool wildcard_match(const struct wildcard *w, const char *text, size_t bytes)
{
    const struct wildcard_part *first = &w->part[0], *last = &w->part[w->stars];
    const char *end = text + bytes;

    if (w->stars == 0)
        return bytes == first->bytes && memcmp(text, first->text, bytes) == 0;
    if (bytes < (size_t)first->bytes + last->bytes ||
        memcmp(text, first->text, first->bytes) != 0 ||
        memcmp(end - last->bytes, last->text, last->bytes) != 0)
        return false;
    text += first->bytes;
    end -= last->bytes;
    for (const struct wildcard_part *p = first + 1; p < last; p++) {
        text = memmem(text, (size_t)(end - text), p->text, p->bytes);
        if (text == NULL)
            return false;
        text += p->bytes;
    }
    return true;
}

/* --- places ----------------------------------------------------------------------------------- */

/* A text that has passed an asterisk stays there for good, and is also at each place behind it
 * whose part of the wildcard the text ends with. So the asterisks count, and for each beginning of
 * a part all beginnings of parts with which that ends. */

/* border[i]: the length of the longest beginning of p, shorter than i bytes, with which its first
 * i bytes end; chain[i]: how many beginnings there are, that one of i bytes included (Knuth,
 * Morris and Pratt). */
static void borders_find(const struct wildcard_part *p, uint32_t *border, uint32_t *chain)
{
    border[0] = chain[0] = 0;
    for (uint32_t i = 1; i <= p->bytes; i++) {
        uint32_t k = i > 1 ? border[i - 1] : 0;

        while (k > 0 && p->text[k] != p->text[i - 1])
            k = border[k];
        border[i] = i > 1 && p->text[k] == p->text[i - 1] ? k + 1 : 0;
        chain[i] = 1 + chain[border[i]];
    }
}

/* Adds to at[i] how many beginnings of p end the first i + 1 bytes of the text. */
static void ends_count(const struct wildcard_part *p, const uint32_t *border, const uint32_t *chain,
                       const struct wildcard_part *text, uint32_t *at)
{
    uint32_t k = 0;

    for (uint32_t i = 0; i < text->bytes; i++) {
        if (k == p->bytes)
            k = border[k];
        while (k > 0 && p->text[k] != text->text[i])
            k = border[k];
        k += p->text[k] == text->text[i];
        at[i] += chain[k];
    }
}

int wildcard_places(const struct wildcard *const *w, size_t n)
{
    const struct wildcard_part *part[WILDCARD_STARS_MAX];
    uint32_t parts = 0, most = 0;
    size_t longest = 0;
    uint32_t *border, *chain, *at;

    for (size_t i = 0; i < n; i++) {
        for (uint32_t k = 1; k <= w[i]->stars; k++) {
            if (parts == WILDCARD_STARS_MAX)
                return WILDCARD_PLACES_MAX + 1;
            part[parts++] = &w[i]->part[k];
            longest = w[i]->part[k].bytes > longest ? w[i]->part[k].bytes : longest;
        }
    }
    border = calloc(3 * (longest + 1), sizeof *border);
    if (border == NULL)
        return -ENOMEM;
    chain = border + longest + 1;
    at = chain + longest + 1;
    for (uint32_t i = 0; i < parts; i++) {
        memset(at, 0, (longest + 1) * sizeof *at);
        for (uint32_t k = 0; k < parts; k++) {
            if (part[k]->bytes == 0)
                continue;
            borders_find(part[k], border, chain);
            ends_count(part[k], border, chain, part[i], at);
        }
        for (uint32_t k = 0; k < part[i]->bytes; k++)
            most = at[k] > most ? at[k] : most;
    }
    free(border);
    return (int)(parts + most);
}
