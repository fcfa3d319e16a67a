"""flow_rig.py - what the tests of flows share: state machines as dictionaries, and a server for their functions."""
import collections
import json
import threading

from rule_rig import ingestion_id, lines
from sluice_node import WAIT_S, wait_until
from target_servers import Webhook

Call = collections.namedtuple("Call", "function payload key request")


def task(function, **more):
    return {"Type": "Task", "Resource": "arn:aws:states:::lambda:invoke", "OutputPath": "$.Payload",
            "Parameters": {"FunctionName": "arn:aws:lambda:eu-west-1:123456789012:function:" + function,
                           "Payload.$": "$"}, **({} if "Next" in more else {"End": True}), **more}


def machine(**states):
    return {"StartAt": next(iter(states)), "States": states}


def retry(errors="States.ALL", attempts=1, seconds=1):
    return [{"ErrorEquals": [errors], "MaxAttempts": attempts, "IntervalSeconds": seconds, "BackoffRate": 1}]


def catch(to):
    return [{"ErrorEquals": ["States.ALL"], "ResultPath": "$.error", "Next": to}]


def saga(**more):
    """Checks an event, then scores and files it side by side, and undoes that if either fails."""
    branches = [machine(Score=task("score", **more)), machine(File=task("file", **more))]
    return machine(Check=task("check", Next="Both", **more),
                   Both={"Type": "Parallel", "Branches": branches, "Catch": catch("Undo"), "End": True},
                   Undo=task("undo", **more))


def flow(definition, **more):
    """A rule's target."""
    return {"flow": json.dumps(definition), **more}


def reply(body, status=200, **headers):
    body = body if isinstance(body, bytes) else json.dumps(body).encode()
    head = "".join("%s: %s\r\n" % (name.replace("_", "-"), value) for name, value in headers.items())
    return b"HTTP/1.1 %d -\r\nContent-Length: %d\r\n%s\r\n%s" % (status, len(body), head.encode(), body)


def throw(kind, message="no"):
    return reply({"errorType": kind, "errorMessage": message}, X_Amz_Function_Error="Unhandled")


class Functions(Webhook):
    """Serves Lambda's Invoke API, and /NAME. does[NAME] gets a Call, and returns an answer for Webhook, or None. The
    other functions return their input. A function may wait for `gate`."""

    def __init__(self, tls=None):
        super().__init__(tls)
        self.base = self.url.removesuffix("/hook")
        self.calls, self.does, self.gate, self.answer = [], {}, threading.Event(), self.serve

    def serve(self, request):
        path = request.path.split("?")[0].split("/")
        call = Call(path[3] if len(path) > 3 else path[1], json.loads(request.body), request.headers["Idempotency-Key"],
                    request)
        self.calls.append(call)
        return self.does.get(call.function, lambda _: None)(call) or reply(request.body)

    def held(self, _call=None):
        self.gate.wait(WAIT_S)

    def of(self, function):
        return [c for c in list(self.calls) if c.function == function]

    def close(self):
        self.gate.set()
        super().close()


def execution(node, source, number, outcome):
    """Waits until the trace of an event has an execution with this outcome, and returns that line."""
    place = ingestion_id(node, source, number)
    return wait_until(lambda: next((x for x in lines(node, "rule", "trace", place) if x["outcome"] == outcome and
                                    "steps" in x), None), "an execution of %s/%s is %s" % (source, number, outcome))
