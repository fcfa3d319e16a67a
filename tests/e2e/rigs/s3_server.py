"""s3_server.py - a small store like S3 on loopback, in memory, which misbehaves when a test says so.

botocore checks the signatures. It has one bucket, with versions, Object Lock, ranges, conditional writes, lists in
pages, lifecycle rules, a default encryption and objects that must be thawed.
"""
import base64
import dataclasses
import datetime
import email.utils
import hashlib
import http.server
import re
import threading
import time
import urllib.parse
import uuid
from xml.sax.saxutils import escape

from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

BUCKET, REGION, KEY, SECRET = "ticks", "eu-test-1", "TESTKEY", "test/secret+key"
SLOW_S = 1.1
SSE, MINIMUM_SIZE = "x-amz-server-side-encryption", "x-amz-transition-default-minimum-object-size"


@dataclasses.dataclass
class Version:
    data: bytes  # None: a delete marker
    id: str
    headers: dict
    thaw: str = ""  # "", "frozen", "thawing" or "thawed"


class Refusal(Exception):
    def __init__(self, status, code):
        super().__init__(code)
        self.status, self.code = status, code


def tag(name, *content):
    return "<%s>%s</%s>" % (name, "".join(str(c) for c in content), name)


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def date_time_string(self, timestamp=None):
        return email.utils.formatdate(time.time() + self.server.clock_s, usegmt=True)

    def check_signature(self, body):
        s, found = self.server, re.fullmatch(r"AWS4-HMAC-SHA256 Credential=([^/]+)/\S+, ?SignedHeaders=(\S+), ?"
                                             r"Signature=(\w+)", self.headers.get("Authorization", ""))
        if not found or found[1] not in s.keys:
            raise Refusal(403, "InvalidAccessKeyId")
        names, (secret, token) = found[2].split(";"), s.keys[found[1]]
        if self.headers.get("X-Amz-Security-Token") != token:
            raise Refusal(400, "ExpiredToken")
        if any(n.lower().startswith("x-amz-") and n.lower() not in names for n in self.headers):
            raise Refusal(403, "AccessDenied")
        request = AWSRequest(self.command, "http://" + self.headers["Host"] + self.path,
                             {n: self.headers[n] for n in names})
        request.context["timestamp"] = self.headers["X-Amz-Date"]
        auth = S3SigV4Auth(Credentials(found[1], secret), "s3", REGION)
        if auth.signature(auth.string_to_sign(request, auth.canonical_request(request)), request) != found[3]:
            raise Refusal(403, "SignatureDoesNotMatch")
        signed = datetime.datetime.strptime(self.headers["X-Amz-Date"], "%Y%m%dT%H%M%S%z").timestamp()
        if abs(signed - time.time() - s.clock_s) > 900:
            raise Refusal(403, "RequestTimeTooSkewed")
        if self.headers["X-Amz-Content-Sha256"] != hashlib.sha256(body).hexdigest():
            raise Refusal(400, "XAmzContentSHA256Mismatch")
        if body and self.headers["Content-MD5"] != base64.b64encode(hashlib.md5(body).digest()).decode():
            raise Refusal(400, "BadDigest")

    def key_and_query(self):
        url = urllib.parse.urlsplit(self.path)
        path = urllib.parse.unquote(url.path)
        if self.headers["Host"].startswith(BUCKET + "."):
            path = "/" + BUCKET + path
        if not path.startswith("/%s/" % BUCKET):
            raise Refusal(404, "NoSuchBucket")
        return path[len(BUCKET) + 2:], dict(urllib.parse.parse_qsl(url.query, keep_blank_values=True))

    def handle_any(self):
        s, body = self.server, self.rfile.read(int(self.headers.get("Content-Length", 0)))
        s.requests.append((self.command, self.path))
        s.awake.wait()
        fault = s.fault_for(self.command, self.path)
        if fault == "slow":
            time.sleep(SLOW_S)
        try:
            self.check_signature(body)
            if fault in (500, 503):
                raise Refusal(fault, "InternalError" if fault == 500 else "SlowDown")
            key, query = self.key_and_query()
            with s.lock:
                if fault == "lie":
                    status, headers, data = 200, {"ETag": '"0"'}, b""
                elif fault == "nonsense":
                    status, headers, data = 200, {}, b"<html><body>Please log in</body></html>"
                elif fault == "endless":
                    status, headers, data = 200, {}, tag("ListBucketResult", tag("IsTruncated", "true"), tag(
                        "NextContinuationToken", uuid.uuid4())).encode()
                elif fault == "huge":
                    status, headers, data = 200, {"ETag": '"0"', "Content-Length": 1 << 62}, b""
                elif key:
                    status, headers, data = s.on_object(self.command, key, query, self.headers, body)
                else:
                    status, headers, data = 200, {}, s.on_bucket(self.command, query, body).encode()
                    if "lifecycle" in query and self.command == "PUT":
                        s.minimum_size = self.headers.get(MINIMUM_SIZE, "all_storage_classes_128K")
                    elif "lifecycle" in query:
                        headers = {MINIMUM_SIZE: s.minimum_size}
        except Refusal as r:
            status, headers = r.status, {}
            data = tag("Error", tag("Code", r.code), tag("Message", "No."), s.error_details).encode()
        if fault == "drop":  # it is done, but the client does not learn it
            self.close_connection = True
            return
        data = bytes(b ^ 1 for b in data) if fault == "garble" else data
        self.send_response(status)
        for name, value in {"Content-Length": len(data), **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        self.close_connection |= fault == "cut"
        if self.command != "HEAD":
            self.wfile.write(data[:len(data) // 2] if fault == "cut" else data)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = handle_any


class S3Server(http.server.ThreadingHTTPServer):
    """Its attributes are the test's to change. While `awake` is clear, requests get no answer."""

    daemon_threads = True
    request_queue_size = 64

    def __init__(self, versions=True):
        super().__init__(("127.0.0.1", 0), Handler)
        self.endpoint = "http://127.0.0.1:%d" % self.server_port
        self.versions, self.conditional, self.encrypts, self.page, self.clock_s = versions, True, True, 3, 0
        self.knows_start_after, self.minimum_size = True, "all_storage_classes_128K"
        self.invents_version_ids = False  # as Cloudflare R2 does
        self.id_bytes, self.error_details = 35, ""  # of a version; and what follows an error's message
        self.default_sse, self.refused_sse = None, set()  # None in that set: a policy demands the header
        self.tells_sse = True
        self.keeps_versions, self.has_lock = False, True  # the first: a default retention or a policy keeps them all
        self.demands = ()  # a policy refuses a write that has none of these headers
        self.keys = {KEY: (SECRET, None)}  # with the session token
        self.objects, self.requests, self.faults, self.lifecycle = {}, [], [], None
        self.lock, self.awake = threading.Lock(), threading.Event()
        self.awake.set()
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def __exit__(self, *_):
        self.awake.set()
        self.shutdown()
        self.server_close()

    def handle_error(self, request, client_address):
        """Clients may hang up."""

    def fail(self, method, word, *faults):
        """The next requests with this method, and this word in their address, get these faults, one each: 500, 503,
        "cut" (half of the body), "drop" (no answer), "lie" (success, but nothing is done), "nonsense", "slow",
        "garble", "endless" (an empty page that goes on) or "huge" (an impossible size)."""
        with self.lock:
            self.faults += [(method, word, f) for f in faults]

    def fault_for(self, method, path):
        with self.lock:
            found = next((f for f in self.faults if f[0] == method and f[1] in path), None)
            if found:
                self.faults.remove(found)
        return found and found[2]

    def newest(self, word=""):
        """The visible objects that have this word in their key."""
        with self.lock:
            return {k: v[-1] for k, v in sorted(self.objects.items()) if word in k and v and v[-1].data is not None}

    def add(self, key, data, headers):
        ident = uuid.uuid4().hex.ljust(self.id_bytes - 3, "+") + "+/="
        version = Version(data, ident if self.versions else "null", headers)
        self.objects[key] = (self.objects.get(key, []) if self.versions else []) + [version]
        return version

    def headers_of(self, v):
        headers = {"ETag": '"%s"' % v.id[:8], **v.headers}
        if self.versions or self.invents_version_ids:
            headers["x-amz-version-id"] = v.id if self.versions else hashlib.md5(v.data).hexdigest()
        if v.thaw:
            headers["x-amz-storage-class"] = "GLACIER"
        if v.thaw in ("thawing", "thawed"):
            headers["x-amz-restore"] = 'ongoing-request="%s"' % str(v.thaw == "thawing").lower()
        return headers

    def on_object(self, method, key, query, headers, body):
        if self.invents_version_ids and query.pop("versionId", None) and method != "DELETE":
            raise Refusal(501, "NotImplemented")
        versions = self.objects.get(key, [])
        v = next((v for v in reversed(versions) if query.get("versionId", v.id) == v.id), None)
        if method == "PUT":
            if self.demands and not any(headers[name] for name in self.demands):
                raise Refusal(403, "AccessDenied")
            if headers["If-Match"] and not (v and headers["If-Match"] == self.headers_of(v)["ETag"]):
                raise Refusal(412, "PreconditionFailed")
            if self.conditional and headers["If-None-Match"] == "*" and v and v.data is not None:
                raise Refusal(412, "PreconditionFailed")
            if not self.encrypts and headers["x-amz-server-side-encryption"]:
                raise Refusal(501, "NotImplemented")
            kept = {n.lower(): x for n, x in headers.items() if re.match("x-amz-(server-side|object-lock)", n, re.I)}
            if self.default_sse:
                kept.setdefault(SSE, self.default_sse)
            if {headers[SSE], kept.get(SSE)} & self.refused_sse:
                raise Refusal(403, "AccessDenied")
            return 200, self.headers_of(self.add(key, body, kept)), b""
        if method == "DELETE":
            if self.versions and "versionId" not in query:
                self.add(key, None, {})
            elif v and ("x-amz-object-lock-mode" in v.headers or (self.keeps_versions and v.data is not None)):
                raise Refusal(403, "AccessDenied")
            elif v:
                versions.remove(v)
            return 204, {}, b""
        if not v or v.data is None:
            raise Refusal(404, "NoSuchVersion" if "versionId" in query else "NoSuchKey")
        if method == "POST":
            if v.thaw == "thawing":
                raise Refusal(409, "RestoreAlreadyInProgress")
            v.thaw = "thawing"
            return 202, {}, b""
        if method == "GET" and v.thaw in ("frozen", "thawing"):
            raise Refusal(403, "InvalidObjectState")
        if not headers["Range"]:
            return 200, self.headers_of(v), v.data
        first, last = (int(n) for n in headers["Range"][len("bytes="):].split("-"))
        if first >= len(v.data):
            raise Refusal(416, "InvalidRange")
        data = v.data[first:last + 1]
        return 206, {"Content-Range": "bytes %d-%d/%d" % (first, first + len(data) - 1, len(v.data)),
                     **self.headers_of(v)}, data

    def on_bucket(self, method, query, body):
        if "object-lock" in query:
            if not self.has_lock:
                raise Refusal(404, "ObjectLockConfigurationNotFoundError")
            return tag("ObjectLockConfiguration", tag("ObjectLockEnabled", "Enabled"))
        if "lifecycle" in query:
            if method == "PUT":
                if b"<Filter>" in body and b"</ID><Prefix>" in body:
                    raise Refusal(400, "InvalidRequest")
                self.lifecycle = body.decode()
            elif self.lifecycle is None:
                raise Refusal(404, "NoSuchLifecycleConfiguration")
            return self.lifecycle if method == "GET" else ""
        if "encryption" in query:
            if not self.tells_sse:
                raise Refusal(403, "AccessDenied")
            if not self.default_sse:
                raise Refusal(404, "ServerSideEncryptionConfigurationNotFoundError")
            return tag("ServerSideEncryptionConfiguration", tag("Rule", tag(
                "ApplyServerSideEncryptionByDefault", tag("SSEAlgorithm", self.default_sse),
                tag("KMSMasterKeyID", "the-owners") if self.default_sse == "aws:kms" else "")))
        every = "versions" in query
        if every and self.invents_version_ids:
            raise Refusal(501, "NotImplemented")
        rows = [(k, v) for k, versions in sorted(self.objects.items()) if k.startswith(query["prefix"])
                for v in (versions[::-1] if every else versions[-1:]) if every or v.data is not None]
        after = bytes.fromhex(query.get("continuation-token", "")).decode() or query.get("key-marker") or (
            query.get("start-after", "") if self.knows_start_after else "")
        at = [i for i, (k, v) in enumerate(rows) if (k, v.id) == (after, query.get("version-id-marker"))]
        rows = rows[at[0] + 1:] if at else [(k, v) for k, v in rows if k > after]
        text = tag("IsTruncated", str(len(rows) > self.page).lower())
        encode = escape
        if query.get("encoding-type") == "url":
            text, encode = text + tag("EncodingType", "url"), lambda key: urllib.parse.quote_plus(key, "/")
        if len(rows) > self.page:
            k, v = rows[self.page - 1]
            text += (tag("NextKeyMarker", encode(k)) + tag("NextVersionIdMarker", v.id) if every
                     else tag("NextContinuationToken", k.encode().hex()))
        for k, v in rows[:self.page]:
            text += tag("Contents" if not every else "DeleteMarker" if v.data is None else "Version",
                        tag("Key", encode(k)), tag("VersionId", v.id) if every else "", tag("Size", len(v.data or "")),
                        tag("StorageClass", "GLACIER" if v.thaw else "STANDARD"))
        return '<?xml version="1.0"?>\n' + tag("ListVersionsResult" if every else "ListBucketResult", text)
