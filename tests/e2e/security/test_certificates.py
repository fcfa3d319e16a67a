"""test_certificates.py - certificates, keys and tokens are taken over by nodes that run.

The commands of two pages of documentation are run as they are written there, at other places: the change of the
CA in docs/runbook.md, on three nodes that take events all the time, and OpenSSL's in docs/reference/credentials.md.
"""
import os
import re
import shutil
import signal
import ssl
import subprocess
import threading
import time

from recorder import Pacer, Recorder, all_have_receipts, check_receipts, more_receipts
from sluice_cluster import Cluster, Pki
from sluice_node import BIN, ROOT, SEED, WORK, Node, expect, expect_equal, wait_until, wire

ENV = dict(os.environ, PATH=BIN + ":" + os.environ["PATH"])


def page(name, title):
    """The section of a page below this heading."""
    with open(os.path.join(ROOT, name), encoding="utf-8") as f:
        parts = re.findall(r"^## %s\n(.*?)(?=^## |\Z)" % re.escape(title), f.read(), re.MULTILINE | re.DOTALL)
    expect_equal(len(parts), 1, "sections %s in %s" % (title, name))
    return parts[0]


def blocks(text):
    return [re.sub("^   ", "", b, flags=re.MULTILINE)
            for b in re.findall(r"^ *```(?:sh)?\n(.*?)^ *```$", text, re.MULTILINE | re.DOTALL)]


def shell(script, where, **more):
    done = subprocess.run(["bash", "-e", "-c", script], cwd=where, env=dict(ENV, **more), text=True,
                          capture_output=True, timeout=300, check=False)
    expect_equal(done.returncode, 0, "exit code of\n%s\n%s%s" % (script, done.stdout, done.stderr))
    return done.stdout


def live(node, files):
    """Files of its own, which can be replaced."""
    where = os.path.join(node.home, "tls")
    os.makedirs(where, exist_ok=True)
    keys = dict(node.keys)
    for name, source in files.items():
        keys["tls." + name] = shutil.copy(source, os.path.join(where, os.path.basename(source)))
    node.configure(keys)
    return where


def reload(node):
    since = node.said()
    node.process.send_signal(signal.SIGHUP)
    node.heard("tls_taken", since)


def says(node, words):
    wait_until(lambda: words in node.stderr(1000), "the log of %s says %s" % (node.home, words))


# --- one node -------------------------------------------------------------------------------------


def test_reload():
    """new files: at a signal, by themselves, and not before they fit"""
    pki = Pki("reload")
    node = Node("reload-node", ingest__tcp__tls="true")
    where = live(node, pki.node(1))
    node.start()
    expect("1 CA is trusted" in node.json("status")["tls"], node.json("status"))
    os.rename(os.path.join(pki.directory, "node-1.crt"), os.path.join(pki.directory, "old.crt"))
    os.unlink(os.path.join(pki.directory, "node-1.key"))
    pki.cert("create-node", "--id", "1", "--host", "localhost", "--days", "90")
    before = node.json("status")["tls"]
    # Half of it: the node goes on, and says so wherever one looks.
    shutil.copy(os.path.join(pki.directory, "node-1.crt"), where)
    node.process.send_signal(signal.SIGHUP)
    says(node, "tls_refused")
    status = node.json("status")
    expect_equal(status["tls"], before, "the certificate in use")
    expect(any("NOT IN USE" in n and "is not the key of" in n for n in status["notes"]), status["notes"])
    expect(b"NOT IN USE" in node.cli("status").stdout, "nothing in the status for people")
    files = pki.client("producer", "feed")
    send = ["send", "--generate", "10", "--address", "127.0.0.1:%d" % node.port, "--ca", files["ca"], "--cert",
            files["cert"], "--key", files["key"]]
    node.cli(*send)
    # The rest comes: no signal is needed.
    shutil.copy(os.path.join(pki.directory, "node-1.key"), where)
    says(node, "tls_taken")
    status = node.json("status")
    expect(status["tls"] != before, "the same certificate:", before)
    expect(not any("NOT IN USE" in n for n in status["notes"]), status["notes"])
    node.cli(*send)
    node.stop()


def test_tokens():
    """a wrong token is counted and named, and new ones count without a restart"""
    tokens = os.path.join(WORK, "tokens")
    node = Node("tokens-node", ingest__tcp__tokens_file=tokens)

    def write(name, text):
        with open(name, "w", encoding="ascii") as f:
            f.write(text)

    def send(token, code):
        write(tokens + ".mine", token + "\n")
        return node.cli("send", "--generate", "1", "--address", "127.0.0.1:%d" % node.port, "--token-file",
                        tokens + ".mine", code=code)

    write(tokens, "the-long-token-one\n")
    node.start()
    send("the-long-token-one", 0)
    expect(b"token" in send("top-secret", 3).stderr, "no word of the token")
    expect_equal(node.ledger()["streams"]["connections_unauthenticated"], 1, "wrong tokens")
    says(node, "127.0.0.1: a wrong token")
    expect("top-secret" not in node.stderr(1000), "the token is in the log")
    write(tokens, "the-long-token-two\n")
    node.process.send_signal(signal.SIGHUP)
    says(node, "tokens_taken")
    send("the-long-token-two", 0)
    send("the-long-token-one", 3)
    node.stop()


def test_signal_without_files():
    """SIGHUP ends nobody"""
    node = Node("plain-node")
    node.start()
    node.process.send_signal(signal.SIGHUP)
    says(node, "there are no certificates or tokens to read again")
    expect_equal(node.status().role, "leader", "role")
    node.stop()


# --- another CA's ---------------------------------------------------------------------------------


def test_openssl():
    """credentials.md: a node's certificate by OpenSSL, of a CA below a root; the first end in the chain is reported"""
    where = os.path.join(WORK, "company")
    os.mkdir(where)
    shell("""
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=root -keyout root.key -out root.crt
openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=issuing -keyout issuing.key -out i.csr
printf 'basicConstraints=critical,CA:TRUE\\nkeyUsage=keyCertSign\\n' >i.ext
openssl x509 -req -in i.csr -CA root.crt -CAkey root.key -CAcreateserial -extfile i.ext -out issuing.crt
""", where)
    commands = blocks(page("docs/reference/credentials.md", "Certificates of another CA"))
    expect_equal(len(commands), 1, "blocks of commands")
    shell(commands[0], where)
    node = Node("company-node", ingest__tcp__tls="true",
                **{"tls." + k: os.path.join(where, v) for k, v in
                   {"ca": "root.crt", "cert": "node-1.crt", "key": "node-1.key"}.items()})
    node.start()
    # A node may send, too.
    node.cli("send", "--generate", "5", "--address", "127.0.0.1:%d" % node.port, *[
        x for k in ("ca", "cert", "key") for x in ("--" + k, node.keys["tls." + k])])

    def ends(script, days, *wanted):
        shell(script + "\ncat leaf.crt issuing.crt >node-1.crt", where)
        reload(node)
        expect_equal(round((node.status().certificate_until_s - time.time()) / 86400), days, "the days that are left")
        expect_equal([(p["code"], *re.findall("'CN=(.*)'", p["text"])) for p in node.json("status")["problems"]
                      if p["code"].startswith("certificate")], list(wanted), "problems")

    issuing = "openssl x509 -req -in i.csr -CA root.crt -CAkey root.key -extfile i.ext -out issuing.crt -days "
    root = "openssl req -x509 -key root.key -subj /CN=root -days "
    ends(issuing + "5", 5, ("certificate_ending", "issuing"))
    expect(b"'CN=issuing' expires in" in node.cli("doctor", "--config", node.config, code=None).stdout, "the doctor")
    ends(issuing + "200\n" + root + "3 >root.crt", 3, ("certificate_ending", "root"))
    ends(root + "300 >>root.crt", 90)  # renewed with its key
    ends("openssl req -x509 -key node-1.key -subj /CN=clients -days 2 >>root.crt", 90, ("certificate_due", "clients"))
    node.stop()


# --- the CA is changed ----------------------------------------------------------------------------


class Feed:
    """Events with receipts, one run after the other, with whatever certificate is there then."""

    def __init__(self, cluster, files):
        self.files, self.runs, self.failure, self.ends = files, 0, None, False
        self.address = ",".join("127.0.0.1:%d" % m.port for m in cluster)
        self.thread = threading.Thread(target=self.run)
        self.thread.start()

    def run(self):
        while not self.ends and self.failure is None:
            done = subprocess.run([os.path.join(BIN, "sluice"), "send", "--generate", "200", "--rate", "1000",
                                   "--address", self.address, *[x for k in ("ca", "cert", "key")
                                                                for x in ("--" + k, self.files[k])]],
                                  capture_output=True, text=True, check=False)
            if done.returncode != 0:
                self.failure = done.stdout + done.stderr
            self.runs += 1

    def goes_on(self):
        runs = self.runs
        wait_until(lambda: self.failure is not None or self.runs > runs + 1, "events are taken")
        expect(self.failure is None, "a producer was refused:", self.failure)

    def end(self):
        self.ends = True
        self.thread.join()


def on_node(commands, member, where):
    """A block of the runbook for node 1, as it is for this one."""
    script = commands.replace("node-1", "node-%d" % member.number).replace("/etc/sluice/tls", member.tls)
    script, n = re.subn("systemctl reload sluiced", "kill -HUP %d" % member.process.pid, script)
    expect_equal(n, 1, "reloads in\n" + commands)
    taken = member.stderr(100000).count("tls_taken")
    shell(script.replace("-o sluice ", ""), where, SLUICE_SOCKET=member.socket)
    wait_until(lambda: member.stderr(100000).count("tls_taken") > taken, "it has the new files")


def test_new_ca():
    """docs/runbook.md: another CA, on three nodes and a producer that goes on"""
    cluster = Cluster("ca", ingest__tcp__tls="true")
    where = os.path.join(WORK, "office")
    os.mkdir(where)
    shutil.move(cluster.pki.directory, os.path.join(where, "sluice-certs"))
    cluster.pki.directory = os.path.join(where, "sluice-certs")
    for m in cluster:
        m.tls = live(m, cluster.pki.files("node-%d" % m.number))
    old = cluster.pki.client("producer", "feed-a")
    mine = {k: os.path.join(where, "my-" + k) for k in old}

    def give(files):
        for k in ("key", "cert", "ca"):
            if k in files:
                shutil.copy(files[k], mine[k] + ".new")
                os.rename(mine[k] + ".new", mine[k])

    def well(number):
        """After a step; a node that starts anew meets the others with the files of that step."""
        cluster.healthy()
        cluster[number].stop()
        cluster[number].start()
        cluster.healthy()
        feed.goes_on()

    give(old)
    cluster.start()
    cluster.init()
    cluster.healthy()
    feed = Feed(cluster, mine)
    try:
        make, both, certify, certified, only = blocks(page("docs/runbook.md", "Change the CA").split("by hand\n")[1])
        shell(make, where)
        for m in cluster:
            on_node(both, m, where)
            expect("2 CAs are trusted" in m.json("status")["tls"], m.json("status")["tls"])
        give({"ca": os.path.join(where, "both.crt")})
        well(1)
        new = Pki.__new__(Pki)
        new.directory = os.path.join(where, "new-certs")
        shell(certify, where)
        for number in (2, 3):
            new.node(number)
        for m in cluster:
            on_node(certified, m, where)
            well(2)
        feed.end()  # its key and its certificate cannot be replaced in one step, and each run reads both
        give(new.files("producer-feed-a"))
        feed = Feed(cluster, mine)
        for m in cluster:
            on_node(only, m, where)
        give({"ca": os.path.join(where, "new-certs", "ca.crt")})
        well(3)
    finally:
        feed.end()
    expect(feed.failure is None, feed.failure)
    for k, v in old.items():
        shutil.copy(v, mine[k])
    done = cluster[1].cli("send", "--generate", "1", "--address", "127.0.0.1:%d" % cluster[1].port, "--give-up", "5",
                          *[x for k in mine for x in ("--" + k, mine[k])], code=None)
    expect(done.returncode != 0 and b"not signed by" in done.stderr, "the old CA is still trusted", done)
    cluster.together()
    cluster.stop()


def test_new_ca_without_a_stop():
    """no node restarts and no event is lost while the CA changes, and a node that was left out is a problem"""
    cluster, new = Cluster("moving", ingest__tcp__tls="true"), Pki("moving-new")
    old = cluster.pki
    for m in cluster:
        live(m, old.files("node-%d" % m.number))

    def trust(m, *pkis):
        shell("cat %s >%s" % (" ".join(p.directory + "/ca.crt" for p in pkis), m.keys["tls.ca"]), WORK)
        reload(m)
        more_receipts(recorders, 50)

    def certify(m):
        files = new.node(m.number)
        for k in ("cert", "key"):
            shutil.copy(files[k], m.keys["tls." + k])
        trust(m, old, new)

    def producer_of(pki):
        files, context = pki.client("producer", "feed"), ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_cert_chain(files["cert"], files["key"])
        for p in (old, new):
            context.load_verify_locations(p.directory + "/ca.crt")
        return context

    cluster.start()
    cluster.init()
    tls = producer_of(old)
    recorders = [Recorder("load-%d" % m.number, None, SEED, {wire.NOT_LEADER, wire.OVERLOADED}) for m in cluster]
    pacer = Pacer(list(cluster), recorders, 30)
    pacer.start()
    try:
        for r, m in zip(recorders, cluster):
            r.stream, r.ENDS = lambda m=m: m.stream(tls=tls), (*r.ENDS, "ERROR_TOKEN_EXPIRED")
            r.start()
            r.go.set()
        trust(cluster[1], old, new)
        certify(cluster[2])
        for command in ("status", "upgrade"):
            said = cluster[1].cli("cluster", command, code=1).stdout
            expect(b"node 3 does not trust the CA of node 2" in said, said)
        certify(cluster[3])
        certify(cluster[1])
        cluster.healthy()
        tls = producer_of(new)
        for m in cluster:
            trust(m, new)
        cluster.healthy()
        wait_until(lambda: all(r.connects > 1 for r in recorders), "the connections of the old CA have ended")
        more_receipts(recorders, 50)
        for r in recorders:
            r.go.clear()
        all_have_receipts(recorders)
    finally:
        pacer.end.set()
    print("the longest wait for a receipt: %.2f s" % max(r.longest for r in recorders))
    cluster.together()
    for m in cluster:
        check_receipts(m, recorders)
    cluster.stop()
