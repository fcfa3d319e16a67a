withdrawn.1: narrow 1-4 1-977 source(11)=vendor file symbol(21)=ACME  260619C00150000 types=1,2,64 from=1720618200000000000 to=1720641600000000000
withdrawn.2: 1-4 1-9 file
withdrawn.1:
