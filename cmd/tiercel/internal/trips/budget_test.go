package trips

import (
	"bytes"
	"cmp"
	"io"
	"maps"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/s3"
)

// operation prepares a request at an entry node, and returns the part that is measured.
type operation func(entry *node) (measured func())

// budget checks that an operation needs at most limit serial round trips at each entry node.
//
// The first run warms the caches and opens volumes. Of three further runs the middle one counts, because a request may
// happen to queue behind the cluster's own commands.
func (c *cluster) budget(name string, limit int, op operation) {
	c.t.Helper()
	for _, entry := range c.entries() {
		c.budgetAt(entry, name, limit, op)
	}
}

func (c *cluster) budgetAt(entry *node, name string, limit int, op operation) {
	c.t.Helper()
	op(entry)()
	var runs [3]float64
	for i := range runs {
		runs[i] = c.roundTrips(op(entry))
	}
	c.t.Logf("%-40s %-9s %.1f of %d", name, entry.role, runs, limit)
	slices.Sort(runs[:])
	assert.LessOrEqual(c.t, runs[1], float64(limit), "round trips of %q at the %s", name, entry.role)
}

// roundTrips returns the serial round trips of a call. It rounds to halves, which are single messages.
func (c *cluster) roundTrips(call func()) float64 {
	// Let the followers apply what the preparation has written, and let its batches end.
	time.Sleep(3 * c.roundTrip)
	began := time.Now()
	call()
	return math.Round(2*float64(time.Since(began))/float64(c.roundTrip)) / 2
}

// trafficOf returns what the nodes send to each other during a call, including their heartbeats.
func (c *cluster) trafficOf(call func()) (during traffic) {
	c.bridge.call(func() { clear(c.traffic) })
	call()
	c.bridge.call(func() { during = maps.Clone(c.traffic) })
	return during
}

// total sums up all types of messages.
func (t traffic) total() (all sent) {
	for _, s := range t {
		all.messages += s.messages
		all.bytes += s.bytes
	}
	return all
}

// content returns pseudo-random bytes.
func content(seed byte, size int) []byte {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(data)
	return data
}

type response struct {
	status int
	header http.Header
	body   []byte
}

// request builds a request. headers has names and values.
func (n *node) request(method, url string, body []byte, headers ...string) *http.Request {
	req, err := http.NewRequestWithContext(n.t.Context(), method, url, bytes.NewReader(body))
	require.NoError(n.t, err)
	for pair := range slices.Chunk(headers, 2) {
		req.Header.Set(pair[0], pair[1])
	}
	return req
}

// send sends a request, follows redirects, and returns the response with any status.
func (n *node) send(req *http.Request) response {
	resp, err := n.http.Do(req)
	require.NoError(n.t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	require.NoError(n.t, err)
	return response{resp.StatusCode, resp.Header, body}
}

// succeed is send for a request that must succeed. A refusal would meet every budget.
func (n *node) succeed(req *http.Request) response {
	r := n.send(req)
	require.Less(n.t, r.status, 300, "%s %s at the %s: %s", req.Method, req.URL, n.role, r.body)
	return r
}

// rest sends a request for a path below /api/v1/storage.
func (n *node) rest(method, path string, body []byte, headers ...string) response {
	return n.succeed(n.request(method, "http://"+restHost+"/api/v1/storage"+path, body, headers...))
}

// s3 sends a signed request for a path such as /bucket/key?query.
func (n *node) s3(method, path string, body []byte, headers ...string) response {
	return n.succeed(n.signed(method, path, body, headers...))
}

const payloadField = "X-Amz-Content-Sha256"

// signed builds the request that s3 sends.
func (n *node) signed(method, path string, body []byte, headers ...string) *http.Request {
	req := n.request(method, "http://"+s3Host+path, body, headers...)
	payload := cmp.Or(req.Header.Get(payloadField), "UNSIGNED-PAYLOAD")
	req.Header.Set(payloadField, payload)
	key := aws.Credentials{AccessKeyID: "key", SecretAccessKey: "key"}
	signer := v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true })
	require.NoError(n.t, signer.SignHTTP(n.t.Context(), key, req, payload, "s3", s3.Region, time.Now()))
	return req
}

// The rig must not count too little. A tier 1 write needs its copy on another node, and then a majority of the log.
func TestRig_CountsTheRoundTripsThatAWriteCannotAvoid(t *testing.T) {
	withCluster(t, options{}, func(c *cluster) {
		for _, entry := range c.entries() {
			put := func() { entry.rest("PUT", "/files/models/a", content(1, 4096)) }
			put()
			var trips float64
			moved := c.trafficOf(func() { trips = c.roundTrips(put) }).total()
			assert.GreaterOrEqual(t, trips, 2.0, entry.role)
			assert.Greater(t, moved.bytes, 4096, entry.role)
			assert.Equal(t, content(1, 4096), entry.s3("GET", "/models/a", nil).body)
		}
	})
}

func TestBudget_SmallGET(t *testing.T) {
	withCluster(t, options{}, func(c *cluster) {
		// One round trip finds the file, and another reads it from a node that has a copy.
		c.budget("GET of 4 KiB, first read", 2, func(entry *node) func() {
			c.master.rest("PUT", "/files/models/a", content(1, 4096))
			return func() { entry.rest("GET", "/files/models/a", nil) }
		})
	})
}
