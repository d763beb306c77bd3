apiVersion: v2
name: cairn
description: A Cairn cluster, a drop-in replacement for etcd, whose members replace themselves
type: application
version: 0.5.0
appVersion: 0.5.0
kubeVersion: ">=1.25.0-0"
