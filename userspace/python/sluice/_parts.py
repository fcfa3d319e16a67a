"""Carries the counts of equal rows from one call of `send` to the next."""
import itertools

ID_DISTANCE = 1 << 18  # equal rows are told apart while fewer rows lie between them


class Parts:
    """For `ids`: the calls that share this object are consecutive parts of one input, and get the ids of one call.

    A call that raises does not count, so it can be repeated. To send the input again, make a new object.
    """

    def __init__(self) -> None:
        self.calls = 0
        self.counts: dict[bytes, int] = {}  # by the hashes of the rows

    def add(self, older: dict[bytes, int], recent: dict[bytes, int]) -> None:
        self.calls += 1
        self.counts = older  # this is the same dict, unless the call was long
        self.counts.update(recent)
        if len(self.counts) >= 2 * ID_DISTANCE:
            self.counts = dict(itertools.islice(self.counts.items(), len(self.counts) - ID_DISTANCE, None))
