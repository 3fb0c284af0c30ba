# A handwritten configuration. Alternatively, kvorum setup can generate and install one (docs/start/install.md).
# It describes a cluster of three machines. Copy it to all of them, and start each member by name:
#   kvorum start --config kvorum.yaml --self apple     (or KVORUM_SELF=apple)
# After starting all three for the first time, initialize the cluster:
#   kvorum init --config kvorum.yaml
# Members with different member lists reject each other and log the difference. Validate the file with:
#   kvorum config check kvorum.yaml
# See docs/reference/configuration.md for all settings.

cluster: orchard

# Create the member certificates with: kvorum certs create --config kvorum.yaml --dir certs
# Each machine needs ca.pem and its own member's certificate and key.
tls:
  dir: /etc/kvorum/certs
# The initial password of the "default" user. Generate it once and copy it to all machines:
#   openssl rand -hex 16 > password
passwordFile: /etc/kvorum/password

listen:
  host: 0.0.0.0

members:
  # id and name are permanent. Replicas are placed on distinct hosts and spread across zones.
  # peer, resp and http are the addresses that other members and clients connect to.
  - id: 1
    name: apple
    host: rack-1
    zone: north
    peer: db-1.internal:7601
    resp: db-1.internal:7401
    http: db-1.internal:7501
  - id: 2
    name: pear
    host: rack-2
    zone: south
    peer: db-2.internal:7601
    resp: db-2.internal:7401
    http: db-2.internal:7501
  - id: 3
    name: plum
    host: rack-3
    zone: west
    peer: db-3.internal:7601
    resp: db-3.internal:7401
    http: db-3.internal:7501

namespaces:
  - { name: default, policy: siblings, n: 3 }
  - { name: carts, policy: siblings, n: 3 }

# The initial number of partitions.
partitions: 256

# The data directory on each machine.
dir: /var/lib/kvorum

limits:
  maxValueBytes: 1048576
  requestTimeoutMs: 5000
  diskReserveBytes: 268435456

log:
  level: warn
  slowRequestMs: 1000
