apiVersion: v2
name: kvorum
description: A highly available, Redis-compatible key-value store
keywords: [redis, key-value, database, high-availability, active-active]
type: application
version: 1.0.0-dev
appVersion: 1.0.0-dev
kubeVersion: ">=1.28.0-0"
