# Values for one of two sites that replicate to each other. See "Run a standby" in docs/operate/kubernetes.md.
# Use them on both sites, with their own names and addresses, because a switchover swaps the roles.

auth:
  # A standby takes its users from the primary, and the chart logs in as admin. Both sites need the same password in this Secret.
  existingSecret: db-admin

# The other site cannot resolve the names of pods, so it calls a load balancer. Use your platform's annotations to keep that private.
service:
  type: LoadBalancer
tls:
  extraNames: [west.db.example.com]

# What `standby follow` reads: the other site's CA certificate as `ca.crt`, and an API key with the permission replicate as `api-key`.
extraVolumes:
  - name: other-site
    secret: {secretName: db-other-site, defaultMode: 288, optional: true} # 0440
extraVolumeMounts:
  - {name: other-site, mountPath: /etc/phoenixmldb/other-site, readOnly: true}

backup:
  # Set this to false on the primary. Each site needs its own repository.location.
  suspend: true
