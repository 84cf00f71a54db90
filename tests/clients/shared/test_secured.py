"""A cluster that requires TLS and authentication."""

import pytest

from harness import Cluster, Driver, DriverError


def refusal(driver: Driver, op: str, **arguments: object) -> DriverError:
    with pytest.raises(DriverError) as raised:
        driver.call(op, **arguments)
    return raised.value


def test_a_password_works_on_every_node(driver: Driver, secured_cluster: Cluster, container_name: str) -> None:
    driver.call("connect", connection=secured_cluster.connection_string)
    driver.call("createContainer", container=container_name)
    driver.call("put", container=container_name, name="n.xml", content="<n>0</n>")
    for _ in secured_cluster.nodes:
        driver.call("transaction", steps=[{"op": "add", "container": container_name, "name": "n.xml", "amount": 1}])
    assert driver.call("get", container=container_name, name="n.xml")["content"] == "<n>3</n>"


def test_an_api_key_has_the_permissions_of_its_user(
    driver: Driver, secured_cluster: Cluster, container_name: str
) -> None:
    secured_cluster.cli("container", "create", container_name)
    secured_cluster.cli("user", "add", container_name, "--role", "reader", "--no-password")
    key = secured_cluster.create_key(container_name)
    driver.call("connect", connection=f"Host={secured_cluster.endpoints};TlsCa={secured_cluster.ca};ApiKey={key}")
    assert driver.call("query", query=f"count(collection('{container_name}'))")["items"] == ["0"]
    assert refusal(driver, "put", container=container_name, name="a.xml", content="<a/>").code == "PERMISSION_DENIED"


def test_a_client_certificate_identifies_its_user(
    driver: Driver, secured_cluster: Cluster, container_name: str
) -> None:
    pem = secured_cluster.directory / f"{container_name}.pem"
    secured_cluster.cli("key", "certificate", secured_cluster.user, "--to", str(pem))
    tls = f"TlsCa={secured_cluster.ca};TlsCertificate={pem};TlsKey={pem}"
    driver.call("connect", connection=f"Host={secured_cluster.endpoints};{tls}")
    assert driver.call("query", query="1 + 1")["items"] == ["2"]


def test_a_wrong_password_is_rejected_and_not_shown(driver: Driver, secured_cluster: Cluster) -> None:
    login = f"TlsCa={secured_cluster.ca};Username=nobody;Password=not-the-password"
    driver.call("connect", connection=f"Host={secured_cluster.endpoints};{login}")
    error = refusal(driver, "query", query="1")
    assert error.code == "UNAUTHENTICATED"
    assert "not-the-password" not in error.message


def test_a_certificate_from_an_unknown_authority_is_not_trusted(driver: Driver, secured_cluster: Cluster) -> None:
    # The first handshake may load the system's certificates, and time out instead of rejecting the node's.
    driver.call("connect", connection=f"Host={secured_cluster.endpoints};UseTls=true")
    error = refusal(driver, "query", query="1")
    assert error.code == "UNREACHABLE"
    assert "certificate" in error.message.lower()


def test_a_plaintext_client_is_told_to_use_tls(driver: Driver, secured_cluster: Cluster) -> None:
    driver.call("connect", connection=f"Host={secured_cluster.endpoints}")
    assert refusal(driver, "query", query="1").code == "TLS_REQUIRED"
