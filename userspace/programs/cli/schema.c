/*
 * schema.c - `sluice schema`: sets, lists, shows and deletes the schemas of the users' own types.
 * They are kept beside the rules, so the requests are those of `sluice rule`.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/program.h"
#include "cli/common/confirm.h"
#include "cli/common/subcommand.h"
#include "cli/common/text_file.h"
#include "cli/common/type_names.h"
#include "cli/rule/rule_ask.h"
#include "schema/body.h"
#include "schema/descriptor.h"
#include "schema/evolve.h"
#include "schema/schemas.h"

#define KIND(name)    sluice_v1_RuleRequest_Kind_SCHEMA_##name
#define FOLDERS_MAX   32u
#define PROTOC_MS_MAX 60000

static const char about[] =
    "sluice schema SUBCOMMAND [options]\n"
    "\n"
    "Manages schemas. A schema tells Sluice which protobuf message the events of one\n"
    "of your own types contain (docs/reference/schemas.md). Its fields then work in\n"
    "patterns, columns and tables, as in execution.account.\n";

static const char examples[] = "Examples:\n"
                               "  sluice schema set execution firm.proto firm.Execution\n"
                               "  sluice schema list\n" CLI_EXIT_HELP;

struct schema_options {
    struct cli_options common;
    struct folders {
        const char *at[FOLDERS_MAX];
        unsigned n;
    } folders;
    uint32_t number;
    bool dry_run, yes;
};

static int add_folder(void *member, const char *name, const char *value)
{
    struct folders *to = member;

    if (to->n == FOLDERS_MAX)
        return cli_usage("-I can be given at most %u times", FOLDERS_MAX);
    to->at[to->n++] = value;
    return 0;
}

#define FLAG_STRUCT struct schema_options
static const struct flag flags[] = {
    { "proto-path", "DIR", FLAG_CALL(folders, add_folder, .letter = 'I'),
      "where protoc looks for imports, before the folder of FILE\nand the current one; can be "
      "repeated" },
    { "number", "NUMBER", FLAG_NUMBER(number, SETTINGS_CUSTOM_MIN, SETTINGS_TYPES - 1),
      "the number of a new type, from 64 to 126; by default, an\n"
      "unused one that follows from its name" },
    { "dry-run", NULL, FLAG_BOOL(dry_run), "only check the schema, and show what would change" },
    { "yes", NULL, FLAG_BOOL(yes), "do not ask for confirmation" },
    { .name = NULL },
};

static const struct command_line command = {
    .name = "schema",
    .about = about,
    .flags = { flags, CLI_FLAGS },
    .more = examples,
    .arguments = true,
};

/* --- list and show ---------------------------------------------------------------------------- */

static json_t *head_json(const struct schema *s)
{
    return json_pack("{ss si ss si}", "name", schema_name(s), "number", (int)s->type, "message",
                     s->message, "revision", (int)s->revision);
}

static int schema_list(const struct schema_options *o)
{
    const int rc = type_names_schemas(&o->common);
    json_t *list;

    if (rc != CLI_OK)
        return rc;
    list = o->common.json ? json_array() : NULL;
    if (list == NULL)
        printf("%-24s %6s %8s %6s  %s\n", "TYPE", "NUMBER", "REVISION", "FIELDS", "MESSAGE");
    for (unsigned type = SETTINGS_CUSTOM_MIN; type < SETTINGS_TYPES; type++) {
        const struct schema *s = schemas_of_type(type);

        if (s != NULL && list != NULL)
            json_array_append_new(list, head_json(s));
        else if (s != NULL)
            printf("%-24s %6u %8u %6u  %s\n", schema_name(s), type, s->revision, s->fields - 1,
                   s->message);
    }
    return list != NULL ? cli_print_json(json_pack("{so}", "schemas", list), rc) : rc;
}

/* The declared default as a query prints it, or NULL. */
static const char *default_text(const struct schema_field *f)
{
    static struct buffer json;

    if (f->declared.data == NULL)
        return NULL;
    json.bytes = 0;
    body_append_json(&json, (struct body_node){ f, f->declared, .is_entry = false }, false);
    return buffer_text(&json);
}

static json_t *field_json(const struct schema_field *f)
{
    char path[SCHEMA_PATH_BYTES], type[SCHEMA_TYPE_BYTES];
    json_t *former = json_array(), *values = f->words > 0 ? json_object() : NULL;

    for (const char *at = f->former; *at != '\0'; at += *at == ' ') {
        json_array_append_new(former, json_stringn(at, strcspn(at, " ")));
        at += strcspn(at, " ");
    }
    for (uint32_t i = 0; i < f->words; i++)
        json_object_set_new(values, f->word[i].name, json_integer(f->word[i].number));
    return json_pack("{ss si ss so* sb so so* ss*}", "name", schema_path(path, f), "number",
                     (int)f->number, "type", schema_type_text(type, f), "oneof",
                     f->oneof != 0 ? json_integer(f->oneof) : NULL, "removed", f->is_removed,
                     "former_names", former, "values", values, "default", default_text(f));
}

static void field_print(const struct schema_field *f, int width)
{
    char path[SCHEMA_PATH_BYTES], type[SCHEMA_TYPE_BYTES];

    printf("%-*s %6u  %s", width, schema_path(path, f), f->number, schema_type_text(type, f));
    for (uint32_t i = 0; i < f->words; i++)
        printf("%s%s%s", i == 0 ? " (" : ", ", f->word[i].name, i + 1 == f->words ? ")" : "");
    if (f->oneof != 0)
        printf("; in oneof %u", f->oneof);
    if (f->declared.data != NULL)
        printf("; default %s", default_text(f));
    printf("%s%s%s\n", f->former[0] != '\0' ? "; formerly " : "", f->former,
           f->is_removed ? "; removed" : "");
}

static int find(const struct schema_options *o, const struct schema **ret)
{
    const char *name = o->common.words.arg[0];
    const int rc = type_names_schemas(&o->common);

    *ret = schemas_named(schemas_now(), name, strlen(name));
    return rc != CLI_OK || *ret != NULL
               ? rc
               : cli_error(CLI_NEGATIVE, "the type %s has no schema", name);
}

static int schema_show(const struct schema_options *o)
{
    char path[SCHEMA_PATH_BYTES];
    const struct schema *s;
    const int rc = find(o, &s);
    int width = 0;

    if (rc != CLI_OK)
        return rc;
    if (o->common.json) {
        json_t *all = head_json(s), *fields = json_array();

        for (uint32_t i = 1; i < s->fields; i++)
            json_array_append_new(fields, field_json(&s->field[i]));
        json_object_set_new(all, "fields", fields);
        return cli_print_json(all, rc);
    }
    for (uint32_t i = 1; i < s->fields; i++) {
        const int bytes = (int)strlen(schema_path(path, &s->field[i]));

        width = bytes > width ? bytes : width;
    }
    printf("type %s (%u) is %s, revision %u\n\n%-*s %6s  %s\n", schema_name(s), s->type, s->message,
           s->revision, width, "FIELD", "NUMBER", "TYPE");
    for (uint32_t i = 1; i < s->fields; i++)
        field_print(&s->field[i], width);
    return rc;
}

/* --- the draft -------------------------------------------------------------------------------- */

/* protoc names a file by the first folder that has it, so the user's folders come first. */
static int run_protoc(const struct schema_options *o, const char *path, struct program_output *ret)
{
    char *words[2 * FOLDERS_MAX + 8] = { "protoc", "--include_imports", "-o/dev/stdout" };
    char file[PATH_MAX], folder[PATH_MAX];
    unsigned n = 3;

    if (access(path, R_OK) < 0)
        return cli_error(CLI_USAGE, "%s: %s", path, strerror(errno));
    /* A name that begins with - or @ would be an option. */
    snprintf(file, sizeof file, "%s%s", path[0] != '/' ? "./" : "", path);
    snprintf(folder, sizeof folder, "-I%.*s", (int)(strrchr(file, '/') - file) + 1, file);
    for (unsigned i = 0; i < o->folders.n; i++) {
        words[n++] = "--proto_path";
        words[n++] = (char *)o->folders.at[i];
    }
    words[n++] = folder;
    words[n++] = "-I.";
    words[n++] = file;
    program_run(ret, words, PROTOC_MS_MAX);
    if (ret->code < 0)
        return cli_error(CLI_USAGE,
                         "a .proto file needs protoc, which %s%s; install it (protobuf-compiler), "
                         "or give a descriptor set",
                         ret->is_late ? "has not ended" : "cannot be run: ", ret->error);
    for (size_t bytes = strlen(ret->error); bytes > 0 && ret->error[bytes - 1] == '\n';)
        ret->error[--bytes] = '\0';
    return ret->code == 0 ? CLI_OK : cli_error(CLI_USAGE, "protoc has failed:\n%s", ret->error);
}

/* proto/corporate_action.proto, as schema_write() has its draft. */
static const char corporate_action[] =
    "{\"revision\":0,\"type\":0,\"name\":\"corporate_action\",\"reading\":0,\"ids\":0,\"id\":0,"
    "\"message\":\"sluice.v1.CorporateAction\",\"enums\":[],\"fields\":[[0,1,\"ex_date\",9,0],"
    "[0,2,\"split\",1,1],[0,3,\"dividend\",1,1],[0,4,\"reference_price\",1,1],"
    "[0,5,\"old_symbol\",9,1],[0,6,\"is_listing\",8,1]]}";

static int read_shipped(const char *type, struct schema **ret)
{
    char error[SCHEMA_ERROR_BYTES] = "no memory";

    if (strcmp(type, "corporate_action") != 0)
        return cli_usage("set needs a file, unless the type is corporate_action");
    return schema_read(ret, corporate_action, error) < 0 ? cli_error(CLI_REFUSED, "%s", error) : 0;
}

static int read_draft(const struct schema_options *o, struct schema **ret)
{
    char *const *const arg = o->common.words.arg;

    if (arg[1] == NULL)
        return read_shipped(arg[0], ret);
    const char *const path = arg[1], *const ending = strrchr(path, '.');
    struct program_output set = { .text = NULL };
    char error[SCHEMA_ERROR_BYTES] = "no memory";
    int rc = CLI_OK;

    if (ending != NULL && strcasecmp(ending, ".proto") == 0) {
        rc = run_protoc(o, path, &set);
    } else {
        set.text = cli_alloc(DESCRIPTOR_BYTES_MAX + 1);
        const ssize_t n = text_file_bytes(path, set.text, DESCRIPTOR_BYTES_MAX + 1);

        set.bytes = n > 0 ? (size_t)n : 0;
        rc = n < 0 ? cli_error(CLI_USAGE, "%s: %s", path, strerror((int)-n)) : CLI_OK;
    }
    if (rc == CLI_OK && descriptor_read(ret, set.text, set.bytes, arg[0], arg[2], error) < 0)
        rc = cli_error(CLI_USAGE, "%s: %s", path, error);
    program_fini(&set);
    return rc;
}

/* --- set and delete --------------------------------------------------------------------------- */

struct outcome {
    struct schema *next, *stored; /* stored: the one that it replaces, or NULL */
    bool has_changed;
};

static int on_revision(void *arg, const sluice_v1_RuleListed *listed)
{
    struct outcome *o = arg;
    char error[SCHEMA_ERROR_BYTES];

    return o->stored != NULL
               ? -EBADMSG
               : schema_read(o->next == NULL ? &o->next : &o->stored, listed->definition, error);
}

static int change(const struct schema_options *o, sluice_v1_RuleRequest *request,
                  struct outcome *ret)
{
    struct rule_answers answers = { .arg = ret, .rule = on_revision };
    int rc;

    snprintf(request->name, sizeof request->name, "%s", o->common.words.arg[0]);
    rc = rule_ask(&o->common, request, &answers);
    ret->has_changed = !answers.answer.unchanged;
    return rc == CLI_OK && ret->next == NULL ? cli_unreadable() : rc;
}

/* The node has merged the draft. The same merge here finds the words for its changes. */
static int print_set(const struct schema_options *o, const struct outcome *is,
                     const struct schema *draft)
{
    char error[SCHEMA_ERROR_BYTES], *lines = NULL;
    struct schema *again = NULL;
    size_t bytes;
    FILE *changes = open_memstream(&lines, &bytes);
    int rc = CLI_OK;
    const int e = schema_evolve(&again, is->next->type, is->stored, draft, changes, error);

    if (changes == NULL || fclose(changes) != 0 || e < 0) {
        rc = cli_error(CLI_REFUSED, "the node has accepted the schema, but its changes cannot be "
                                    "listed: see `sluice schema show`");
    } else if (o->common.json) {
        json_t *all = head_json(is->next), *list = json_array();

        for (char *rest, *at = strtok_r(lines, "\n", &rest); at; at = strtok_r(NULL, "\n", &rest))
            json_array_append_new(list, json_string(at));
        json_object_update_new(all, json_pack("{sb sb so}", "changed", is->has_changed, "dry_run",
                                              o->dry_run, "changes", list));
        rc = cli_print_json(all, rc);
    } else {
        printf("%sschema %s %s: type %u, %s, revision %u\n", lines, schema_name(is->next),
               !is->has_changed ? "is unchanged"
               : o->dry_run     ? "would be set"
                                : "is set",
               is->next->type, is->next->message, is->next->revision);
    }
    free(again);
    free(lines);
    return rc;
}

/* Could a new cluster give a type this name? */
static int check_name(const char *name)
{
    char key[SETTINGS_KEY_BYTES], error[SETTINGS_ERROR_BYTES];
    struct settings fresh;

    settings_init(&fresh);
    snprintf(key, sizeof key, "type.%s", name);
    return settings_check(&fresh, key, "64", error) == 0 ? CLI_OK : cli_usage("%s", error);
}

static int schema_set(const struct schema_options *o)
{
    sluice_v1_RuleRequest request = { .kind = KIND(SET), .dry_run = o->dry_run };
    struct outcome outcome = { .next = NULL };
    struct schema *draft = NULL;
    int rc = check_name(o->common.words.arg[0]) ?: read_draft(o, &draft);

    if (rc == CLI_OK)
        draft->type = o->number;
    if (rc == CLI_OK && schema_write(request.text, draft) < 0)
        rc = cli_error(CLI_USAGE,
                       "%s is too large: a schema has at most %u bytes, which are mostly the names "
                       "of its fields and enum values",
                       draft->message, SCHEMA_BYTES_MAX);
    rc = rc ?: change(o, &request, &outcome) ?: print_set(o, &outcome, draft);
    free(outcome.next);
    free(outcome.stored);
    free(draft);
    return rc;
}

static int schema_delete(const struct schema_options *o)
{
    struct outcome outcome = { .next = NULL };
    char what[CONFIRM_TEXT_BYTES];
    const struct schema *s;
    int rc = find(o, &s);

    if (rc != CLI_OK)
        return rc;
    snprintf(what, sizeof what,
             "This deletes the schema %s. Its events stay, but their bodies are no longer checked "
             "or decoded, and readers with a pattern on their fields end with an error.",
             schema_name(s));
    rc = confirm(o->yes, what)
             ?: change(o, &(sluice_v1_RuleRequest){ .kind = KIND(DELETE) }, &outcome);
    free(outcome.next);
    free(outcome.stored);
    if (rc == CLI_OK && o->common.json)
        return cli_print_json(json_pack("{ss sb}", "name", schema_name(s), "changed", true), rc);
    if (rc == CLI_OK)
        printf("schema %s is deleted\n", schema_name(s));
    return rc;
}

static const struct schema_command {
    struct subcommand is;
    int (*run)(const struct schema_options *o);
} commands[] = {
    { { .name = "set",
        .usage = "TYPE FILE [MESSAGE]",
        .args = { 1, 3, "a type's name, a file and a message's name" },
        .summary = "registers a protobuf message for a type",
        .about = "Registers MESSAGE for the events of TYPE on all nodes, and names the type if it\n"
                 "is new. FILE is a descriptor set from protoc or buf, or a .proto file if protoc\n"
                 "is installed. MESSAGE can be left out if FILE has only one. The type\n"
                 "corporate_action needs no FILE (docs/read/corporate-actions.md).\n"
                 "\n"
                 "Run it again when the message has changed. It prints each change, and refuses\n"
                 "one that would misread stored events.\n",
        .options = "proto-path|number|dry-run",
        .examples = "  sluice schema set execution firm.proto firm.Execution\n"
                    "  sluice schema set execution firm.proto Execution --dry-run\n" },
      schema_set },
    { { .name = "list",
        .args = { 0, 0, "no argument" },
        .summary = "lists the types that have a schema",
        .about = "Lists the types that have a schema, with their numbers and messages.\n",
        .examples = "  sluice schema list\n" },
      schema_list },
    { { .name = "show",
        .usage = "TYPE",
        .args = { 1, 1, "the name of one type" },
        .summary = "prints the fields of a schema",
        .about =
            "Prints the fields of a type's schema, also the removed ones, with their numbers,\n"
            "types and former names.\n",
        .examples = "  sluice schema show execution\n",
        .exits = SUBCOMMAND_EXITS("the type has no schema") },
      schema_show },
    { { .name = "delete",
        .usage = "TYPE",
        .args = { 1, 1, "the name of one type" },
        .summary = "deletes the schema of a type",
        .about = "Deletes a type's schema from all nodes. The type and its events stay, but their\n"
                 "bodies are no longer checked or decoded. It is refused while a rule names the\n"
                 "type's fields.\n",
        .options = "yes",
        .examples = "  sluice schema delete execution --yes\n",
        .exits = SUBCOMMAND_EXITS("the type has no schema") },
      schema_delete },
};

int schema_main(int argc, char **argv)
{
    struct schema_options o = { 0 };
    const struct schema_command *c;
    int rc;

    c = cli_parse_subcommand(&command, SUBCOMMANDS(commands), argc, argv, &o, &o.common, &rc);
    return c != NULL ? cli_finish(c->run(&o)) : rc;
}
