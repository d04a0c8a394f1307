apiVersion: v2
name: tiercel
description: A distributed file and object store that knows what data is worth
type: application
version: 0.2.0-dev
kubeVersion: ">=1.27.0-0"
