apiVersion: v2
name: kvraft
description: A replicated, linearizable key-value store
type: application
version: 0.7.0
appVersion: 0.7.0
kubeVersion: '>=1.25.0-0'
keywords: [key-value, raft, etcd, redis]
