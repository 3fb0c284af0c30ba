# Only image.repository is required. See docs/guides/kubernetes.md for procedures and examples.

image:
  # No image is published, so build and push your own (see docs/guides/containers.md).
  repository: ""
  # Defaults to the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # The names of Secrets that contain registry credentials.
  pullSecrets: []

# The number of members, at least 3. Run `kvorum member remove` before you decrease it.
replicas: 3

# Settings for kvorum.yaml (see docs/reference/configuration.md). They are validated before every installation and upgrade.
config:
  # The region of this release's members. It cannot be changed later.
  region: region-1
  # The number of member processes in each pod. They share the pod's memory, and each needs at least 512Mi.
  processes: 1

# Each member sizes its caches from the memory limit, or from the request if there is no limit.
# Avoid a CPU limit: a throttled member appears unavailable to its peers.
resources:
  requests: { cpu: "1" }
  limits: { memory: 2Gi }

storage:
  size: 20Gi
  # Leave empty to use the default storage class.
  className: ""

# Whether `helm install` initializes the cluster (or adds the region, if `join` is set).
# If you deploy with `helm template`, as Argo CD does, disable this after the first deployment.
bootstrap: true

# An existing Secret whose `password` key contains the password of the `default` user.
# If empty, the chart generates a password and stores it in the Secret RELEASE-password.
passwordSecret: ""

# By default, the chart generates a CA, stores it in the Secret RELEASE-ca, and issues a certificate for each pod.
tls:
  # To provide your own certificate: a Secret with the keys ca.crt, tls.crt and tls.key.
  secret: ""
  # To use cert-manager: an issuer that provides ca.crt, such as { name: my-ca, kind: ClusterIssuer }.
  issuerRef: {}
  # Additional DNS names for the certificates, such as the name of a load balancer.
  extraNames: []

# The DNS domain of the Kubernetes cluster, for the certificates.
clusterDomain: cluster.local

# The Service for clients. You can also set loadBalancerClass, loadBalancerSourceRanges, externalTrafficPolicy and trafficDistribution.
service:
  type: ClusterIP
  annotations: {}
  labels: {}

# Both lists use the format of a NetworkPolicy's `from` field. The cluster's own pods in this namespace are always allowed.
networkPolicy:
  enabled: true
  # The sources that may connect to the Redis and HTTP ports. If empty, all sources may connect.
  clients: []
  # Members in other namespaces or Kubernetes clusters. If this is empty and `domain` is set, the peer port is open to all sources.
  peers: []

# A multi-region cluster consists of one release per region (see docs/guides/kubernetes-regions.md).
# Without `policy`, database 0 has the default policy, siblings, which suits most applications. Otherwise, set the same one in
# every release. Database 1 then gets the other one.
#   merge:  local speed, even in an isolated region; locks and limits hold only within each region
#   strong: one value everywhere, so reads are never stale; requests take round trips between regions
policy: ""
# Join as a tiebreaker for two regions, which at first stores only the strong namespaces. Its three pods may share one node.
witness: false
# To add this release to a running cluster as a new region, set `join` to the name of that cluster's first release.
join: ""
# Client addresses of members in other regions, such as [kvorum-0.eu.example.com:7401]. A pod contacts them if its volume is empty.
seeds: []
# Members advertise POD.DOMAIN, which must be reachable from all regions. Defaults to RELEASE-members.NAMESPACE.svc.
domain: ""

spread:
  # Schedule at most one member per node. Disable this only for evaluation.
  nodes: true
  # Distribute members evenly across zones. Disable this if your nodes have no topology.kubernetes.io/zone label.
  zones: true
# By default, members read their zone from that label. A list here assigns zones round-robin instead, without affecting scheduling.
zones: []
# Scheduling rules for members. A podAntiAffinity replaces spread.nodes, and any constraints replace spread.zones.
affinity: {}
topologySpreadConstraints: []

# With OnDelete, a pod receives a new image or configuration only when you delete it.
updateStrategy: RollingUpdate
# How long a terminating pod waits for `kvorum restart-safe` before Kubernetes stops it regardless.
terminationGracePeriodSeconds: 600

serviceAccount:
  create: true
  # Defaults to the release name, or to "default" if `create` is false.
  name: ""
  annotations: {}
rbac:
  # Grant the service account `get` on pods and nodes, which zone discovery requires.
  create: true

# Labels for all objects that the chart renders.
commonLabels: {}

# These values apply to all pods. The default security contexts satisfy the "restricted" Pod Security Standard.
podLabels: {}
podAnnotations: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }

# These values apply to the members' main container.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

monitoring:
  # Create a ServiceMonitor and a PrometheusRule for the Prometheus Operator.
  enabled: false
  # A Secret with the `username` and `password` of a user with the monitoring role (+@monitoring).
  authSecret: ""
  # The labels that your Prometheus uses to select these objects.
  labels: {}

backup:
  # The destination: s3://BUCKET/PREFIX, or a directory under /backup. Leave empty to disable backups.
  to: ""
  # A Secret whose `backup.key` is from `kvorum backup key`. A new archive requires it.
  keySecret: ""
  # An existing PersistentVolumeClaim to mount at /backup.
  claim: ""
  # A Secret that contains environment variables, such as AWS_ACCESS_KEY_ID.
  envSecret: ""
  # Additional arguments for `kvorum backup run`, such as [--keep, 30d] for one upgrade. The archive then keeps
  # that retention period. A shorter one also needs --yes, or the pod refuses to start.
  args: []
  # The total number of backup processes, for a large cluster. It is fixed when the archive is created, so change `to` with it.
  workers: 1
  # The number of pods that divide the workers. With more than one, `claim` must be ReadWriteMany.
  pods: 1
  # The resources of each pod. By default, a pod requests 112Mi, plus 250m of CPU and 400Mi for each of its workers.
  resources: {}
