package webhooks

import (
	"context"
	"slices"
	"sync"
	"time"

	"tiercel/internal/env"
	"tiercel/messages"
)

const (
	// ackPause limits all deliveries together to 40 log entries a second.
	ackPause = 25 * time.Millisecond
	// maxAckItems keeps a command below 200 KiB.
	maxAckItems = 250
)

// progressLog stores the progress of many deliveries with one command.
type progressLog struct {
	catalog Catalog
	env     env.Env
	wake    chan struct{}

	mu    sync.Mutex
	queue []*pendingProgress // one for each delivery, and for those that have ended during the last command
}

type pendingProgress struct {
	term     uint64
	progress *messages.WebhookProgress
	done     chan struct{}
	stored   bool // valid once done is closed
}

func newProgressLog(catalog Catalog, e env.Env) *progressLog {
	return &progressLog{catalog: catalog, env: e, wake: make(chan struct{}, 1)}
}

// store reports whether the catalog has certainly stored the progress.
func (l *progressLog) store(ctx context.Context, term uint64, progress *messages.WebhookProgress) bool {
	p := &pendingProgress{term: term, progress: progress, done: make(chan struct{})}
	l.mu.Lock()
	l.queue = append(l.queue, p)
	l.mu.Unlock()
	select {
	case l.wake <- struct{}{}:
	default:
	}
	return l.env.Wait(ctx, p.done) == nil && p.stored
}

func (l *progressLog) run(ctx context.Context) {
	for l.env.Wait(ctx, l.wake) == nil {
		for batch := l.take(); len(batch) > 0 && ctx.Err() == nil; batch = l.take() {
			l.commit(ctx, batch)
			l.env.Sleep(ctx, ackPause)
		}
	}
}

// take removes the first items of the queue that have the same term.
func (l *progressLog) take() []*pendingProgress {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := 0
	for n < min(len(l.queue), maxAckItems) && l.queue[n].term == l.queue[0].term {
		n++
	}
	batch := slices.Clone(l.queue[:n])
	l.queue = slices.Delete(l.queue, 0, n)
	return batch
}

func (l *progressLog) commit(ctx context.Context, batch []*pendingProgress) {
	ack := &messages.AckWebhooks{Term: batch[0].term}
	for _, p := range batch {
		ack.Progress = append(ack.Progress, p.progress)
	}
	ctx, cancel := l.env.Timeout(ctx, catalogTimeout)
	defer cancel()
	res, err := l.catalog.ChangeWebhooks(ctx, &messages.ChangeWebhooks{Action: &messages.ChangeWebhooks_Ack{Ack: ack}})
	for i, p := range batch {
		p.stored = err == nil && i < len(res.GetVerdicts()) && res.Verdicts[i] == 1
		close(p.done)
	}
}
