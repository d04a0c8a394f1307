package routes

import (
	"crypto/tls"
	"fmt"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// each runs try as a subtest for each example.
func (r *rig) each(examples []example, try func(example)) {
	parent := r.t
	defer func() { r.t = parent }()
	for _, e := range examples {
		parent.Run(e.route+" "+e.variant, func(t *testing.T) {
			r.t = t
			try(e)
		})
	}
}

// ending is a way in which a client gives up.
type ending struct {
	name     string
	end      func(connection) error
	responds bool // the client can still read
}

// endings begins with RST. A listener accepts in order, so the responses to the others show that it has accepted those.
var endings = []ending{
	{"RST", func(c connection) error { _ = c.socket.SetLinger(0); return c.socket.Close() }, false},
	{"FIN", func(c connection) error { return c.socket.CloseWrite() }, true},
	{"close_notify", func(c connection) error { return c.Conn.(*tls.Conn).CloseWrite() }, true},
}

func TestCut_ABodyThatIsNotCompleteChangesNothing(t *testing.T) {
	for _, secure := range []bool{false, true} {
		for _, chunked := range []bool{false, true} {
			t.Run(fmt.Sprintf("tls=%t chunked=%t", secure, chunked), func(t *testing.T) {
				t.Parallel()
				r := newRig(t, options{tls: secure})
				withBodies := slices.DeleteFunc(r.examples(), func(e example) bool { return !e.takesBody })
				r.each(withBodies, func(e example) { r.cut(e, chunked) })
			})
		}
	}
}

// cut sends each prefix of an example with each ending, and then the whole example.
func (r *rig) cut(e example, chunked bool) {
	t, q := r.t, e.make()
	head, body := r.head(q), withLength(q)
	if chunked {
		body = inChunks(q)
	}
	r.awaitIdle()
	r.calls.restart(0)
	for _, ending := range endings {
		if ending.name == "close_notify" && r.tls == nil {
			continue
		}
		for position, length := range body.cuts {
			c := r.open(q, head+body.whole[:length])
			require.NoError(t, ending.end(c))
			if ending.responds {
				got := c.finish(q)
				assert.Equal(t, 4, got.status/100, "%s %s: %d %.300s", ending.name, position, got.status, got.body)
			}
		}
	}
	r.awaitIdle()
	calls := r.calls.restart(0)
	early := regexp.MustCompile("^(" + e.early + ")$")
	assert.Empty(t, slices.DeleteFunc(changes(calls), early.MatchString), "a cut request has changed something")
	if e.check != nil {
		e.check()
	}
	r.checkNothingReserved()

	// The control: the same bytes have their effect if they are complete.
	r.calls.restart(0)
	got := r.open(q, head+body.whole).finish(q)
	if chunked && e.needsLength {
		assert.Equal(t, 4, got.status/100, "it accepts chunks: %s", got.body)
		got = r.send(q)
	}
	if e.status == 0 {
		assert.Equal(t, 2, got.status/100, "the whole request: %d %.300s", got.status, got.body)
	} else {
		assert.Equal(t, e.status, got.status, "the whole request: %.300s", got.body)
	}
	if calls := changes(r.calls.restart(0)); !e.readOnly {
		assert.NotEmpty(t, calls, "the whole request has no effect")
	}
}

func changes(calls []string) []string {
	return slices.Compact(slices.DeleteFunc(slices.Sorted(slices.Values(calls)), harmless.MatchString))
}

// checkNothingReserved waits until no upload holds a part of the quota.
func (r *rig) checkNothingReserved() {
	reserved := regexp.MustCompile(`"reserved_bytes":[1-9]\d*`)
	require.EventuallyWithT(r.t, func(t *assert.CollectT) {
		quotas := r.send(request{line: "GET " + base + "/quotas?tenant=default"}).body
		assert.Contains(t, quotas, `"reserved_bytes":`)
		assert.NotRegexp(t, reserved, quotas)
	}, patience/4, patience/10_000)
}

// A route that reads a body must be among those that are cut.
func TestCut_NoOtherRouteReadsABody(t *testing.T) {
	t.Parallel()
	r := newRig(t, options{})
	r.each(r.examples(), func(e example) {
		q := e.make()
		got := r.open(q, r.head(q)+"Transfer-Encoding: chunked\r\n\r\nnot a chunk\r\n").finish(q)
		if reads := regexp.MustCompile("a chunk does not begin").MatchString(got.body); !e.takesBody {
			assert.False(r.t, reads, "declare the body of this route: %s", got.body)
		} else if !e.needsLength {
			assert.True(r.t, reads, "the test cannot tell that this route reads a body: %d %s", got.status, got.body)
		}
	})
}
