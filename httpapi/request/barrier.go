package request

import (
	"context"

	"github.com/valyala/fasthttp"

	"tiercel/internal/data/barrier"
)

// writesFiles reports whether the request may change files or releases. A dry run does not.
func (c *Call) writesFiles() bool {
	return !c.reads() && !c.AuditRoutine && (c.Route.protocol != nil || c.Route.Needs.Paths())
}

// withTracker makes the edge record what a write request reads and commits.
func (c *Call) withTracker(ctx context.Context) context.Context {
	if !c.writesFiles() {
		return ctx
	}
	if c.tracker == nil {
		c.tracker = new(barrier.Tracker) // not pooled, because a context may outlive its call
	}
	return c.tracker.Attach(ctx)
}

// awaitStandby commits a Barrier if the response tells the client that a write is done which the request has only
// found. err is the handler's result. It returns the error to answer with, and drops the response if the Barrier fails.
func (c *Call) awaitStandby(err error) error {
	var tenant string
	needed := c.Confirms
	if needed {
		tenant = c.Tenant()
	} else if err == nil && c.tracker != nil && c.HTTP.Response.StatusCode() < fasthttp.StatusMultipleChoices {
		tenant, needed = c.tracker.Needed()
	}
	if !needed || c.Streaming { // a stream has only begun, and reports each of its commits
		return err
	}
	if failure := c.Env.Gateway.Barrier(c.Context(), tenant); failure != nil {
		c.resetResponse()
		return failure
	}
	return err
}
