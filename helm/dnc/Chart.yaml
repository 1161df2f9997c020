apiVersion: v2
name: dnc
description: A self-hosted, replicated Do Not Call (DNC) lookup service
type: application
version: 0.5.0
appVersion: "0.5.0"
kubeVersion: ">=1.20.0-0"
keywords: [dnc, do-not-call, tcpa, compliance]
