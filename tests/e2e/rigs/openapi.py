"""openapi.py - validates real HTTP responses against openapi.json.

The published schemas allow further fields, so that a generated client works with later releases. Here an undescribed
field is an error, which keeps the description complete.
"""
import json
import re
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

import jsonschema

from sluice_node import ROOT, expect

SOURCE = Path(ROOT, "userspace/services/serve/http/openapi.json")


def closed(item):
    return {"additionalProperties": False, **item} if "type" in item and "properties" in item else item


API = json.loads(SOURCE.read_text(encoding="utf-8"), object_hook=closed)


def resolve(item):
    if "$ref" not in item:
        return item
    kind, name = item["$ref"].split("/")[2:]
    return API["components"][kind][name]


def check(value, schema, what):
    validator = jsonschema.Draft202012Validator({**schema, "components": API["components"]})
    error = jsonschema.exceptions.best_match(validator.iter_errors(value))
    expect(error is None, what, "differs from openapi.json:", error and (list(error.absolute_path), error.message))


def check_response(method, target, status, content_type, body):
    """Checks that the status and the content type are described, and that a JSON body fits its schema."""
    url, what = urlsplit(target), "%d of %s %s" % (status, method, target)
    operations = [methods[method.lower()] for path, methods in API["paths"].items()
                  if re.fullmatch(re.sub(r"\{\w+\}", "[^/]+", path), url.path) and method.lower() in methods]
    if not operations:
        expect(status >= 300 or method in ("HEAD", "OPTIONS"), what, "has no operation in openapi.json")
        return
    responses = operations[0]["responses"]
    response = responses.get(str(status), responses.get("default"))
    expect(response is not None, what, "has no response in openapi.json")
    if not body:
        return
    kind = content_type.split(";")[0]
    content = resolve(response).get("content", {}).get(kind)
    expect(content is not None, what, "has an undescribed content type:", kind)
    selects_own_schema = status == 200 and {"columns", "shape"} & set(parse_qs(url.query))
    if kind in ("application/json", "application/x-amz-json-1.1") and not selects_own_schema:
        check(json.loads(body), content["schema"], what)
