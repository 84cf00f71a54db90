"""What the chart renders and rejects, without a cluster."""

import json
import os
import re
import tomllib
from pathlib import Path

import kubernetes_validate
import pytest
import yaml

from tools import CHART, ROOT, CommandError
from variants import BACKUP, BUCKET, EVERYTHING, MONITORING, VARIANTS

each_variant = pytest.mark.parametrize("variant", VARIANTS)


@pytest.fixture(scope="module")
def rendered(offline):
    return {name: offline.template(values) for name, values in VARIANTS.items()}


def of_kind(objects, kind):
    return {found["metadata"]["name"]: found for found in objects if found["kind"] == kind}


def node_pods(objects):
    return [found["spec"]["template"] for found in of_kind(objects, "StatefulSet").values()]


def job_pods(objects):
    jobs = [found["spec"]["jobTemplate"] for found in of_kind(objects, "CronJob").values()]
    return [job["spec"]["template"] for job in [*jobs, *of_kind(objects, "Job").values()]]


def flag(pod, name):
    arguments = pod["spec"]["containers"][0]["args"]
    return [argument.removeprefix(f"{name}=") for argument in arguments if argument.startswith(f"{name}=")]


def only_container(pod):
    (container,) = pod["spec"]["containers"]
    return container


def secret_at(pod, path):
    """The Secret and key that the pod sees at a path."""
    mounts = {mount["mountPath"]: mount["name"] for mount in only_container(pod)["volumeMounts"]}
    volumes = {volume["name"]: volume for volume in pod["spec"]["volumes"]}
    secret = volumes[mounts[str(Path(path).parent)]]["secret"]
    return secret["secretName"], {item["path"]: item["key"] for item in secret["items"]}[Path(path).name]


def selects(selector, pod):
    labels = pod["metadata"]["labels"]
    expressions = selector.get("matchExpressions", [])
    return selector["matchLabels"].items() <= labels.items() and all(
        labels.get(expression["key"]) in expression["values"] for expression in expressions
    )


@each_variant
def test_lint_passes(offline, variant):
    values = VARIANTS[variant] | {"monitoring": MONITORING}
    assert "0 chart(s) failed" in offline.run("helm", "lint", "--strict", CHART, "--values=-", stdin=json.dumps(values))


@each_variant
def test_objects_match_the_kubernetes_schemas(rendered, variant):
    for found in rendered[variant]:
        kubernetes_validate.validate(found, "1.34", strict=True)


def test_the_chart_has_the_version_of_the_product():
    version = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    assert (chart["version"], chart["appVersion"]) == (version, version), "update Chart.yaml to match Cargo.toml"


@each_variant
def test_the_binaries_accept_the_rendered_flags(offline, rendered, variant, tmp_path):
    config = of_kind(rendered[variant], "ConfigMap")
    (tmp_path / "config.json").write_text(
        config.get("db-phoenixmldb-config", {}).get("data", {}).get("config.json", "")
    )
    for pod in node_pods(rendered[variant]):
        container = pod["spec"]["containers"][0]
        variables = {"POD_NAME": "db-0", "PHOENIXMLDB_DATA": str(tmp_path / "data")}
        for variable in container["env"]:
            if source := variable.get("valueFrom", {}).get("configMapKeyRef"):
                variables[variable["name"]] = config[source["name"]]["data"][source["key"]]
        line = "\n".join(container["args"]).replace("/etc/phoenixmldb/config", str(tmp_path))
        for name, value in variables.items():
            line = line.replace(f"$({name})", value)
        program = Path(os.environ["PHOENIXMLDB_PROGRAMS"], Path(container["command"][0]).name)
        assignments = [f"{name}={value}" for name, value in variables.items()]
        shown = offline.run("env", *assignments, program, "config", "show", *line.splitlines())
        assert re.search(r"server\.advertise\b.*db-0\.db-phoenixmldb-(peers|controllers)\.shop\.svc\.", shown)


def test_the_default_cluster_is_secured(rendered):
    (pod,) = node_pods(rendered["default"])
    assert "--require-auth" in pod["spec"]["containers"][0]["args"]
    assert flag(pod, "--secure-with") == ["/etc/phoenixmldb/admin/password"]
    assert list(of_kind(rendered["default"], "Secret")) == ["db-phoenixmldb-admin"]
    assert of_kind(rendered["everything"], "Secret") == {}


def test_a_cluster_without_users_trusts_the_listed_hosts(rendered):
    (pod,) = node_pods(rendered["unsecured"])
    assert {"name": "PHOENIXMLDB_TRUSTED_HOSTS", "value": "10.244.0.0/16,fd00:10::/56"} in only_container(pod)["env"]


@each_variant
def test_pods_have_no_privileges(rendered, variant):
    for pod in node_pods(rendered[variant]) + job_pods(rendered[variant]):
        spec = pod["spec"]
        (container,) = spec["containers"]
        assert spec["automountServiceAccountToken"] is spec["enableServiceLinks"] is False
        assert spec["securityContext"]["runAsNonRoot"]
        assert container["securityContext"]["readOnlyRootFilesystem"]
        assert container["securityContext"]["capabilities"] == {"drop": ["ALL"]}
        assert {mount["name"] for mount in container["volumeMounts"]} - {"data"} == {v["name"] for v in spec["volumes"]}


def test_a_rolling_update_waits_for_replicas_to_catch_up(rendered):
    for found in of_kind(rendered["split"], "StatefulSet").values():
        pod = found["spec"]["template"]
        (container,) = pod["spec"]["containers"]
        assert found["spec"]["updateStrategy"] == {"type": "RollingUpdate"}
        assert container["readinessProbe"]["httpGet"]["path"] == "/ready?caught-up"
        assert not {"livenessProbe", "lifecycle"} & container.keys()
        delay = 0 if container["name"] == "controller" else 5
        assert {"name": "PHOENIXMLDB_DRAIN_DELAY", "value": f"{delay}s"} in container["env"]
        assert (flag(pod, "--shutdown-timeout"), pod["spec"]["terminationGracePeriodSeconds"]) == (["30s"], 40 + delay)


def test_zones_share_the_replicas_and_never_roll_together(rendered):
    sets = of_kind(rendered["zones"], "StatefulSet").values()
    assert [found["spec"]["replicas"] for found in sets] == [2, 2, 1]
    assert {found["spec"]["updateStrategy"]["type"] for found in sets} == {"OnDelete"}
    pods = node_pods(rendered["zones"])
    for zone, found, pod in zip("123", sets, pods, strict=True):
        assert flag(pod, "--zone") == [zone] == [pod["spec"]["nodeSelector"]["topology.kubernetes.io/zone"]]
        assert [other for other in pods if selects(found["spec"]["selector"], other)] == [pod]
    (budget,) = of_kind(rendered["zones"], "PodDisruptionBudget").values()
    assert all(selects(budget["spec"]["selector"], pod) for pod in pods)


def test_scaling_restarts_no_pod(offline, rendered):
    assert node_pods(offline.template({"replicas": 5})) == node_pods(rendered["default"])
    larger = offline.template({"replicas": 5, "controllers": {"separate": True, "replicas": 5}})
    assert node_pods(larger) == node_pods(rendered["split"])


def test_a_changed_configuration_restarts_the_pods(offline):
    before, after = (offline.template({"config": {"logging": {"level": level}}}) for level in ("info", "warn"))
    assert node_pods(before) != node_pods(after)


def test_services_and_the_policy_select_the_right_pods(offline):
    objects = offline.template(EVERYTHING | {"controllers": {"separate": True}})
    strangers = node_pods(offline.template({}, release="other"))
    pods = node_pods(objects) + job_pods(objects) + strangers

    def selected(selector):
        return {pod["spec"]["containers"][0]["name"] for pod in pods if selects(selector, pod)}

    services = of_kind(objects, "Service").items()
    assert {name: selected({"matchLabels": found["spec"]["selector"]}) for name, found in services} == {
        "db-phoenixmldb": {"server"},
        "db-phoenixmldb-peers": {"server"},
        "db-phoenixmldb-controllers": {"controller"},
    }
    raft, clients = of_kind(objects, "NetworkPolicy")["db-phoenixmldb"]["spec"]["ingress"]
    (peers,) = raft["from"]
    assert (raft["ports"][0]["port"], selected(peers["podSelector"])) == (5433, {"server", "controller"})
    assert not selects(peers["podSelector"], strangers[0])
    assert selected(clients["from"][0]["podSelector"]) == {"server", "controller", "backup", "restore"}
    assert clients["from"][1:] == EVERYTHING["networkPolicy"]["clientsFrom"]


def test_backup_schedules_can_be_suspended(offline):
    for suspend in (False, True):
        schedules = of_kind(offline.template({"backup": BACKUP | {"suspend": suspend}}), "CronJob")
        assert [schedule["spec"]["suspend"] for schedule in schedules.values()] == [suspend] * 2


def test_values_without_a_repository_write_and_restore_single_files(rendered):
    assert [only_container(pod)["args"] for pod in job_pods(rendered["everything"])] == [
        ["backup", "--to=/backups/daily.tar", "--overwrite"],
        ["backup", "--to=/backups/weekly.tar", "--overwrite"],
        ["restore", "--from=/backups/daily.tar"],
    ]


def test_reused_values_may_lack_the_keys_for_repositories(offline, rendered):
    absent = dict.fromkeys(BUCKET.keys() - EVERYTHING["backup"].keys())
    assert offline.template(EVERYTHING | {"backup": EVERYTHING["backup"] | absent}) == rendered["everything"]


def test_a_repository_on_the_claim_replaces_the_single_files(rendered):
    assert list(of_kind(rendered["repository"], "CronJob")) == ["db-phoenixmldb-backup"]
    backup, restore = job_pods(rendered["repository"])
    assert only_container(backup)["args"] == ["backup", "--repository=/backups/prod", "--keep=7d", "--full-every=24h"]
    assert only_container(restore)["args"] == ["restore", "--from=/backups/prod"]
    for pod in (backup, restore):
        assert {"name": "backups", "persistentVolumeClaim": {"claimName": "backups"}} in pod["spec"]["volumes"]


def variables(pod):
    return {found["name"]: found.get("value", found.get("valueFrom")) for found in only_container(pod)["env"]}


def test_only_data_nodes_that_write_backups_reach_the_bucket(rendered):
    backup, restore = job_pods(rendered["via-nodes"])
    assert ["--via-nodes" in only_container(pod)["args"] for pod in (backup, restore)] == [True, False]
    pods = {only_container(pod)["name"]: pod for pod in node_pods(rendered["via-nodes"])}
    server = pods["server"]
    assert variables(server)["PHOENIXMLDB_BACKUP_DESTINATIONS"] == "s3://backups/second/"
    for name in ("AWS_ENDPOINT_URL", "AWS_REGION", "AWS_CA_BUNDLE"):
        assert variables(server)[name] == variables(backup)[name]
    assert only_container(server)["envFrom"] == only_container(backup)["envFrom"]
    assert server["spec"]["serviceAccountName"] == "backups"
    for other in (pods["controller"], *node_pods(rendered["bucket"])):
        assert "envFrom" not in only_container(other)
        assert "serviceAccountName" not in other["spec"]


def test_data_nodes_that_write_backups_mount_the_claim_like_the_job(offline):
    values = {"backup": BACKUP | {"viaNodes": True}, "config": {"backup": {"destinations": ["s3://other"]}}}
    objects = offline.template(values)
    (server,) = node_pods(objects)
    assert variables(server)["PHOENIXMLDB_BACKUP_DESTINATIONS"] == "s3://other,/backups"
    assert all("--via-nodes" in only_container(pod)["args"] for pod in job_pods(objects))
    for pod in (server, *job_pods(objects)):
        assert {"name": "backups", "mountPath": "/backups"} in only_container(pod)["volumeMounts"]
        assert {"name": "backups", "persistentVolumeClaim": {"claimName": "backups"}} in pod["spec"]["volumes"]


@pytest.mark.parametrize(
    ("values", "cores"),
    [
        ({}, {"resourceFieldRef": {"resource": "requests.cpu", "divisor": "1"}}),
        ({"config": {"resources": {"cores": 8}}}, None),
        ({"resources": {"requests": {"cpu": None}}}, None),
    ],
)
def test_a_data_node_is_sized_by_its_cpu_request(offline, values, cores):
    (server,) = node_pods(offline.template(values))
    assert variables(server).get("PHOENIXMLDB_CORES") == cores


def test_jobs_reach_a_bucket_without_the_claim(offline):
    backup, restore = job_pods(offline.template({"backup": BUCKET | {"claim": "backups"}}))
    assert (flag(backup, "--repository"), flag(backup, "--keep")) == (["s3://backups/second/"], ["30d"])
    assert (flag(restore, "--from"), flag(restore, "--at")) == (["s3://backups/first/"], ["2026-01-31T12:00:00Z"])
    for pod in (backup, restore):
        variables = {variable["name"]: variable["value"] for variable in only_container(pod)["env"]}
        assert (variables["AWS_ENDPOINT_URL"], variables["AWS_REGION"]) == ("https://s3.example.com:9000", "eu-1")
        assert secret_at(pod, variables["AWS_CA_BUNDLE"]) == ("s3-authority", "ca.crt")
        assert secret_at(pod, *flag(pod, "--passphrase-file")) == ("backup-passphrase", "passphrase")
        assert only_container(pod)["envFrom"] == [{"secretRef": {"name": "aws"}}]
        assert (pod["spec"]["serviceAccountName"], pod["metadata"]["annotations"]) == ("backups", {"note": "1"})
        assert not any("persistentVolumeClaim" in volume for volume in pod["spec"]["volumes"])


def test_unset_values_do_not_hide_the_variables_of_the_secret(offline):
    for pod in job_pods(offline.template({"backup": BUCKET | {"s3": {"secret": "aws"}}})):
        assert not [variable for variable in only_container(pod)["env"] if variable["name"].startswith("AWS_")]


def test_only_the_restore_gets_the_secret_key(rendered):
    backup, restore = job_pods(rendered["bucket"])
    assert flag(backup, "--encrypt-to") == BUCKET["encryptTo"]
    assert "identity" not in json.dumps(backup)
    assert secret_at(restore, *flag(restore, "--identity")) == ("backup-identity", "identity")


def test_a_secret_key_among_the_public_ones_is_not_repeated(offline):
    with pytest.raises(CommandError, match="takes public keys") as rejection:
        offline.template({"backup": BUCKET | {"encryptTo": ["AGE-SECRET-KEY-1HIDDEN"]}})
    assert "HIDDEN" not in str(rejection.value)


def test_certificates_and_http_cover_every_client_name(rendered):
    (pod,) = node_pods(rendered["everything"])
    names = ["db-phoenixmldb" + suffix for suffix in ("", ".shop", ".shop.svc", ".shop.svc.k8s.example")]
    names += ["db.example.com", "lb.example.com"]
    assert flag(pod, "--tls-name") == [*names, "2001:db8::1"]
    assert flag(pod, "--http-hosts") == [",".join([*names, "*.example.org"])]


def test_the_packaged_chart_has_the_alert_rules_and_their_labels(offline, tmp_path):
    offline.run("helm", "package", CHART, "--destination", tmp_path)
    objects = offline.template({"monitoring": MONITORING}, chart=next(tmp_path.glob("*.tgz")))
    (rules,) = of_kind(objects, "PrometheusRule").values()
    assert rules["spec"] == yaml.safe_load((ROOT / "deploy/observability/alerts.yml").read_text())
    (monitor,) = of_kind(objects, "ServiceMonitor").values()
    jobs = {found["path"]: found["relabelings"][0]["replacement"] for found in monitor["spec"]["endpoints"]}
    example = yaml.safe_load((ROOT / "deploy/observability/prometheus.yml").read_text())["scrape_configs"]
    assert jobs == {job.get("metrics_path", "/metrics"): job["job_name"] for job in example}
    assert monitor["spec"]["endpoints"][0]["tlsConfig"]["serverName"] in flag(node_pods(objects)[0], "--tls-name")


@pytest.mark.parametrize(
    ("values", "reason"),
    [
        ({"replicaCount": 5}, "'replicaCount' not allowed"),
        ({"auth": {"password": "secret"}}, "'password' not allowed"),
        ({"auth": {"enabled": False}}, "set auth.trustedHosts to the pod network"),
        ({"auth": {"enabled": False, "trustedHosts": ["app.example.com"]}}, "/auth/trustedHosts/0"),
        ({"auth": {"enabled": False, "trustedHosts": ["::/0"]}}, "would give every address full access"),
        ({"resources": {"limit": {}}}, "'limit' not allowed"),
        ({"replicas": 2}, "/replicas"),
        ({"replicas": "3"}, "/replicas"),
        ({"controllers": {"replicas": 4}}, "/controllers/replicas"),
        ({"cluster": {"shards": 0}}, "/cluster/shards"),
        ({"persistence": {"size": "20GB"}}, "/persistence/size"),
        ({"zones": ["a", "a", "b"]}, "/zones"),
        ({"zones": ["East US"]}, "/zones/0"),
        ({"tls": {"extraNames": ["https://db.example.com"]}}, "/tls/extraNames/0"),
        ({"backup": BACKUP | {"restoreFrom": "../x.tar"}}, "/backup/restoreFrom"),
        ({"backup": BACKUP | {"schedules": [{"name": "a", "cron": "daily"}]}}, "/backup/schedules/0/cron"),
        ({"backup": BACKUP | {"schedules": [{"name": "a", "cron": "@daily"}] * 2}}, "db-phoenixmldb-a is used twice"),
        ({"zones": ["a", "b", "controller"], "controllers": {"separate": True}}, "is used twice"),
        ({"zones": ["a", "b", "c", "d"]}, "more zones than replicas"),
        ({"zones": ["a" * 38]}, "longer than the 52 characters"),
        ({"fullnameOverride": "1db"}, "must start with a letter"),
        ({"cluster": {"replicationFactor": 5}}, "exceeds replicas"),
        ({"podLabels": {"app.kubernetes.io/name": "mine"}}, "use another label"),
        ({"config": {"server": {"port": 6000}}}, "config.server.port must be 5432"),
        ({"config": {"server": {"raftPort": 6001}}}, "config.server.raftPort must be 5433"),
        ({"config": {"server": {"drainDelay": "9s"}}}, "set drainDelaySeconds"),
        ({"ingress": {"enabled": True}}, "requires ingress.host"),
        ({"backup": {"enabled": True}}, "set backup.claim"),
        ({"backup": {"enabled": True, "claim": "backups"}}, "set backup.apiKeySecret"),
        ({"backup": {"restoreFrom": "daily.tar"}}, "set backup.claim"),
        ({"backup": BUCKET | {"repository": {"location": "prod"}}}, "set backup.claim"),
        ({"backup": BUCKET | {"repository": {"location": "gs://backups/"}}}, "/backup/repository/location"),
        ({"backup": BUCKET | {"repository": {"keep": "7"}}}, "/backup/repository/keep"),
        ({"backup": BUCKET | {"s3": {"endpoint": "s3.example.com"}}}, "/backup/s3/endpoint"),
        ({"backup": BUCKET | {"restoreAt": "2026-01-31T12:00:00"}}, "/backup/restoreAt"),
        ({"backup": BUCKET | {"s3": {}, "serviceAccountName": ""}}, "a bucket needs credentials"),
        ({"backup": BACKUP | {"encryptTo": ["age1first"]}}, "applies only to a repository"),
        ({"monitoring": {"serviceMonitor": {"enabled": True}}}, "set monitoring.serviceMonitor.apiKeySecret"),
    ],
)
def test_invalid_values_are_rejected_with_the_reason(offline, values, reason):
    with pytest.raises(CommandError, match=re.escape(reason)):
        offline.template(values)


@pytest.mark.parametrize("is_held", [False, True])
def test_every_node_holds_the_generation_only_on_request(offline, is_held):
    pods = node_pods(offline.template({"holdGeneration": is_held, "controllers": {"separate": True}}))
    assert len(pods) == 2
    for pod in pods:
        variables = pod["spec"]["containers"][0]["env"]
        assert ({"name": "PHOENIXMLDB_HOLD_GENERATION", "value": "true"} in variables) == is_held


@pytest.mark.parametrize(("values", "rule"), [({}, "required"), ({"hostAntiAffinity": "preferred"}, "preferred")])
def test_nodes_share_a_host_only_on_request(offline, values, rule):
    pods = node_pods(offline.template({"controllers": {"separate": True}, **values}))
    rules = [list(pod["spec"]["affinity"]["podAntiAffinity"]) for pod in pods]
    assert rules == [[f"{rule}DuringSchedulingIgnoredDuringExecution"]] * 2
