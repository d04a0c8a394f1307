package gateway

import (
	"cmp"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/proposal"
	"tiercel/cluster/upgrade"
	"tiercel/messages"
)

// commit proposes the commands of ops whose turn it is, in as few messages as possible. An op that was proposed before
// repeats the same command under the same sequence. If the gateway is not serving, resendAll calls commit again later.
func (g *Gateway) commit(ctx *runtime.Context, ops []*op) {
	if len(ops) == 0 || !g.serving() {
		return
	}
	batch := &messages.Commit{
		Header: &messages.Header{}, HeardMs: g.masterMs, Commands: make([]*messages.Command, 0, len(ops)),
	}
	var unwanted []*op
	batchBytes := 0
	nowUnixMs := ctx.WallClock().UnixMilli()
	for _, o := range ops {
		if !g.inProgress(o) {
			continue
		}
		// A part may have been answered already. It changes no file, and the end of its upload is checked.
		if isPart := o.upload != nil && o.hasContent; !isPart && g.senderLeft(o.from, o.request) {
			unwanted = append(unwanted, o)
			continue
		}
		if o.command == nil {
			cmd, err := g.buildCommand(ctx, o)
			if err != nil {
				g.fail(ctx, o, err)
				continue
			}
			// From here on, the write may take effect, so a timeout means that its outcome is unknown.
			o.sequence = g.sequences.next()
			cmd.Proposal = o.id
			cmd.Session = g.session
			cmd.Sequence = o.sequence
			cmd.ProposedUnixMs = nowUnixMs
			o.command = cmd
		}
		g.setState(ctx, o, committing)

		// These fields may differ between attempts, and a message must not change after it was sent.
		attempt := messages.CopyCommand(o.command)
		attempt.LowWater = g.sequences.low
		attempt.Reserved = g.reservationEndedBy(o)

		size := messages.SizeAtMost(attempt)
		batchBytes += size
		if batchBytes > maxCommitBytes.Get(ctx) && len(batch.Commands) > 0 {
			ctx.Request(g.onMasterNode(ctx, messages.CoordinatorPath), batch)
			batch = &messages.Commit{Header: &messages.Header{}, HeardMs: g.masterMs}
			batchBytes = size
		}
		batch.Commands = append(batch.Commands, attempt)
	}
	if len(batch.Commands) > 0 {
		ctx.Request(g.onMasterNode(ctx, messages.CoordinatorPath), batch)
	}
	for _, o := range unwanted {
		g.fail(ctx, o, clientLeft(o.sequence != 0))
	}
}

// senderLeft reports whether nobody waits for the reply to a request any more. Such a change is not sent to the master:
// its client may have repeated it on another node, and written again since, so that it would undo the later write.
func (g *Gateway) senderLeft(from *actor.PID, request uint64) bool {
	return g.cfg.Left != nil && g.cfg.Left(from, request)
}

// clientLeft returns the error of a change for which senderLeft is true. A client that has only closed its sending side
// still reads it.
func clientLeft(sentBefore bool) error {
	const why = "the client closed its side of the connection while the request was waiting"
	if sentBefore {
		return model.Errorf(model.CodeOutcomeUnknown, "commit", "%s; read to see whether it took effect", why)
	}
	return model.Errorf(model.CodeUnavailable, "commit", "%s, so the change was not made", why)
}

// buildCommand returns the command of an op in a form that all nodes of the cluster understand, or why it cannot be
// logged.
func (g *Gateway) buildCommand(ctx *runtime.Context, o *op) (*messages.Command, error) {
	cmd := o.build(o)
	if cmd == nil { // only the steps of a failed upload have none
		return nil, o.upload.failure()
	}
	cmd.Principal = o.principal
	cmd.Author = o.author

	// Prepare also checks the encoding and the size, because one bad command would make its whole batch undeliverable.
	// A write with content skips that if the master is on this node: its command is far below the size limit, and the
	// batch is not encoded on its way.
	terms := proposal.Terms{Version: g.clusterVersion(), Added: g.cfg.Added}
	if o.hasContent && g.master.Node == string(ctx.Runtime().Node()) {
		return upgrade.Fit(terms.Added, cmd, terms.Version)
	}
	return proposal.Prepare(cmd, terms)
}

// onCommitted handles the outcomes of commands, including the one that opens the gateway session.
func (g *Gateway) onCommitted(ctx *runtime.Context, reply *messages.CommitReply) {
	g.masterMs = cmp.Or(reply.MasterMs, g.masterMs)
	for _, outcome := range reply.Outcomes {
		if outcome.Proposal == g.openID {
			g.onSessionOpened(ctx, outcome)
			continue
		}
		o, ok := g.ops[outcome.Proposal]
		if !ok || o.state != committing {
			continue
		}
		if outcome.Dropped {
			// This attempt never entered the log. The sweep repeats a command stepTimeout after o.since, so backdating
			// that makes it repeat this one after only retryPause.
			o.since = ctx.Now().Add(retryPause.Get(ctx) - stepTimeout.Get(ctx))
			continue
		}
		o.index = outcome.Index
		g.reads.known.raise(outcome.Index)
		// The pause after a bulk command must begin before finish commits the next one in that queue.
		g.pauseQueue(ctx, o.bulkQueue, time.Duration(outcome.PauseUs)*time.Microsecond)
		g.finishOrRetry(ctx, o, outcome.Result)
	}
}

// finishOrRetry answers an op with the result of its command, unless that result calls for another command.
func (g *Gateway) finishOrRetry(ctx *runtime.Context, o *op, result *messages.CommandResult) {
	err := result.Err("commit")
	switch {
	case err == nil && o.replaces != nil && result.Id != 0:
		// One command updates a bounded number of the files that share a rewritten record, and Id says that some are
		// left. The next command needs a new sequence, or the catalog would only repeat this result.
		g.forgetCommand(o)
		g.commit(ctx, []*op{o})
	case err == nil:
		g.finish(ctx, o, result, nil)
	case model.CodeOf(err) == model.CodeVolumeSealed && len(o.group) > 1:
		g.stageSingly(ctx, o)
	case model.CodeOf(err) == model.CodeVolumeSealed && o.hasContent:
		// The volume was sealed without this record. The command has had no effect, so the content is written again.
		g.retryOnAnotherVolume(ctx, o)
	case model.CodeOf(err) == model.CodeOutcomeUnknown && model.ReasonOf(err) == "no_session":
		g.sessionLost(ctx) // fails o and all other proposed writes
	default:
		g.finish(ctx, o, result, err)
	}
}
