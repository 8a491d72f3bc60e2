apiVersion: v2
name: kvstore
description: A kvstore cluster with TLS and users, without the operator
version: 0.4.0
appVersion: 0.4.0
kubeVersion: ">=1.31.0-0"
