"""put_events_rig.py - what the tests of PutEvents share: keys, a node, and a proxy that loses an answer."""
import http.client
import http.server
import json
import os
import threading

from sluice_node import WAIT_S, WORK, Node, at_end, free_port

KEY, SECRET = "AKIAORDERS", "the/secret+of/orders"
IDENTITIES = """orders: { access_key_id: %s, secret_access_key: "%s", sources: [shop, "long-*"] }
viewer: { access_key_id: AKIAVIEWER, secret_access_key: the-secret-of-viewer, role: reader }
slow: { access_key_id: AKIASLOW, secret_access_key: the-secret-of-slow, events_per_s: 1 }
""" % (KEY, SECRET)

# No client may use the keys, the settings or the proxies of whoever runs the tests.
for name in [n for n in os.environ if n.startswith("AWS_") or n.lower().endswith("_proxy")]:
    del os.environ[name]
os.environ.update(AWS_EC2_METADATA_DISABLED="true", AWS_CONFIG_FILE=os.devnull, AWS_SHARED_CREDENTIALS_FILE=os.devnull,
                  AWS_ACCESS_KEY_ID=KEY, AWS_SECRET_ACCESS_KEY=SECRET, AWS_REGION="eu-west-1",
                  AWS_DEFAULT_REGION="eu-west-1")


def identities(text=IDENTITIES):
    path = os.path.join(WORK, "identities.yaml")
    with open(os.open(path + ".new", os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="utf-8") as f:
        f.write(text)
    os.replace(path + ".new", path)
    return path


def http_node(name, **settings):
    port = free_port()
    node = Node(name, http__listen="127.0.0.1:%d" % port, **settings)
    node.http, node.url = port, "http://127.0.0.1:%d" % port
    node.start()
    return node


def envelopes(node, detail_type):
    out = node.cli("query", "--shape", "envelope", "--where", json.dumps({"detail-type": [detail_type]})).stdout
    return [json.loads(line) for line in out.splitlines()]


class LosingProxy(http.server.ThreadingHTTPServer):
    """Passes requests on unchanged, but hangs up in place of the first answer. Before that it calls meanwhile(), which
    may return another port for the later requests."""

    def __init__(self, port, meanwhile=lambda: None):
        super().__init__(("127.0.0.1", 0), Forwarder)
        self.port, self.meanwhile, self.answers = port, meanwhile, []
        self.url = "http://127.0.0.1:%d" % self.server_port
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()
        at_end(self.shutdown)


class Forwarder(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        proxy = self.server
        upstream = http.client.HTTPConnection("127.0.0.1", proxy.port, timeout=WAIT_S)
        upstream.request("POST", self.path, self.rfile.read(int(self.headers["Content-Length"])), self.headers)
        answer = upstream.getresponse()
        body = answer.read()
        upstream.close()
        if answer.status == 200:
            proxy.answers.append(json.loads(body))
            if len(proxy.answers) == 1:
                proxy.port = proxy.meanwhile() or proxy.port
                return
        self.send_response_only(answer.status)
        for header in answer.getheaders():
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(body)
