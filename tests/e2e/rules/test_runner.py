"""test_runner.py - sluice-runner serves handlers as Lambda does."""
import base64
import http.client
import json
import os
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from handler_runner import RUNNER, runner
from sluice_node import WAIT_S, WORK, expect, expect_equal, wait_until

FILES = {
    "common.js": """
        let calls = 0;
        const ways = {
          async: async (event) => ({ event, calls }),
          callback: (event, context, callback) => setTimeout(() => { callback(null, 1); callback(null, 2); }, 1),
          legacy: (event, context) => { setImmediate(() => context.succeed('old')); },
          nothing: () => {},
          plain: () => ({ at: 'once' }),
          throws: async () => { throw new RangeError('too far'); },
          refuses: (event, context, callback) => callback(new TypeError('no')),
          late: () => { setImmediate(() => { throw new SyntaxError('late'); }); },
          rejects: () => { Promise.reject(new Error('lost')); },
          circle: async (event) => { event.self = event; return event; },
          halves: async () => { throw new RangeError('\\u{1f600}'.slice(0, 1)); },
          foreign: async () => { throw require('vm').runInNewContext('new URIError("far")'); },
          alike: async () => { throw { name: 'Alike', message: 'm', stack: 's' }; },
          empty: () => Promise.reject(),
          large: async () => 'x'.repeat(7 << 20),
          exits: () => process.exit(3),
          spins: () => { for (;;); },
        };
        module.exports = { handler: (event, ...rest) => { calls++; return ways[event.way](event, ...rest); } };
    """,
    "module.mjs": """
        const ready = await Promise.resolve('loaded');
        export const handler = async (event, context) =>
          [ready, context.functionName, context.clientContext.custom.key, context.getRemainingTimeInMillis() > 0];
    """,
    "typescript.js": """
        Object.defineProperty(exports, '__esModule', { value: true });
        exports.default = async () => 'default';
    """,
    "folder/index.js": "exports.handler = async () => 'folder';",
    "typed/package.json": '{"type": "module"}',
    "typed/index.js": "await null; export default async () => 'typed';",
    "unsettled.cjs": "exports.handler = async () => new Promise(() => {});",
    "misspelt.js": "exports.handler = (;",
    "token": "# of the node\nopen-sesame-for-the-node\n",
}
MODULES = {
    "app/main": """
import decimal, os, time
def handler(event, context):
    if event["way"] == "throws":
        raise KeyError("price")
    if event["way"] == "meets":
        open(event["me"], "w").close()
        while not os.path.exists(event["other"]):
            time.sleep(0.005)
        return os.getpid()
    if event["way"] == "context":
        print("this is no part of the answer")
        return [context.function_name, context.client_context.custom["key"], decimal.Decimal("2.5"), event["n"]]
    return {1, 2}
""",
    "values": """
import collections, decimal, enum, logging
logging.getLogger().handlers[0].setFormatter(logging.Formatter("%(aws_request_id)s"))
Quote = collections.namedtuple("Quote", "bid ask")
Side = enum.IntEnum("Side", "BUY")
D = decimal.Decimal
def handler(event, context):
    context.log(context.tenant_id)
    logging.getLogger().handlers[0].handle(record := logging.makeLogRecord({}))
    assert record.aws_request_id == context.aws_request_id
    return eval(event)
""",
    "app/relative": "from .main import handler\n",
    "broken": "import missing_library\n",
}


@pytest.fixture(scope="module", autouse=True)
def shared():
    global port
    for folder in "app", "folder", "typed":
        os.mkdir(os.path.join(WORK, folder))
    for name, text in [*FILES.items(), *((name + ".py", text) for name, text in MODULES.items())]:
        with open(os.path.join(WORK, name), "w", encoding="utf-8") as f:
            f.write(text)
    with runner(f"js={WORK}/common.handler", f"esm={WORK}/module.handler", f"py={WORK}/app.main.handler") as port:
        yield


def invoke(name, event, connection=None, **headers):
    """Returns the status or the function's error, and the body."""
    connection = connection or http.client.HTTPConnection("127.0.0.1", port, timeout=WAIT_S)
    headers = {key.replace("_", "-"): value for key, value in headers.items()}
    headers["X-Amz-Client-Context"] = base64.b64encode(b'{"custom": {"key": "k1"}}')
    connection.request("POST", f"/2015-03-31/functions/{name}/invocations",
                       json.dumps(event) if isinstance(event, dict) else event, headers)
    reply = connection.getresponse()
    body = json.loads(reply.read() or "null")
    return (body["errorType"] if reply.getheader("X-Amz-Function-Error") else reply.status), body


def test_every_kind_of_handler_answers_on_one_connection():
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=WAIT_S)
    connection.connect()
    first = connection.sock
    for name, event, wanted in (
            ("js", {"way": "callback"}, 1), ("js", {"way": "legacy"}, "old"), ("js", {"way": "nothing"}, None),
            ("js", {"way": "async", "s": "é\n\u2028"}, {"event": {"way": "async", "s": "é\n\u2028"}, "calls": 4}),
            ("js", {"way": "plain"}, {"at": "once"}),
            ("arn%3Aaws%3Alambda%3Ar%3A1%3Afunction%3Aesm%3Alive", iter([b"{", b"}"]), ["loaded", "esm", "k1", True]),
            ("py", {"way": "context", "n": 2 ** 70}, ["py", "k1", 2.5, 2 ** 70])):
        expect_equal(invoke(name, event, connection), (200, wanted), name)
    expect(connection.sock is first, "the connection was closed")


@pytest.mark.parametrize("name, way, error", [
    ("js", "throws", "RangeError"), ("js", "refuses", "TypeError"), ("js", "late", "SyntaxError"),
    ("js", "rejects", "Runtime.UnhandledPromiseRejection"), ("js", "circle", "Runtime.MarshalError"),
    ("js", "large", "Function.ResponseSizeTooLarge"), ("js", "exits", "Runtime.ExitError"),
    ("js", "halves", "RangeError"), ("js", "foreign", "URIError"), ("js", "alike", "Alike"), ("js", "empty", "string"),
    ("py", "throws", "KeyError"), ("py", "set", "Runtime.MarshalError")])
def test_a_failure_has_its_name_and_harms_no_later_call(name, way, error):
    expect_equal(invoke(name, {"way": way})[0], error, "the error")
    expect_equal(invoke(name, {"way": "async" if name == "js" else "context", "n": 1})[0], 200, "the next call")


def test_results_are_written_as_by_the_runtime_of_lambda():
    cases = {'[D("98765432.123456789"), D("1.10"), D("1E+30"), D("-NaN")]': b"[98765432.123456789, 1.10, 1E+30, NaN]",
             '{"q": [Quote(D(10), (1, 2))]}': b'{"q": [{"bid": 10, "ask": [1, 2]}]}',
             '{b"k": b"YWJj", 2: Side.BUY, None: 0.1, True: 1e999}':
             b'{"k": "YWJj", "2": 1, "null": 0.1, "true": Infinity}',
             'b"a\\nb\\xff"': b"a\nb\xff"}
    with runner(f"py={WORK}/values.handler") as other:
        connection = http.client.HTTPConnection("127.0.0.1", other, timeout=WAIT_S)
        for source, wanted in cases.items():
            connection.request("POST", "/2015-03-31/functions/py/invocations", json.dumps(source))
            expect_equal(connection.getresponse().read(), wanted, source)
        for source in '[b"\\xff"]', "{(1, 2): 3}", "(a := [], a.append(a))":
            error, body = invoke("py", json.dumps(source), connection)
            expect(error == "Runtime.MarshalError" and body["requestId"] and "Unable" in body["errorMessage"], body)


def test_modules_are_loaded_as_by_the_runtime_of_lambda():
    handlers = {"default": "typescript.default", "folder": "folder.handler", "typed": "typed/index.default",
                "never": "unsettled.handler"}
    with runner(*(f"{name}={WORK}//{handler}" for name, handler in handlers.items())) as other:
        connection = http.client.HTTPConnection("127.0.0.1", other, timeout=WAIT_S)
        for name in "default", "folder", "typed":
            expect_equal(invoke(name, {}, connection), (200, name), name)
        expect_equal(invoke("never", {}, connection)[0], "Runtime.NodeJsExit", "a promise that is never settled")


def test_calls_overlap_in_processes_of_their_own():
    with ThreadPoolExecutor() as pool:
        answers = list(pool.map(lambda names: invoke("py", {"way": "meets", "me": names[0], "other": names[1]}),
                                ("ab", "ba")))
    expect_equal(([status for status, _ in answers], len({pid for _, pid in answers})), ([200, 200], 2), "the answers")


def test_an_asynchronous_call_is_answered_before_it_ends():
    expect_equal(invoke("py", {"way": "meets", "me": "c", "other": "d"}, X_Amz_Invocation_Type="Event"), (202, None),
                 "the answer")
    wait_until(lambda: os.path.exists(os.path.join(WORK, "c")), "the handler")
    open(os.path.join(WORK, "d"), "w").close()


def test_a_stop_waits_for_the_calls_under_way():
    def release(other):
        def refuses():
            with socket.socket() as s:
                return s.connect_ex(("127.0.0.1", other)) != 0
        wait_until(refuses, "the stop")
        open(os.path.join(WORK, "f"), "w").close()

    with ThreadPoolExecutor() as pool, runner(f"py={WORK}/app.main.handler") as other:
        connection = http.client.HTTPConnection("127.0.0.1", other, timeout=WAIT_S)
        call = pool.submit(invoke, "py", {"way": "meets", "me": "e", "other": "f"}, connection)
        wait_until(lambda: os.path.exists(os.path.join(WORK, "e")), "the handler")
        pool.submit(release, other)
    expect_equal(call.result()[0], 200, "the answer")


def test_a_waiting_call_is_dropped_when_its_caller_has_gone():
    with ThreadPoolExecutor() as pool, runner("--concurrency", "1", f"py={WORK}/app.main.handler") as other:
        def connect():
            return http.client.HTTPConnection("127.0.0.1", other, timeout=WAIT_S)
        first = pool.submit(invoke, "py", {"way": "meets", "me": "g", "other": "h"}, connect())
        wait_until(lambda: os.path.exists(os.path.join(WORK, "g")), "the handler")
        gone = connect()
        gone.request("POST", "/2015-03-31/functions/py/invocations", '{"way": "meets", "me": "i", "other": "g"}')
        gone.close()
        expect_equal(invoke("none", {}, connect())[0], 404, "a later request")
        open(os.path.join(WORK, "h"), "w").close()
        expect_equal([first.result()[0], invoke("py", {"way": "context", "n": 1}, connect())[0]], [200, 200], "answers")
    expect(not os.path.exists(os.path.join(WORK, "i")), "the call has run")


def test_two_slashes_mark_the_root_of_the_code():
    above, folder = os.path.split(WORK)
    with runner(f"py={WORK}//app/relative.handler", f"js={above}//{folder}/common.handler") as other:
        for name, way in (("py", "context"), ("js", "plain")):
            connection = http.client.HTTPConnection("127.0.0.1", other, timeout=WAIT_S)
            expect_equal(invoke(name, {"way": way, "n": 1}, connection)[0], 200, name)


def test_bad_requests_reach_no_handler():
    expect_equal([invoke("none", {})[0], invoke("js", "{")[0], invoke("js", {}, Origin="https://example.org")[0],
                  invoke("js", None, Content_Length=str(7 << 20))[0]], [404, 400, 403, 413], "the statuses")


def test_a_token_is_checked_and_a_busy_loop_is_killed():
    with runner("--timeout", "0.2", "--token-file", f"{WORK}/token", f"js={WORK}/common.handler") as other:
        for token, wanted in (("wrong", 403), ("open-sesame-for-the-node", "Sandbox.Timedout")):
            connection = http.client.HTTPConnection("127.0.0.1", other, timeout=WAIT_S)
            expect_equal(invoke("js", {"way": "spins"}, connection, Authorization="Bearer " + token)[0], wanted, token)


@pytest.mark.parametrize("arguments, code, words", [
    (["f=broken.handler"], 1, "No module named 'missing_library'"), (["f=common.other"], 1, "exports no function"),
    (["f=values.other"], 1, "Runtime.HandlerNotFound"), (["f=misspelt.handler"], 1, "Runtime.UserCodeSyntaxError"),
    (["f=absent.handler"], 2, "has no absent.js"), (["--listen", "0.0.0.0:0", "f=broken.f"], 2, "--token-file is")])
def test_it_does_not_start_with_a_mistake(arguments, code, words):
    done = subprocess.run([RUNNER, "--listen", "127.0.0.1:0", *arguments], cwd=WORK, capture_output=True, text=True,
                          timeout=WAIT_S)
    expect(done.returncode == code and words in done.stderr, done)
