#!/usr/bin/env python3
"""Checks that no C file searches an error's sentence, and that the words which older releases search are still said.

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
OLDER_NODES = 'userspace/common/net/fault.c'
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
# Releases up to 0.4 search these words in what a newer node sends them. A quote marks a sentence's beginning.
KEPT = [
    ('userspace/', '"the node may lack committed trades'),
    ('userspace/', '"the other region has not confirmed the stored trades'),
    ('userspace/', '"gaps are not tracked'),
    ('cluster/failover/', '"a failover has taken back a prune'),
    ('cluster/node/', 'has an earlier release: the first %s of a cluster'),
    ('cluster/node/', '"node %u does not know this request"'),  # it must not gain the word "release"
    ('userspace/programs/daemon/', '"disk full: new events'),
    ('userspace/programs/daemon/', '"checkpoints cannot prove'),
    ('userspace/services/audit/sign/', '"checkpoint differs'),
    ('userspace/services/audit/sign/', '"checkpoints and keys up to'),
    ('userspace/services/audit/sign/', '"checkpoints have had only'),
    ('userspace/programs/daemon/', 'only it knows what was committed'),
    ('userspace/programs/daemon/', 'does not get all committed entries'),
    ('userspace/services/serve/http/', 'ask for less'),
    ('userspace/services/serve/http/', '"there is nothing at this path'),
    ('userspace/services/audit/trail/', '"the log\'s entries "'),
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
    faults, joined = [], {}
    for path in glob.glob('userspace/**/*.[ch]', recursive=True) + glob.glob('cluster/**/*.[ch]', recursive=True):
        if path == OLDER_NODES:
            continue
        with open(path, encoding='utf-8') as file:
            text = file.read()
        faults += searches(path, text)
        joined[path] = re.sub(r'"[\s\\]+"', '', text)  # a long literal is written in pieces
    for folder, words in KEPT:
        if not any(path.startswith(folder) and words in text for path, text in joined.items()):
            faults.append(f'{folder}: older releases search these words, so they have to stay: {words}')
    for fault in faults:
        print(fault)
    return 1 if faults else 0


if __name__ == '__main__':
    sys.exit(main())
