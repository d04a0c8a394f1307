package cas

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"io"
	"path"
	"sync"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/files"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/internal/data/commit"
	"tiercel/internal/data/credit"
	"tiercel/internal/data/xet"
	"tiercel/internal/data/xet/wire"
	"tiercel/internal/env"
)

// heartbeatInterval is how often a slow response sends a few bytes. That keeps the client and load balancers from
// timing out, and a failed write shows that the client has left.
const heartbeatInterval = 5 * time.Second

// OpenRepo returns the repository at its current release, as the caller sees it.
type OpenRepo func() (commit.Repo, error)

// route is one method of a resource.
type route struct {
	method   string // POST, or GET, which includes HEAD
	resource string
	hasName  bool // the path is resource/PREFIX/NAME. NAME is a hash, and the prefix is ignored
	// serve answers the request. name is NAME, or the resource if the route has no name.
	serve func(c *request.Call, s *xet.Session, name string, openRepo OpenRepo) error
}

// streamedShards is the resource whose response is a stream of events. The other two resources for shards answer once,
// at the end, and send no heartbeats.
const streamedShards = "v2/shards"

var routes = []route{
	{method: "GET", resource: "v1/chunks", hasName: true, serve: serveChunk},
	{method: "POST", resource: "v1/xorbs", hasName: true, serve: serveXorb},
	{method: "POST", resource: "shards", serve: serveShard},
	{method: "POST", resource: "v1/shards", serve: serveShard},
	{method: "POST", resource: streamedShards, serve: serveShard},
}

// Routes returns the method and the resource of each route, for the tests that try all of them.
func Routes() (all []string) {
	for _, r := range routes {
		all = append(all, r.method+" "+r.resource)
	}
	return all
}

// Serve answers a request that the caller has authorized. resource is its path below the URL of the Xet session.
func Serve(c *request.Call, s *xet.Session, resource string, openRepo OpenRepo) error {
	dir, name := path.Split(resource)
	withoutPrefix := path.Dir(path.Clean(dir)) // v1/xorbs for v1/xorbs/default/NAME
	for _, r := range routes {
		if c.HTTP.IsPost() != (r.method == "POST") {
			continue
		}
		if r.hasName && r.resource == withoutPrefix {
			return r.serve(c, s, name, openRepo)
		}
		if !r.hasName && r.resource == resource {
			return r.serve(c, s, resource, openRepo)
		}
	}
	return model.Errorf(model.CodeNotFound, "route request",
		"%q is not served: Tiercel uses Xet only for uploads", parse.Clip(resource))
}

// serveChunk answers whether the repository already has a chunk. The response is a shard that lists xorbs which the
// client may refer to without sending them. They come from two sources:
//
//   - bases: stored files that begin with this chunk. Listing their chunks may need a read of the whole file;
//   - leftovers: the xorbs of an earlier push that was interrupted.
//
// Reusing content only saves time, so no failure to find it may fail the push.
func serveChunk(c *request.Call, s *xet.Session, name string, openRepo OpenRepo) error {
	hash, err := wire.ParseHash(name)
	if err != nil {
		return err
	}
	// A failed search counts as one without results. After a 404 the client simply sends the file, whereas after an
	// error it would wait for its retries.
	bases, _ := s.FindBases(c.Context(), hash, openRepo)
	leftovers, _ := s.FindLeftovers(c.Context())
	if len(bases)+len(leftovers) == 0 {
		return xet.ErrUnknownChunk
	}

	// The response is written after this handler has returned, when c is no longer valid. Take from it what is needed.
	// The base context has no timeout, and ends when the connection closes or the caller's credential is revoked.
	ctx := c.BaseContext()
	log := c.Env.Config.Logger
	memory := &lockedShare{share: c.Share(credit.Shared)}
	budget := scanBudget(c)

	offer := func(ctx context.Context) ([][]byte, error) {
		// Offer whatever each source has found, even if it or the other has failed.
		ofBases, basesErr := s.OfferAll(ctx, bases, budget, memory.reserve)
		ofLeftovers, leftoversErr := s.OfferLeftovers(ctx, leftovers, memory.reserve)
		return append(ofBases, ofLeftovers...), cmp.Or(basesErr, leftoversErr)
	}
	stream(c, "application/octet-stream", func(w *bufio.Writer) {
		defer memory.share.Close()
		err := sendShard(ctx, w, time.Tick(heartbeatInterval), offer)
		if err != nil && ctx.Err() == nil {
			log.Debug("a pushed file was not compared with the stored one, and is sent again", "error", err.Error())
		}
	})
	return nil
}

// sendShard writes a shard with the encoded lists of xorbs that offer returns, and returns the first error. The shard
// is complete and valid even if offer fails, because an invalid one would fail the push.
//
// The format has no heartbeat. So sendShard writes a filler at the beginning, and one for each tick while offer runs. A
// filler is a xorb whose only chunk has a random hash, which matches nothing that the client has.
func sendShard(
	ctx context.Context, w *bufio.Writer, ticks <-chan time.Time, offer func(context.Context) ([][]byte, error),
) error {
	var sentBytes int64 // the tail of a shard records the length of all that precedes it
	send := func(p []byte) error {
		sentBytes += int64(len(p))
		_, _ = w.Write(p) // Flush returns its error
		return w.Flush()
	}
	sendFiller := func() error {
		name := wire.Hash(sha256.Sum256([]byte(rand.Text())))
		return send(wire.AppendXorb(nil, name, []wire.Chunk{{Hash: name, Bytes: 1}}))
	}

	if err := send(wire.AppendHead(nil)); err != nil {
		return err
	}
	// With this filler, the shard has a xorb even if offer returns none before the first tick. Whether a client would
	// reject a shard without xorbs has not been tested.
	if err := sendFiller(); err != nil {
		return err
	}
	var lists [][]byte
	firstErr := keepAlive(ctx, ticks, sendFiller, func(ctx context.Context) (err error) {
		lists, err = offer(ctx)
		return err
	})

	// Continue after an error: the lists that were found are usable, and the shard needs its end.
	for _, list := range lists {
		err := send(list)
		firstErr = cmp.Or(firstErr, err)
	}
	err := send(wire.AppendTail(nil, sentBytes))
	return cmp.Or(firstErr, err)
}

// serveXorb stores a xorb in the Xet session.
func serveXorb(c *request.Call, s *xet.Session, name string, _ OpenRepo) error {
	hash, err := wire.ParseHash(name)
	if err != nil {
		return err
	}
	// Reserve the memory of the decoder before the body is read. A node that has none left answers with overloaded.
	memory := c.Share(credit.Shared)
	defer memory.Close()
	if err := memory.Take(wire.XorbReaderBytes); err != nil {
		return err
	}

	err = receive(c, s, func(ctx context.Context, _ int64, body io.Reader) error { return s.PutXorb(ctx, hash, body) })
	if err != nil {
		return err
	}
	return c.AnswerValue(map[string]bool{"was_inserted": true}) // the same response for a repeated xorb
}

// serveShard stores a shard, and then assembles and verifies the files that it describes. That reads each file once,
// and may take long.
func serveShard(c *request.Call, s *xet.Session, resource string, openRepo OpenRepo) error {
	var shardName string
	err := receive(c, s, func(ctx context.Context, size int64, body io.Reader) (err error) {
		shardName, err = s.PutShard(ctx, size, body)
		return err
	})
	if err != nil {
		return err
	}

	// StoreFiles skips the files that the repository already has. For a file that was not sent in full, it reads stored
	// content, and takes turns with the node's other scans.
	s.Turns = c.Env.ScanTurns
	if s.Repo, err = openRepo(); err != nil {
		return err
	}
	// As in serveChunk, the work may outlive c.
	ctx := c.BaseContext()
	log := c.Env.Config.Logger
	memory := &lockedShare{share: c.Share(credit.Shared)}
	storeFiles := func(ctx context.Context) error {
		defer memory.share.Close()
		return s.StoreFiles(ctx, shardName, memory.reserve, log)
	}

	if resource == streamedShards {
		stream(c, "application/x-ndjson", func(w *bufio.Writer) {
			sendEvents(ctx, w, time.Tick(heartbeatInterval), storeFiles)
		})
		return nil
	}
	if err := storeFiles(ctx); err != nil {
		return err
	}
	return c.AnswerValue(map[string]int{"result": 1}) // the protocol's response to a success; it is no count
}

// sendEvents runs work, and writes a line of JSON for each tick and one for the result. The status 200 is sent before
// the result is known, so an error is an event, too.
func sendEvents(ctx context.Context, w *bufio.Writer, ticks <-chan time.Time, work func(context.Context) error) {
	send := func(event map[string]any) error {
		if err := json.NewEncoder(w).Encode(event); err != nil {
			return err
		}
		return w.Flush()
	}
	// The event serves only as a heartbeat, so its progress never changes.
	heartbeat := func() error { return send(map[string]any{"type": "validating", "verified": 0, "total": 1}) }

	result := map[string]any{"type": "result"}
	if err := keepAlive(ctx, ticks, heartbeat, work); err != nil {
		result = map[string]any{"type": "error", "retryable": xet.Retryable(err), "message": parse.MessageOf(err)}
	}
	_ = send(result) // a client that gets no result repeats its request
}

// receive passes the body of a request to store. size is in bytes, or -1 for a chunked body.
func receive(c *request.Call, s *xet.Session, store func(ctx context.Context, size int64, body io.Reader) error) error {
	size, err := c.BodySize()
	if err != nil {
		return err
	}
	if err := c.ReadPlainContent(); err != nil { // reads the headers about the body, and rejects a compressed one
		return err
	}
	body := c.OpenBody(size)
	defer body.Close()
	storeErr := store(c.Within(files.PutTime(c, size)), size, body)

	// If the client has failed to send the body, that is the cause of storeErr, and the better error to report.
	bodyErr := body.Failure()
	// This must run whatever the result. Once any write of the Xet session has exceeded the quota, the session's
	// content is deleted. A concurrent write that has succeeded would otherwise create it again, and keep the quota
	// full. So that write fails here, too.
	storeErr = s.EndIfOverQuota(c.Context(), storeErr)
	return cmp.Or(bodyErr, storeErr)
}

// stream answers with a body that write produces after the handler has returned. write must not use c.
func stream(c *request.Call, contentType string, write func(*bufio.Writer)) {
	c.HTTP.SetContentType(contentType)
	c.HTTP.Response.Header.Set("X-Accel-Buffering", "no") // or nginx would hold the heartbeats back
	c.StreamWritten(write)
}

// keepAlive runs work and returns its result. Meanwhile it calls heartbeat for each tick. If that fails, the client has
// left, and keepAlive cancels work. It returns only after the last heartbeat, so the caller can then write again.
func keepAlive(
	ctx context.Context, ticks <-chan time.Time, heartbeat func() error, work func(context.Context) error,
) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var err error
	both := []func(){
		func() { err = work(ctx) },
		func() { sendHeartbeats(ctx, ticks, heartbeat) },
	}
	env.Each(env.Live{}, len(both), len(both), func(i int) {
		defer cancel() // whichever ends first stops the other
		both[i]()
	})
	return err
}

// sendHeartbeats calls heartbeat for each tick, until it fails or ctx ends.
func sendHeartbeats(ctx context.Context, ticks <-chan time.Time, heartbeat func() error) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticks:
			if err := heartbeat(); err != nil {
				return
			}
		}
	}
}

// lockedShare is a request's share of the node's memory. Package xet reserves from it on several goroutines, for which
// request.Share alone is not safe. Closing it needs no lock, because those goroutines have ended by then.
type lockedShare struct {
	mu    sync.Mutex
	share request.Share
}

// reserve adds bytes to the share, or returns overloaded.
func (m *lockedShare) reserve(bytes int64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.share.Take(bytes)
}

// scanBudget returns the limits for the scans of a request. A scan reads a stored file in order to find its chunks. A
// small request can cause large scans, so principals take turns, and each scan reserves its own memory.
func scanBudget(c *request.Call) xet.Budget {
	// Each scan gets its own copy of an empty share. Scans begin when c is no longer valid, so they cannot ask it.
	emptyShare := c.Share(credit.Shared)
	newShare := func() xet.Memory { return new(emptyShare) }
	return xet.Budget{Memory: newShare, Turns: c.Env.ScanTurns}
}
