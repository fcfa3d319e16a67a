/*
 * fuzz_body.c - any bytes as the body of a message with every kind of field. The event's JSON is
 * valid, the whole check agrees with those of single fields, and a pattern says the same of the
 * body as of its JSON.
 */
#include <assert.h>
#include <stdlib.h>

#include "event/event_json.h"
#include "event/event_message.h"
#include "pattern/pattern.h"
#include "proto/event.pb.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define TYPE 64

/* clang-format off */
static const char list[] = "64\0"
    "{\"revision\":1,\"type\":64,\"name\":\"t\",\"message\":\"T\",\"reading\":0,\"ids\":0,\"id\":0,"
    "\"enums\":[{\"NO\":0,\"YES\":1,\"LOW\":-1}],\"fields\":["
    "[0,1,\"d\",1],[0,2,\"f\",2,1],[0,3,\"i\",5],[0,4,\"u\",4],[0,5,\"s\",9],[0,6,\"when\",10,1],"
    "[0,7,\"a\",8,1,0,1],[0,8,\"b\",12,1,0,1],[0,9,\"e\",14,2,0,0,0,1],[0,10,\"packed\",15,2],"
    "[0,11,\"in\",11,2],[11,1,\"n\",17,1],[11,2,\"more\",11,1],[13,1,\"texts\",9,2],"
    "[0,12,\"tags\",11,3],[15,1,\"key\",9],[15,2,\"value\",13],"
    "[0,13,\"by\",11,3],[18,1,\"key\",18],[18,2,\"value\",11],[20,1,\"x\",1,2],"
    "[0,300,\"far\",7,1,0,0,1],[0,14,\"took\",67,1],[0,15,\"cap\",37,1],[0,16,\"notes\",41,2],"
    "[0,17,\"lots\",17,4,0,0,0,0,\"\",9],[11,3,\"desk\",9,4,0,0,0,0,\"\",\"6162\"]]}";

static const char *const texts[] = {
    "{\"t\": {\"d\": [{\"numeric\": [\">\", 0.1]}], \"f\": [{\"exists\": false}]}}",
    "{\"t\": {\"$or\": [{\"i\": [-1]}, {\"u\": [{\"anything-but\": 0}]}, {\"a\": [true]}]}}",
    "{\"t.s\": [{\"prefix\": \"a\"}], \"t.when\": [{\"prefix\": \"19\"}]}",
    "{\"t.e\": [\"LOW\", {\"prefix\": \"7\"}]}",
    "{\"t.packed\": [{\"exists\": false}], \"t.b\": [\"AA==\"]}",
    "{\"t.in\": {\"n\": [1], \"more.texts\": [\"\"]}}",
    "{\"t.in\": {\"n\": [{\"exists\": false}], \"more\": {\"texts\": [{\"exists\": false}]}}}",
    "{\"t.tags\": {\"a.b\": [{\"exists\": true}]}}",
    "{\"t.by.-1.x\": [{\"numeric\": [\"<\", 1e300]}]}",
    "{\"t.took\": [{\"numeric\": [\">\", 5]}], \"t.cap\": [0], \"t.notes\": [\"\"]}",
    "{\"t.lots\": [-5], \"t.in.desk\": [\"ab\"]}",
};
/* clang-format on */

#define PATTERNS (sizeof texts / sizeof *texts)

static struct pattern *pattern[PATTERNS];

static void begin(void)
{
    struct text_fault fault;
    int e = schemas_publish(list, sizeof list);

    for (size_t i = 0; e == 0 && i < PATTERNS; i++)
        e = pattern_compile(&pattern[i], texts[i], strlen(texts[i]), PATTERN_OF_EVENTS, &fault);
    assert(e == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static char json[EVENT_JSON_BYTES_MAX];
    static struct event_view view;
    struct buffer custom = { 0 }, event = { 0 };
    struct text_fault fault;

    if (pattern[0] == NULL)
        begin();
    if (size > BODY_BYTES_LIMIT)
        return 0;
    buffer_put_field(&custom, sluice_v1_Custom_body_tag, size > 0 ? data : (uint8_t *)"", size);
    buffer_put(&event, (uint8_t[]){ sluice_v1_Event_type_tag << 3, TYPE }, 2);
    buffer_put_field(&event, sluice_v1_Event_custom_tag, custom.data, custom.bytes);
    uint8_t *exact = memcpy(malloc(event.bytes), event.data, event.bytes); /* ASan guards its end */
    const int e = event_view_init(&view, exact, event.bytes, NULL, 0, NULL);
    const struct schema *s = event_schema(&view);

    assert(e == 0 && s != NULL);
    for (unsigned i = 0; i < s->field->children; i++)
        (void)event_message_field(&view, s->field->child[i]);
    const bool fields_fit = !view.has_misfit, fits = event_message(&view, s).field != NULL;
    const ssize_t bytes = event_json_put(json, sizeof json, &view);

    assert(bytes > 0 && (fits == fields_fit || view.whole.fault == BODY_TOO_LARGE));
    /* An infinity is a number to a pattern, but a text in JSON. */
    const bool may_differ = view.whole.fault == BODY_TOO_LARGE ||
                            memmem(json, (size_t)bytes, "Infinity\"", strlen("Infinity\"")) != NULL;

    for (size_t i = 0; i < PATTERNS; i++) {
        const int of_body = pattern_match_event(pattern[i], &view);
        const int of_json = pattern_match_json(pattern[i], json, (size_t)bytes, &fault);

        assert(of_body >= 0 && of_json >= 0);
        assert(of_body == of_json || may_differ);
    }
    free(exact);
    buffer_fini(&custom);
    buffer_fini(&event);
    return 0;
}
