// Package test checks the Helm chart, and runs its pods as real processes. Run it with 'make kubernetes'.
//
// It is a separate module because Helm has many dependencies. Read chart_test.go and drill_test.go; kubelet_test.go
// and network_test.go play the part of Kubernetes.
package test
