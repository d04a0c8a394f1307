// Package dev runs a local development cluster of real server processes on loopback, with mixed disk types, separate
// racks and hosts, and short heartbeat intervals.
//
// It owns the processes it started and ends them all when it ends. Ports are kept with the data, so that a restart is
// the same cluster. Other commands stop and start single nodes through a socket in the data directory.
//
// Read dev.go.
package dev
