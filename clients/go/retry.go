package tiercel

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"strings"
	"time"

	"tiercel/cluster/model"
)

const (
	maxBackOff = 5 * time.Second
	// maxStalls is after how many stalled attempts a call may give up without having tried every server.
	maxStalls = 5
	// maxHastyResends is how often a call sends a large body again without a pause.
	maxHastyResends = 2
)

var errStalled = errors.New("no byte moved in time")

// An attempt is one try of a call, which may stand still for timeout. progress is true if it did work that the next
// one need not repeat.
type attempt func(timeout time.Duration) (progress bool, err error)

// repeat tries each server in turn, with a pause between rounds. It stops on success, on a permanent error, or after
// Options.Timeout without progress. An attempt that may have taken effect is retried only if repeatable is set.
func (c *Client) repeat(ctx context.Context, op string, repeatable bool, try attempt) error {
	// Options.Timeout counts from failingSince, and Options.StaleTimeout from staleSince.
	var failingSince, staleSince time.Time
	var last *failure // the failure to report if the call gives up
	pause := c.backOff
	// These count the moves to another server since the last pause, the failures with a large body, and the attempts
	// that stalled.
	var elsewhere, resends, stalls int
	// needed is how long an attempt may stall. It doubles with each stall, and carries over to later calls.
	needed := max(c.firstStall, time.Duration(c.learnedStall.Load()))
	for number := 1; ; number++ {
		began := time.Now()
		timeout := min(c.timeout, max(needed, c.stallTimeout(number)))
		progress, err := try(timeout)
		if err == nil {
			// A fast success lowers the value again, so that later calls leave a dead server soon.
			c.learnedStall.Store(int64(min(needed, 2*time.Since(began))))
			return nil
		}
		if ctx.Err() != nil {
			return c.outOfTime(ctx, op, failureToReport(last, err), number)
		}
		var f *failure
		if !errors.As(err, &f) {
			return err
		}
		if f.largeBody {
			resends++
		}
		// The failure of a peer is retried immediately elsewhere. That is safe, because only repeatable calls use
		// peers.
		if c.peers.avoid(f) {
			continue // its route limits how often
		}
		// A failure with only failover is tried once on each other server, but never after a pause.
		if !f.retryable && !f.failover {
			return err
		}
		if f.ambiguous && !repeatable {
			return c.notRepeated(op, f)
		}
		if last == nil || !last.stale || !f.unreachable { // a node without a master explains more than a dead one
			last = f
		}
		now := time.Now()
		// stale means that a node without a master has responded. StaleTimeout runs only while that is the failure to
		// report and nothing advances.
		if !last.stale || progress || staleSince.IsZero() {
			staleSince = now
		}
		switch {
		case progress: // some time before now
			failingSince = now
			pause = c.backOff
			elsewhere = 0
			stalls = 0
		// The time for which the attempt has stalled counts towards the timeout.
		case failingSince.IsZero() && f.err.Code == model.CodeDeadlineExceeded:
			failingSince = now.Add(-min(timeout, now.Sub(began)))
		case failingSince.IsZero(): // a long upload may have advanced until now
			failingSince = now
		}
		if f.stalled { // the whole cluster may be slow, and each repeat adds to its load
			needed = min(c.timeout, 2*needed)
			stalls++
		}
		// Try each other server once without a pause, unless that would add to the load of a busy or slow cluster.
		// leave comes before the other tests, so that the attempt after a pause goes to the next server, too.
		immediate := !f.busy && stalls < maxStalls && (!f.largeBody || resends <= maxHastyResends)
		// f.server is nil if no server is at fault, as when the token could not be obtained.
		if f.server != nil && c.servers.leave(f.server) && elsewhere+1 < c.servers.count() && immediate {
			elsewhere++
			c.onRetry(err, 0)
			continue
		}
		elsewhere = 0
		if !f.retryable {
			return c.unreached(last)
		}
		wait := max(jitter(pause), f.err.RetryAfter)
		if f.busy { // clients that were refused together must not return together
			wait = f.err.RetryAfter + jitter(pause)
		}
		pause = min(2*pause, maxBackOff)
		next := now.Add(wait)
		if next.Sub(failingSince) > c.timeout || (last.stale && next.Sub(staleSince) > c.staleTimeout) {
			return gaveUp(op, last, number)
		}
		c.onRetry(last, wait)
		if !sleep(ctx, wait) {
			return c.outOfTime(ctx, op, last, number+1)
		}
	}
}

// jitter returns a random duration between d/2 and d, so that clients do not retry in step.
func jitter(d time.Duration) time.Duration { return d/2 + rand.N(d/2+1) }

func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

func (c *Client) notRepeated(op string, f *failure) error {
	g := *f
	e := *f.err
	e.Op = op
	e.Code = model.CodeOutcomeUnknown
	e.Message += c.words.Replace("; it may or may not have been done, so it was not repeated: look with List")
	g.err = &e
	return &g
}

// failureToReport chooses between an earlier failure and the error of the attempt during which the context has ended.
// The earlier one explains more, but must not hide that the final attempt may have taken effect.
func failureToReport(earlier *failure, final error) *failure {
	var f *failure
	if errors.As(final, &f) && f.ambiguous && !f.harmless {
		return f
	}
	return earlier
}

// outOfTime returns the error for a call whose context has ended. It prefers the last failure to a bare timeout.
func (c *Client) outOfTime(ctx context.Context, op string, last *failure, number int) error {
	cause := context.Cause(ctx)
	// The last failure is reported only if the deadline has passed, and that attempt certainly had no effect. Otherwise
	// the error is an ambiguous one.
	if last == nil || !errors.Is(cause, context.DeadlineExceeded) || last.ambiguous {
		return c.contextFailure(op, cause)
	}
	return gaveUp(op, last, number-1)
}

func gaveUp(op string, f *failure, attempts int) error {
	if attempts == 1 {
		return f
	}
	g := *f
	g.err = model.Errorf(f.err.Code, op, "gave up after %d attempts; the last: %s", attempts, f.err.Message)
	g.err.Details = f.err.Details
	g.err.Err = f.err.Err
	return &g
}

// staleWarningEvery is the least time between two calls of Options.OnStale.
const staleWarningEvery = time.Minute

// isUnchecked reports whether a node without a master made the response from its own catalog.
func isUnchecked(resp *http.Response) bool {
	return resp.Header.Get("X-Storage-Consistency") == model.ConsistencyUnchecked
}

// needsCheck reports whether a call is a read whose result cannot show that it is unchecked. The calls that diagnose a
// cluster without a master have the field Unchecked instead.
func (k *call) needsCheck() bool {
	for _, diagnostic := range []string{
		"/cluster/status", "/cluster/workers", "/cluster/jobs", "/cluster/events", "/nodes",
	} {
		if strings.HasPrefix(k.path, diagnostic) {
			return false
		}
	}
	return k.method == http.MethodGet || k.method == http.MethodHead || k.path == "/batch/read"
}

// checkStale handles an unchecked response. It warns and returns nil if that is allowed. Otherwise it returns a
// failure that is retried like any other no_master.
func (c *Client) checkStale(k *call, allowed bool) error {
	problem := k.server.String() + " has no master, so its data may be out of date"
	if allowed {
		now := time.Now()
		last := c.warnedStale.Load()
		if (last == nil || now.Sub(*last) >= staleWarningEvery) && c.warnedStale.CompareAndSwap(last, &now) {
			c.onStale(problem)
		}
		return nil
	}
	if !c.neverStale {
		problem += c.words.Replace("; use another node, or accept stale data with Options.AllowStale")
	}
	err := model.Errorf(model.CodeNoMaster, k.op, "%s", problem).
		With(model.DetailConsistency, model.ConsistencyUnchecked)
	return &failure{err: err, retryable: true, stale: true, server: k.server}
}
