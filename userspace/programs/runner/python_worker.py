"""Runs one Python handler for sluice_runner.py, which describes the lines that the two exchange.

Arguments: the module, the handler in it, and the descriptor of the socket.
"""
import base64
import decimal
import importlib
import json
import logging
import os
import socket
import sys
import time
import traceback
import types
from typing import Any, Callable

request_id = ""  # of the call that is under way


class Client(dict[str, Any]):
    """The member `client` of a client context. On Lambda, these are its attributes."""

    def __init__(self, given: dict[str, Any]):
        super().__init__(given)
        for name in ("installation_id", "app_title", "app_version_name", "app_version_code", "app_package_name"):
            setattr(self, name, given.get(name))


class Context:
    """The members of Lambda's context object."""

    def __init__(self, call: dict[str, Any]):
        self.function_name = os.environ["AWS_LAMBDA_FUNCTION_NAME"]
        self.function_version = "$LATEST"
        self.invoked_function_arn = call["arn"]
        self.memory_limit_in_mb = os.environ.get("AWS_LAMBDA_FUNCTION_MEMORY_SIZE", "128")
        self.aws_request_id = call["requestId"]
        self.log_group_name = f"/aws/lambda/{self.function_name}"
        self.log_stream_name = str(os.getpid())
        self.identity = types.SimpleNamespace(cognito_identity_id=None, cognito_identity_pool_id=None)
        self.tenant_id = None
        self.client_context = None
        if isinstance(given := call["clientContext"], dict):
            self.client_context = types.SimpleNamespace(**{key: given.get(key) for key in ("client", "custom", "env")})
            if isinstance(given.get("client"), dict):
                self.client_context.client = Client(given["client"])
        self._deadline_ms: int = call["deadlineMs"]

    def get_remaining_time_in_millis(self) -> int:
        return max(0, self._deadline_ms - int(time.time() * 1000))

    def log(self, message: object) -> None:
        sys.stdout.write(str(message))


def key_text(key: object) -> str:
    if key is None or isinstance(key, (int, float)):
        key = json.dumps(key)
    if not isinstance(key, (str, bytes)):
        raise TypeError(f"keys must be str, int, float, bool or None, not {type(key).__name__}")
    return marshal(key)


def marshal(value: Any) -> str:
    """JSON as Lambda's runtime writes it with simplejson. boto3 gives the numbers of DynamoDB as decimals."""
    if value is None or isinstance(value, (str, int, float)):
        return json.dumps(value)
    if isinstance(value, bytes):
        return json.dumps(value.decode())
    if callable(getattr(value, "_asdict", None)):
        value = dict(value._asdict())
    if isinstance(value, (list, tuple)):
        return "[" + ", ".join([marshal(item) for item in value]) + "]"
    if isinstance(value, dict):
        return "{" + ", ".join([f"{key_text(key)}: {marshal(item)}" for key, item in value.items()]) + "}"
    if isinstance(value, decimal.Decimal):
        return "NaN" if value.is_nan() else str(value)
    raise TypeError(f"Object of type {type(value).__name__} is not JSON serializable")


def error_line(error: Exception, kind: str = "", before: str = "") -> bytes:
    trace = [] if kind else traceback.format_tb(error.__traceback__)[1:]
    return b"E" + json.dumps({"errorMessage": before + str(error), "errorType": kind or type(error).__name__,
                              "requestId": request_id, "stackTrace": trace}).encode()


def invoke(handler: Callable[[object, Context], object], call: dict[str, Any]) -> bytes:
    global request_id
    request_id = call["requestId"]
    os.environ["_X_AMZN_TRACE_ID"] = call["traceId"].replace("\0", "")
    try:
        result = handler(json.loads(call["event"]), Context(call))
        if isinstance(result, types.CoroutineType):
            result = importlib.import_module("asyncio").run(result)  # most handlers never need this slow import
    except Exception as error:
        return error_line(error)
    if isinstance(result, bytes):
        return b"B" + base64.b64encode(result)
    try:
        return b"R" + marshal(result).encode()
    except Exception as error:
        return error_line(error, "Runtime.MarshalError", "Unable to marshal response: ")


def name_request(record: logging.LogRecord) -> bool:
    """Handlers' own formats of the log use these members."""
    record.__dict__.update(aws_request_id=request_id, tenant_id=None)
    return True


def main() -> None:
    module, name, descriptor = sys.argv[1:]
    runner = socket.socket(fileno=int(descriptor))
    runner.set_inheritable(False)
    sys.path[0] = os.getcwd()
    logging.basicConfig(format="[%(levelname)s] %(message)s")
    logging.getLogger().handlers[0].addFilter(name_request)
    try:
        loaded = importlib.import_module(module)
    except Exception as error:
        kind = ("Runtime.ImportModuleError" if isinstance(error, ImportError)
                else "Runtime.UserCodeSyntaxError" if isinstance(error, SyntaxError) else "")
        runner.sendall(error_line(error, kind) + b"\n")
        return
    try:
        handler = getattr(loaded, name)
    except AttributeError as error:
        runner.sendall(error_line(error, "Runtime.HandlerNotFound") + b"\n")
        return
    runner.sendall(b"R\n")
    for line in runner.makefile("rb"):
        runner.sendall(invoke(handler, json.loads(line)) + b"\n")


if __name__ == "__main__":
    main()
