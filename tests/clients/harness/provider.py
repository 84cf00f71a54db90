"""A mock OpenID Connect provider on loopback. It signs with the `openssl` command."""

import base64
import hashlib
import json
import secrets
import subprocess
import tempfile
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Self
from urllib.parse import parse_qsl, urlencode, urlsplit

from .http_server import Request, Response, Server

HEADERS = {"Content-Type": "application/json", "Access-Control-Allow-Origin": "*", "Cache-Control": "no-store"}


def _encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def _openssl(*arguments: str | Path, data: bytes = b"") -> bytes:
    return subprocess.run(["openssl", *arguments], input=data, capture_output=True, check=True).stdout


def _json(body: Mapping[str, object], status: int = 200) -> Response:
    return Response(status, HEADERS, json.dumps(body).encode())


class Provider:
    """Serves discovery, keys, the code flow with PKCE, and refreshing, until it is closed.

    It has no login page: an authorization request signs in `user` with `groups`, or is denied if `user` is None.
    """

    audience = "phoenixmldb"
    client_id = "phoenixmldb-login"

    def __init__(self) -> None:
        self.user: str | None = "anna"
        self.groups: Sequence[str] = ()
        self.lifetime_s = 3600
        self.issues_refresh_tokens = True
        # The parameters of each authorization request, and of each token request.
        self.authorizations: list[dict[str, str]] = []
        self.token_requests: list[dict[str, str]] = []
        self._codes: dict[str, tuple[str, dict[str, str]]] = {}
        self._refresh_tokens: dict[str, str] = {}
        self._directory = tempfile.TemporaryDirectory(prefix="phoenixmldb-provider-")
        self.rotate()
        self._server = Server(self._answer)
        self.issuer = f"http://{self._server.address}"

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self._server.close()
        self._directory.cleanup()

    def rotate(self) -> None:
        """Replaces the signing key. The previous one is no longer published."""
        key = Path(self._directory.name, secrets.token_hex(8))
        _openssl("genrsa", "-out", key, "2048")
        modulus = bytes.fromhex(_openssl("rsa", "-in", key, "-noout", "-modulus").decode().removeprefix("Modulus="))
        self._key = key
        self._jwk = {"kty": "RSA", "use": "sig", "alg": "RS256", "kid": key.name, "n": _encode(modulus), "e": "AQAB"}

    def token(self, sub: str, groups: Sequence[str] = (), **claims: object) -> str:
        """An access token. `claims` are added or replaced, and those that are None are left out."""
        now, key = int(time.time()), self._key
        usual = {"iss": self.issuer, "aud": self.audience, "iat": now, "exp": now + self.lifetime_s}
        merged = {**usual, "jti": secrets.token_hex(8), "sub": sub, "groups": list(groups), **claims}
        parts = [
            {"alg": "RS256", "kid": key.name},
            {name: value for name, value in merged.items() if value is not None},
        ]
        signed = ".".join(_encode(json.dumps(part).encode()) for part in parts)
        return f"{signed}.{_encode(_openssl('dgst', '-sha256', '-sign', key, data=signed.encode()))}"

    def _answer(self, request: Request) -> Response:
        url = urlsplit(request.target)
        match request.method, url.path:
            case "GET", "/.well-known/openid-configuration":
                paths = {"authorization_endpoint": "/authorize", "token_endpoint": "/token", "jwks_uri": "/keys"}
                return _json({"issuer": self.issuer} | {name: self.issuer + path for name, path in paths.items()})
            case "GET", "/keys":
                return _json({"keys": [self._jwk]})
            case "GET", "/authorize":
                return self._authorize(dict(parse_qsl(url.query)))
            case "POST", "/token":
                return self._redeem(dict(parse_qsl(request.body.decode())))
        return _json({"error": "not_found"}, 404)

    def _authorize(self, query: dict[str, str]) -> Response:
        self.authorizations.append(query)
        required = {"client_id": self.client_id, "response_type": "code", "code_challenge_method": "S256"}
        if not (required.items() <= query.items() and {"redirect_uri", "state", "code_challenge"} <= query.keys()):
            return _json({"error": "invalid_request"}, 400)
        if self.user is None:
            outcome = {"error": "access_denied", "error_description": "The account is locked."}
        else:
            outcome = {"code": secrets.token_urlsafe()}
            self._codes[outcome["code"]] = (self.user, query)
        reply = urlencode(outcome | {"state": query["state"], "iss": self.issuer})
        return Response(302, {"Location": f"{query['redirect_uri']}?{reply}"})

    def _redeem(self, form: dict[str, str]) -> Response:
        """A code or a refresh token can be used once."""
        self.token_requests.append(form)
        user, nonce = None, None
        if form.get("grant_type") == "refresh_token":
            user = self._refresh_tokens.pop(form.get("refresh_token", ""), None)
        elif form.get("grant_type") == "authorization_code" and (grant := self._codes.pop(form.get("code", ""), None)):
            owner, query = grant
            challenge = _encode(hashlib.sha256(form.get("code_verifier", "").encode()).digest())
            if (challenge, form.get("redirect_uri")) == (query["code_challenge"], query["redirect_uri"]):
                user, nonce = owner, query.get("nonce")
        if user is None or form.get("client_id") != self.client_id:
            return _json({"error": "invalid_grant"}, 400)
        tokens = {
            "token_type": "Bearer",
            "expires_in": self.lifetime_s,
            "access_token": self.token(user, self.groups, name=user.title()),
            "id_token": self.token(user, self.groups, name=user.title(), aud=self.client_id, nonce=nonce),
        }
        if self.issues_refresh_tokens:
            tokens["refresh_token"] = refresh_token = secrets.token_urlsafe()
            self._refresh_tokens[refresh_token] = user
        return _json(tokens)
