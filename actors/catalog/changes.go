package catalog

import (
	"slices"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// maxWatchers limits the waiting AwaitChanges. Each node sends one at a time, however many consumers it has.
const maxWatchers = 4096

// watcher is an AwaitChanges that waits for a change of any feed. It is also the message that its timer sends.
type watcher struct {
	from  *actor.PID
	req   *messages.AwaitChanges
	timer runtime.Timer
}

// onAwaitChanges replies as soon as a feed has changed, and otherwise after watchTimeout. The reply needs no read
// index, because it only tells the sender which feeds to query.
func (c *Catalog) onAwaitChanges(ctx *runtime.Context, m *messages.AwaitChanges) {
	if len(c.watchers) >= maxWatchers {
		err := model.Errorf(model.CodeOverloaded, "wait for changes", "too many nodes are waiting for changes")
		ctx.Reply(&messages.AwaitChangesReply{Header: messages.ReplyHeader(m.Header), Error: messages.FromError(err)})
		return
	}
	w := &watcher{from: ctx.Sender(), req: m}
	if !c.answerWatcher(ctx, w, false) {
		w.timer = ctx.After(watchTimeout.Get(ctx), w)
		c.watchers = append(c.watchers, w)
	}
}

// answerWatchers follows each batch of entries, once its view is published.
func (c *Catalog) answerWatchers(ctx *runtime.Context) {
	c.watchers = slices.DeleteFunc(c.watchers, func(w *watcher) bool {
		answered := c.answerWatcher(ctx, w, false)
		if answered {
			w.timer.Stop()
		}
		return answered
	})
}

// onWatchTimeout ends a wait, so that its sender notices if this node is no longer the master.
func (c *Catalog) onWatchTimeout(ctx *runtime.Context, w *watcher) {
	if at := slices.Index(c.watchers, w); at >= 0 {
		c.watchers = slices.Delete(c.watchers, at, at+1)
		c.answerWatcher(ctx, w, true)
	}
}

// answerWatcher replies if a feed has changed or the wait is over, and reports whether it has.
func (c *Catalog) answerWatcher(ctx *runtime.Context, w *watcher, over bool) bool {
	// A catalog that is loading knows nothing yet. A reply without a position makes the next one name all feeds.
	reply := &messages.AwaitChangesReply{}
	if c.cat != nil {
		reply = c.cat.ChangedFeeds(w.req.Since)
	}
	if !over && !reply.All && len(reply.Feeds) == 0 {
		return false
	}
	reply.Header = messages.ReplyHeader(w.req.Header)
	ctx.Send(w.from, reply)
	return true
}
