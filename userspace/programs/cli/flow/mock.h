/*
 * mock.h - answers for tasks from a mock file, in the format of Step Functions Local:
 *
 *   { "StateMachines":   { MACHINE: { "TestCases": { CASE: { STATE: RESPONSE } } } },
 *     "MockedResponses": { RESPONSE: { "0-1": { "Throw": { "Error": "...", "Cause": "..." } },
 *                                      "2":   { "Return": RESULT } } } }
 *
 * The numbers count the calls of one state from 0, with its retries and in all items of a Map.
 *
 * Errors:  an exit code of cli.h, after a message with the place in the file.
 */
#ifndef SLUICE_CLI_FLOW_MOCK_H
#define SLUICE_CLI_FLOW_MOCK_H

#include "base/json/json_tree.h"
#include "cli/common/text_file.h"
#include "deliver/flow/language/asl.h"

/* A zeroed one has no answers. */
struct mock {
    struct text_file file;
    struct json_tree tree;
    const struct json_node *test_case, *responses;
    uint32_t *calls; /* for each node of the tree that is a state of the test case */
};

/* `name` is CASE or MACHINE#CASE, and may be NULL if the file has one case. mock_fini() is due also
 * after a failure. */
int mock_read(struct mock *ret, const char *path, const char *name, const struct asl_machine *m);
void mock_fini(struct mock *m);

bool mock_has(const struct mock *m, const char *state);
/* Answers the call, unless the file has no answer for one of this number. */
int mock_answer(struct mock *m, struct asl_call *call);

#endif
