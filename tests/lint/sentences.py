#!/usr/bin/env python3
"""Checks that no C file searches an error's sentence.

A search is recognised by the name of the text that is searched, such as `error` or `why`. Comparing two whole
sentences, in order not to say one twice, does not depend on their wording, and is allowed.
"""
import glob
import os
import re
import sys

SENTENCE = r'[\w.>\[\]-]*(?<![a-z])(?:error|sentence|why|notes?|problem|message|cause)(?:\[\w+\]|\([^()]*\))?'
SEARCH = re.compile(rf'\b(?:(?:strstr|strcasestr|sscanf|begins|starts_with)\(\s*{SENTENCE},'
                    rf'|strn?(?:case)?cmp\(\s*{SENTENCE},\s*["A-Z])')
# The searches that may stay: a file's name, and a part of the line.
ALLOWED = [
    ('exchange_reply.c', 'already subscribed'),  # the words of an exchange
    ('calls.c', 'strcmp(a->error, '),  # the names of errors in the language of flows
    ('mapper.c', '"an error message"'),  # a released value of `skip` in mappings
    ('lines.c', 'LOSS_WORDS'),  # a stored line of the audit trail
    ('prefilter_port.c', 'strstr(port->note, text)'),  # adds no reason twice
    ('definition.c', '":%u:%u: %n"'),  # splits off the place in front of a sentence
    ('collect.c', 'no_place'),  # removes an empty place from a sentence before it is shown
    ('broker.c', '" rules."'),  # shortens a key's name in a sentence before it is shown
]


def searches(path: str, text: str) -> list[str]:
    found = []
    for match in SEARCH.finditer(text):
        number = text.count('\n', 0, match.start())
        line = text.split('\n')[number]
        if not any(os.path.basename(path) == name and part in line for name, part in ALLOWED):
            found.append(f'{path}:{number + 1}: searches a sentence; give the error a kind (STYLE.md)')
    return found


def main() -> int:
    faults = []
    for path in glob.glob('userspace/**/*.[ch]', recursive=True) + glob.glob('cluster/**/*.[ch]', recursive=True):
        with open(path, encoding='utf-8') as file:
            faults += searches(path, file.read())
    for fault in faults:
        print(fault)
    return 1 if faults else 0


if __name__ == '__main__':
    sys.exit(main())
