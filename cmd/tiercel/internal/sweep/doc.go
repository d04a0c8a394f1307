// Package sweep has only tests. Each runs an operation of several steps, and fails each of its calls to the cluster in
// turn (docs/decisions/0089-sweeps-fail-every-call.md). It is below cmd because the hub import is.
//
// Read first: sweep_test.go, then faults_test.go.
package sweep
