// Package dev implements 'tiercel dev', which runs a local cluster for development. Its nodes are real server processes
// on loopback, with mixed disk types, separate racks and hosts, and short heartbeat intervals.
//
// The package owns the processes that it starts, and stops them all when it ends. The ports are stored with the data,
// so a later run in the same directory restarts the same cluster. Other commands stop and start single nodes through a
// socket in that directory (control.go). sites.go runs two clusters with a link between them.
//
// Read first: dev.go.
package dev
