extends: utp
unlisted: {open-close: false, high-low: extended}
conditions:
  x: {name: own, open-close: same-venue, volume: false}
  "M": {open-close: official-close, listing-only: true, auction: True}
