/*
 * symbol_list.h - reads the option `symbols` of a query: AAPL,MSFT, or {AAPL,MSFT} as Grafana
 * writes a variable with several values. The option `symbol` is never split, because a symbol may
 * have a comma.
 *
 * Thread:  any; nothing is allocated.
 */
#ifndef SLUICE_SERVE_SYMBOL_LIST_H
#define SLUICE_SERVE_SYMBOL_LIST_H

#define SYMBOL_LISTS "1 to 32 symbols with commas between them, like AAPL,MSFT"

/* For FLAG_CALL: adds the symbols to a QueryRequest. Returns 0, or -EINVAL for a wrong list. */
int symbol_list_take(void *request, const char *name, const char *list);

#endif
