package cas

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"io"
	"log/slog"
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

// heartbeat keeps clients and load balancers waiting for a response, and detects that they have left.
const heartbeat = 5 * time.Second

// OpenRepo returns the repository at its current release, as the caller sees it.
type OpenRepo func() (commit.Repo, error)

// route is one method of a resource. GET includes HEAD.
type route struct {
	method, resource string
	named            bool // the resource is followed by /PREFIX/NAME
	serve            func(c *request.Call, s *xet.Session, name string, current OpenRepo) error
}

var routes = []route{
	{"GET", "v1/chunks", true, serveChunk},
	{"POST", "v1/xorbs", true, serveXorb},
	{"POST", "shards", false, serveShard},
	{"POST", "v1/shards", false, serveShard},
	{"POST", streamedShards, false, serveShard},
}

// streamedShards is answered with a stream of events.
const streamedShards = "v2/shards"

// Routes returns the method and the resource of each route, for the tests that try all of them.
func Routes() (all []string) {
	for _, r := range routes {
		all = append(all, r.method+" "+r.resource)
	}
	return all
}

// Serve answers an authorized request. resource is its path below the session's URL.
func Serve(c *request.Call, s *xet.Session, resource string, current OpenRepo) error {
	dir, name := path.Split(resource)
	for _, r := range routes {
		switch {
		case c.HTTP.IsPost() != (r.method == "POST"):
		case r.named && r.resource == path.Dir(path.Clean(dir)):
			return r.serve(c, s, name, current)
		case !r.named && r.resource == resource:
			return r.serve(c, s, resource, current)
		}
	}
	return model.Errorf(model.CodeNotFound, "route request",
		"%q is not served: Tiercel uses Xet only for uploads", parse.Clip(resource))
}

// receive passes the body of a request to store.
func receive(c *request.Call, s *xet.Session, store func(ctx context.Context, size int64, body io.Reader) error) error {
	size, err := c.BodySize()
	if err = cmp.Or(err, c.ReadPlainContent()); err != nil {
		return err
	}
	body := c.OpenBody(size)
	defer body.Close()
	err = store(c.Within(files.PutTime(c, size)), size, body)
	return cmp.Or(body.Failure(), s.EndIfOverQuota(c.Context(), err))
}

func serveXorb(c *request.Call, s *xet.Session, name string, _ OpenRepo) error {
	held := c.Share(credit.Shared)
	defer held.Close()
	hash, err := wire.ParseHash(name)
	if err = cmp.Or(err, held.Take(wire.XorbReaderBytes)); err != nil {
		return err
	}
	err = receive(c, s, func(ctx context.Context, _ int64, body io.Reader) error { return s.PutXorb(ctx, hash, body) })
	if err != nil {
		return err
	}
	return c.AnswerValue(map[string]bool{"was_inserted": true})
}

func serveChunk(c *request.Call, s *xet.Session, name string, current OpenRepo) error {
	hash, err := wire.ParseHash(name)
	if err != nil {
		return err
	}
	// After any error the client gets 404. It then sends the file, and does not wait for retries.
	bases, _ := s.FindBases(c.Context(), hash, current)
	leftovers, _ := s.FindLeftovers(c.Context())
	if len(bases)+len(leftovers) == 0 {
		return xet.ErrUnknownChunk
	}
	ctx, log, held, may := c.BaseContext(), c.Env.Config.Logger, &memory{share: c.Share(credit.Shared)}, budgetOf(c)
	stream(c, "application/octet-stream", func(w *bufio.Writer) {
		defer held.share.Close()
		logSkipped(ctx, log, sendList(ctx, w, time.Tick(heartbeat), func(ctx context.Context) ([][]byte, error) {
			ofFiles, err := s.OfferAll(ctx, bases, may, held.reserve)
			ofXorbs, failure := s.OfferLeftovers(ctx, leftovers, held.reserve)
			return append(ofFiles, ofXorbs...), cmp.Or(err, failure)
		}))
	})
	return nil
}

// sendList writes a shard with the xorbs that work returns. Until then it writes xorbs of a chunk that no file has. The
// shard is valid even if work fails, because an invalid one would fail the push.
func sendList(
	ctx context.Context, w *bufio.Writer, ticks <-chan time.Time, work func(context.Context) ([][]byte, error),
) error {
	size := int64(0)
	send := func(p []byte) error {
		size += int64(len(p))
		_, _ = w.Write(p) // Flush returns its error
		return w.Flush()
	}
	filler := func() error {
		name := wire.Hash(sha256.Sum256([]byte(rand.Text())))
		return send(wire.AppendXorb(nil, name, []wire.Chunk{{Hash: name, Bytes: 1}}))
	}
	if err := cmp.Or(send(wire.AppendHead(nil)), filler()); err != nil {
		return err
	}
	var lists [][]byte
	err := keepAlive(ctx, ticks, filler, func(ctx context.Context) (err error) {
		lists, err = work(ctx)
		return err
	})
	for _, xorbs := range lists {
		err = cmp.Or(err, send(xorbs))
	}
	return cmp.Or(err, send(wire.AppendTail(nil, size)))
}

// stream answers with a body that write produces after the handler has returned. write must not use c.
func stream(c *request.Call, contentType string, write func(*bufio.Writer)) {
	c.HTTP.SetContentType(contentType)
	c.HTTP.Response.Header.Set("X-Accel-Buffering", "no")
	c.StreamWritten(write)
}

// keepAlive returns the result of work, and calls beat for each tick until then. It cancels work if beat fails, because
// the client has left.
func keepAlive(ctx context.Context, ticks <-chan time.Time, beat func() error, work func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var err error
	env.Each(env.Live{}, 2, 2, func(i int) {
		defer cancel()
		if i == 0 {
			err = work(ctx)
		} else {
			keepBeating(ctx, ticks, beat)
		}
	})
	return err
}

// keepBeating calls beat for each tick, until it fails or ctx ends.
func keepBeating(ctx context.Context, ticks <-chan time.Time, beat func() error) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticks:
			if beat() != nil {
				return
			}
		}
	}
}

func logSkipped(ctx context.Context, log *slog.Logger, err error) {
	if err != nil && ctx.Err() == nil {
		log.Debug("a pushed file was not compared with the stored one, and is sent again", "error", err.Error())
	}
}

func serveShard(c *request.Call, s *xet.Session, resource string, current OpenRepo) error {
	var name string
	err := receive(c, s, func(ctx context.Context, size int64, body io.Reader) (err error) {
		name, err = s.PutShard(ctx, size, body)
		return err
	})
	if err != nil {
		return err
	}
	s.Turns = c.Env.ScanTurns
	if s.Repo, err = current(); err != nil {
		return err
	}
	ctx, log, held := c.BaseContext(), c.Env.Config.Logger, &memory{share: c.Share(credit.Shared)}
	work := func(ctx context.Context) error {
		defer held.share.Close()
		return s.StoreFiles(ctx, name, held.reserve, log)
	}
	if resource == streamedShards {
		stream(c, "application/x-ndjson", func(w *bufio.Writer) { report(ctx, w, time.Tick(heartbeat), work) })
		return nil
	}
	if err := work(ctx); err != nil {
		return err
	}
	return c.AnswerValue(map[string]int{"result": 1})
}

// report runs work, and writes an event for each tick and for the result.
func report(ctx context.Context, w *bufio.Writer, ticks <-chan time.Time, work func(context.Context) error) {
	send := func(event map[string]any) error { return cmp.Or(json.NewEncoder(w).Encode(event), w.Flush()) }
	beat := func() error { return send(map[string]any{"type": "validating", "verified": 0, "total": 1}) }
	result := map[string]any{"type": "result"}
	if err := keepAlive(ctx, ticks, beat, work); err != nil {
		result = map[string]any{"type": "error", "retryable": xet.Retryable(err), "message": parse.MessageOf(err)}
	}
	_ = send(result) // the client repeats a request without a result
}

// memory is a request.Share for concurrent use.
type memory struct {
	lock  sync.Mutex
	share request.Share
}

func (m *memory) reserve(bytes int64) error {
	m.lock.Lock()
	defer m.lock.Unlock()
	return m.share.Take(bytes)
}

func budgetOf(c *request.Call) xet.Budget {
	empty := c.Share(credit.Shared)
	return xet.Budget{Memory: func() xet.Memory { return new(empty) }, Turns: c.Env.ScanTurns}
}
