apiVersion: v2
name: txcoord
description: Commits one transaction in two or more PostgreSQL, MariaDB or MySQL databases
type: application
version: 0.8.0
appVersion: 0.8.0
kubeVersion: ">=1.27.0-0"
