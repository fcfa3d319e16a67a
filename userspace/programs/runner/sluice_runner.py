#!/usr/bin/env python3
"""Serves Node.js and Python handlers that were written for AWS Lambda, by Lambda's Invoke API.

As on Lambda, a process loads one handler and runs one call at a time. More processes start when calls
overlap, and one that passes the time limit is killed. Handlers inherit the environment, and print to
this program's output.
"""
import argparse
import asyncio
import base64
import contextlib
import hmac
import http
import ipaddress
import json
import os
import re
import signal
import socket
import sys
import time
import urllib.parse
import uuid
from typing import Callable, NamedTuple

EXAMPLE = """example:
  sluice-runner validation=validation/index.handler storage=storage/lambda_function.lambda_handler
"""
HERE = os.path.dirname(os.path.realpath(__file__))
BODY_BYTES_MAX = 6 << 20  # of a request and of a result, as on Lambda
LOAD_S = 30
BACKGROUND_CALLS_MAX = 1000
TOKEN_LENGTH_MIN = 16
INVOKE = re.compile(r"/2015-03-31/functions/([^/?]+)/invocations/?(\?.*)?")


class Result(NamedTuple):
    body: bytes
    failed: bool


def failure(kind: str, message: str) -> Result:
    return Result(json.dumps({"errorType": kind, "errorMessage": message}).encode(), True)


class Refusal(Exception):
    """A request that reaches no handler: its status, Lambda's name for it, and a sentence."""


class Worker:
    """A process with a loaded handler. It gets a line of JSON for each call. It answers each, and its start, with a
    line that has R and the result, or E and the error. X is like E, but the process must not be used again. B is
    like R, but the result is in base64."""

    def __init__(self, process: asyncio.subprocess.Process, reader: asyncio.StreamReader, writer: asyncio.StreamWriter):
        self.process, self.reader, self.writer = process, reader, writer

    async def answer(self, timeout_s: float) -> Result:
        try:
            async with asyncio.timeout(timeout_s):
                line = await self.reader.readuntil(b"\n")
            if line.startswith(b"X"):
                self.stop()
            body = base64.b64decode(line[1:]) if line.startswith(b"B") else line[1:-1]
            if len(body) > BODY_BYTES_MAX:
                raise asyncio.LimitOverrunError("", len(body))
            return Result(body, not line.startswith((b"R", b"B")))
        except TimeoutError:
            result = failure("Sandbox.Timedout", f"Task timed out after {timeout_s:.2f} seconds")
        except asyncio.LimitOverrunError:
            result = failure("Function.ResponseSizeTooLarge", f"the result is longer than {BODY_BYTES_MAX} bytes")
        except (asyncio.IncompleteReadError, ConnectionError):
            result = failure("Runtime.ExitError", "the handler's process has ended without an answer")
        self.stop()
        return result

    def usable(self) -> bool:
        return not self.writer.is_closing() and not self.reader.at_eof()

    def stop(self) -> None:
        """Also kills the processes that the handler has started."""
        self.writer.close()
        if self.process.returncode is None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.process.pid, signal.SIGKILL)


class Function:
    def __init__(self, argument: str, options: argparse.Namespace):
        self.name, _, path = argument.partition("=")
        root, self.handler = path.rsplit("//", 1) if "//" in path else os.path.split(path)
        self.root = os.path.abspath(root)
        if not re.fullmatch(r"[\w-]+", self.name) or "." not in self.handler:
            raise ValueError(f"{argument} is not like NAME=DIRECTORY/index.handler")
        self.command = self.find_command()
        self.timeout_s: float = options.timeout
        self.concurrency: int = options.concurrency
        self.slots = asyncio.Semaphore(self.concurrency)
        self.idle: list[Worker] = []
        self.workers: set[Worker] = set()

    def find_command(self) -> list[str]:
        folder, name = os.path.split(self.handler)
        script, _, export = name.partition(".")
        script = os.path.join(folder, script)
        for ending in (".js", ".mjs", ".cjs"):
            if os.path.isfile(path := os.path.join(self.root, script + ending)):
                return ["node", os.path.join(HERE, "node_worker.js"), path, export]
        module, _, attribute = self.handler.replace("/", ".").rpartition(".")
        path = os.path.join(self.root, *module.split("."))
        if os.path.isfile(path + ".py") or os.path.isfile(os.path.join(path, "__init__.py")):
            return [sys.executable, "-u", "-B", os.path.join(HERE, "python_worker.py"), module, attribute]
        # As on Lambda, a module may also have no ending, be a folder, or be an installed package.
        for path in (os.path.join(self.root, script), os.path.join(self.root, "node_modules", script)):
            if any(os.path.isfile(path + rest) for rest in ("", "/index.js", "/package.json")):
                return ["node", os.path.join(HERE, "node_worker.js"), path, export]
        raise ValueError(f"{self.name}: {self.root} has no {script}.js, .mjs, .cjs or .py")

    async def add_worker(self) -> Result:
        ours, theirs = socket.socketpair()
        environment = dict(os.environ, AWS_LAMBDA_FUNCTION_NAME=self.name, AWS_LAMBDA_FUNCTION_VERSION="$LATEST",
                           LAMBDA_TASK_ROOT=self.root, _HANDLER=self.handler)
        try:
            with theirs:
                process = await asyncio.create_subprocess_exec(
                    *self.command, str(theirs.fileno()), pass_fds=[theirs.fileno()], cwd=self.root, env=environment,
                    stdin=asyncio.subprocess.DEVNULL, start_new_session=True)
        except OSError as error:
            ours.close()
            return failure("Runtime.InvalidEntrypoint", f"{self.command[0]} cannot be started: {error.strerror}")
        worker = Worker(process, *await asyncio.open_connection(sock=ours, limit=BODY_BYTES_MAX * 4 // 3 + 8))
        self.workers.add(worker)
        loaded = await worker.answer(LOAD_S)
        if loaded.failed:
            self.remove(worker)
        else:
            self.idle.append(worker)
        return loaded

    def remove(self, worker: Worker) -> None:
        worker.stop()
        self.workers.discard(worker)

    async def invoke(self, call: dict[str, object], caller_is_gone: Callable[[], bool] = lambda: False) -> Result:
        waits = self.slots.locked()
        async with self.slots:
            if waits and caller_is_gone():  # it has gone on to a retry or a compensation
                raise ConnectionAbortedError
            while self.idle and not self.idle[-1].usable():
                self.remove(self.idle.pop())
            if not self.idle and (loaded := await self.add_worker()).failed:
                return loaded
            worker = self.idle.pop()
            call["deadlineMs"] = int((time.time() + self.timeout_s) * 1000)
            worker.writer.write(json.dumps(call).encode() + b"\n")
            result = await worker.answer(self.timeout_s)
            if worker.usable():
                self.idle.append(worker)
            else:
                self.remove(worker)
        if result.failed:
            print(f"sluice-runner: {self.name}: {result.body[:2000].decode(errors='replace')}", file=sys.stderr)
        return result


async def read_body(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, headers: dict[str, str]) -> bytes:
    if headers.get("expect", "").lower() == "100-continue":
        writer.write(b"HTTP/1.1 100 Continue\r\n\r\n")
    chunked = "transfer-encoding" in headers
    body = bytearray()
    while True:
        size = int((await reader.readline()).split(b";")[0], 16) if chunked else int(headers.get("content-length", 0))
        if len(body) + size > BODY_BYTES_MAX:
            raise Refusal(413, "RequestTooLargeException", f"a request has at most {BODY_BYTES_MAX} bytes")
        body += await reader.readexactly(size)
        while chunked and (await reader.readline()).strip():  # the end of the chunk, or trailers
            pass
        if not chunked or size == 0:
            return bytes(body)


def response(status: int, headers: dict[str, str], body: bytes = b"") -> bytes:
    lines = [f"HTTP/1.1 {status} {http.HTTPStatus(status).phrase}", "Content-Type: application/json",
             f"Content-Length: {len(body)}", *(f"{name}: {value}" for name, value in headers.items()), "", ""]
    return "\r\n".join(lines).encode() + body


class Server:
    def __init__(self, functions: dict[str, Function], token: str | None):
        self.functions, self.token = functions, token
        self.background: set[asyncio.Task[Result]] = set()

    def function_of(self, method: str, target: str, headers: dict[str, str]) -> Function:
        given = headers.get("authorization", "").encode("latin-1")
        if self.token is not None and not hmac.compare_digest(given, f"Bearer {self.token}".encode()):
            raise Refusal(403, "AccessDeniedException", "the token is missing or wrong")
        if "origin" in headers:  # any page in a browser on this host could otherwise call a handler
            raise Refusal(403, "AccessDeniedException", "requests from web pages are refused")
        found = INVOKE.fullmatch(target)
        if method != "POST" or not found:
            raise Refusal(404, "UnknownOperationException", "use POST /2015-03-31/functions/NAME/invocations")
        name = urllib.parse.unquote(found[1]).rpartition(":function:")[2].partition(":")[0]
        if name not in self.functions:
            raise Refusal(404, "ResourceNotFoundException", f"there is no function {name}")
        return self.functions[name]

    async def invoke(self, function: Function, headers: dict[str, str], body: bytes,
                     caller_is_gone: Callable[[], bool]) -> bytes:
        request_id = str(uuid.uuid4())
        try:
            event = body.decode() or "{}"
            json.loads(event)
            client = json.loads(base64.b64decode(headers.get("x-amz-client-context", "")) or "null")
        except (ValueError, RecursionError) as error:
            raise Refusal(400, "InvalidRequestContentException", f"the payload or its context is not JSON: {error}")
        region = os.environ.get("AWS_REGION", "us-east-1")
        call = {"event": event, "requestId": request_id, "clientContext": client,
                "arn": f"arn:aws:lambda:{region}:000000000000:function:{function.name}",
                "traceId": headers.get("x-amzn-trace-id", "")}
        reply = {"X-Amzn-RequestId": request_id}
        kind = headers.get("x-amz-invocation-type", "RequestResponse")
        if kind == "DryRun":
            return response(204, reply)
        if kind == "Event":
            if len(self.background) == BACKGROUND_CALLS_MAX:
                raise Refusal(429, "TooManyRequestsException", "too many asynchronous calls are waiting")
            task = asyncio.create_task(function.invoke(call))
            self.background.add(task)
            task.add_done_callback(self.background.discard)
            return response(202, reply)
        result = await function.invoke(call, caller_is_gone)
        reply["X-Amz-Executed-Version"] = "$LATEST"
        if result.failed:
            reply["X-Amz-Function-Error"] = "Unhandled"
        return response(200, reply, result.body)

    async def serve_request(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> bool:
        """Returns whether the connection stays open."""
        try:
            try:
                first, *lines = (await reader.readuntil(b"\r\n\r\n")).decode("latin-1").strip().split("\r\n")
                method, target, version = first.split(" ")
                headers = {name.lower(): value.strip() for name, value in (line.split(":", 1) for line in lines)}
                body = await read_body(reader, writer, headers)
            except (ValueError, asyncio.LimitOverrunError):
                raise Refusal(400, "InvalidRequestContentException", "this is not an HTTP request")
            writer.write(await self.invoke(self.function_of(method, target, headers), headers, body,
                                           lambda: reader.at_eof() or writer.is_closing()))
            return version == "HTTP/1.1" and headers.get("connection", "").lower() != "close"
        except Refusal as refusal:
            status, kind, sentence = refusal.args
            writer.write(response(status, {"X-Amzn-ErrorType": kind, "Connection": "close"},
                                  json.dumps({"Type": "User", "message": sentence}).encode()))
            return False

    async def serve_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(asyncio.IncompleteReadError, ConnectionError,
                                                             asyncio.CancelledError):
            while await self.serve_request(reader, writer):
                await writer.drain()


async def serve(server: Server, listener: socket.socket) -> int:
    """After SIGTERM or SIGINT, the calls that have arrived are finished. Later ones lose their connection."""
    stopped = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, stopped.set)
    try:
        for function in server.functions.values():
            if (loaded := await function.add_worker()).failed:
                print(f"sluice-runner: {function.name} cannot be loaded: {loaded.body.decode()}", file=sys.stderr)
                return 1
        listening = await asyncio.start_server(server.serve_connection, sock=listener, backlog=1024)
        host, port = listener.getsockname()[:2]
        print(f"sluice-runner: serving {', '.join(server.functions)} at http://{f'[{host}]' if ':' in host else host}:"
              f"{port}", file=sys.stderr)
        await stopped.wait()
        listening.close()
        await asyncio.gather(*(function.slots.acquire() for function in server.functions.values()
                               for _ in range(function.concurrency)))
        return 0
    finally:
        workers = [worker for function in server.functions.values() for worker in function.workers]
        for worker in workers:
            worker.stop()
        for worker in workers:
            await worker.process.wait()


def listen(options: argparse.Namespace) -> socket.socket:
    host, _, port = options.listen.rpartition(":")
    address = ipaddress.ip_address(host.strip("[]") if host not in ("", "localhost") else "127.0.0.1")
    if not address.is_loopback and options.token_file is None:
        raise ValueError(f"{host} is not a loopback address, so --token-file is needed")
    return socket.create_server((str(address), int(port)), backlog=1024,
                                family=socket.AF_INET if address.version == 4 else socket.AF_INET6)


def read_token(path: str) -> str:
    """Skips comments, as a node does in its file of tokens. A short token is replaced by one that no caller has."""
    with open(path, encoding="utf-8-sig") as file:
        lines = [re.sub(r"(^|\s)#.*", "", line).strip() for line in file]
    token = next((line for line in lines if re.match(r"\S*[A-Za-z0-9]", line)), None)
    if token is None:
        raise ValueError(f"{path} is empty")
    if len(token) >= TOKEN_LENGTH_MIN:
        return token
    print(f"sluice-runner: all calls are refused, because the token in {path} is shorter than {TOKEN_LENGTH_MIN} "
          "characters", file=sys.stderr)
    return os.urandom(32).hex()


def main() -> int:
    parser = argparse.ArgumentParser(prog="sluice-runner", description=__doc__, epilog=EXAMPLE,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("function", nargs="+", metavar="NAME=DIRECTORY/HANDLER",
                        help="a function's name, the directory of its code, and its handler as Lambda names it; "
                             "if the handler has slashes, put // before it")
    parser.add_argument("--listen", default="127.0.0.1:9001", metavar="IP:PORT", help="default: %(default)s")
    parser.add_argument("--timeout", type=float, default=30, metavar="SECONDS", help="of a call; default: %(default)s")
    parser.add_argument("--concurrency", type=int, default=16, metavar="N",
                        help="processes for each function, at most; further calls wait; default: %(default)s")
    parser.add_argument("--token-file", metavar="FILE", help="callers must send this file's token as a bearer token")
    options = parser.parse_args()
    try:
        if not 0 < options.timeout <= 900 or options.concurrency < 1:
            raise ValueError("--timeout is above 0 and at most 900, and --concurrency is at least 1")
        functions = {function.name: function for function in (Function(one, options) for one in options.function)}
        if len(functions) < len(options.function):
            raise ValueError("two functions have the same name")
        token = read_token(options.token_file) if options.token_file is not None else None
        listener = listen(options)
    except (ValueError, OverflowError, OSError) as error:
        parser.error(str(error))
    return asyncio.run(serve(Server(functions, token), listener))


if __name__ == "__main__":
    sys.exit(main())
