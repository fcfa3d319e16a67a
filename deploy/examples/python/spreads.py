# %% [markdown]
# # From a file of ticks to a plot of spreads
#
# Start a node with `sluice dev`. Then run these cells in a notebook (VS Code, or Jupyter with jupytext), or the
# whole file as a script. It needs the packages sluice, pandas, pyarrow and matplotlib.

# %%
import matplotlib.pyplot as plt
import numpy as np
import pandas as pd

import sluice

client = sluice.Client("localhost")

# %% [markdown]
# These ticks are made up: a day of quotes in New York's time, with spreads that narrow after the open.

# %%
random, n = np.random.default_rng(1), 20_000
seconds = np.sort(random.uniform(0, 6.5 * 3600, n))
bid = np.round(100 + np.cumsum(random.normal(0, 0.005, n)), 2)
cents = 1 + random.poisson(1 + 8 * np.exp(-seconds / 1800))
pd.DataFrame({"ts": pd.Timestamp("2024-03-04 09:30") + pd.to_timedelta(seconds, "s"), "ticker": "DEMO~",
              "bid": bid, "bid_size": 100 * random.integers(1, 9, n),
              "ask": bid + cents / 100, "ask_size": 100 * random.integers(1, 9, n)}).to_csv("ticks.csv", index=False)

# %% [markdown]
# Load the file. `history` allows events that are older than a week. If you run this cell again, all rows are
# duplicates, and nothing is stored twice.

# %%
ticks = pd.read_csv("ticks.csv", parse_dates=["ts"])
print(client.send(ticks, source="example", time_zone="America/New_York", history=True,
                  rename={"ts": "time", "ticker": "symbol", "bid": "bid_price", "ask": "ask_price"}))

# %% [markdown]
# Ask for the quotes of that day, and plot the mean spread of every five minutes.

# %%
quotes = client.query("DEMO~", type="quote", start="2024-03-04", end="2024-03-05", time_zone="America/New_York",
                      columns=["time", "bid_price", "ask_price"]).to_pandas()
quotes = quotes.set_index("time").tz_convert("America/New_York")
spread = (100 * (quotes.ask_price - quotes.bid_price)).resample("5min").mean()
print(f"{len(quotes)} quotes; the spread is {spread.iloc[0]:.1f} cents at the open, {spread.iloc[-1]:.1f} at the close")

spread.plot(title="DEMO~: mean spread", xlabel="New York", ylabel="cents", ylim=0)
plt.savefig("spreads.png")
