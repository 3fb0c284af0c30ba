apiVersion: v2
name: kvorum
description: A Dynamo-style key-value store that speaks the Redis protocol
keywords: [redis, key-value, database, high-availability, active-active]
type: application
version: 1.0.0-dev
appVersion: 1.0.0-dev
kubeVersion: ">=1.28.0-0"
