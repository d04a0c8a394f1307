package env

import (
	"fmt"
	"log/slog"
	"runtime/debug"
	"time"
)

// Panic is a recovered panic.
type Panic struct {
	Value any
	Stack []byte // of the goroutine on which it began
}

// Error includes the stack, which would otherwise be lost when the panic continues on another goroutine.
func (p *Panic) Error() string { return fmt.Sprintf("%v\n%s", p.Value, p.Stack) }

// unwinding marks the panics with which the simulator ends the code of a dead process.
type unwinding interface{ Unwinding() }

// Catch calls f, and returns its panic or nil.
func Catch(f func()) (caught *Panic) {
	defer func() { caught = Recovered(recover()) }()
	f()
	return nil
}

// Recovered converts the result of recover. It returns nil if there was no panic.
// The panic with which the simulator stops a dead process continues, so that no code of that process runs on.
func Recovered(value any) *Panic {
	switch r := value.(type) {
	case nil:
		return nil
	case unwinding:
		panic(r)
	case *Panic:
		return r
	default:
		return &Panic{Value: r, Stack: debug.Stack()}
	}
}

// catchAndLog is Catch for the goroutines of Live, which may have no waiter.
func catchAndLog(f func()) *Panic {
	caught := Catch(f)
	if caught != nil {
		slog.Error("goroutine panicked", "reason", fmt.Sprint(caught.Value), "stack", string(caught.Stack))
	}
	return caught
}

// Guard is an Env that reports the panics of its goroutines and timers to their owner.
type Guard struct {
	Env
	// Report is called with each panic. It must not block.
	Report func(*Panic)
}

// Go implements Env. If f has panicked then so does wait, so that the caller never uses an unfinished result.
func (g Guard) Go(f func()) (wait func()) {
	var caught *Panic
	returned := g.Env.Go(func() { caught = g.call(f) })
	return func() {
		returned()
		if caught != nil {
			panic(caught)
		}
	}
}

// After implements Env.
func (g Guard) After(d time.Duration, f func()) (stop func() bool) {
	return g.Env.After(d, func() { _ = g.call(f) }) // it is reported
}

func (g Guard) call(f func()) *Panic {
	caught := Catch(f)
	if caught != nil {
		g.Report(caught)
	}
	return caught
}
