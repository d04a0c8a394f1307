package request

import (
	"time"

	"tiercel/httpapi/admission"
)

// BeginLongWait moves an admitted request into the class of those that wait for an event, so that idle consumers take
// no slots from other requests. It returns overloaded if that class has no room for the caller.
func (c *Call) BeginLongWait() error {
	claim, admitted := c.session.Claim()
	if !admitted || claim.Class == admission.Anonymous {
		return nil
	}
	claim.Class = admission.Waiting
	if err := c.session.Reclassify(c.Env.Gate, claim); err != nil {
		c.Env.Meters.Rejected.WithLabelValues(claim.Class.String() + "_requests").Inc()
		return err
	}
	// A caller with a much smaller share may take the slot, as from a request that waits for its client.
	c.session.BeginWait(admission.Reading, time.Now())
	return nil
}

// EndLongWait checks the caller's credentials again, and makes later decisions and lookups use the present state. The
// handler must repeat its own decisions before it responds.
func (c *Call) EndLongWait() error {
	c.session.EndWait(admission.Reading)
	c.session.Recheck(time.Now())
	c.decisions.loaded = false
	c.readIndex.Expire()
	return c.session.Revoked()
}
