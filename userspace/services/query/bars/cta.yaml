# Sale conditions of the Consolidated Tape Association: tapes A and B, which are the securities
# that are not listed on Nasdaq. docs/read/bars.md explains the keys.
#
# Source: the consolidated columns of the sale condition table in the CTS Pillar Multicast Output
# Binary Specification (ctaplan.com/tech-specs), as dxFeed's knowledge base reproduces them.
# The plan gives M and Q no consolidated meaning. Here they count with --listing-venue.
conditions:
  "@": {name: regular sale in older feeds}
  "B": {name: average price, open-close: false, high-low: false}
  "C": {name: cash, open-close: false, high-low: false}
  "E": {name: automatic execution}
  "F": {name: intermarket sweep}
  "H": {name: price variation, open-close: false, high-low: false}
  "I": {name: odd lot, open-close: false, high-low: false}
  "K": {name: rule 127 or 155}
  "L": {name: sold last, open-close: same-venue}
  "M": {name: official close, open-close: official-close, volume: false, listing-only: true, auction: true}
  "N": {name: next day in older feeds, open-close: false, high-low: false}
  "O": {name: opening trade, auction: true}
  "P": {name: prior reference price, open-close: first}
  "Q": {name: official open, open-close: official-open, volume: false, listing-only: true, auction: true}
  "R": {name: seller, open-close: false, high-low: false}
  "T": {name: extended hours, open-close: extended, high-low: extended}
  "U": {name: extended hours and out of sequence, open-close: false, high-low: false}
  "V": {name: contingent, open-close: false, high-low: false}
  "X": {name: cross}
  "Z": {name: out of sequence, open-close: first}
  "4": {name: derivatively priced, open-close: first}
  "5": {name: reopening trade}
  "6": {name: closing trade, auction: true}
  "7": {name: qualified contingent, open-close: false, high-low: false}
  "9": {name: corrected consolidated close, open-close: official-close, volume: false, auction: true}
