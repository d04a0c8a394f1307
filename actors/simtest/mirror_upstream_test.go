package simtest

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"time"
)

const injectedPanic = "injected panic"

// upstreamLink is a node's connection to the upstream hub. It is slow, and has faults until the seed's clients stop.
type upstreamLink struct {
	*mirrorSeed
	n *siteNode
}

// strikes reports whether a fault occurs, and counts it.
func (l upstreamLink) strikes(fault string, oneIn int) bool {
	if l.stopped || l.world.Rand().IntN(oneIn) != 0 {
		return false
	}
	l.a.count(fault)
	return true
}

// transmit lets the time of a request or a packet pass.
func (l upstreamLink) transmit(ctx context.Context) error {
	switch {
	case l.strikes("upstream stalled", 80):
		return l.n.Wait(ctx, nil)
	case l.strikes("upstream disconnected", 15):
		return errors.New("connection reset")
	case l.strikes("fetch panicked", 80):
		panic(injectedPanic)
	}
	l.n.Sleep(ctx, l.a.duration(0, 400*time.Millisecond))
	return ctx.Err()
}

func (l upstreamLink) RoundTrip(req *http.Request) (*http.Response, error) {
	if l.n == l.stuck && strings.Contains(req.URL.Path, "/tree/") {
		return nil, l.n.Wait(req.Context(), nil)
	}
	if err := l.transmit(req.Context()); err != nil {
		return nil, err
	}
	if l.strikes("range ignored", 4) {
		req = req.Clone(req.Context())
		req.Header.Del("Range")
	}
	resp, err := l.hub.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	if l.strikes("upstream failed", 20) {
		resp.StatusCode = http.StatusBadGateway
	}
	if resp.StatusCode == http.StatusPartialContent {
		l.a.count("download resumed")
	}
	if strings.Contains(req.URL.Path, "/objects/") {
		resp.Body = upstreamBody{resp.Body, l, req.Context()}
	}
	return resp, nil
}

type upstreamBody struct {
	io.ReadCloser
	link upstreamLink
	ctx  context.Context
}

func (b upstreamBody) Read(p []byte) (int, error) {
	if err := b.link.transmit(b.ctx); err != nil {
		return 0, err
	}
	return b.ReadCloser.Read(p[:min(len(p), 8<<10)])
}
