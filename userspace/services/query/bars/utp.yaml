# Sale conditions of the UTP Plan: tape C, which is the securities that are listed on Nasdaq.
# docs/read/bars.md explains the keys.
#
# Source: the consolidated columns of the sale condition matrix in the UTP Data Feed Services
# Specification (utpplan.com/DOC/UtpBinaryOutputSpec.pdf), as dxFeed's knowledge base reproduces
# them, and UTP Vendor Alerts 2013-11 (I and 9) and 2015-4 (V).
# The plan gives M and Q no consolidated meaning. Here they count with --listing-venue.
# The plan lets L set the close only until 16:00:10. With --session regular it does until 16:00:00.
conditions:
  "@": {name: regular sale}
  "A": {name: acquisition}
  "B": {name: bunched}
  "C": {name: cash, open-close: false, high-low: false}
  "D": {name: distribution}
  "F": {name: intermarket sweep}
  "G": {name: bunched and late, open-close: first}
  "H": {name: price variation, open-close: false, high-low: false}
  "I": {name: odd lot, open-close: false, high-low: false}
  "K": {name: rule 155}
  "L": {name: sold last}
  "M": {name: official close, open-close: official-close, volume: false, listing-only: true, auction: true}
  "N": {name: next day in older feeds, open-close: false, high-low: false}
  "O": {name: opening print, auction: true}
  "P": {name: prior reference price, open-close: first}
  "Q": {name: official open, open-close: official-open, volume: false, listing-only: true, auction: true}
  "R": {name: seller, open-close: false, high-low: false}
  "S": {name: split}
  "T": {name: extended hours, open-close: extended, high-low: extended}
  "U": {name: extended hours and out of sequence, open-close: false, high-low: false}
  "V": {name: contingent, open-close: false, high-low: false}
  "W": {name: average price, open-close: false, high-low: false}
  "X": {name: cross}
  "Y": {name: yellow flag}
  "Z": {name: out of sequence, open-close: first}
  "1": {name: stopped stock}
  "4": {name: derivatively priced, open-close: first}
  "5": {name: reopening print}
  "6": {name: closing print, auction: true}
  "7": {name: qualified contingent, open-close: false, high-low: false}
  "9": {name: corrected consolidated close, open-close: official-close, volume: false, auction: true}
