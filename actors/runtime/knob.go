package runtime

// Knob is an internal limit or duration on which no invariant depends. A live node always uses Default. A simulation
// may use any value from Min to Default, so that short runs fill windows, split batches and reach timeouts. The idea is
// that of FoundationDB's BUGGIFY (Zhou et al., SIGMOD 2021, section 4).
type Knob[T ~int | ~int64 | ~uint32 | ~uint64] struct {
	Name    string // unique, such as "worker.windowBytes"
	Default T
	Min     T // at least 1; the smallest value with which a healthy simulated cluster makes progress
}

// NewKnob declares a knob.
func NewKnob[T ~int | ~int64 | ~uint32 | ~uint64](name string, value, least T) Knob[T] {
	return Knob[T]{Name: name, Default: value, Min: least}
}

// Get returns the value of the knob. It does not change while a node runs.
func (k Knob[T]) Get(ctx *Context) T {
	return T(ctx.shell.host.Knob(k.Name, int64(k.Default), int64(k.Min)))
}
