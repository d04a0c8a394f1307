package sweep

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
	"tiercel/httpapi/render"
	"tiercel/store/kv"
)

var allModes = flag.Bool("all-modes", false, "try all modes of failure on the costly operations, too")

// operation is what a client does to a directory.
type operation struct {
	prepare func(*run) // without faults; may be nil
	cleanUp func(*run) // removes what prepare has stored outside the directory; may be nil
	do      func(*run) error
	want    state   // the whole effect
	steps   []state // valid states on the way, at which a failure may stop
	// background means that the effect follows the response, so success does not promise it.
	background bool
	costly     bool // without -all-modes, only the basic modes are tried
}

// files has content by relative path.
type files map[string]string

func (f files) String() string {
	var all []string
	for _, path := range slices.Sorted(maps.Keys(f)) {
		all = append(all, fmt.Sprintf("%s=%d:%08x", path, len(f[path]), xxhash.Sum64String(f[path])>>32))
	}
	return strings.Join(all, " ")
}

// with returns the files after a change.
func (f files) with(changed files, deleted ...string) files {
	f = maps.Clone(f)
	maps.Copy(f, changed)
	for _, path := range deleted {
		delete(f, path)
	}
	return f
}

// state is what readers see of a directory.
type state struct {
	Plain    files
	Releases []release // newest first
}

type release struct {
	Files   files
	Current bool
	Tags    []string
}

func (s state) String() string { return fmt.Sprintf("files {%v}, releases %+v", s.Plain, s.Releases) }

// published returns the state with these releases, of which the first is current.
func published(all ...files) state {
	s := state{Plain: all[0]}
	for i, f := range all {
		s.Releases = append(s.Releases, release{Files: f, Current: i == 0})
	}
	return s
}

// withCluster runs a test with a new cluster. Time is virtual.
func withCluster(t *testing.T, test func(*testing.T, *cluster)) {
	_ = new(fasthttp.Response).String() // starts fasthttp's clock, which never ends, outside the bubble
	// Two collections empty all pools, whose timers and channels belong to the bubble of the previous sweep.
	runtime.GC()
	runtime.GC()
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	index := kv.NewIndex()
	synctest.Test(t, func(t *testing.T) { test(t, startCluster(t, index)) })
}

// sweep runs an operation without a fault, and then once for each of its calls and each mode.
func sweep(t *testing.T, op operation) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.try(op, fault{}) // its calls differ, because the cluster is empty and it reads before
		calls := c.try(op, fault{})
		require.NotEmpty(t, calls)
		for _, call := range calls {
			for _, m := range modes {
				if (!m.applied || !reads.MatchString(call.label)) && (m.basic || !op.costly || *allModes) {
					c.try(op, fault{call, m})
				}
			}
		}
		t.Logf("%d calls, %d runs; faults that did not occur: %q", len(calls), c.runs, c.missed)
		// A race, such as for a cache, may save a call.
		assert.LessOrEqual(t, len(c.missed), max(len(modes), c.runs/20), "calls differ between runs; see labelOf")
		c.checkNothingLeaks()
	})
}

// try runs an operation with a fault in a new directory, checks the result, and returns the calls.
func (c *cluster) try(op operation, f fault) []call {
	r := c.newRun()
	defer r.close()
	if op.prepare != nil {
		op.prepare(r)
	}
	if c.runs == 1 {
		c.before = r.observe()
	}
	synctest.Wait()
	r.faults.arm(f)
	err := op.do(r)
	synctest.Wait()
	calls, fired := r.faults.arm(fault{})
	if f == (fault{}) {
		require.NoError(c.t, err)
	} else if !fired {
		c.missed = append(c.missed, f.String())
	}
	if err != nil || (fired && op.background) {
		assert.True(c.t, err == nil || invitesRetry(err, f), "%v: the error blames the request: %v", f, err)
		got := r.observe().String()
		if !slices.ContainsFunc(append(op.steps, c.before, op.want), func(s state) bool { return s.String() == got }) {
			c.t.Errorf("%v: an error left a partial effect: %v\n%s", f, err, got)
		}
		time.Sleep(retryPause)
		assert.NoError(c.t, op.do(r), "%v: the retry has failed", f)
	}
	if got := r.observe(); got.String() != op.want.String() {
		c.t.Errorf("%v: success without the whole effect\n got %v\nwant %v", f, got, op.want)
	}
	r.removeAll()
	if op.cleanUp != nil {
		op.cleanUp(r)
	}
	return calls
}

// invitesRetry reports whether a client can tell that a failure is temporary.
func invitesRetry(err error, f fault) bool {
	status := render.Statuses[model.CodeOf(err)].Code
	if e, ok := errors.AsType[statusError](err); ok {
		if f.code == model.CodeOutcomeUnknown && strings.Contains(e.text, "<Code>InternalError<") {
			return true // S3 has no other code for it
		}
		status = e.status
	}
	return status == 429 || status == 503 || status == 504
}

// checkNothingLeaks checks that everything expires that the runs have left behind. They have deleted what was visible.
func (c *cluster) checkNothingLeaks() {
	time.Sleep(model.DefaultLeaseSeconds*time.Second + 2*uploadExpiry)
	r := c.newRun()
	defer r.close()
	areas, err := r.client.Stagings(r.ctx)
	require.NoError(c.t, err)
	assert.Empty(c.t, areas, "staging areas leak")
	for u, err := range r.client.Uploads(r.ctx) {
		assert.Fail(c.t, "an upload leaks", "%s %v", u.Path, err)
	}
	quotas, err := r.client.Quotas(r.ctx, model.DefaultTenant, "")
	require.NoError(c.t, err)
	require.Len(c.t, quotas.Quotas, 1)
	assert.Zero(c.t, quotas.Quotas[0].UsedBytes, "content leaks")
	assert.Zero(c.t, quotas.Quotas[0].ReservedBytes, "a reservation leaks")
}
