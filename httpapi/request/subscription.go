package request

import (
	"errors"
	"io"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/admission"
	"tiercel/httpapi/pipeline"
)

// Subscribe implements pipeline.Request.
func (r *protocolCall) Subscribe(run func(pipeline.Stream) error) error {
	c := (*Call)(r)
	if err := c.BeginLongWait(); err != nil {
		return err
	}
	// The session stays marked as waiting, so it must not serve another request.
	c.HTTP.SetConnectionClose()
	c.Stream(&subscription{env: c.Env, session: c.session, run: run}, -1)
	return nil
}

// subscription is the body of Subscribe, and the pipeline.Stream of its function.
type subscription struct {
	io.Writer // set by WriteTo. The server sends each write as a chunk, and flushes it
	env       *Env
	session   *admission.Session
	run       func(pipeline.Stream) error
}

func (*subscription) Read([]byte) (int, error) { return 0, errors.ErrUnsupported } // WriteTo is always preferred
func (*subscription) Close() error             { return nil }

func (s *subscription) WriteTo(w io.Writer) (int64, error) {
	s.Writer = w
	return 0, s.run(s) // fasthttp ignores the count of a chunked body
}

// Check implements pipeline.Stream.
func (s *subscription) Check() error {
	s.session.Recheck(time.Now())
	if err := s.session.Revoked(); err != nil {
		return err
	}
	if s.env.Config.Changes.WaitsEnded() {
		return model.Errorf(model.CodeUnavailable, "listen", "this node is shutting down")
	}
	return nil
}
