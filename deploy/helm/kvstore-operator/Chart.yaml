apiVersion: v2
name: kvstore-operator
description: The operator of kvstore, a replicated key-value store
version: 0.4.0
appVersion: 0.4.0
kubeVersion: ">=1.31.0-0"
