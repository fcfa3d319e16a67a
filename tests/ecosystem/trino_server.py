"""trino_server.py - one Trino on loopback with the Iceberg connector alone, and a client for it."""
import contextlib
import json
import os
import pathlib
import subprocess
import urllib.request

import programs
from sluice_node import WAIT_S, WORK, expect, free_port, wait_until

direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def fetch(url, body=None):
    with direct.open(urllib.request.Request(url, body, {"X-Trino-User": "test"}), timeout=WAIT_S) as answer:
        return json.load(answer)


@contextlib.contextmanager
def trino(catalog, env, probe):
    """Gives a function that returns the rows of a query, or the message of its error. The catalog is `lake`.
    Trino takes queries before it knows that its one node has the catalog; `probe` is a query that needs both."""
    installed, home, port = pathlib.Path(programs.trino()), pathlib.Path(WORK, "trino"), free_port()
    server, url = installed / "opt" / "trino-server", "http://127.0.0.1:%d" % port
    for folder in ("catalog", "plugin"):
        home.joinpath(folder).mkdir(parents=True)
    home.joinpath("plugin", "iceberg").symlink_to(server / "plugin" / "iceberg")
    home.joinpath("catalog", "lake.properties").write_text(catalog)
    home.joinpath("config.properties").write_text(
        "node.environment=test\nnode.bind-ip=127.0.0.1\nnode.internal-address=127.0.0.1\nhttp-server.http.port=%d\n"
        "discovery.uri=%s\nplugin.dir=plugin\ncatalog.config-dir=catalog\n" % (port, url))
    # TieredStopAtLevel=1 shrinks the code cache to 48 MB, which the code that Trino generates can fill.
    command = [installed / "bin" / "java", "-Xmx2G", "-XX:+UseG1GC", "-XX:TieredStopAtLevel=1", "-Dfile.encoding=UTF-8",
               "-XX:ReservedCodeCacheSize=512M", "-Djdk.attach.allowAttachSelf=true", "-Dconfig=config.properties",
               "-cp", server / "lib" / "*", "io.trino.server.TrinoServer"]

    def ask(query):
        page, rows = fetch(url + "/v1/statement", query.encode()), []
        while "nextUri" in page:
            page = fetch(page["nextUri"])
            rows += page.get("data", [])
        return page["error"]["message"] if "error" in page else rows

    def is_ready():
        expect(process.poll() is None, "Trino has ended:", home.joinpath("log").read_text()[-3000:])
        with contextlib.suppress(OSError):
            return not fetch(url + "/v1/info")["starting"] and ask(probe) != "No nodes available to run query"
        return False

    with home.joinpath("log").open("w") as log, subprocess.Popen(
            command, cwd=home, env={**env, "PATH": os.environ["PATH"]}, stdout=log, stderr=log) as process:
        try:
            wait_until(is_ready, "Trino has started", 5 * WAIT_S)
            yield ask
        finally:
            process.kill()
