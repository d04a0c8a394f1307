apiVersion: v2
name: tiercel
description: A distributed file and object store that knows what data is worth
type: application
version: 0.1.0
kubeVersion: ">=1.27.0-0"
