package compaction_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/compaction"
	"tiercel/messages"
)

const mib = 1 << 20

// spaceOf returns worker "a" with a disk of 1,000 MiB of which this much is used, and volumes of 100 MiB on it.
func spaceOf(usedMiB uint64, liveMiB ...int64) *compaction.Space {
	free := (1000 - usedMiB) * mib
	s := &compaction.Space{
		Settings: &messages.Settings{CompactDeadShare: 0.3},
		Disks: map[string]*messages.DiskView{"a": {Report: &messages.CapacityReport{
			TotalBytes: 1000 * mib, UsedBytes: usedMiB * mib, FreeBytes: free, WritableBytes: free,
		}}},
	}
	for i, live := range liveMiB {
		s.Rows = append(s.Rows, &messages.VolumeRow{
			Id: uint64(i + 1), Tier: 3, State: sealed, SealedEnd: 100 * mib, LiveBytes: live * mib, CreatedAt: 1,
			Members: []*messages.VolumeMember{{Disk: "a", Verified: true}},
		})
	}
	return s
}

var dayLongBackup = []*messages.BackupPin{{Id: 5, Snapshot: 6, ExpiresAtMs: 86_400_000}}

func TestNeeds_CountOnlyTheDeadBytesThatWillBeFreed(t *testing.T) {
	nodes := []string{"a"}
	assert.Empty(t, spaceOf(800, 100).Needs(nodes), "the disk is not short")
	assert.Len(t, spaceOf(880, 100).Needs(nodes), 1)
	assert.Empty(t, spaceOf(880, 50).Needs(nodes), "compaction frees enough")
	assert.Len(t, spaceOf(880, 80, 80, 80, 80, 80).Needs(nodes), 1, "these volumes are not compacted")
	s := spaceOf(880, 50)
	s.Backups = dayLongBackup
	assert.Len(t, s.Needs(nodes), 1, "a backup keeps the dead bytes")
}

func TestMovable_TakesABackupsVolumeOnlyIfBackupsOverlapAndThereIsRoom(t *testing.T) {
	for _, c := range []struct {
		used, expired uint64
		movable       int
	}{{500, 0, 0}, {500, 3, 1}, {700, 3, 0}} {
		s := spaceOf(c.used, 50)
		s.Backups, s.ExpiredSnapshot = dayLongBackup, c.expired
		assert.Len(t, s.Movable(), c.movable, "%+v", c)
	}
}

func TestNeeds_WaitForADownloadUnlessTier1IsRunningOut(t *testing.T) {
	for used, needs := range map[uint64]int{900: 0, 990: 1} {
		s := spaceOf(used, 0, 0)
		s.Readers = map[string][]*messages.ReaderPin{"a": {{Volumes: []uint64{1, 2}}}}
		assert.Len(t, s.Needs([]string{"a"}), needs, "%d MiB are used", used)
	}
}

func TestReport_SaysWhatIsPinnedByWhatAndWhetherAWriteShouldWait(t *testing.T) {
	s := spaceOf(950, 0, 40)
	s.Rows[0].State = messages.VolumeState_RETIRING
	r := s.Report()
	assert.Equal(t, []any{uint64(160 * mib), uint64(0), true}, []any{r.DeadBytes, r.PinnedBytes, r.Reclaiming})
	assert.Empty(t, compaction.Advice(r))

	s.Backups = dayLongBackup
	download := &messages.ReaderPin{Kind: messages.PinKind_PIN_DOWNLOAD, Path: "/x", Volumes: []uint64{1}}
	s.Readers = map[string][]*messages.ReaderPin{"a": {download}, "b": {download}}
	r = s.Report()
	assert.Equal(t, []any{uint64(160 * mib), false, true}, []any{r.PinnedBytes, r.Reclaiming, r.Unpinning})
	assert.Equal(t, []uint64{100 * mib, 0, 60 * mib}, []uint64{r.ByKind[0].Bytes, r.ByKind[1].Bytes, r.ByKind[2].Bytes})
	assert.Equal(t, "/x", r.Pins[0].Path)
	assert.Contains(t, compaction.Advice(r), "tiercel backup release")

	s.Readers, s.Rows = nil, s.Rows[1:]
	assert.False(t, s.Report().Unpinning, "no write waits for a day")
}

func TestRestoresCopies_NotWhileAJobIsStuck(t *testing.T) {
	job := &messages.JobRow{Kind: messages.JobKind_REPAIR, State: messages.JobState_RUNNING}
	assert.True(t, compaction.RestoresCopies(job))
	job.Quarantined = []*messages.JobQuarantine{{Volume: 1}}
	assert.False(t, compaction.RestoresCopies(job), "one volume beyond repair would stop all conversion")
	job.PartialBytes = 1
	assert.True(t, compaction.RestoresCopies(job))
}
