package catalog_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/settings"
	"tiercel/messages"
)

func backupRig(t *testing.T) *rig {
	r := newRig(t)
	r.mustDo(withSettings(settings.Defaults()))
	return r
}

func TestBackupPin_OfAnAbandonedBackupEndsOnTimeInAnIdleCluster(t *testing.T) {
	r := backupRig(t)
	r.mustDo(setPin(&messages.SetPin{}))
	assert.LessOrEqual(t, r.c.ExpireAfter(), 30*time.Second)
}

func TestBackupPin_KeepsItsNewestSnapshot(t *testing.T) {
	r := backupRig(t)
	id := r.mustDo(setPin(&messages.SetPin{})).Id
	r.mustDo(setPin(&messages.SetPin{Id: id, Snapshot: id + 1}))
	r.mustDo(setPin(&messages.SetPin{Id: id, Snapshot: id}))
	assert.Equal(t, id+1, r.c.Cluster().Pins[0].Snapshot)
	expires := r.c.Cluster().Pins[0].ExpiresAtMs
	r.pass(time.Second)
	r.mustDo(setPin(&messages.SetPin{Id: id}))
	assert.Equal(t, expires, r.c.Cluster().Pins[0].ExpiresAtMs, "a late renewal")
}

// Backups that are rotated by release overlap like those that expire. Otherwise their volumes are never compacted.
func TestBackupPin_ThatIsReleasedCountsAsExpired(t *testing.T) {
	r := backupRig(t)
	id := r.mustDo(setPin(&messages.SetPin{})).Id
	r.mustDo(setPin(&messages.SetPin{Id: id, Snapshot: id + 1}))
	r.mustDo(setPin(&messages.SetPin{Id: id, Release: true}))
	assert.Equal(t, id+1, r.c.Cluster().ExpiredSnapshot)
}

func TestBackupPin_IsNotGivenIfThereAreTooMany(t *testing.T) {
	r := backupRig(t)
	r.load(core.MaxBackupPins, func(int) *messages.Command { return setPin(&messages.SetPin{}) })
	assert.Zero(t, r.mustDo(setPin(&messages.SetPin{})).Id, "the backup continues without a pin")
	assert.Len(t, r.c.Cluster().Pins, core.MaxBackupPins)
	r.mustDo(setPin(&messages.SetPin{Id: r.c.Cluster().Pins[0].Id}))
}

func TestBackupPin_ThatIsUnfinishedEndsSoonUnderANewMasterUnlessItIsRenewed(t *testing.T) {
	r := rigOf(t, "c-1")
	r.mustDo(withSettings(settings.Defaults()))
	leftMs := func(i int) uint64 { return r.c.Cluster().Pins[i].ExpiresAtMs - r.c.Expiry().RunningMs }
	unfinished := r.mustDo(setPin(&messages.SetPin{})).Id
	r.mustDo(setPin(&messages.SetPin{Id: r.mustDo(setPin(&messages.SetPin{})).Id, Snapshot: r.index}))
	keptMs := leftMs(1)
	r.mustDo(masterStarted("n-1", 5))
	assert.EqualValues(t, 10_000, leftMs(0), "the unfinished pin")
	assert.Equal(t, keptMs, leftMs(1))
	r.mustDo(setPin(&messages.SetPin{Id: unfinished}))
	assert.EqualValues(t, 30_000, leftMs(0))
}

func TestBackupPin_ThatIsReleasedWithADelayLastsUntilItsLatestRenewal(t *testing.T) {
	r := backupRig(t)
	id := r.mustDo(setPin(&messages.SetPin{})).Id
	r.mustDo(setPin(&messages.SetPin{Id: id, Snapshot: id + 1}))
	renew := setPin(&messages.SetPin{Id: id, Release: true, AfterSeconds: 5})
	for range 2 {
		r.mustDo(renew)
		r.pass(4 * time.Second)
		assert.Len(t, r.c.Cluster().Pins, 1)
	}
	r.pass(2 * time.Second)
	r.refusesFor("no_pin", renew)
}

func TestLastBackup_IsTheNewestCompleteOneAndPrefersTheWholeCluster(t *testing.T) {
	r := backupRig(t)
	report := func(id string, complete, whole bool) string {
		r.mustDo(dated(2000, setPin(&messages.SetPin{Id: 1, Release: true, Saved: &messages.SavedBackup{
			Id: id, Target: "/backups", AtUnixMs: 3000, Complete: complete, Whole: whole,
		}})))
		return r.c.Cluster().LastBackup.GetId()
	}
	assert.Equal(t, "tenant", report("tenant", true, false))
	assert.Equal(t, "whole", report("whole", true, true))
	assert.Equal(t, "whole", report("prefix", true, false))
	assert.Equal(t, "whole", report("incomplete", false, true))
	assert.EqualValues(t, 2000, r.c.Cluster().LastBackup.GetAtUnixMs(), "a date in the future")
}
