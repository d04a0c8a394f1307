// Package mastertest runs one actor of the master in a simulated world. The test fakes all other actors: the log, the
// catalog, the coordinator, the workers.
//
// It is for tests only. Read New first.
package mastertest
