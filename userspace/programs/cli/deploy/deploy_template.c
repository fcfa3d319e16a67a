/*
 * deploy_template.c - the texts of the files that `sluice deploy` writes; see deploy.h.
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "cli/deploy/deploy.h"

#define EMBED(name, path)                                                                          \
    __asm__(".pushsection .rodata\n"                                                               \
            ".global deploy_" #name "\n"                                                           \
            "deploy_" #name ": .incbin \"" path "\"\n"                                             \
            ".byte 0\n"                                                                            \
            ".popsection\n")
#define TEMPLATE(name) EMBED(name, "userspace/programs/cli/deploy/templates/" #name ".in")

TEMPLATE(sluiced);
TEMPLATE(identities);
TEMPLATE(profile);
TEMPLATE(prometheus);
TEMPLATE(compose);
TEMPLATE(kubernetes);
TEMPLATE(kubernetes_client);
TEMPLATE(kubernetes_monitor);
TEMPLATE(kubernetes_pod);
TEMPLATE(kubernetes_restart);
TEMPLATE(kubernetes_restore);
TEMPLATE(kubernetes_secret);
TEMPLATE(playbook);
TEMPLATE(inventory);
EMBED(alerts, "deploy/prometheus/sluice.rules.yml");
EMBED(xdp, "deploy/systemd/xdp.conf");
EMBED(seccomp, "deploy/container/seccomp.json");

struct scope {
    const json_t *values;
    const struct scope *outer;
};

static const json_t *look_up(const struct scope *s, const char *key, size_t bytes)
{
    return s == NULL ? NULL
                     : json_object_getn(s->values, key, bytes) ?: look_up(s->outer, key, bytes);
}

/* A section's tag that stands alone on a line takes the line with it. */
static const char *after_tag(const char *template, const char *tag)
{
    const char *end = strstr(tag, ">>") + 2;

    return end + (tag > template && tag[-1] == '\n' && *end == '\n');
}

static void fill(FILE *out, const char *template, const char *at, const char *end,
                 const struct scope *s)
{
    for (const char *tag; (tag = memmem(at, (size_t)(end - at), "<<", 2)) != NULL;) {
        const char *key = tag + 2 + (tag[2] == '#'), *closing;
        const size_t bytes = strcspn(key, ">");
        const json_t *value = look_up(s, key, bytes);

        fwrite(at, 1, (size_t)(tag - at), out);
        if (tag[2] != '#') {
            assert(json_is_string(value));
            fputs(json_string_value(value), out);
            at = key + bytes + 2;
            continue;
        }
        closing = strstr(tag, DEPLOY_PATH("<</%.*s>>", (int)bytes, key));
        assert(closing != NULL && closing < end);
        for (size_t i = 0; i < (json_is_true(value) ? 1 : json_array_size(value)); i++)
            fill(out, template, after_tag(template, tag), closing,
                 &(struct scope){ json_array_get(value, i), s });
        at = after_tag(template, closing);
    }
    fwrite(at, 1, (size_t)(end - at), out);
}

json_t *deploy_fill(const char *template, const json_t *inner, const json_t *outer)
{
    char *text = NULL;
    size_t bytes;
    FILE *out = open_memstream(&text, &bytes);
    json_t *ret;

    if (out == NULL)
        return NULL;
    fill(out, template, template, strchr(template, '\0'),
         &(struct scope){ inner, &(struct scope){ outer, NULL } });
    ret = fclose(out) == 0 ? json_stringn(text, bytes) : NULL;
    free(text);
    return ret;
}
