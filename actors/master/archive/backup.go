package archive

import (
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// backupWait is a request for a snapshot of the catalog as it is now.
type backupWait struct {
	to          *actor.PID
	header      *messages.Header
	number      uint64
	index       uint64 // that the snapshot must include; 0 while ReadIndex is pending
	polls       bool   // the sender asks again after a reply with Pending
	since       time.Time
	requestedAt time.Time
}

// Limits of backups.
const (
	maxBackups    = 16
	backupTimeout = 25 * time.Second // without progress
	backupAgain   = 2 * time.Second  // retry interval
)

// onPrepareBackup gets a read index first, so that the backup includes every write acknowledged before the request.
func (a *Archive) onPrepareBackup(ctx *runtime.Context, m *messages.PrepareBackup) {
	if len(a.backups) >= maxBackups {
		a.answerBackup(ctx, &backupWait{to: ctx.Sender(), header: m.Header}, nil,
			model.Errorf(model.CodeOverloaded, "backup",
				"%d backups are being prepared; try again later", maxBackups))
		return
	}
	a.number++
	b := &backupWait{to: ctx.Sender(), header: m.Header, number: a.number, since: ctx.Now()}
	b.index, b.polls = m.Pending, m.Polls
	a.backups = append(a.backups, b)
	a.advanceBackup(ctx, b)
}

// advanceBackup requests the backup's read index, or a snapshot once the index is known.
func (a *Archive) advanceBackup(ctx *runtime.Context, b *backupWait) {
	b.requestedAt = ctx.Now()
	log := ctx.Runtime().Local(a.cfg.LogPath)
	if b.index == 0 {
		ctx.Request(log, &messages.ReadIndex{Header: &messages.Header{Request: b.number}})
		return
	}
	ctx.Request(log, &messages.WantSnapshot{Header: &messages.Header{}, Index: b.index})
}

func (a *Archive) onBackupIndex(ctx *runtime.Context, m *messages.ReadIndexReply) {
	for _, b := range a.backups {
		if b.number == m.Header.GetRequest() && b.index == 0 && m.Error == nil {
			b.index = max(m.Index, 1)
			a.advanceBackup(ctx, b)
		}
	}
}

// extendBackups tells the senders that the snapshot makes progress. They ask again, so that no single request outlasts
// the time limits on its way.
func (a *Archive) extendBackups(ctx *runtime.Context) {
	a.backups = slices.DeleteFunc(a.backups, func(b *backupWait) bool {
		if b.index == 0 || !b.polls {
			return false
		}
		ctx.Send(b.to, &messages.PrepareBackupReply{Header: messages.ReplyHeader(b.header), Pending: b.index})
		return true
	})
}

// backupTaken answers the backup requests whose index the snapshot includes, and requests another one for the others.
func (a *Archive) backupTaken(ctx *runtime.Context, m *messages.SnapshotTaken) {
	if m.Index == 0 {
		return // none was begun; the sweep asks again
	}
	kept := a.backups[:0:0]
	for _, b := range a.backups {
		if b.index == 0 || m.Index < b.index {
			kept = append(kept, b)
			a.advanceBackup(ctx, b)
			continue
		}
		a.answerBackup(ctx, b, m, m.Error.Err("backup"))
	}
	a.backups = kept
}

func (a *Archive) answerBackup(ctx *runtime.Context, b *backupWait, taken *messages.SnapshotTaken, err error) {
	ctx.Send(b.to, &messages.PrepareBackupReply{
		Header: messages.ReplyHeader(b.header), Error: messages.FromError(err), Index: taken.GetIndex(),
		Term: taken.GetTerm(), ClusterId: a.cfg.ClusterID, Generation: a.cfg.Generation,
	})
}

func (a *Archive) sweepBackups(ctx *runtime.Context) {
	now := ctx.Now()
	kept := a.backups[:0:0]
	for _, b := range a.backups {
		if now.Sub(b.since) > backupTimeout {
			a.answerBackup(ctx, b, nil,
				model.Errorf(model.CodeUnavailable, "backup",
					"the snapshot of the catalog has made no progress for %v; try again", backupTimeout))
			continue
		}
		kept = append(kept, b)
		if now.Sub(b.requestedAt) >= backupAgain {
			a.advanceBackup(ctx, b)
		}
	}
	a.backups = kept
}
