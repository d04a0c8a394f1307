// Package task supervises the blocking background work of a node. Each task has an actor, which runs it on a goroutine
// and fails with it.
//
// A run fails if it returns an error, or if it or a goroutine of its Env panics. Its context then ends. The next run
// starts after a backoff, and only when all goroutines of the failed one have returned. A failure never escalates: a
// task that keeps failing raises a warning instead.
//
// Read first: task.go.
package task
