# A configuration written by hand; kvorum setup writes and installs one for you (docs/production.md).
# A cluster on three machines. All members get this same file; each is started with its own name:
#   kvorum start --config kvorum.yaml --self apple     (or KVORUM_SELF=apple)
# When all three run for the first time, found the cluster, once:
#   kvorum init --config kvorum.yaml
# Members whose lists differ refuse each other and name the difference. Check the file with:
#   kvorum config check kvorum.yaml
# Every key, its default and its limits: docs/configuration.md.

cluster: orchard

# Certificates of members, made with: kvorum certs create --config kvorum.yaml --dir certs
# Each machine needs ca.pem and the two files of its own member.
tls:
  dir: /etc/kvorum/certs
# The password of the user "default", until there are others. Make it once, for all machines:
#   openssl rand -hex 16 > password
passwordFile: /etc/kvorum/password

listen:
  host: 0.0.0.0

members:
  # id and name are for ever. Copies of a key go to distinct hosts, and to as many zones as there are.
  # peer, resp and http are where others call: names or addresses.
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

# Decided once, before there is data.
partitions: 256

# Each member, on its own machine.
dir: /var/lib/kvorum

limits:
  valueBytesMax: 1048576
  timeoutMsDefault: 5000
  diskReserveBytes: 268435456

log:
  level: warn
  slowRequestMs: 1000
