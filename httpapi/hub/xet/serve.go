package xet

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"path"
	"sync"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/files"
	"tiercel/httpapi/hub/commit"
	"tiercel/httpapi/hub/pending"
	"tiercel/httpapi/hub/xet/wire"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/internal/credit"
)

// heartbeat keeps clients and load balancers waiting for a shard, and detects that they have left.
const heartbeat = 5 * time.Second

// OpenRepo returns the repository at its current release, as the caller sees it.
type OpenRepo func() (commit.Repo, error)

// Serve answers an authorized request. resource is its path below the session's URL.
func (s *Session) Serve(c *request.Call, resource string, current OpenRepo) error {
	dir, name := path.Split(resource)
	switch post := c.HTTP.IsPost(); {
	case post && (resource == "v2/shards" || resource == "v1/shards" || resource == "shards"):
		return s.serveShard(c, resource == "v2/shards", current)
	case post && path.Dir(path.Clean(dir)) == "v1/xorbs":
		return s.serveXorb(c, name)
	case !post && path.Dir(path.Clean(dir)) == "v1/chunks":
		return s.serveChunk(c, name, current)
	}
	return model.Errorf(model.CodeNotFound, "route request",
		"%q is not served: Tiercel uses Xet only for uploads", parse.Clip(resource))
}

// receive passes the body of a request to store.
func (s *Session) receive(c *request.Call, store func(ctx context.Context, size int64, body io.Reader) error) error {
	size, err := c.BodySize()
	if err = cmp.Or(err, c.ReadPlainContent()); err != nil {
		return err
	}
	body := c.OpenBody(size)
	defer body.Close()
	err = store(c.Within(files.PutTime(c, size)), size, body)
	return cmp.Or(body.Failure(), s.endIfOverQuota(c.Context(), err))
}

func (s *Session) serveXorb(c *request.Call, name string) error {
	held := c.Share(credit.Shared)
	defer held.Close()
	hash, err := wire.ParseHash(name)
	if err = cmp.Or(err, held.Take(wire.XorbReaderBytes)); err != nil {
		return err
	}
	err = s.receive(c, func(ctx context.Context, _ int64, body io.Reader) error { return s.PutXorb(ctx, hash, body) })
	if err != nil {
		return err
	}
	return c.AnswerValue(map[string]bool{"was_inserted": true})
}

func (s *Session) serveChunk(c *request.Call, name string, current OpenRepo) error {
	hash, err := wire.ParseHash(name)
	if err != nil {
		return err
	}
	list, err := s.Offer(c.Context(), hash, func(id pending.OID) (string, error) {
		repo, err := current()
		if err != nil {
			return "", err
		}
		wanted := map[pending.OID]commit.File{id: {}}
		err = repo.SearchCurrent(c.Context(), wanted, 0)
		return wanted[id].Path, err
	})
	if err != nil {
		return errUnknownChunk // the client then sends the file, and does not wait for retries
	}
	return files.Send(c, list)
}

func (s *Session) serveShard(c *request.Call, streamed bool, current OpenRepo) error {
	var name string
	err := s.receive(c, func(ctx context.Context, size int64, body io.Reader) (err error) {
		name, err = s.PutShard(ctx, size, body)
		return err
	})
	if err != nil {
		return err
	}
	if s.repo, err = current(); err != nil {
		return err
	}
	ctx, log, held := c.BaseContext(), c.Env.Config.Logger, &memory{share: c.Share(credit.Shared)}
	work := func(ctx context.Context) error {
		defer held.share.Close()
		return s.StoreFiles(ctx, name, held.reserve, log)
	}
	if streamed {
		c.HTTP.SetContentType("application/x-ndjson")
		c.HTTP.Response.Header.Set("X-Accel-Buffering", "no")
		c.HTTP.SetBodyStreamWriter(func(w *bufio.Writer) { report(ctx, w, time.Tick(heartbeat), work) })
		return nil
	}
	if err := work(ctx); err != nil {
		return err
	}
	return c.AnswerValue(map[string]int{"result": 1})
}

// report runs work, and writes an event for each tick and for the result. It cancels work if the client has left.
func report(ctx context.Context, w *bufio.Writer, ticks <-chan time.Time, work func(context.Context) error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan error)
	go func() { done <- work(ctx) }()
	for finished := false; !finished; {
		event := map[string]any{"type": "validating", "verified": 0, "total": 1}
		select {
		case <-ticks:
		case err := <-done:
			event, finished = map[string]any{"type": "result"}, true
			if err != nil {
				event["type"], event["retryable"] = "error", Retryable(err)
				event["message"] = parse.MessageOf(err)
			}
		}
		if cmp.Or(json.NewEncoder(w).Encode(event), w.Flush()) != nil {
			cancel()
		}
	}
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
