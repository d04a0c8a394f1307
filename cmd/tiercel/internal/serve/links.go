package serve

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"runtime/debug"
	"sync"
	"time"

	"tiercel/actors/edge"
	"tiercel/actors/links"
	"tiercel/cluster/license"
	"tiercel/messages"
)

// nodeLinks is the link service of a running node. It checks the licence before a new link contacts the other cluster.
type nodeLinks struct {
	*links.Service
	client *edge.Client
	env    *linkEnv
}

func (s *serving) newLinks() *nodeLinks {
	env := &linkEnv{log: s.log}
	return &nodeLinks{
		links.New(links.Config{Cluster: s.client, Env: env, Dial: s.secrets.peers.Dial, Log: s.log}), s.client, env,
	}
}

// start drives the links in the background. stop returns when they no longer use the node.
func (l *nodeLinks) start(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	l.env.Go(func() {
		for ctx.Err() == nil { // again after a panic
			l.env.Go(func() { l.Run(ctx) })()
		}
	})
	return func() {
		cancel()
		l.env.running.Wait()
	}
}

// Plan implements httpapi.Links.
func (l *nodeLinks) Plan(ctx context.Context, asked *messages.LinkRow) (*messages.LinkBacklog, error) {
	if err := l.checkLicense(ctx); err != nil {
		return nil, err
	}
	return l.Service.Plan(ctx, asked)
}

// Add implements httpapi.Links.
func (l *nodeLinks) Add(ctx context.Context, asked *messages.LinkRow) (*messages.LinkStatus, error) {
	if err := l.checkLicense(ctx); err != nil {
		return nil, err
	}
	return l.Service.Add(ctx, asked)
}

func (l *nodeLinks) checkLicense(ctx context.Context) error {
	status, err := l.client.Cluster(ctx)
	if err != nil {
		return err
	}
	return license.Of(status.Cluster.GetLicense()).Deny(license.CrossDC).Err("add a link")
}

// linkEnv is the links.Env of a real node.
type linkEnv struct {
	log     *slog.Logger
	running sync.WaitGroup
}

// Now implements links.Env.
func (*linkEnv) Now() time.Time { return time.Now() }

// Random implements links.Env.
func (*linkEnv) Random() uint64 { return rand.Uint64() }

// Sleep implements links.Env.
func (*linkEnv) Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

// Timeout implements links.Env.
func (*linkEnv) Timeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, d)
}

// Go implements links.Env. It logs a panic, so that an answer of another cluster can never end this node.
func (e *linkEnv) Go(f func()) (wait func()) {
	done := make(chan struct{})
	e.running.Go(func() {
		defer close(done)
		defer func() {
			if broken := recover(); broken != nil {
				e.log.Error("panic in a link", "panic", fmt.Sprint(broken), "stack", string(debug.Stack()))
			}
		}()
		f()
	})
	return func() { <-done }
}
