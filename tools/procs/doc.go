// Package procs runs clusters of real server processes on loopback or on a Network with limited links, for drills
// and benchmarks: it builds the binary, starts, kills, pauses and restarts nodes,
// finds the master, and keeps a load of writers that know what was acknowledged.
//
// A cluster is secure and has several disks for each node, unless its Options give a reason against that.
//
// It owns the processes it started and ends no other. It is not part of the server.
//
// Read first: process.go, cluster.go, then load.go.
package procs
