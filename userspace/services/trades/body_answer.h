/*
 * body_answer.h - finds the trades of HTTP bodies that the log has under other ids.
 *
 * Thread:  an asker's (ingest/protocol/http_askers.h), because a round waits and allocates.
 */
#ifndef SLUICE_TRADES_BODY_ANSWER_H
#define SLUICE_TRADES_BODY_ANSWER_H

#include "ingest/protocol/body_question.h"

struct trade_node;

/* Runs one round. A round without trades ends the question, and gives its lease back. `node` is
 * NULL while the node starts, and the round then fails. */
void body_question_answer(struct body_question *q, const struct trade_node *node);

#endif
