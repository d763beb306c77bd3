apiVersion: v2
name: cairn-pki
description: Prints new Secrets for the chart cairn with `helm template`, where cairnctl cannot run
version: 1.0.0
