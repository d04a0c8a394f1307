package archive

import (
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/master/propose"
	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// backupWait is a request for a snapshot of the catalog as it is now.
type backupWait struct {
	to          *actor.PID
	header      *messages.Header
	index       uint64                  // that the snapshot must include, and its pin's id; 0: not known yet
	taken       *messages.SnapshotTaken // nil until its snapshot is complete
	since       time.Time
	requestedAt time.Time
}

// Limits of backups.
const (
	maxBackups    = 16
	backupTimeout = 25 * time.Second // without progress
	backupAgain   = 2 * time.Second  // retry interval
)

// onPrepareBackup logs a pin first, so that the backup includes every write acknowledged before the request. A backup
// takes several requests: after a reply with Pending, the sender repeats its request with that pin.
func (a *Archive) onPrepareBackup(ctx *runtime.Context, m *messages.PrepareBackup) {
	if len(a.backups) >= maxBackups {
		a.answerBackup(ctx, &backupWait{to: ctx.Sender(), header: m.Header}, nil,
			model.Errorf(model.CodeOverloaded, "backup",
				"%d backups are being prepared; try again later", maxBackups))
		return
	}
	b := &backupWait{to: ctx.Sender(), header: m.Header, since: ctx.Now()}
	b.index = m.Pending
	a.backups = append(a.backups, b)
	if b.index != 0 {
		// This renews the pin, which would otherwise end for lack of progress or after a change of the master.
		a.setPin(ctx, &messages.SetPin{Id: b.index}, func(*runtime.Context, *messages.CommitOutcome) {})
	}
	a.advanceBackup(ctx, b)
}

// setPin logs a change of a backup's pin, which keeps the volumes that the backup needs from being dropped. A SetPin
// without an id makes a pin, whose id is the index of its log entry. One with only an id renews the pin.
func (a *Archive) setPin(
	ctx *runtime.Context, set *messages.SetPin, then func(*runtime.Context, *messages.CommitOutcome),
) {
	a.Propose(ctx, &messages.Command{Kind: &messages.Command_SetPin{SetPin: set}}, then)
}

func (a *Archive) releasePin(ctx *runtime.Context, id uint64) {
	a.setPin(ctx, &messages.SetPin{Id: id, Release: true}, func(*runtime.Context, *messages.CommitOutcome) {})
}

// onPinned continues a backup whose pin was made, or that gets none because of a setting or the limit of pins.
func (a *Archive) onPinned(ctx *runtime.Context, b *backupWait, o *messages.CommitOutcome) {
	switch {
	case o.Dropped:
		return // the sweep tries again
	case b.index != 0 || !slices.Contains(a.backups, b): // a repeated command has made another pin
		if id := o.Result.GetId(); id != 0 {
			a.releasePin(ctx, id)
		}
		return
	case o.Result.GetCode() != "":
		a.answerBackup(ctx, b, nil, o.Result.Err("backup"))
		return
	case o.Result.GetId() != 0:
		// The sender asks again with the pin's id. If it must then turn to a new master, it keeps this pin.
		a.endBackup(ctx, b, &messages.PrepareBackupReply{Pending: o.Index})
		return
	default:
		// No pin was made. The snapshot must still include this entry.
		b.index = o.Index
	}
	a.advanceBackup(ctx, b)
}

// onPinCompleted answers a backup. Without a pin its snapshot is still the newest state, and the reply says that no
// space is kept for it.
func (a *Archive) onPinCompleted(ctx *runtime.Context, b *backupWait, o *messages.CommitOutcome) {
	if o.Dropped || !slices.Contains(a.backups, b) {
		return
	}
	var pin *messages.BackupPin
	if o.Result.GetCode() == "" {
		pin = &messages.BackupPin{Id: b.index, Snapshot: b.taken.Index, UntilUnixMs: o.Result.GetModifiedUnixMs()}
	}
	a.answerBackup(ctx, b, pin, nil)
}

func (a *Archive) onReleaseBackup(ctx *runtime.Context, m *messages.ReleaseBackup) {
	to := ctx.Sender()
	set := &messages.SetPin{Id: m.Id, Release: true, AfterSeconds: m.AfterSeconds, Saved: m.Saved}
	a.setPin(ctx, set, func(ctx *runtime.Context, o *messages.CommitOutcome) {
		ctx.Send(to, &messages.ReleaseBackupReply{
			Header: messages.ReplyHeader(m.Header), Error: messages.FromError(propose.Failure("release a backup", o)),
		})
	})
}

// advanceBackup requests the next thing that a backup lacks.
func (a *Archive) advanceBackup(ctx *runtime.Context, b *backupWait) {
	b.requestedAt = ctx.Now()
	switch log := ctx.Runtime().Local(messages.LogPath); {
	case b.taken != nil:
		a.setPin(ctx, &messages.SetPin{Id: b.index, Snapshot: b.taken.Index},
			func(ctx *runtime.Context, o *messages.CommitOutcome) { a.onPinCompleted(ctx, b, o) })
	case b.index != 0:
		ctx.Request(log, &messages.WantSnapshot{Header: &messages.Header{}, Index: b.index})
	default:
		a.setPin(ctx, &messages.SetPin{},
			func(ctx *runtime.Context, o *messages.CommitOutcome) { a.onPinned(ctx, b, o) })
	}
}

// extendBackups tells the senders that the snapshot makes progress. They ask again, so that no single request outlasts
// the time limits on its way.
func (a *Archive) extendBackups(ctx *runtime.Context) {
	for _, b := range slices.Clone(a.backups) {
		if b.index != 0 && b.taken == nil {
			a.endBackup(ctx, b, &messages.PrepareBackupReply{Pending: b.index})
		}
	}
}

// backupTaken continues the backups whose index the snapshot includes, and requests another one for the others.
func (a *Archive) backupTaken(ctx *runtime.Context, m *messages.SnapshotTaken) {
	if m.Index == 0 {
		return // none was begun; the sweep asks again
	}
	for _, b := range slices.Clone(a.backups) {
		switch {
		case b.index == 0 || b.taken != nil:
			continue
		// This snapshot began before the pin, so advanceBackup asks for another one.
		case m.Index < b.index:
		case m.Error != nil:
			a.answerBackup(ctx, b, nil, m.Error.Err("backup"))
			continue
		default:
			b.taken = m
			b.since = ctx.Now()
		}
		a.advanceBackup(ctx, b)
	}
}

// answerBackup sends the result of a backup. It releases the pin of one that has failed.
func (a *Archive) answerBackup(ctx *runtime.Context, b *backupWait, pin *messages.BackupPin, err error) {
	if err != nil && b.index != 0 {
		a.releasePin(ctx, b.index)
	}
	a.endBackup(ctx, b, &messages.PrepareBackupReply{
		Error: messages.FromError(err), Index: b.taken.GetIndex(), Term: b.taken.GetTerm(),
		ClusterId: a.cfg.ClusterID, Generation: a.cfg.Generation, Pin: pin,
	})
}

// endBackup replies to a request and forgets it.
func (a *Archive) endBackup(ctx *runtime.Context, b *backupWait, reply *messages.PrepareBackupReply) {
	a.backups = slices.DeleteFunc(a.backups, func(other *backupWait) bool { return other == b })
	reply.Header = messages.ReplyHeader(b.header)
	ctx.Send(b.to, reply)
}

func (a *Archive) sweepBackups(ctx *runtime.Context) {
	now := ctx.Now()
	for _, b := range slices.Clone(a.backups) {
		if now.Sub(b.since) > backupTimeout {
			a.answerBackup(ctx, b, nil,
				model.Errorf(model.CodeUnavailable, "backup",
					"the snapshot of the catalog has made no progress for %v; try again", backupTimeout))
		} else if now.Sub(b.requestedAt) >= backupAgain {
			a.advanceBackup(ctx, b)
		}
	}
}
