// Package services runs the calls that nodes make to each other outside of the actors (edge.Client.CallNode).
//
// It serves only members of the cluster, and limits the size, the duration and the number of calls.
//
// Read first: services.go.
package services
