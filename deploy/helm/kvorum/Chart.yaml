apiVersion: v2
name: kvorum
description: A Redis-compatible key-value store that keeps accepting writes when machines fail
type: application
version: 1.0.0-beta.1
appVersion: 1.0.0-beta.1
kubeVersion: ">=1.28.0-0"
