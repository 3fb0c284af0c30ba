# The configuration shared by the three members in compose.yaml. See docs/reference/configuration.md.
cluster: orchard
tls: { dir: /run/kvorum }
passwordFile: /run/kvorum/password
listen: { host: 0.0.0.0 }
members:
  - { id: 1, name: apple, host: apple, peer: "apple:7601", resp: "apple:7401", http: "apple:7501" }
  - { id: 2, name: pear, host: pear, peer: "pear:7601", resp: "pear:7401", http: "pear:7501" }
  - { id: 3, name: plum, host: plum, peer: "plum:7601", resp: "plum:7401", http: "plum:7501" }
