package gateway

import (
	"maps"
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// An upload (uploads.go) that is not finished still holds a quota reservation at the master, and staged extents in the
// catalog. This file frees both when the upload fails, is dropped by its client, or stays idle.

// uploadFailure is what remains of a failed upload until its client drops it. A deferred part fails while the client
// reads the next ones, so the client may ask only after the sweep. It must still learn the cause, such as a full quota.
type uploadFailure struct {
	cause error
	at    time.Time
}

// onDropUpload fails an upload that its client has given up. It also succeeds if the upload is gone.
func (g *Gateway) onDropUpload(ctx *runtime.Context, m *messages.DropUpload) {
	if u, ok := g.uploads[m.Upload]; ok {
		u.failed = true
		u.dropped = true
		g.abortParts(ctx, u)
		// This cannot wait for the sweep. The client may open the upload again, and would need the quota twice.
		g.releaseQuota(ctx, u.id, &u.reserved)
	}
	delete(g.uploadFailures, m.Upload)
	ctx.Reply(&messages.MutationReply{Header: messages.ReplyHeader(m.Header)})
}

// abortParts fails the parts of a failed upload, so that their content is not sent in vain. A part whose command is in
// flight waits for its outcome, which may have the upload's id in the catalog.
func (g *Gateway) abortParts(ctx *runtime.Context, u *upload) {
	// The last part ends first, because the end of an op gives the next one in its queue its turn.
	for _, o := range slices.Backward(slices.Clone(g.queues[uploadQueue(u)])) {
		if o.hasContent && o.state != committing {
			g.fail(ctx, o, uploadFailed())
		}
	}
}

// forgetStaged is called when the gateway session is lost. The catalog has dropped the staged extents with the session,
// so the uploads that have parts fail. Their log ids and sequences are cleared, because those could refer to other
// uploads in the next session.
func (g *Gateway) forgetStaged() {
	for _, u := range g.uploads {
		if u.acceptedParts > 0 {
			u.failed = true
		}
		u.logID = 0
		u.unknownSequence = 0
	}
}

// sweepUploads fails idle uploads, and removes the failed ones that have no step in progress. It does nothing unless
// the gateway is serving, because the quota and the staged extents are freed through the master.
func (g *Gateway) sweepUploads(ctx *runtime.Context, now time.Time) {
	maps.DeleteFunc(g.uploadFailures, func(_ uint64, f uploadFailure) bool { return now.Sub(f.at) >= g.cfg.UploadIdle })
	if len(g.uploads) == 0 || !g.serving() {
		return
	}
	for _, id := range slices.Sorted(maps.Keys(g.uploads)) {
		u := g.uploads[id]
		if u.failed {
			g.abortParts(ctx, u)
		}
		g.stageIfDue(ctx, u)
		if len(g.queues[uploadQueue(u)]) > 0 {
			continue // it waits for the cluster and not for its client, so it is not idle
		}
		if now.Sub(u.lastActive) >= g.cfg.UploadIdle {
			u.failed = true
		}
		if !u.failed {
			continue
		}

		// A first part without an outcome may still be applied, and could create the upload after its abort. The
		// catalog applies no sequence at or below the low-water mark, so the abort waits until the mark has reached it.
		if u.unknownSequence > g.sequences.low {
			continue
		}
		delete(g.uploads, id)
		if u.cause != nil && !u.dropped && len(g.uploadFailures) < maxUploads {
			g.uploadFailures[id] = uploadFailure{u.cause, now}
		}
		g.releaseQuota(ctx, u.id, &u.reserved)
		mayBeInCatalog := u.logID != 0 || u.unknownSequence != 0
		if mayBeInCatalog {
			g.proposeAbort(ctx, u)
		}
	}
}

// proposeAbort frees the extents that a removed upload has staged. If the command never succeeds, the end of the
// gateway session frees them.
func (g *Gateway) proposeAbort(ctx *runtime.Context, u *upload) {
	g.admit(ctx, &messages.Header{}, &op{
		queueKeys: []string{uploadQueue(u)},
		build: func(*op) *messages.Command {
			return &messages.Command{Kind: &messages.Command_AbortUpload{
				// If the id is not known, the catalog finds the upload by the sequence that has begun it.
				AbortUpload: &messages.AbortUpload{Upload: u.logID, Begun: u.unknownSequence},
			}}
		},
		reply: func(g *Gateway, _ *runtime.Context, _ *op, _ *messages.CommandResult, err error) {
			if err != nil && model.CodeOf(err) != model.CodeNotFound {
				g.uploads[u.id] = u // the next sweep tries again
			}
		},
	})
}
