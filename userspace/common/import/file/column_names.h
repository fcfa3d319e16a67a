/*
 * column_names.h - the names that people and vendors usually give to the fields of an event.
 *
 * Letter case, blanks and punctuation do not count, nor does a currency or a zone in brackets.
 *
 * Any thread; nothing is allocated.
 */
#ifndef SLUICE_IMPORT_FILE_COLUMN_NAMES_H
#define SLUICE_IMPORT_FILE_COLUMN_NAMES_H

/* Returns 0 unless the name usually means this field. Of two columns for one field, that with the
 * lower rank is the likelier one. */
unsigned column_name_rank(const char *name, const char *field);
/* Likewise, but also without words that leave the meaning open, as in "Exec Price" or "Bid 1". */
unsigned column_name_rank_loosely(const char *name, const char *field);
/* Is a word of the name among these, which are in small letters and have blanks around them? */
bool column_name_has(const char *name, const char *words);
bool column_name_has_only(const char *name, const char *words);
/* Can a name like "Trade Qty" or "No. of shares" mean nothing but this field, which is a size? */
bool column_name_is_plain_size(const char *name, const char *field);
bool column_name_is_known(const char *name);

#define COLUMN_SIZE_WORDS   " size sizes qty quantity volume vol amount "
#define COLUMN_RANK_SYNONYM 2u /* of a name that means nothing but the field */
/* Is it a name like Expiry or Strike, whose column tells instruments of one symbol apart? */
bool column_name_is_instrument(const char *name);
/* Is it a name like Time Zone or UTC Offset? */
bool column_name_is_zone(const char *name);
/* Is it a name like price_exponent, sizeDecimals or Unit, whose value may scale an amount? */
bool column_name_is_unit(const char *name);
/* Has the name or value a unit like cents? */
bool column_name_has_price_unit(const char *text);

#endif
