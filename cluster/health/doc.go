// Package health judges workers by their heartbeats (docs/design.md "Worker health"):
// whole missed intervals, transitions at exactly 3, 5 and 10, hysteresis on the
// way back unless writes need the worker, grace for a new master, and the storm brake. disks.go derives the
// logged states of disks from the reports of their worker.
//
// Time during which the master was paused does not count. It is pure: time comes in, transitions go out. It imports
// cluster/model and messages. Read tracker.go.
package health
