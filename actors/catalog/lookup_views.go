package catalog

import (
	"slices"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	rules "tiercel/cluster/catalog"
	"tiercel/messages"
)

// lookedUp is the result of an offloaded lookup. reply is nil if the view has failed.
type lookedUp struct {
	waitingLookup
	reply *messages.LookupReply
}

// isListing reports whether an item is a List or a Query that a view can answer. Other ones are answered in the
// mailbox.
func isListing(item *messages.LookupItem) bool {
	return (item.GetList() != nil && rules.ViewCanList(item.GetList())) ||
		(item.GetQuery() != nil && rules.ViewCanAnswer(item.GetQuery()))
}

func readsView(item *messages.LookupItem) bool {
	return item.GetStat() != nil || item.GetManifest() != nil || isListing(item)
}

// canAnswer reports whether a lookup can be answered now. The catalog must have applied its index. A lookup with a
// listing also needs one of the maxOffloaded slots, whereas others are answered in the mailbox if there is none.
func (c *Catalog) canAnswer(ctx *runtime.Context, m *messages.Lookup) bool {
	return c.hasApplied(m) && (c.offloaded < maxOffloaded.Get(ctx) || !slices.ContainsFunc(m.Items, isListing))
}

// hasApplied reports whether the catalog has the index of a lookup, and all entries that it had before a restart of the
// actor. With an older state, the master would take the copies of new volumes for strays.
func (c *Catalog) hasApplied(m *messages.Lookup) bool {
	return c.cat != nil && c.cat.Applied() >= max(m.MinApplied, c.cfg.Direct.applied.Load())
}

// offload answers the lookups of files and the listings from the current view, so that they delay neither the next
// batch nor other lookups. It reports whether it has taken the lookup.
func (c *Catalog) offload(ctx *runtime.Context, to *actor.PID, m *messages.Lookup) bool {
	// An index in memory never waits for a disk, and is read in the mailbox.
	if !c.onDisk || c.offloaded >= maxOffloaded.Get(ctx) || !slices.ContainsFunc(m.Items, readsView) {
		return false
	}
	reply := &messages.LookupReply{
		Header: messages.ReplyHeader(m.Header), Answers: make([]*messages.LookupAnswer, len(m.Items)),
	}
	for i, item := range m.Items {
		// These items need the catalog itself, which only the mailbox may use. The view has the same applied index.
		if !readsView(item) {
			reply.Answers[i] = c.answerItem(ctx, item)
		}
	}
	v := c.cfg.Direct.acquire()
	if v == nil {
		return false
	}
	c.offloaded++
	ctx.Offload(func() any {
		defer v.release()
		reply.Applied = v.Applied()
		if v.Read(func(r *rules.ViewReader) {
			for i, item := range m.Items {
				if readsView(item) {
					reply.Answers[i] = files{r}.answer(item)
				}
			}
		}) != nil {
			reply = nil
		}
		return lookedUp{waitingLookup{to, m}, reply}
	})
	return true
}

// onLookedUp sends a reply. After a failure it repeats the lookup with the index itself, where a failure stops the
// node. If the catalog was replaced meanwhile, the sender repeats it.
func (c *Catalog) onLookedUp(ctx *runtime.Context, m lookedUp) {
	c.offloaded--
	if m.reply != nil {
		ctx.SendBulk(m.from, m.reply)
	} else if c.hasApplied(m.req) && c.follows(m.req) {
		c.answerHere(ctx, m.from, m.req)
	}
	c.answerWaiting(ctx)
}
