// Package env gives blocking server code its clock, goroutines and randomness, so that the simulator can run it.
//
// In the simulator each goroutine is a coroutine, and only one runs at a time. Code that uses an Env must therefore
// block only in the methods of that Env, and must not hold a lock while it does.
//
// Read first: env.go.
package env
