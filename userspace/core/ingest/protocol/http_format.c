/*
 * http_format.c - chooses between a mapping and the strict form, and names the sender's source.
 */
#include "ingest/protocol/http_format.h"

#include <stdio.h>
#include <string.h>
#include <xxhash.h>

#include "base/utf8.h"
#include "ingest/core/core.h"
#include "ingest/transport/connection.h"
#include "net/auth/auth.h"
#include "net/auth/identities.h"

#define ANONYMOUS "anonymous"

bool http_format_is_default(const struct worker *w)
{
    return mapping_is_named(w->config->http.format);
}

unsigned http_format_choose(const struct worker *w, struct http_form *form, const char **ret_error)
{
    const bool is_strict = form->has_options || form->media == MEDIA_PROTOBUF;
    const char *usual = w->config->http.format;

    if (form->format[0] == '\0' && !is_strict)
        *(char *)mempcpy(form->format, usual, strnlen(usual, MAPPING_NAME_MAX)) = '\0';
    if (strcmp(form->format, MAPPING_STRICT) == 0)
        form->format[0] = '\0';
    if (form->format[0] == '\0')
        return 0;
    *ret_error = "a mapping reads JSON or CSV, not protobuf, and has its own keys in place of "
                 "text-ids, time-unit, numbers and round";
    return is_strict ? 400 : 0;
}

const struct mapping *http_format_find(const struct worker *w, const char *name,
                                       struct http_events *ret)
{
    const struct named_mapping *n = mapping_set_find(w->stages.admission->mappings, name);
    char names[256];

    if (n != NULL && n->mapping != NULL)
        return n->mapping;
    /* The client is not at fault if the node's own default is missing. */
    *ret = (struct http_events){ .status = 503 };
    if (n == NULL && strcmp(name, w->config->http.format) != 0)
        ret->status = 400;
    if (n == NULL && mapping_vendor_names(name, names, sizeof names) > 0)
        snprintf(ret->error, sizeof ret->error, "%.48s has several formats: %s", name, names);
    else if (n == NULL)
        snprintf(ret->error, sizeof ret->error,
                 "there is no format \"%s\"; `sluice format list` shows the cluster's formats",
                 name);
    else
        snprintf(ret->error, sizeof ret->error, "this node cannot use the format %.400s", n->error);
    return NULL;
}

/* The first one in the alphabet, so that all nodes choose the same. */
static void listed_source(const struct identities *all, uint32_t entry, char ret[HTTP_SOURCE_BYTES])
{
    bool found = false;

    for (uint32_t i = 0; i <= all->source_mask; i++) {
        const struct identity_source *s = &all->source[i];
        char name[HTTP_SOURCE_BYTES];

        if (!s->used || s->owner != entry)
            continue;
        *(char *)mempcpy(name, s->text, s->bytes) = '\0';
        if (!found || strcmp(name, ret) < 0)
            strcpy(ret, name);
        found = true;
    }
}

void http_format_source(const struct worker *w, const struct connection *c,
                        char ret[HTTP_SOURCE_BYTES])
{
    const struct identities *all = w->auth != NULL ? auth_identities(w->auth) : NULL;
    const char *name = c->who.name[0] != '\0' ? c->who.name : ANONYMOUS;
    const size_t bytes = strlen(name);
    uint32_t entry;

    if (bytes < HTTP_SOURCE_BYTES) {
        memcpy(ret, name, bytes + 1);
    } else {
        snprintf(ret, HTTP_SOURCE_BYTES, "%.47s", name);
        utf8_end_whole(ret);
        snprintf(ret + strlen(ret), 18, "-%016jx", (uintmax_t)XXH3_64bits(name, bytes));
    }
    entry = all != NULL ? auth_entry(w->auth, &c->who, &c->ip) : IDENTITY_NONE;
    if (entry != IDENTITY_NONE && all->at[entry].has_sources &&
        !identities_permit(all, entry, ret, strlen(ret)))
        listed_source(all, entry, ret);
}
