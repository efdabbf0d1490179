apiVersion: v2
name: holdfast
description: An etcd-compatible cluster that forms, scales and restores itself
type: application
version: 0.11.0
appVersion: "0.11.0"
keywords: [etcd, key-value, raft]
