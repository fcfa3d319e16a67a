"""token_issuer.py - an issuer of JSON Web Tokens for tests: signs them with Python's `cryptography`, which has no
line in common with ours, and serves its keys over https with a certificate of its own.
"""
import base64
import datetime
import http.server
import ipaddress
import json
import os
import ssl
import threading
import time

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, padding, rsa, utils
from cryptography.x509.oid import NameOID

ISSUER, AUDIENCE = "https://issuer.test", "sluice.test"


def b64(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def number(n, size=None):
    return b64(n.to_bytes(size or (n.bit_length() + 7) // 8, "big"))


class Key:
    """A key pair for one algorithm."""

    def __init__(self, kid, alg="ES256"):
        self.kid, self.alg = kid, alg
        if alg == "ES256":
            self.private = ec.generate_private_key(ec.SECP256R1())
        elif alg == "EdDSA":
            self.private = ed25519.Ed25519PrivateKey.generate()
        else:
            self.private = rsa.generate_private_key(65537, 2048)

    def jwk(self):
        out = {"kid": self.kid, "alg": self.alg, "use": "sig"}
        public = self.private.public_key()
        if self.alg == "EdDSA":
            raw = public.public_bytes(serialization.Encoding.Raw, serialization.PublicFormat.Raw)
            return dict(out, kty="OKP", crv="Ed25519", x=b64(raw))
        n = public.public_numbers()
        if self.alg == "ES256":
            return dict(out, kty="EC", crv="P-256", x=number(n.x, 32), y=number(n.y, 32))
        return dict(out, kty="RSA", n=number(n.n), e=number(n.e))

    def sign(self, data):
        if self.alg == "EdDSA":
            return self.private.sign(data)
        if self.alg == "ES256":
            r, s = utils.decode_dss_signature(self.private.sign(data, ec.ECDSA(hashes.SHA256())))
            return r.to_bytes(32, "big") + s.to_bytes(32, "big")
        how = padding.PKCS1v15() if self.alg == "RS256" else padding.PSS(padding.MGF1(hashes.SHA256()), 32)
        return self.private.sign(data, how, hashes.SHA256())

    def token(self, subject="feed-a", role="producer", seconds=300, **claims):
        now = int(time.time())
        body = {"iss": ISSUER, "aud": [AUDIENCE], "sub": subject, "iat": now, "exp": now + seconds,
                "scope": "openid sluice." + role}
        body.update(claims)
        return self.signed(body, typ="JWT")

    def signed(self, body, **header):
        head = {"alg": self.alg, "kid": self.kid, **header}
        text = ".".join(b64(json.dumps(part).encode()) for part in (head, body))
        return text + "." + b64(self.sign(text.encode()))


def key_set(*keys):
    return json.dumps({"keys": [k.jwk() for k in keys]})


class Server:
    """Serves `body` at /keys over https, as (status, body); None: it is away. Counts the requests."""

    def __init__(self, directory, body):
        self.answer, self.requests, self.agent = (200, body), 0, None
        self.ca = os.path.join(directory, "issuer.crt")
        self.make_certificate(directory)
        server = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                server.requests += 1
                server.agent = self.headers["User-Agent"]
                status, text = server.answer
                self.send_response(status)
                if status == 302:
                    self.send_header("Location", "/other")
                self.end_headers()
                try:
                    self.wfile.write(text.encode())
                except OSError:
                    pass  # the client has had enough

            def log_message(self, *_):
                pass

        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.context.load_cert_chain(self.ca, os.path.join(directory, "issuer.key"))
        self.handler, self.port, self.http = Handler, 0, None
        self.start()

    def start(self):
        self.http = http.server.ThreadingHTTPServer(("127.0.0.1", self.port), self.handler)
        self.http.socket = self.context.wrap_socket(self.http.socket, server_side=True)
        self.port = self.http.server_address[1]
        threading.Thread(target=self.http.serve_forever, daemon=True).start()

    def stop(self):
        self.http.shutdown()
        self.http.server_close()

    def address(self):
        return "https://127.0.0.1:%d/keys" % self.port

    def make_certificate(self, directory):
        key = ec.generate_private_key(ec.SECP256R1())
        name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "issuer")])
        now = datetime.datetime.utcnow()
        host = x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address("127.0.0.1"))])
        cert = (x509.CertificateBuilder().subject_name(name).issuer_name(name).public_key(key.public_key())
                .serial_number(x509.random_serial_number()).not_valid_before(now - datetime.timedelta(days=1))
                .not_valid_after(now + datetime.timedelta(days=2)).add_extension(host, False)
                .sign(key, hashes.SHA256()))
        with open(self.ca, "wb") as f:
            f.write(cert.public_bytes(serialization.Encoding.PEM))
        with open(os.path.join(directory, "issuer.key"), "wb") as f:
            f.write(key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8,
                                      serialization.NoEncryption()))
