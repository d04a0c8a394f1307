package peer

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/internal/env"
	"tiercel/messages"
	"tiercel/messages/decode"
)

const (
	callPath      = "/api/v1/storage/cluster/link-calls"
	maxErrorBytes = 16 << 10
)

// timeouts limits a request by its progress, so that a slow line works.
type timeouts struct {
	quiet  time.Duration // without progress, after which the node is asked whether it is ready
	probe  time.Duration // for that answer
	silent time.Duration // without progress, after which the request ends in any case
}

var defaultTimeouts = timeouts{quiet: time.Second, probe: 4 * time.Second, silent: 2 * time.Minute}

// endpoint is one node of another cluster, with the connections to it.
type endpoint struct {
	env        env.Env
	url, token string
	transport  *http.Transport // used without a client, so no redirect is followed
	timeouts   timeouts
	failed     atomic.Bool
	rechecking atomic.Bool
	received   atomic.Uint64 // reads of answers, of all calls
}

func newEndpoint(e env.Env, url string, s secret, p timeouts) *endpoint {
	return &endpoint{env: e, url: url, token: s.Token, timeouts: p, transport: &http.Transport{
		DialContext:            (&net.Dialer{Timeout: 10 * time.Second}).DialContext,
		TLSClientConfig:        &tls.Config{RootCAs: s.roots, MinVersion: tls.VersionTLS12},
		TLSHandshakeTimeout:    20 * time.Second,
		MaxIdleConnsPerHost:    2 * bulkCalls,
		IdleConnTimeout:        time.Minute, // shorter than that of a node
		MaxResponseHeaderBytes: maxErrorBytes,
		DisableCompression:     true,
	}}
}

// ready reports whether the node says soon that it can serve. On a full line the probe may time out; the node then
// counts as ready if answers to other calls have arrived meanwhile.
func (e *endpoint) ready(ctx context.Context) bool {
	before := e.received.Load()
	ctx, cancel := e.env.Timeout(ctx, e.timeouts.probe)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodHead, e.url+"/readyz?writes=true", nil)
	if err != nil {
		return false
	}
	resp, err := e.transport.RoundTrip(req)
	if err != nil {
		// Only a timeout can be due to a full line. Any other error means that the node is not ready.
		return ctx.Err() != nil && e.received.Load() != before
	}
	return resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
}

// recheck finds out in the background whether a failed endpoint works again, so that no call waits for that.
func (e *endpoint) recheck() {
	if e.rechecking.CompareAndSwap(false, true) {
		e.env.Go(func() {
			defer e.rechecking.Store(false)
			if ctx := context.Background(); e.env.Sleep(ctx, e.timeouts.quiet) && e.ready(ctx) {
				e.failed.Store(false)
			}
		})
	}
}

// progress is a reader that counts how often it was read.
type progress struct {
	from  io.Reader
	moved *atomic.Uint64
}

// Read implements io.Reader.
func (p progress) Read(into []byte) (int, error) {
	defer p.moved.Add(1)
	return p.from.Read(into)
}

// watch returns when a request has ended or should be given up. With others to try, it does not wait long for a node
// that is not ready.
func (e *endpoint) watch(ctx context.Context, moved *atomic.Uint64, others bool) {
	// The probe of ready takes time, so moved is read again afterwards: a request that has progressed meanwhile
	// continues.
	for last := e.env.Now(); e.env.Sleep(ctx, e.timeouts.quiet); {
		if moved.Swap(0) > 0 {
			last = e.env.Now()
		} else if e.env.Now().Sub(last) > e.timeouts.silent || (others && !e.ready(ctx) && moved.Load() == 0) {
			return
		}
	}
}

// post sends one encoded call. An error of the other cluster keeps its code and details; all others are unavailable.
func (e *endpoint) post(ctx context.Context, chunks [][]byte, size int, others bool) (*messages.LinkAnswer, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var moved atomic.Uint64
	e.env.Go(func() {
		defer cancel()
		e.watch(ctx, &moved, others)
	})
	// Reading net.Buffers consumes the slice, so each attempt gets a copy of it. The content is not copied.
	body := func() io.ReadCloser { return io.NopCloser(progress{new(net.Buffers(slices.Clone(chunks))), &moved}) }
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, e.url+callPath, body())
	if err != nil {
		return nil, e.broken(ctx, err)
	}
	req.ContentLength = int64(size)
	req.GetBody = func() (io.ReadCloser, error) { return body(), nil }
	req.Header["Idempotency-Key"] = nil // not sent; it lets the transport repeat a call on a stale connection
	req.Header.Set("Content-Type", messages.FramesType(model.LinkFormat))
	if e.token != "" {
		req.Header.Set("Authorization", "Bearer "+e.token)
	}
	resp, err := e.transport.RoundTrip(req)
	if err != nil {
		return nil, e.broken(ctx, err)
	}
	defer func() { _ = resp.Body.Close() }() // it was only read
	frames, err := messages.CheckFramesType(model.LinkFormat, "the cluster at "+e.url, resp.Header.Get("Content-Type"))
	if err != nil {
		return nil, err
	}
	// An answer must state its length, which is checked before the buffer is allocated. Anything else is an error of
	// the other cluster, or comes from another server, such as a proxy.
	if resp.StatusCode != http.StatusOK || !frames ||
		resp.ContentLength < 0 || resp.ContentLength > messages.MaxLinkBytes {
		return nil, e.refusal(resp)
	}
	data := make([]byte, resp.ContentLength)
	answer := &messages.LinkAnswer{}
	// Each read counts twice: for this request (watch), and for the endpoint (ready).
	if _, err := io.ReadFull(progress{progress{resp.Body, &e.received}, &moved}, data); err != nil {
		return nil, e.broken(ctx, err)
	}
	if messages.DecodeLink(data, answer, func(int64) error { return nil }) != nil {
		return nil, unavailable("the answer of %s is malformed", e.url)
	}
	return answer, nil
}

// broken describes a failed connection. It closes the idle ones, which are likely to be dead, too.
func (e *endpoint) broken(ctx context.Context, err error) error {
	e.transport.CloseIdleConnections()
	var network *net.OpError
	switch {
	case ctx.Err() != nil:
		return unavailable("%s has not answered in time", e.url)
	case errors.As(err, &x509.UnknownAuthorityError{}):
		return unavailable("the certificate of %s is of an unknown authority; name it as ca in --link-secrets", e.url)
	case errors.As(err, &network):
		err = network.Err // without the local port, which differs each time
	}
	return unavailable("%s cannot be reached: %w", e.url, err)
}

// refusal returns the error in an answer. It never quotes a server that is not Tiercel.
func (e *endpoint) refusal(resp *http.Response) error {
	var answer api.Error
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxErrorBytes))
	if err != nil || decode.Small.JSON(text, &answer) != nil ||
		!slices.Contains(model.Codes[:], model.Code(answer.Error.Code)) {
		return unavailable("%s does not answer like the HTTP API of Tiercel (status %d)", e.url, resp.StatusCode)
	}
	said := answer.Error
	return &model.Error{Code: model.Code(said.Code), Op: "link", Message: said.Message, Details: said.Details}
}
