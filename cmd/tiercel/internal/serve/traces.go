package serve

import (
	"context"
	"io"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/s3"
	"tiercel/internal/traces"
	"tiercel/internal/version"
	"tiercel/messages"
)

// lastSpansTimeout is how long a receiver of traces may delay the end of the process.
const lastSpansTimeout = 2 * time.Second

// openTraces sets s.tracer and s.closeTraces if tracing is on.
func (s *serving) openTraces(node model.NodeID) error {
	if s.cfg.Traces.URL == "" {
		return nil
	}
	provider, err := traces.Export(s.cfg.Traces.URL, s.cfg.Traces.Share, string(node), version.Version, s.log)
	if err != nil {
		return err
	}
	s.tracer = provider.Tracer("tiercel")
	s.closeTraces = func() {
		ctx, cancel := context.WithTimeout(context.Background(), lastSpansTimeout)
		defer cancel()
		if err := provider.Shutdown(ctx); err != nil {
			s.log.Warn("the last traces could not be sent", "error", err)
		}
	}
	return nil
}

func (s *serving) s3Store() s3.Store {
	if s.tracer == nil {
		return s.client
	}
	return tracedStore{s.client}
}

// tracedStore copies the span out of an S3 request's context for the calls that go on in other goroutines. That
// context belongs to fasthttp, which reuses it for the next request.
type tracedStore struct{ s3.Store }

func withOwnSpan(ctx context.Context) context.Context {
	return context.WithValue(ctx, traces.Key{}, ctx.Value(traces.Key{}))
}

// Put implements s3.Store.
func (t tracedStore) Put(ctx context.Context, req *model.PutRequest) (*messages.PutReply, error) {
	return t.Store.Put(withOwnSpan(ctx), req)
}

// Content implements s3.Store.
func (t tracedStore) Content(
	ctx context.Context, tenant, path string, row *messages.FileRow, from, length uint64,
) (io.ReadCloser, error) {
	return t.Store.Content(withOwnSpan(ctx), tenant, path, row, from, length)
}
