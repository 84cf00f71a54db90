"""Sets of values that together reach every template."""

from tools import Object

BACKUP: Object = {"enabled": True, "claim": "backups", "apiKeySecret": "backup-key"}

BUCKET: Object = {
    "enabled": True,
    "apiKeySecret": "backup-key",
    "repository": {"location": "s3://backups/second/", "schedule": "* * * * *", "keep": "30d", "fullEvery": "12h"},
    "s3": {"secret": "aws", "endpoint": "https://s3.example.com:9000", "region": "eu-1", "caSecret": "s3-authority"},
    "serviceAccountName": "backups",
    "podAnnotations": {"note": "1"},
    "encryptTo": ["age1first", "age1second"],
    "identitySecret": "backup-identity",
    "passphraseSecret": "backup-passphrase",
    "restoreFrom": "s3://backups/first/",
    "restoreAt": "2026-01-31T12:00:00Z",
}

EVERYTHING: Object = {
    "image": {"repository": "registry.example.com/phoenixmldb", "tag": "1", "pullSecrets": ["registry"]},
    "auth": {"existingSecret": "my-admin"},
    "tls": {"extraNames": ["lb.example.com", "2001:db8::1"]},
    "clusterDomain": "k8s.example",
    "persistence": {"storageClass": "fast"},
    "config": {"query": {"maxResults": 5000000}, "http": {"hosts": ["*.example.org"]}},
    "extraArgs": ["--audit-writes"],
    "extraEnv": [{"name": "PHOENIXMLDB_LOG", "value": "debug"}],
    "extraVolumes": [{"name": "scratch", "emptyDir": {}}],
    "extraVolumeMounts": [{"name": "scratch", "mountPath": "/scratch"}],
    "livenessProbe": {"httpGet": {"path": "/live", "port": "client"}},
    "hostAntiAffinity": "preferred",
    "nodeSelector": {"kubernetes.io/os": "linux"},
    "tolerations": [{"key": "database", "operator": "Exists"}],
    "priorityClassName": "database",
    "podAnnotations": {"note": "1"},
    "podLabels": {"team": "shop"},
    "service": {"type": "LoadBalancer", "port": 443, "annotations": {"note": "1"}},
    "networkPolicy": {"clientsFrom": [{"namespaceSelector": {"matchLabels": {"team": "shop"}}}]},
    "ingress": {"enabled": True, "className": "edge", "host": "db.example.com", "tlsSecret": "db-tls"},
    "backup": BACKUP | {"restoreFrom": "daily.tar"},
}

# Its objects are custom resources, for which the tests have no schema.
MONITORING: Object = {
    "serviceMonitor": {"enabled": True, "apiKeySecret": "monitor-key"},
    "alerts": {"enabled": True},
    "labels": {"release": "prometheus"},
}

VARIANTS: dict[str, Object] = {
    "default": {},
    "split": {"controllers": {"separate": True}},
    "zones": {"zones": ["1", "2", "3"], "replicas": 5},
    "unsecured": {
        "auth": {"enabled": False, "trustedHosts": ["10.244.0.0/16", "fd00:10::/56"]},
        "networkPolicy": {"enabled": False},
        "podDisruptionBudget": {"enabled": False},
        "backup": {"enabled": True, "claim": "backups"},
    },
    "repository": {"backup": BACKUP | {"repository": {"location": "prod"}, "restoreFrom": "prod"}},
    "bucket": {"backup": BUCKET},
    "via-nodes": {"backup": BUCKET | {"viaNodes": True}, "controllers": {"separate": True}},
    "everything": EVERYTHING,
}
