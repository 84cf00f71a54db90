"""Debian's glewlwyd, a real OpenID Connect provider, on loopback with SQLite. It is unpacked, not installed."""

import base64
import fcntl
import hashlib
import http.client
import json
import os
import secrets
import shutil
import socket
import sqlite3
import subprocess
import tempfile
from collections.abc import Mapping, Sequence
from contextlib import closing
from pathlib import Path
from typing import Any, Self
from urllib.parse import parse_qsl, urlencode, urlsplit

from .ports import free_ports
from .waiting import wait_until

# The login page links to the files of the last four, so they are unpacked even if the system has them.
PACKAGES = ["glewlwyd", "glewlwyd-common", "libjs-jquery", "libjs-bootstrap4", "libjs-popper.js", "fonts-fork-awesome"]

CONFIGURATION = """\
port={port}
bind_address="127.0.0.1"
external_url="{url}"
login_url="login.html"
api_prefix="api"
static_files_path="{root}/webapp/"
static_files_mime_types=(
  {{extension=".html"; mime_type="text/html"}},
  {{extension=".css"; mime_type="text/css"}},
  {{extension=".js"; mime_type="application/javascript"}},
  {{extension=".json"; mime_type="application/json"}}
)
allow_origin="*"
log_mode="console"
log_level="DEBUG"
cookie_secure=0
session_key="GLEWLWYD2_SESSION_ID"
admin_scope="g_admin"
profile_scope="g_profile"
hash_algorithm="SHA512"
user_module_path="{root}/usr/lib/glewlwyd/user"
user_middleware_module_path="{root}/no-modules"
client_module_path="{root}/usr/lib/glewlwyd/client"
user_auth_scheme_module_path="{root}/no-modules"
plugin_module_path="{root}/usr/lib/glewlwyd/plugin"
database={{type="sqlite3"; path="{directory}/glewlwyd.db"}}
"""


def _run(*command: str | Path, directory: Path | None = None) -> str:
    done = subprocess.run(command, cwd=directory, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise RuntimeError(f"{command[0]} failed:\n{done.stdout}{done.stderr}")
    return done.stdout


def _unpack() -> Path:
    """Returns the directory with glewlwyd and the libraries that the system lacks, which is filled on first use."""
    cache = Path(os.environ.get("PHOENIXMLDB_CACHE", Path.home() / ".cache" / "phoenixmldb"))
    cache.mkdir(parents=True, exist_ok=True)
    target = cache / "glewlwyd"
    with (cache / "glewlwyd.lock").open("w") as lock, tempfile.TemporaryDirectory(dir=cache) as scratch:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if target.exists():
            return target
        if os.geteuid() == 0 and not _run("apt-cache", "policy", "glewlwyd"):
            _run("apt-get", "update")
        plan = _run("apt-get", "install", "--simulate", "--no-install-recommends", "glewlwyd", "dbconfig-no-thanks")
        libraries = [line.split()[1] for line in plan.splitlines() if line.startswith("Inst lib")]
        _run("apt-get", "download", *PACKAGES, *libraries, directory=Path(scratch))
        root = Path(scratch, "root")
        for package in Path(scratch).glob("*.deb"):
            _run("dpkg-deb", "--extract", package, root)
        # glewlwyd serves no file through a link.
        share = root / "usr/share/glewlwyd"
        (share / "webapp/config.json").unlink()
        _run("cp", "--recursive", "--dereference", share / "webapp", root / "webapp")
        shutil.copy(share / "templates/config.json", root / "webapp")
        (root / "no-modules").mkdir()
        return root.rename(target)


class Glewlwyd:
    """A context manager that starts the provider with one public client, and removes it on exit.

    A group is a scope, which a token has only if its user has it. The audience is a resource (RFC 8707).
    """

    audience = "https://phoenixmldb.example"
    client_id = "phoenixmldb-login"
    password = "a password at the provider"

    def __init__(self, users: Mapping[str, Sequence[str]], *, lifetime_s: int = 3600) -> None:
        """`users` has the groups of each user."""
        self._users = users
        self._scopes = ["openid", *sorted({group for groups in users.values() for group in groups})]
        self._lifetime_s = lifetime_s
        (self._port,) = free_ports(1)
        self.url = f"http://127.0.0.1:{self._port}"
        self.issuer = f"{self.url}/api/oidc"
        # For `token`, which reads the code from the redirect without following it.
        self._redirect_uris = [f"{self.url}/unused"]
        self._process: subprocess.Popen[bytes] | None = None

    def __enter__(self) -> Self:
        self._root = _unpack()
        self.directory = Path(tempfile.mkdtemp(prefix="phoenixmldb-glewlwyd-"))
        self.log = self.directory / "glewlwyd.log"
        try:
            with closing(sqlite3.connect(self.directory / "glewlwyd.db")) as database:
                database.executescript(
                    (self._root / "usr/share/dbconfig-common/data/glewlwyd/install/sqlite3").read_text()
                )
            settings = CONFIGURATION.format(port=self._port, url=self.url, root=self._root, directory=self.directory)
            (self.directory / "glewlwyd.conf").write_text(settings)
            self.start()
            self._configure()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()
        shutil.rmtree(self.directory)

    @property
    def options(self) -> list[str]:
        """The options of `phoenixmldb-cluster oidc add NAME` for this provider."""
        options = ["--issuer", self.issuer, "--audience", self.audience, "--client-id", self.client_id]
        options += ["--roles-claim", "scope", "--login-parameter", f"resource={self.audience}"]
        return options + [word for scope in self._scopes for word in ("--scope", scope)]

    def start(self) -> None:
        """Starts the process, unless it is running. It keeps its port and its data across restarts."""
        if self._process is not None:
            return
        libraries = [*self._root.glob("usr/lib/*-linux-*"), *self._root.glob("lib/*-linux-*")]
        with self.log.open("ab") as log:
            self._process = process = subprocess.Popen(
                [self._root / "usr/bin/glewlwyd", f"--config-file={self.directory / 'glewlwyd.conf'}"],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env={"LD_LIBRARY_PATH": ":".join(map(str, libraries))},
            )

        def is_listening() -> bool:
            assert process.poll() is None, f"glewlwyd exited:\n{self.log.read_text()[-2000:]}"
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", self._port)) == 0

        wait_until(is_listening, "glewlwyd to listen")

    def stop(self) -> None:
        if self._process is not None:
            self._process.kill()
            self._process.wait()
            self._process = None

    def allow_redirect(self, uri: str) -> None:
        self._redirect_uris.append(uri)
        self._call("PUT", f"/api/client/{self.client_id}", self._admin, self._client())

    def rotate(self) -> None:
        """Replaces the signing key. The previous one is no longer published."""
        self._call("PUT", "/api/mod/plugin/oidc", self._admin, self._plugin())
        self._call("PUT", "/api/mod/plugin/oidc/reset", self._admin)

    def approve(self, url: str, user: str) -> str:
        """Does what `user` would on the login page of an authorization or device URL. Returns the URL that follows."""
        session = self._log_in(user, self.password)
        self._consent(user, session)
        target = url.removeprefix(self.url)
        return str(self._call("GET", f"{target}&g_continue", session)[0]["Location"])

    def token(self, user: str) -> str:
        """An access token, from the code flow."""
        verifier = secrets.token_urlsafe(32)
        challenge = base64.urlsafe_b64encode(hashlib.sha256(verifier.encode()).digest()).rstrip(b"=").decode()
        client = {"client_id": self.client_id, "redirect_uri": self._redirect_uris[0]}
        query = client | {"response_type": "code", "scope": " ".join(self._scopes), "resource": self.audience}
        query |= {"nonce": secrets.token_urlsafe(), "code_challenge": challenge, "code_challenge_method": "S256"}
        reply = dict(parse_qsl(urlsplit(self.approve(f"{self.issuer}/auth?{urlencode(query)}", user)).query))
        assert "code" in reply, reply
        form = client | {"grant_type": "authorization_code", "code": reply["code"], "code_verifier": verifier}
        return str(json.loads(self._call("POST", "/api/oidc/token", body=urlencode(form))[1])["access_token"])

    def _call(
        self, method: str, target: str, session: str = "", body: Mapping[str, Any] | str = ""
    ) -> tuple[http.client.HTTPMessage, bytes]:
        """A string is sent as a form, and a mapping as JSON."""
        kind = "application/x-www-form-urlencoded" if isinstance(body, str) else "application/json"
        with closing(http.client.HTTPConnection("127.0.0.1", self._port, timeout=60)) as connection:
            text = body if isinstance(body, str) else json.dumps(body)
            connection.request(method, target, text, {"Cookie": session, "Content-Type": kind})
            response = connection.getresponse()
            content = response.read()
        if response.status >= 400:
            raise RuntimeError(f"{method} {target}: {response.status} {content!r}\n{self.log.read_text()[-2000:]}")
        return response.headers, content

    def _log_in(self, user: str, password: str) -> str:
        headers, _ = self._call("POST", "/api/auth/", body={"username": user, "password": password})
        return str(headers["Set-Cookie"]).split(";")[0]

    def _consent(self, user: str, session: str) -> None:
        scopes = " ".join(["openid", *self._users[user]])
        self._call("PUT", f"/api/auth/grant/{self.client_id}", session, {"scope": scopes})

    def _configure(self) -> None:
        # The account that a new database has.
        self._admin = self._log_in("admin", "password")
        for scope in self._scopes[1:]:
            entry = {
                "name": scope,
                "display_name": scope,
                "password_required": True,
                "password_max_age": 0,
                "scheme": {},
            }
            self._call("POST", "/api/scope/", self._admin, entry)
        self._call("POST", "/api/mod/plugin/", self._admin, self._plugin())
        self._call("POST", "/api/client/", self._admin, self._client())
        for user, groups in self._users.items():
            account = {"username": user, "name": user.title(), "password": self.password, "enabled": True}
            self._call("POST", "/api/user/", self._admin, account | {"scope": ["openid", "g_profile", *groups]})

    def _client(self) -> dict[str, Any]:
        return {
            "client_id": self.client_id,
            "name": "PhoenixmlDb",
            "enabled": True,
            "confidential": False,
            "redirect_uri": self._redirect_uris,
            "authorization_type": ["code", "refresh_token", "device_authorization"],
            "scope": [],
        }

    def _plugin(self) -> dict[str, Any]:
        """The settings of the OpenID Connect plugin, with a new key."""
        key = self.directory / "key.pem"
        _run("openssl", "genrsa", "-out", key, "2048")
        parameters = {
            "iss": self.issuer,
            "jwt-type": "rsa",
            "jwt-key-size": "256",
            "key": key.read_text(),
            "cert": _run("openssl", "rsa", "-in", key, "-pubout"),
            "jwks-show": True,
            "subject-type": "public",
            "access-token-duration": self._lifetime_s,
            "refresh-token-duration": 86_400,
            "refresh-token-one-use": "always",
            "code-duration": 600,
            "auth-type-code-enabled": True,
            "auth-type-refresh-enabled": True,
            "auth-type-device-enabled": True,
            "device-authorization-expiration": 600,
            "device-authorization-interval": 1,
            "pkce-allowed": True,
            "pkce-required": True,
            "resource-allowed": True,
            "resource-scope": {"openid": [self.audience]},
            "additional-parameters": [{"user-parameter": "name", "token-parameter": "name"}],
        }
        return {"module": "oidc", "name": "oidc", "display_name": "OpenID Connect", "parameters": parameters}
