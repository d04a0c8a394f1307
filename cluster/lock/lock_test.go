package lock

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func retention(mode model.LockMode, until int64) *messages.ObjectLock {
	return &messages.ObjectLock{Mode: uint32(mode), UntilUnixMs: until}
}

func TestRetained_EndsOnlyWhenBothClocksHavePassed(t *testing.T) {
	l := Retain(nil, retention(model.Compliance, 5000), Now{UnixMs: 4000, RunningMs: 70})
	assert.True(t, Retained(l, Now{UnixMs: 1 << 50, RunningMs: 1069}), "the date is ahead")
	assert.True(t, Retained(l, Now{UnixMs: 4999, RunningMs: 1 << 50}), "the expiry clock runs too fast")
	assert.False(t, Retained(l, Now{UnixMs: 5000, RunningMs: 1070}))

	ahead := Now{UnixMs: 9000, RunningMs: 80}
	assert.True(t, Retained(Retain(l, retention(model.Compliance, 5000), ahead), ahead), "repeated under a wrong date")
	requested := retention(model.Compliance, 5000)
	requested.PeriodMs = 1000
	assert.True(t, Retained(Retain(nil, requested, ahead), ahead), "set under a wrong date")
}

func TestForbids_OnlyABypassWeakensARetentionAndOnlyInGovernanceMode(t *testing.T) {
	governance, compliance := retention(model.Governance, 100), retention(model.Compliance, 100)
	const never = model.ReasonCompliance
	for name, c := range map[string]struct {
		from, to        *messages.ObjectLock
		plain, bypassed string
	}{
		"first retention":     {nil, compliance, "", ""},
		"after its end":       {retention(model.Compliance, 10), nil, "", ""},
		"extend governance":   {governance, retention(model.Governance, 101), "", ""},
		"shorten governance":  {governance, retention(model.Governance, 99), model.ReasonGovernance, ""},
		"remove governance":   {governance, nil, model.ReasonGovernance, ""},
		"governance to other": {governance, compliance, model.ReasonGovernance, ""},
		"extend compliance":   {compliance, retention(model.Compliance, 101), "", ""},
		"shorten compliance":  {compliance, retention(model.Compliance, 99), never, never},
		"remove compliance":   {compliance, nil, never, never},
		"compliance to other": {compliance, retention(model.Governance, 200), never, never},
	} {
		assert.Equal(t, c.plain, Forbids(c.from, c.to, Now{UnixMs: 10}, false), name)
		assert.Equal(t, c.bypassed, Forbids(c.from, c.to, Now{UnixMs: 10}, true), name)
	}
}

func TestMerge_ALinkOnlyAddsProtection(t *testing.T) {
	now := Now{UnixMs: 10}
	for _, c := range []struct{ local, incoming, want *messages.ObjectLock }{
		{nil, retention(model.Governance, 100), retention(model.Governance, 100)},
		{retention(model.Governance, 100), nil, retention(model.Governance, 100)},
		{retention(model.Governance, 100), retention(model.Compliance, 100), retention(model.Compliance, 100)},
		{retention(model.Governance, 100), retention(model.Compliance, 99), retention(model.Governance, 100)},
		{retention(model.Compliance, 100), retention(model.Governance, 200), retention(model.Compliance, 100)},
		{retention(model.Compliance, 5), retention(model.Governance, 200), retention(model.Governance, 200)},
	} {
		got := Portable(Merge(c.local, c.incoming, now))
		assert.Equal(t, c.want.String(), got.String(), "%v, %v", c.local, c.incoming)
	}
	on, off := &messages.ObjectLock{LegalHold: new(true)}, &messages.ObjectLock{LegalHold: new(false)}
	assert.True(t, Merge(off, on, now).GetLegalHold())
	assert.True(t, Merge(on, off, now).GetLegalHold())
}
