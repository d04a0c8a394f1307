package archive

import (
	"fmt"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/master/mastertest"
	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// backupRig is an archive that is asked for a backup. The test plays the log and the coordinator.
type backupRig struct {
	*mastertest.Rig
	senders  int
	commands []*messages.Command
	wanted   []uint64 // indexes of the requested snapshots
	replies  []*messages.PrepareBackupReply
}

func newBackupRig(t *testing.T, request *messages.PrepareBackup) *backupRig {
	r := &backupRig{Rig: mastertest.New(t, 0)}
	fake := func(_ *runtime.Context, msg any) {
		switch m := msg.(type) {
		case *messages.Commit:
			r.commands = append(r.commands, m.Commands...)
		case *messages.WantSnapshot:
			r.wanted = append(r.wanted, m.Index)
		}
	}
	r.Spawn("a", messages.LogPath, fake)
	r.Spawn("a", messages.CoordinatorPath, fake)
	r.Start("a", "archive", func() runtime.Actor { return New(Config{}) })
	request.Header = &messages.Header{}
	r.send(request)
	return r
}

// send delivers a message to the archive.
func (r *backupRig) send(m proto.Message) {
	r.senders++
	r.Spawn("a", fmt.Sprint("sender", r.senders), func(ctx *runtime.Context, msg any) {
		switch reply := msg.(type) {
		case *actor.Started:
			ctx.Request(ctx.Runtime().Local("archive"), m)
		case *messages.PrepareBackupReply:
			r.replies = append(r.replies, reply)
		}
	})
	r.World.Run(50 * time.Millisecond)
}

// commit sends the outcome of the nth command.
func (r *backupRig) commit(n int, o *messages.CommitOutcome) {
	require.Greater(r.T, len(r.commands), n)
	o.Proposal = r.commands[n].Proposal
	r.send(&messages.CommitReply{Header: &messages.Header{}, Outcomes: []*messages.CommitOutcome{o}})
}

func (r *backupRig) snapshot(index uint64) {
	r.send(&messages.SnapshotTaken{Index: index})
}

func (r *backupRig) wantCommand(n int, want *messages.SetPin) {
	r.T.Helper()
	require.Len(r.T, r.commands, n+1, "no command for the pin")
	assert.EqualExportedValues(r.T, want, r.commands[n].GetSetPin())
}

// pin commits the first command as pin 10, and asks again as the sender does. Command 1 is the renewal of the pin.
func (r *backupRig) pin() {
	r.commit(0, pinMade(10))
	r.replies = nil
	r.send(&messages.PrepareBackup{Header: &messages.Header{}, Pending: 10})
}

func pinMade(index uint64) *messages.CommitOutcome {
	return &messages.CommitOutcome{Index: index, Result: &messages.CommandResult{Id: index}}
}

func TestBackup_IsAnsweredAfterItsPinCoversASnapshotThatIncludesIt(t *testing.T) {
	r := newBackupRig(t, &messages.PrepareBackup{})
	assert.Empty(t, r.wanted, "the pin comes first")
	r.pin()
	r.snapshot(9)
	assert.Equal(t, []uint64{10, 10}, r.wanted, "a snapshot from before the pin is of no use")
	r.snapshot(12)
	r.wantCommand(2, &messages.SetPin{Id: 10, Snapshot: 12})
	r.commit(2, &messages.CommitOutcome{Dropped: true})
	require.Empty(t, r.replies, "the pin is not complete")

	r.World.Run(backupAgain + time.Second)
	r.commit(3, &messages.CommitOutcome{Index: 13, Result: &messages.CommandResult{Id: 10, ModifiedUnixMs: 5000}})
	require.Len(t, r.replies, 1)
	assert.EqualValues(t, 12, r.replies[0].Index)
	assert.EqualExportedValues(t, &messages.BackupPin{Id: 10, Snapshot: 12, UntilUnixMs: 5000}, r.replies[0].Pin)
}

func TestBackup_ReleasesThePinOfARepeatedCommand(t *testing.T) {
	r := newBackupRig(t, &messages.PrepareBackup{})
	r.World.Run(backupAgain + time.Second)
	r.commit(0, pinMade(10))
	r.commit(1, pinMade(11))
	r.wantCommand(2, &messages.SetPin{Id: 11, Release: true})
}

func TestBackup_ReleasesAPinThatIsMadeAfterItsTimeout(t *testing.T) {
	r := newBackupRig(t, &messages.PrepareBackup{})
	r.World.Run(backupTimeout + 2*time.Second)
	require.Len(t, r.replies, 1)
	n := len(r.commands)
	r.commit(0, pinMade(10))
	r.wantCommand(n, &messages.SetPin{Id: 10, Release: true})
}

func TestBackup_ThatPollsRenewsItsPin(t *testing.T) {
	r := newBackupRig(t, &messages.PrepareBackup{Pending: 10})
	r.wantCommand(0, &messages.SetPin{Id: 10})
}

func TestBackup_WhosePinHasExpiredPromisesNoSpace(t *testing.T) {
	r := newBackupRig(t, &messages.PrepareBackup{})
	r.pin()
	r.snapshot(12)
	r.commit(2, &messages.CommitOutcome{Index: 13, Result: &messages.CommandResult{Code: string(model.CodeNotFound)}})
	require.Len(t, r.replies, 1)
	assert.Nil(t, r.replies[0].Error)
	assert.Nil(t, r.replies[0].Pin)
}

func TestBackup_FailsIfTheCatalogRefusesItsPin(t *testing.T) {
	r := newBackupRig(t, &messages.PrepareBackup{})
	r.commit(0, &messages.CommitOutcome{Index: 10, Result: &messages.CommandResult{Code: string(model.CodeConflict)}})
	require.Len(t, r.replies, 1)
	assert.NotNil(t, r.replies[0].Error)
}

func TestBackup_ReleasesAPinThatIsCompletedAfterItsTimeout(t *testing.T) {
	r := newBackupRig(t, &messages.PrepareBackup{})
	r.pin()
	r.snapshot(12)
	r.World.Run(backupTimeout + 2*time.Second)
	require.NotNil(t, r.replies[0].Error)
	r.commit(2, &messages.CommitOutcome{Index: 13, Result: &messages.CommandResult{Id: 10}})
	require.True(t, r.commands[len(r.commands)-1].GetSetPin().GetRelease(), "a failed backup keeps its pin for a day")
}

func TestBackup_LearnsItsPinBeforeItsSnapshot(t *testing.T) {
	r := newBackupRig(t, &messages.PrepareBackup{})
	r.commit(0, pinMade(10))
	require.Len(t, r.replies, 1, "a request that is repeated after a failover would make a second pin")
	assert.EqualValues(t, 10, r.replies[0].Pending)
}

func TestBackup_WhoseSnapshotFailsReleasesItsPin(t *testing.T) {
	r := newBackupRig(t, &messages.PrepareBackup{})
	r.pin()
	r.send(&messages.SnapshotTaken{Index: 12, Error: messages.FromError(model.Errorf(model.CodeInternal, "", "disk"))})
	r.wantCommand(2, &messages.SetPin{Id: 10, Release: true})
}
