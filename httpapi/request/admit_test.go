package request

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"tiercel/httpapi/backend"
	"tiercel/httpapi/fixtures"
	"tiercel/httpapi/pipeline"
)

func TestRevocation_IncludesALowerRoleOrAnotherTenant(t *testing.T) {
	for secret, valid := range map[string]bool{
		"acme-rw": true, "acme-admin": true, "acme-ro": false, "umbrella": false,
	} {
		was := *fixtures.Tokens["acme-rw"]
		was.Name = fixtures.Tokens[secret].Name
		assert.Equal(t, valid, tokenCheck(fixtures.Tokens, secret, &was)(time.Time{}) == nil, secret)
		was.Name = "another principal"
		assert.Error(t, tokenCheck(fixtures.Tokens, secret, &was)(time.Time{}), secret)
	}
}

func TestAdmission_TheMemoryOfAFormMovesToItsTenant(t *testing.T) {
	s := NewEnv(t.Context(), backend.Config{}, nil)
	r := (*protocolCall)(s.begin(new(fasthttp.RequestCtx), s.ProtocolRoutes("other", struct{ pipeline.Protocol }{})[0]))
	held := func() []int64 { return []int64{s.anonymous.Held.Load(), s.Batches.Held.Load()} }
	require.NoError(t, r.Reserve(1000))
	assert.Equal(t, []int64{1000, 0}, held())
	require.NoError(t, r.Admit(pipeline.Caller{Who: fixtures.Tokens["acme-rw"]}))
	assert.Equal(t, []int64{0, 1000}, held())
	(*Call)(r).end()
	assert.Equal(t, []int64{0, 0}, held())
}

func TestCall_ItsContextsEndWithIt(t *testing.T) {
	s := NewEnv(t.Context(), backend.Config{}, nil)
	c := s.begin(new(fasthttp.RequestCtx), &Route{Metrics: s.Meters.Route("test", "GET")})
	usual, long := c.Context(), c.Within(time.Hour)
	require.NoError(t, usual.Err())
	c.end()
	assert.Error(t, usual.Err(), "the context outlives its call")
	assert.Error(t, long.Err(), "the context outlives its call")
}
