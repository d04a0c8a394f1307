package admission

import (
	"errors"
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
	g := NewGate(2048)
	for _, c := range []struct {
		claim Claim
		gets  int
	}{
		{Claim{Anonymous, "10.0.0.1"}, 192}, {Claim{Anonymous, "10.0.0.2"}, 48},
		{Claim{Tenant, "acme"}, 1536}, {Claim{Tenant, "beta"}, 384},
		{Claim{Operator, "monitor"}, 192}, {Claim{Operator, "admin"}, 48},
	} {
		assert.Equal(t, c.gets, fill(g, c.claim), "%v", c.claim)
	}
	assert.True(t, g.Crowded())
}

func TestSession_HoldsOneSlotAtATime(t *testing.T) {
	g, s := NewGate(64), new(Session)
	stranger, tenant := Claim{Anonymous, "10.0.0.1"}, Claim{Tenant, "acme"}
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
	g, s, expiry := NewGate(8), new(Session), time.Unix(100, 0)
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
