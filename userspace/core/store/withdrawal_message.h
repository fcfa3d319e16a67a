/*
 * withdrawal_message.h - converts a withdrawal (withdrawn.h) to and from its message of the admin
 * protocol, and describes its scope in words.
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_STORE_WITHDRAWAL_MESSAGE_H
#define SLUICE_STORE_WITHDRAWAL_MESSAGE_H

#include "proto/admin.pb.h"
#include "store/withdrawn.h"

#define WITHDRAWAL_SCOPE_TEXT_BYTES 384u

/* Takes the number, source, records and scope. Returns false if the scope is not valid. */
bool withdrawal_from_message(struct withdrawal *ret, const sluice_v1_Withdrawal *m);
sluice_v1_Withdrawal withdrawal_to_message(const struct withdrawal *w);

/* Writes a text for terminals, like "only symbol ACME, type trade, before 2026-06-24T04:00:00Z",
 * and returns it. The text is empty if the scope has all events. */
const char *withdrawal_scope_text(char ret[WITHDRAWAL_SCOPE_TEXT_BYTES],
                                  const sluice_v1_WithdrawalScope *s);

#define WITHDRAWAL_TYPE_TEXT_BYTES sizeof "4294967295"
/* Writes the name of a built-in type, or the number of another. Returns the end of the text. */
char *withdrawal_put_type(char *to, uint32_t type);

#endif
