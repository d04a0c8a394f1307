// Package capacity computes the total space of all workers. Several workers may keep their data on one file system
// (nodes on one machine, containers on one host): its space counts once.
//
// It is pure and imports nothing but the standard library. Read capacity.go.
package capacity
