/*
 * operate_signed.c - answers `sluice audit checkpoint` and `sluice audit keys`.
 */
#include <string.h>

#include "daemon/state/operate.h"
#include "audit/tree/signed_json.h"

static int print_json(FILE *out, json_t *document)
{
    const bool ok = json_dumpf(document, out, JSON_COMPACT) == 0 && fputc('\n', out) != EOF;

    json_decref(document);
    return ok ? 0 : -EIO;
}

static int print(FILE *out, const char *dir, const sluice_v1_SignedRequest *request)
{
    char text[NOTE_BYTES_MAX];
    struct note n;
    int e;

    if (request->keys)
        return request->json ? print_json(out, signed_keys_json(dir)) : signed_keys_print(out, dir);
    e = request->index != 0 ? signed_covering(dir, request->index, &n) : signed_newest(dir, &n);
    if (e < 0 || request->json)
        return e ?: print_json(out, signed_note_json(&n));
    note_put(text, &n);
    return fputs(text, out) != EOF ? 0 : -EIO;
}

/* The answer is the text to print. */
int pipeline_signed(struct pipeline *p, const sluice_v1_SignedRequest *request,
                    const struct admin_asker *asker, struct admin_rule_answer *ret,
                    char error[ADMIN_ERROR_BYTES])
{
    FILE *out = fmemopen(ret->data, sizeof ret->data, "w");
    int e = out != NULL ? print(out, p->config->data.dir, request) : -ENOMEM;

    if (out != NULL) {
        ret->bytes = (size_t)ftell(out);
        e = fclose(out) != 0 ? -EMSGSIZE : e;
    }
    if (e == -ENOENT)
        return refuse(error, e, SIGNED_NONE_YET);
    return e < 0
               ? refuse(error, e, "the list of signed checkpoints cannot be read: %s", strerror(-e))
               : 0;
}
