package serve

import (
	"context"
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync"

	"tiercel/cluster/license"
	"tiercel/internal/data/edge"
	"tiercel/internal/data/links"
	"tiercel/internal/env"
	"tiercel/messages"
)

// nodeLinks is the link service of a running node. It checks the licence before a new link contacts the other cluster.
type nodeLinks struct {
	*links.Service
	client *edge.Client
	env    *linkEnv

	starting sync.Mutex // no session starts after stop
	ctx      context.Context
	cancel   func()
}

func (s *serving) newLinks() *nodeLinks {
	l := &nodeLinks{client: s.client, env: &linkEnv{log: s.log}}
	l.Service = links.New(links.Config{
		Cluster: s.client, Env: l.env, Dial: s.secrets.peers.Dial, Log: s.log, Audit: s.auditLink,
	})
	l.ctx, l.cancel = context.WithCancel(context.Background())
	return l
}

// drive implements link.Driver.
func (l *nodeLinks) drive(name string, ended func(panicked bool)) (cancel func()) {
	l.starting.Lock()
	defer l.starting.Unlock()
	if l.ctx.Err() != nil {
		return func() {}
	}
	return l.Drive(l.ctx, name, ended)
}

// stop returns when the links no longer use the node.
func (l *nodeLinks) stop() {
	l.starting.Lock()
	l.cancel()
	l.starting.Unlock()
	l.env.running.Wait()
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

// linkEnv is the env.Env of a real node.
type linkEnv struct {
	env.Live
	log     *slog.Logger
	running sync.WaitGroup
}

// Go implements env.Env. It logs a panic, so that an answer of another cluster can never end this node.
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
