"""A client's token file and PEM files.

The files are read for each connection, so that they can be renewed. While they are unusable, for example halfway
through a renewal, the last valid credentials stay in use. A pickled client takes only the paths with it.
"""
import os
import pathlib
import re
import ssl

from ._errors import TLSError
from ._log import log

Path = str | os.PathLike[str]


def pinned(path: Path) -> Path:
    """Returns a path that stays valid if the program changes its directory. Symbolic links are kept."""
    if not os.path.exists(path):
        return path
    absolute = pathlib.Path(path).absolute()
    return absolute if os.path.exists(absolute) else path  # the user may not be allowed to search a parent


def first_token(text: str) -> str:
    """Skips comments, as a node does in its file of tokens. Returns "" if the text has no token."""
    lines = (re.sub(r"(^|\s)#.*", "", line.lstrip("\ufeff")).strip() for line in text.split("\n"))
    return next((line for line in lines if re.match(r"\S*[A-Za-z0-9]", line)), "")


class TokenFile:
    def __init__(self, path: Path) -> None:
        self.path, self.last = pathlib.Path(pinned(path)), ""

    def __reduce__(self) -> tuple[object, ...]:
        return TokenFile, (self.path,)

    def __call__(self) -> str:
        try:
            self.last = first_token(self.path.read_text("utf-8")) or self.last
        except OSError as e:
            if not self.last:
                raise
            log.info("the last token stays in use: %s", e)
        return self.last


class PemFiles:
    def __init__(self, ca: Path | None, cert: Path | None, key: Path | None) -> None:
        self.ca, self.cert, self.key = (path and pinned(path) for path in (ca, cert, key))
        self.last: dict[bool, ssl.SSLContext] = {}

    def __reduce__(self) -> tuple[object, ...]:
        return PemFiles, (self.ca, self.cert, self.key)

    def context(self, by_role: bool) -> ssl.SSLContext:
        """With `by_role`, the caller checks the server's role in place of its host name."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = not by_role
        if by_role:
            context.minimum_version = ssl.TLSVersion.TLSv1_3
        try:
            if self.ca:
                context.load_verify_locations(self.ca)
            else:
                context.load_default_certs()
            if self.cert:
                context.load_cert_chain(self.cert, self.key)
            self.last[by_role] = context
        except OSError as e:
            why = f"cannot load ca={self.ca}, cert={self.cert}, key={self.key}: {e}"
            if by_role not in self.last:
                raise TLSError(why) from None
            log.info("the last certificate stays in use: %s", why)
        return self.last[by_role]
