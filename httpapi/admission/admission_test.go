package admission

import (
	"errors"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
)

// fill admits requests until one is rejected, and returns how many got in.
func fill(g *Gate, c Claim) (n int) {
	for new(Session).Admit(g, c, nil) == nil {
		n++
	}
	return n
}

func TestGate_NoClassOrOwnerStarvesAnother(t *testing.T) {
	g := NewGate(2048, func() {})
	for _, c := range []struct {
		claim Claim
		gets  int
	}{
		{Claim{Class: Anonymous, Owner: "10.0.0.1"}, 192}, {Claim{Class: Anonymous, Owner: "10.0.0.2"}, 48},
		{Claim{Class: Tenant, Owner: "acme"}, 1536}, {Claim{Class: Tenant, Owner: "beta"}, 384},
		{Claim{Class: Operator, Owner: "monitor"}, 192}, {Claim{Class: Operator, Owner: "admin"}, 48},
	} {
		assert.Equal(t, c.gets, fill(g, c.claim), "%v", c.claim)
	}
	assert.True(t, g.Crowded())
}

// client is a connection whose request waits for it.
type client struct {
	Session
	closed bool
}

func (c *client) Close() error {
	c.closed = true
	return nil
}

// stall admits up to most requests that then wait for their clients, the first one longest. claim gets their number.
func stall(g *Gate, most int, claim func(int) Claim) (stalled []*client) {
	for i := range most {
		c := new(client)
		c.Open(c, time.Time{})
		if c.Admit(g, claim(i), nil) != nil {
			break
		}
		c.BeginWait(Direction(i%2), time.Unix(int64(1+i), 0))
		stalled = append(stalled, c)
	}
	return stalled
}

func always(c Claim) func(int) Claim { return func(int) Claim { return c } }

func TestGate_StalledRequestsKeepNobodyOut(t *testing.T) {
	acme := func(credential, grant string) Claim { return Claim{Tenant, "acme", credential, grant} }
	for name, c := range map[string]struct {
		attacker func(int) Claim
		victim   Claim
		gets     int
	}{
		"many addresses": {
			func(i int) Claim { return Claim{Class: Anonymous, Owner: strconv.Itoa(i % 8)} },
			Claim{Class: Anonymous, Owner: "new"}, 1,
		},
		"many tenants": {func(i int) Claim { return Claim{Owner: strconv.Itoa(i % 64)} }, acme("k", ""), 1},
		"another key":  {always(acme("other", "")), acme("k", ""), 16},
		"another URL":  {always(acme("k presigned", "a")), acme("k presigned", "b"), 16},
		"many URLs":    {func(i int) Claim { return acme("k presigned", strconv.Itoa(i%48)) }, acme("k", ""), 16},
		"the same key": {always(acme("k", "")), acme("k", ""), 0},
	} {
		t.Run(name, func(t *testing.T) {
			preempted := 0
			g := NewGate(64, func() { preempted++ })
			stalled := stall(g, map[bool]int{true: 8, false: 64}[c.victim.Class == Anonymous], c.attacker)
			preempted = 0
			stalled = slices.DeleteFunc(stalled, func(c *client) bool { return c.closed })
			assert.Equal(t, c.gets, fill(g, c.victim))
			assert.Equal(t, c.gets, preempted)
			for i, s := range stalled {
				assert.Equal(t, i < c.gets, s.closed, "those that have waited longest are disconnected")
				s.Finish(time.Time{})
			}
			assert.Len(t, g.holders[c.victim.Class], c.gets)
			assert.Equal(t, c.gets, g.held[c.victim.shares()[0]], "a slot is returned once")
		})
	}
}

func TestGate_PreemptsTheLargestShare(t *testing.T) {
	g := NewGate(64, func() {})
	url := func(i int) Claim { return Claim{Tenant, "acme", "k presigned", strconv.Itoa(min(i, 3))} }
	stalled := stall(g, 64, url)
	assert.Equal(t, 16, fill(g, Claim{Owner: "acme", Credential: "k"}))
	for _, c := range stalled[:3] {
		assert.False(t, c.closed, "a URL with one slot, although it has waited longest")
	}
}

func TestGate_ARequestThatIsBeingServedKeepsItsSlot(t *testing.T) {
	g := NewGate(8, func() { t.Error("preempted") })
	for i, c := range stall(g, 8, always(Claim{Owner: "acme", Credential: "a"})) {
		c.EndWait(Direction(i % 2))
	}
	assert.Zero(t, fill(g, Claim{Owner: "acme", Credential: "b"}))
}

func TestSession_HoldsOneSlotAtATime(t *testing.T) {
	g, s := NewGate(64, func() {}), new(Session)
	stranger, tenant := Claim{Class: Anonymous, Owner: "10.0.0.1"}, Claim{Class: Tenant, Owner: "acme"}
	for _, c := range []Claim{stranger, stranger, tenant, tenant} {
		require.NoError(t, s.Admit(g, c, nil))
		assert.Equal(t, c == tenant, s.Standing(time.Time{}).Busy)
	}
	s.Finish(time.Unix(5, 0))
	s.Finish(time.Unix(6, 0))
	assert.Equal(t, Standing{Authenticated: true, Idle: 2 * time.Second}, s.Standing(time.Unix(7, 0)))
	assert.Equal(t, []int{6, 48}, []int{fill(g, stranger), fill(g, tenant)})
}

func TestSession_EndsARequestWhoseCredentialsExpire(t *testing.T) {
	g, s, expiry := NewGate(8, func() {}), new(Session), time.Unix(100, 0)
	ctx := s.Context(t.Context())
	require.NoError(t, s.Admit(g, Claim{}, func(now time.Time) error {
		if now.Before(expiry) {
			return nil
		}
		return errors.New("expired")
	}))
	assert.Equal(t, Keep, s.Recheck(expiry.Add(-1)))
	assert.NoError(t, errors.Join(ctx.Err(), s.Revoked()))
	assert.Equal(t, Interrupt, s.Recheck(expiry))
	assert.Error(t, ctx.Err())
	assert.Equal(t, model.CodeUnauthenticated, model.CodeOf(s.Revoked()))
	assert.Equal(t, Disconnect, s.Recheck(expiry))
	s.Finish(expiry)
	assert.Equal(t, Keep, s.Recheck(expiry), "the response may still be on its way")
}

func TestStanding_Before(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct{ first, second Standing }{
		"idle before busy":          {Standing{Authenticated: true}, Standing{Busy: true, Idle: time.Hour}},
		"old before new":            {Standing{Idle: 2 * s}, Standing{Idle: s}},
		"anonymous before known":    {Standing{Idle: s}, Standing{Authenticated: true, Idle: 10 * s}},
		"long idle before just new": {Standing{Authenticated: true, Idle: s}, Standing{Idle: s / 100}},
	} {
		assert.True(t, c.first.Before(c.second), name)
		assert.False(t, c.second.Before(c.first), name)
	}
	assert.False(t, Standing{Busy: true}.Before(Standing{Busy: true}))
}

func TestHosts_Trusts(t *testing.T) {
	hosts := Hosts{"node.example.com", "*.s3.example.com"}
	for host, want := range map[string]bool{
		"": true, "127.0.0.1:8880": true, "[::1]:8880": true, "localhost": true, "localhost.:1": true,
		"tiercel:80":  true,
		"b.localhost": true, "host.docker.internal:1": true, "t-0.t.ns.svc.cluster.local": true,
		"Node.Example.COM.:80": true, "b.s3.example.com": true,
		"site.example": false, "site.example.:80": false, "ai.": false, "localhost.site.example": false,
		"127.0.0.1.nip.io": false, "evilnode.example.com": false, "x.node.example.com": false,
		"evils3.example.com": false, "b.s3.example.com.evil.org": false, "site.notlocalhost": false,
	} {
		assert.Equal(t, want, hosts.Trusts(host), host)
	}
	assert.True(t, Hosts{"*"}.Trusts("site.example"))
}
