package coordinator

import (
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/pace"
	"tiercel/cluster/proposal"
	"tiercel/messages"
)

const maxProposals = 1 << 17

// pending is a command that was passed to the log and has no outcome yet.
type pending struct {
	to     *actor.PID // gets the outcome
	id     uint64     // number that the sender gave it
	since  time.Time
	write  write
	held   bool // its outcome waits for the standby
	waits  waits
	tenant string
	bulk   bool
	joins  bool                                            // it composes a file
	rules  string                                          // the tenant whose encoding rules it changes
	worker string                                          // that it registers
	disks  bool                                            // it changes the disks of a worker
	frees  bool                                            // it may delete or replace content
	effect effect                                          // on quotas
	then   func(*runtime.Context, *messages.CommitOutcome) // of a command of the master, instead of to
}

// paced reports whether an outcome may cause a pause. A successful completion does not: it has consumed its parts, so
// it cannot be repeated without new writes.
func (p *pending) paced(o *messages.CommitOutcome) bool {
	return p.bulk && (!p.joins || o.Result.GetCode() != "")
}

// onCommit passes the admissible commands to the log, numbered by the coordinator.
func (c *Coordinator) onCommit(ctx *runtime.Context, m *messages.Commit) {
	if len(c.proposals)+len(m.Commands) > maxProposals || c.delayed(ctx, m) {
		reply := &messages.CommitReply{Header: messages.ReplyHeader(m.Header), MasterMs: c.masterMs(ctx)}
		for _, cmd := range m.Commands {
			reply.Outcomes = append(reply.Outcomes, &messages.CommitOutcome{Proposal: cmd.Proposal, Dropped: true})
		}
		ctx.Reply(reply)
		return
	}
	var batch []proposal.Entry
	to := ctx.Sender()
	now := ctx.Now()
	date := ctx.WallClock().UnixMilli()
	bytes := 0
	running := c.expiry.runningMs(now)
	terms := c.terms(sentByMaster(ctx))
	for _, cmd := range m.Commands {
		w := write{cmd.GetSession(), cmd.GetSequence()}
		// This is a retry of a command that is still on its way through the log. The outcome of that one answers it.
		if c.redundant(ctx, w) {
			continue
		}
		// The message must not change, so the master's fields go into a copy. Origin and Proposal make the local
		// catalog return the outcome here.
		own := messages.CopyCommand(cmd)
		own.Origin = string(ctx.Runtime().Node())
		own.Proposal = c.lastRequest + 1
		own.RunningMs = running
		own.ProposedUnixMs = date // one clock dates all versions, whichever node took the write
		// While there is no room for metadata, this marks the command, so that the catalog refuses it if it adds rows.
		c.metadata.restrict(own)
		entry, err := proposal.Admit(own, terms)
		if err != nil {
			c.reject(ctx, m.Header, cmd, rejection(err))
			continue
		}
		// These obstacles pass. Dropped is no rejection: it makes the sender repeat the command. The first two hold
		// back the drop of a volume until the standby and the archive have the entries that emptied it.
		if c.tooSoon(cmd) || c.notJournaled(ctx, cmd) || c.beforeStart(cmd) || !c.metadata.spend(cmd) {
			c.reject(ctx, m.Header, cmd, &messages.CommitOutcome{Dropped: true})
			continue
		}
		c.lastRequest++
		tenant, bulk := pace.Classify(cmd)
		c.proposals[c.lastRequest] = &pending{
			to: to, id: cmd.Proposal, since: now, write: w, effect: effectOf(cmd),
			frees: cmd.Session != 0 && cmd.GetStageExtents() == nil, worker: cmd.GetRegisterWorker().GetNode(),
			tenant: tenant, bulk: bulk, joins: cmd.GetComposeFile() != nil, rules: cmd.GetSetEncoding().GetTenant(),
			disks: cmd.GetChangeDisks() != nil, waits: waitsFor(cmd, c.Cluster.GetTiers()),
		}
		if _, retry := c.repeats.inFlight[w]; !retry { // else its volume could be sealed under another write
			c.arrived(ctx, cmd)
		}
		if w.session != 0 {
			c.repeats.inFlight[w] = c.lastRequest
		}
		bytes += len(entry.Data)
		if bytes > maxProposeBytes.Get(ctx) && len(batch) > 0 {
			appendToLog(ctx, batch...)
			batch = batch[:0]
			bytes = len(entry.Data)
		}
		batch = append(batch, entry)
	}
	if len(batch) > 0 {
		appendToLog(ctx, batch...)
	}
}

// maxCommitAge is how long a Commit may have been on its way. It is below the time after which the clients give up an
// attempt and try another node.
const maxCommitAge = 4 * time.Second

// masterMs returns the time that gateways echo in Commit.HeardMs, so that no two clocks are compared.
func (c *Coordinator) masterMs(ctx *runtime.Context) int64 {
	return 1 + ctx.Now().Sub(c.startedAt).Milliseconds()
}

// delayed reports whether a Commit may have waited in a socket, for example during a partition. Its clients may have
// repeated their requests elsewhere and written again since. Its gateway sends again what is still wanted.
func (c *Coordinator) delayed(ctx *runtime.Context, m *messages.Commit) bool {
	age := c.masterMs(ctx) - m.HeardMs // negative: the time is that of an earlier coordinator
	return m.HeardMs != 0 && (age < 0 || age > maxCommitAge.Milliseconds())
}

// sentByMaster reports whether the current message comes from an actor of the master. Those are on this node, and
// another node cannot forge such a sender (actors/runtime/live/inbound.go).
func sentByMaster(ctx *runtime.Context) bool {
	return ctx.Sender().GetAddress() == ctx.Runtime().Address() && ctx.Sender().GetId() != messages.GatewayPath
}

// appendToLog passes admitted commands to the log. No other code sends it commands.
func appendToLog(ctx *runtime.Context, entries ...proposal.Entry) {
	m := &messages.Propose{
		Header: &messages.Header{}, Commands: make([]*messages.Command, len(entries)),
		Encoded: make([][]byte, len(entries)),
	}
	for i, e := range entries {
		m.Commands[i] = e.Command
		m.Encoded[i] = e.Data
	}
	ctx.Request(ctx.Runtime().Local(messages.LogPath), m)
}

// rejection returns the outcome of a command that was not admitted.
func rejection(err error) *messages.CommitOutcome {
	e := messages.FromError(err)
	return &messages.CommitOutcome{Result: &messages.CommandResult{Code: e.Code, Message: e.Message}}
}

// reject answers one command of a Commit that does not enter the log. The other commands are not affected.
func (c *Coordinator) reject(
	ctx *runtime.Context, h *messages.Header, cmd *messages.Command, outcome *messages.CommitOutcome,
) {
	c.applyQuotaOutcome(&pending{effect: effectOf(cmd)}, outcome)
	outcome.Proposal = cmd.Proposal
	ctx.Reply(&messages.CommitReply{Header: messages.ReplyHeader(h), Outcomes: []*messages.CommitOutcome{outcome}})
}

// beforeStart reports whether a command would change a file although the log does not have the start of this master
// yet. A gateway may send one when the same node is elected again. MasterStarted must come first, because
// catalog.CommonBelow uses it to find the files that two logs share.
func (c *Coordinator) beforeStart(cmd *messages.Command) bool {
	switch cmd.Kind.(type) {
	case *messages.Command_PutFile, *messages.Command_CommitUpload, *messages.Command_DeleteFile,
		*messages.Command_MoveFile, *messages.Command_MoveDirectory, *messages.Command_ChangeRelease,
		*messages.Command_ComposeFile, *messages.Command_ChangeVersion, *messages.Command_ChangeLink,
		*messages.Command_Evict, *messages.Command_ChangeBucket, *messages.Command_ChangeMultipart,
		*messages.Command_ReplaceRecord, *messages.Command_MarkEncrypted, *messages.Command_SetXetEntry,
		*messages.Command_Restore:
		return c.Cluster.GetTerm() != c.cfg.Term
	}
	return false
}

// arrived subtracts the content of a command from the outstanding bytes of its volumes.
func (c *Coordinator) arrived(ctx *runtime.Context, cmd *messages.Command) {
	extents := cmd.GetPutFile().GetExtents()
	if extents == nil {
		extents = slices.Concat(cmd.GetStageExtents().GetExtents(), cmd.MovedTo())
	}
	for _, e := range extents {
		c.volumes.Arrived(ctx, e.GetVolume())
		for _, tier := range model.Tiers {
			open := c.usable[tier]
			for i := range open {
				if open[i].Volume == e.GetVolume() {
					bytes := c.usableByID[e.Volume].scheme.MemberBytes(e.BodyBytes)
					open[i].Outstanding = max(0, open[i].Outstanding-int64(bytes))
				}
			}
		}
	}
}

// Propose logs a command of the master itself and calls then with its outcome.
func (c *Coordinator) Propose(
	ctx *runtime.Context, cmd *messages.Command, then func(*runtime.Context, *messages.CommitOutcome),
) {
	cmd.Origin = string(ctx.Runtime().Node())
	cmd.Proposal = c.lastRequest + 1
	cmd.ProposedUnixMs = ctx.WallClock().UnixMilli()
	cmd.RunningMs = c.expiry.runningMs(ctx.Now())
	cmd.NoRoom = c.metadata.full && cmd.GetExpire() != nil // it continues the publishes of clients
	entry, err := proposal.Admit(cmd, c.terms(true))
	if err != nil {
		then(ctx, rejection(err))
		return
	}
	c.lastRequest++
	c.proposals[c.lastRequest] = &pending{since: ctx.Now(), then: then}
	appendToLog(ctx, entry)
}

func (c *Coordinator) onDropped(ctx *runtime.Context, m *messages.ProposeReply) {
	outcomes := make([]*messages.CommitOutcome, 0, len(m.Proposals))
	for _, id := range m.Proposals {
		outcomes = append(outcomes, &messages.CommitOutcome{Proposal: id, Dropped: true})
	}
	c.deliver(ctx, outcomes)
}

// deliver sends outcomes to the senders of their commands, in as few replies as possible.
func (c *Coordinator) deliver(ctx *runtime.Context, outcomes []*messages.CommitOutcome) {
	var replies []*messages.CommitReply
	var askers []*actor.PID
	now := ctx.Now()
	for _, o := range outcomes {
		c.applied = max(c.applied, o.Index)
		p, ok := c.proposals[o.Proposal]
		if !ok {
			clear(c.encodings) // the forgotten command may have changed rules
			continue
		}
		if p.rules != "" {
			delete(c.encodings, p.rules)
		}
		if !o.Dropped && o.Proposal > c.repeats.applied {
			c.repeats.applied = o.Proposal
			c.repeats.activeAt = now
		}
		// An outcome that waits for the standby passes through here again, so the steps up to mustWait may be repeated.
		c.applyQuotaOutcome(p, o)
		if p.worker != "" && !o.Dropped && o.Result.GetCode() == "" && !slices.Contains(c.Nodes, p.worker) {
			// A new worker is known here before the next round has read it, so writes can wait for the copies that it
			// brings.
			c.joined[p.worker] = now
		}
		if p.disks && !o.Dropped && o.Result.GetCode() == "" {
			c.volumes.Reconcile(ctx)
		}
		// A client's command that has created no file may have deleted or replaced one. Writes without room then wait
		// until the compactor has seen this index; see noRoom.
		if p.frees && o.Result.GetCode() == "" && !o.Result.GetCreated() {
			c.freedAt = max(c.freedAt, o.Index)
		}
		if c.mustWait(p, o) {
			c.held = append(c.held, o)
			p.held = true
			continue
		}
		c.forget(o.Proposal)
		if !o.Dropped {
			ctx.Meters().Commit.Observe(now.Sub(p.since).Seconds())
		}
		if p.then != nil {
			p.then(ctx, o)
			continue
		}
		i := slices.IndexFunc(askers, p.to.Equal)
		if i < 0 {
			i = len(askers)
			askers = append(askers, p.to)
			replies = append(replies, &messages.CommitReply{Header: &messages.Header{}})
		}
		replies[i].Outcomes = append(replies[i].Outcomes, &messages.CommitOutcome{
			Proposal: p.id, Result: o.Result, Index: o.Index, Dropped: o.Dropped,
			// The gateway waits this long before the tenant's next bulk command, so that other tenants get their share
			// of the log.
			PauseUs: c.bulk.Applied(now, p.tenant, p.paced(o), o.WorkRows).Microseconds(),
		})
		if len(replies[i].Outcomes) == maxReplyItems.Get(ctx) {
			ctx.Send(p.to, replies[i])
			replies[i] = &messages.CommitReply{Header: &messages.Header{}}
		}
	}
	for i, to := range askers {
		if len(replies[i].Outcomes) > 0 {
			ctx.Send(to, replies[i])
		}
	}
}
