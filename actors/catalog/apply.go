package catalog

import (
	"go.etcd.io/raft/v3/raftpb"

	"tiercel/actors/runtime"
	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
	"tiercel/messages"
)

const entryBytes = 4 << 10 // see turnEntries

// backlog has the entries that the log has delivered and that are not applied yet. The log's window limits it.
type backlog struct {
	entries []*messages.LogEntry
	turn    int // entries of the current turn; from turnEntries on, an empty ApplyEntries from this actor is due
}

// take removes and returns the first entries, until their weight reaches most. An entry weighs 1, plus 1 for each
// entryBytes of its data.
func (b *backlog) take(most int) (batch []*messages.LogEntry, weight int) {
	n := 0
	for ; n < len(b.entries) && weight < most; n++ {
		weight += 1 + len(b.entries[n].Data)/entryBytes
	}
	batch = b.entries[:n]
	b.entries = b.entries[n:]
	return batch, weight
}

// onApply queues entries, and applies as many as the current turn allows. A turn is the work between two pauses for
// other messages. When it is used up, the actor sends itself an empty ApplyEntries, which queues behind those messages
// and starts the next turn.
func (c *Catalog) onApply(ctx *runtime.Context, m *messages.ApplyEntries) {
	b := &c.backlog
	if len(m.Entries) == 0 {
		b.turn = 0
	}
	if c.cat == nil || c.ended {
		return // the log resends after CatalogLoaded
	}
	b.entries = append(b.entries, m.Entries...)
	if batch, weight := b.take(turnEntries.Get(ctx) - b.turn); weight > 0 {
		c.applyBatch(ctx, batch)
		b.turn += weight
		if b.turn >= turnEntries.Get(ctx) {
			ctx.Send(ctx.Self(), &messages.ApplyEntries{})
		}
	}
}

// drain applies the whole backlog. The log expects that its requests see all entries that it has delivered.
func (c *Catalog) drain(ctx *runtime.Context) {
	for len(c.backlog.entries) > 0 && !c.ended {
		batch, _ := c.backlog.take(turnEntries.Get(ctx))
		c.applyBatch(ctx, batch)
	}
}

// applyBatch applies entries in order. It skips entries that are already applied, which a restarted log may send again.
func (c *Catalog) applyBatch(ctx *runtime.Context, entries []*messages.LogEntry) {
	defer clear(entries) // the backlog's array would keep them in memory
	done := &messages.CommandsApplied{}
	c.cat.Begin()
	for _, e := range entries {
		next := c.cat.Applied() + 1
		// Right after a load (syncing), entries that were sent for the previous state may leave a gap. At any other
		// time a gap is a bug, and applying past it would make this catalog differ from the others.
		if e.Index < next || (e.Index > next && c.syncing) { // the log resends from the applied index that we reported
			continue
		}
		if e.Index > next {
			c.endBatch()
			c.ended = true
			ctx.Runtime().Halt(model.Errorf(model.CodeInternal, "apply", "entry %d came after %d", e.Index, next-1))
			return
		}
		outcome, err := c.applyOne(ctx, e)
		if err != nil {
			c.cat.End()
			c.fail(ctx, err)
			return
		}
		c.syncing = false
		raise(&c.cfg.Direct.applied, e.Index)
		c.term = e.Term
		if outcome != nil {
			done.Outcomes = append(done.Outcomes, outcome)
		}
	}
	c.endBatch()
	if c.logMembersChanged || len(c.registrations) > 0 {
		// The log needs the Raft ids and addresses of new workers to reach them.
		c.registered(ctx)
	}
	ctx.Send(ctx.Runtime().Local(messages.LogPath),
		&messages.EntriesApplied{Applied: c.cat.Applied(), TermStarts: c.cat.Cluster().GetTermStarts()})
	if len(done.Outcomes) > 0 {
		done.Applied = c.cat.Applied()
		ctx.Send(ctx.Runtime().Local(messages.CoordinatorPath), done)
	}
	c.answerWaiting(ctx)
	c.answerWatchers(ctx)
	c.watchFinalization(ctx)
}

func (c *Catalog) endBatch() {
	c.cat.End()
	c.cfg.Direct.publish(c.cat)
}

// applyOne applies one entry. The outcome is nil unless this node proposed the command and expects a reply.
func (c *Catalog) applyOne(ctx *runtime.Context, e *messages.LogEntry) (*messages.CommitOutcome, error) {
	// These entries have no command: a change of the voters, or the empty entry with which a leader begins its term.
	if e.Kind != raftNormal || len(e.Data) == 0 {
		// Raft's own entries change nothing but the voters and the applied index.
		conf, err := logconf.Fold(c.conf, e.Index, raftpb.EntryType(e.Kind), e.Data, c.cfg.Takeover)
		if err != nil {
			return nil, err
		}
		c.setConf(conf)
		return nil, c.cat.Advance(e.Index)
	}
	cmd := e.Decoded
	if cmd == nil {
		var err error
		if cmd, err = e.Command(); err != nil {
			return nil, err
		}
	}
	result, err := c.cat.Apply(e.Index, cmd)
	if err != nil {
		return nil, err
	}
	c.logMembersChanged = c.logMembersChanged || changesLogMembers(cmd)
	// An empty code means that the catalog has accepted the command.
	if r := cmd.GetRegisterWorker(); r != nil && result.GetCode() == "" {
		c.registrations = append(c.registrations, r.Node)
	}
	if cmd.Proposal == 0 || cmd.Origin != string(ctx.Runtime().Node()) {
		return nil, nil
	}
	return &messages.CommitOutcome{
		Proposal: cmd.Proposal, Result: result, Index: e.Index, WorkRows: c.cat.Work().InRows(),
	}, nil
}
