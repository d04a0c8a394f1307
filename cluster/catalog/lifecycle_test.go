package catalog_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/lifecycle"
	"tiercel/cluster/model"
	"tiercel/cluster/settings"
	"tiercel/messages"
)

// setRule sets the rule of a prefix, or removes it if the rule has no action.
func setRule(rule *messages.LifecycleRule) *messages.Command {
	set := &messages.SetLifecycle{Tenant: "default", Prefix: rule.Prefix}
	if lifecycle.Acts(rule) {
		set.Rules = append(set.Rules, rule)
	}
	return &messages.Command{Kind: &messages.Command_SetLifecycle{SetLifecycle: set}}
}

func expireAfter(prefix string, seconds uint64) *messages.Command {
	return setRule(&messages.LifecycleRule{Prefix: prefix, ExpireAfterSeconds: seconds})
}

func evict(bytes uint64) *messages.Command {
	return &messages.Command{Kind: &messages.Command_Evict{Evict: &messages.Evict{
		Needs: []*messages.Evict_Need{{Disk: "n-1", Bytes: bytes}},
	}}}
}

// putInto returns a write to a volume, in its tier.
func (r *rig) putInto(volume uint64, path string, size uint64) *messages.Command {
	f := file(path, size)
	f.Tier = r.volume(volume).Tier
	return putFile(&messages.PutFile{File: f, Extents: r.extents(volume, size)})
}

func (r *rig) keepOf(prefix string) uint64 {
	return ask(r, &messages.VersioningQuery{Prefix: prefix}).Rules[0].KeepSeconds
}

func TestLifecycle_ExpiresFilesByTheirAgeAndTheLongestPrefix(t *testing.T) {
	r := newRig(t)
	for _, path := range []string{"/c/old", "/c/keep/x", "/c/replaced", "/other", "/moved"} {
		r.mustDo(r.put(path, 1))
	}
	r.pass(50 * time.Second)
	r.mustDo(expireAfter("/c/", 100))
	r.mustDo(expireAfter("/c/keep/", 1000))
	r.mustDo(r.put("/c/replaced", 2))
	r.mustDo(moveFile("/moved", "/c/moved", false))
	r.mustDo(dated(1<<50, r.expire(49*time.Second)))
	assert.Len(t, r.versions(), 5, "a wrong date expires nothing")
	r.pass(2 * time.Second)
	assert.Equal(t, []string{"/c/keep/x=1", "/c/moved=1", "/c/replaced=2", "/other=1"},
		r.versions())
	r.mustDo(expireAfter("/", 1))
	r.pass(time.Hour)
	assert.Empty(t, r.versions())
	assert.EqualValues(t, 5, r.c.Expiry().Totals.Expired.Files)
	assert.Zero(t, r.ix.count("d/")+r.ix.count("k/")+r.ix.count("z/"))
}

func TestLifecycle_JudgesAFileByTheRuleOfTheMomentOfItsDeletion(t *testing.T) {
	for _, seconds := range []uint64{0, 1000} {
		r := newRig(t)
		r.mustDo(expireAfter("/", 10))
		r.load(2500, func(i int) *messages.Command { return r.put(fmt.Sprint("/", i), 1) })
		r.mustDo(expireAfter("/", seconds))
		r.mustDo(r.expire(time.Minute)) // the deadlines of most files are still the old ones
		r.pass(time.Second)
		_, files := r.used()
		assert.EqualValues(t, 2500, files)
	}
}

func TestLifecycle_CostsNothingForFilesThatAreNotDue(t *testing.T) {
	r := newRig(t)
	r.mustDo(expireAfter("/", 1000))
	r.load(1000, func(i int) *messages.Command { return r.put(fmt.Sprint("/", i), 1) })
	r.mustDo(expireAfter("/short/", 1))
	r.mustDo(r.put("/short/x", 1))
	r.ix.visited = 0
	r.index++
	_, err := r.c.Apply(r.index, r.expire(2*time.Second))
	require.NoError(t, err)
	assert.Less(t, r.ix.visited, 20)
	assert.Nil(t, r.c.Version("default", "/short/x", 0))
}

func TestLifecycle_LeavesADeleteMarkerAndRemovesItWhenItHidesNothing(t *testing.T) {
	r := versionedRig(t)
	r.mustDo(setRule(&messages.LifecycleRule{
		Prefix: "/", ExpireAfterSeconds: 10, KeepVersionsSeconds: new(uint64(100)), RemoveDeleteMarkers: true,
	}))
	r.mustDo(r.put("/a", 1))
	r.mustDo(r.put("/a", 2))
	r.pass(105 * time.Second)
	assert.Equal(t, []string{"/a=deleted", "/a=2"}, r.versions())
	r.pass(10 * time.Second)
	assert.Empty(t, r.versions())
}

func TestLifecycle_DoesNotOvertakeALink(t *testing.T) {
	a, b := linkedRigs(t, false)
	a.mustDo(expireAfter("/m/", 10))
	b.mustDo(expireAfter("/m/", 1))
	a.mustDo(a.put("/m/f", 10))
	a.pass(time.Minute)
	assert.Equal(t, []string{"/m/f"}, ship(a, b), "the file waits until it is sent")
	b.pass(time.Minute)
	assert.Len(t, b.versions(), 1, "a target follows its source")
	a.pass(time.Second)
	assert.Empty(t, a.versions())
	ship(a, b)
	assert.Empty(t, b.versions())
}

func TestLifecycle_ExpiresWhatWaitedForALinkThatIsRemoved(t *testing.T) {
	a, _ := linkedRigs(t, false)
	a.mustDo(expireAfter("/m/", 10))
	a.mustDo(a.put("/m/f", 10))
	a.pass(time.Minute)
	a.mustDo(changeLink(&messages.ChangeLink{Kind: &messages.ChangeLink_Remove{Remove: true}}))
	a.pass(time.Second)
	assert.Empty(t, a.versions())
}

func TestLifecycle_AnExpiryLosesAgainstAWriteOfTheOtherCluster(t *testing.T) {
	a, b := linkedRigs(t, true)
	a.mustDo(expireAfter("/m/", 10))
	a.mustDo(a.put("/m/f", 10))
	ship(a, b)
	b.mustDo(dated(5000, b.put("/m/f", 10, 10)))
	a.mustDo(dated(9000, a.expire(time.Minute)))
	require.Empty(t, a.versions())
	ship(a, b)
	ship(b, a)
	assert.Equal(t, []string{"/m/f=20"}, a.filesAndConflicts())
	assert.Equal(t, []string{"/m/f=20"}, b.filesAndConflicts())
}

func TestLifecycle_AbortsUploadsByTheRuleOfTheirTarget(t *testing.T) {
	r := newRig(t)
	r.mustDo(beginUpload(partOf("u", ""), "/b/x"))
	r.mustDo(beginUpload(partOf("other", ""), "/c/x"))
	r.mustDo(setRule(&messages.LifecycleRule{Prefix: "/b/", AbortUploadsAfterSeconds: 10}))
	r.pass(11 * time.Second)
	assert.Equal(t, []string{"other=0"}, r.multiparts())
}

func TestEvict_TakesTheOldestFilesOfTier3UnderARuleOnTheDiskInNeed(t *testing.T) {
	r := newRig(t)
	elsewhere := r.mustDo(createVolume(model.TierRebuildable, "n-2")).Id
	r.mustDo(versioning("/c/versioned/", enabled))
	r.mustDo(r.putInto(3, "/no-rule", 10))
	r.mustDo(r.putInto(3, "/c/versioned/x", 10))
	r.mustDo(r.putInto(1, "/c/critical", 10))
	r.mustDo(r.putInto(elsewhere, "/c/elsewhere", 10))
	assert.Zero(t, r.mustDo(evict(1000)).Id, "nothing is deleted without a rule")
	r.mustDo(setRule(&messages.LifecycleRule{Prefix: "/c/", Evict: true}))
	for _, path := range []string{"/c/z", "/c/y", "/c/x"} {
		r.pass(time.Second)
		r.mustDo(r.putInto(3, path, 10))
	}
	assert.EqualValues(t, 2, r.mustDo(evict(51)).Id)
	assert.Contains(t, r.versions(), "/c/x=10")
	r.mustDo(setRule(&messages.LifecycleRule{Prefix: "/c/"}))
	assert.Zero(t, r.mustDo(evict(1000)).Id, "the rule is gone, though its deadlines are not")
	assert.Len(t, r.versions(), 5)
	events := r.c.Events(&messages.EventQuery{Limit: 2}).Events
	assert.Equal(t, messages.EventRow_FILES_EVICTED, events[0].Kind)
	assert.EqualValues(t, 20, events[0].Files.Bytes)
}

func TestEvict_SparesAFileWhoseBytesAnotherFileKeeps(t *testing.T) {
	r := newRig(t)
	r.mustDo(setRule(&messages.LifecycleRule{Prefix: "/c/", Evict: true}))
	r.mustDo(r.putInto(3, "/kept", 10))
	r.mustDo(r.copyOf("/kept", "/c/copy"))
	r.mustDo(r.putInto(3, "/c/a", 10))
	r.mustDo(r.copyOf("/c/a", "/c/b"))
	r.pass(time.Second)
	r.mustDo(evict(1 << 40))
	assert.ElementsMatch(t, []string{"/kept=10", "/c/copy=10"}, r.versions(), "an eviction freed nothing")
}

func TestEvict_OfASharedLargeFileLeavesTheBackupItsVolume(t *testing.T) {
	r := newRig(t)
	r.mustDo(setRule(&messages.LifecycleRule{Prefix: "/c/", Evict: true}))
	upload := r.mustDo(r.inSession(stage(0, 0, r.extents(3, 10, 10, 10, 10, 10, 10)))).Id
	f := file("/kept", 60)
	f.Tier = 3
	r.mustDo(r.inSession(commitUpload(f, upload, 6)))
	r.mustDo(r.copyOf("/kept", "/c/copy"))
	r.pass(time.Second)
	assert.EqualValues(t, 1, r.mustDo(evict(1<<40)).Id)
	assert.Zero(t, r.volume(3).EvictedAt)
}

func TestEvict_SparesOtherTiersHoweverGreatTheNeed(t *testing.T) {
	r := newRig(t)
	r.mustDo(setRule(&messages.LifecycleRule{Prefix: "/", Evict: true}))
	r.mustDo(r.putInto(1, "/critical", 10))
	r.mustDo(r.putInto(2, "/standard", 10))
	r.mustDo(r.putInto(3, "/cache", 10))
	r.pass(time.Second)
	r.mustDo(evict(1 << 40))
	assert.ElementsMatch(t, []string{"/critical=10", "/standard=10"}, r.versions())
}

func TestEvict_FreesSpaceThoughABackupRefersToIt(t *testing.T) {
	r := newRig(t)
	r.mustDo(withSettings(settings.Defaults()))
	r.mustDo(setRule(&messages.LifecycleRule{Prefix: "/c/", Evict: true}))
	other := r.mustDo(createVolume(model.TierRebuildable, "n-1")).Id
	r.mustDo(r.putInto(3, "/c/evicted", 10))
	r.mustDo(r.putInto(other, "/deleted", 10))
	r.mustDo(setPin(&messages.SetPin{Id: r.mustDo(setPin(&messages.SetPin{})).Id, Snapshot: r.index}))
	r.pass(time.Second)
	r.mustDo(evict(1000))
	r.mustDo(deleteFile("/deleted", nil))
	r.retired(3)
	r.retired(other)
	r.mustDo(dropVolume(3, 1))
	r.refuses(model.CodeConflict, dropVolume(other, 1))
}

func TestLifecycle_SparesLostAndFoundUnlessARuleNamesIt(t *testing.T) {
	r := newRig(t)
	r.mustDo(r.put("/lost+found/2/a", 1))
	r.mustDo(expireAfter("/", 1))
	r.pass(time.Minute)
	assert.Len(t, r.versions(), 1)
	r.mustDo(expireAfter("/lost+found/", 1))
	r.pass(time.Second)
	assert.Empty(t, r.versions())
}

func TestLifecycle_ARuleThatKeepsChangingDoesNotHoldUpOthers(t *testing.T) {
	r := newRig(t)
	r.load(1500, func(i int) *messages.Command { return r.put(fmt.Sprint("/a/", i), 1) })
	r.mustDo(r.put("/z/f", 1))
	r.mustDo(expireAfter("/z/", 1))
	for i := range uint64(3) {
		r.mustDo(expireAfter("/a/", 1000+i))
		r.mustDo(r.expire(time.Second))
	}
	assert.Nil(t, r.c.Version("default", "/z/f", 0))
}

func TestLifecycle_MovesFilesOfATwoWayLinkOnlyToALessValuableTier(t *testing.T) {
	a, _ := linkedRigs(t, true)
	a.mustDo(a.putInto(a.mustDo(createVolume(model.TierRebuildable, "n-1")).Id, "/m/cheap", 10))
	a.mustDo(a.put("/m/critical", 10))
	a.mustDo(setRule(&messages.LifecycleRule{Prefix: "/m/", MoveToTier: 2}))
	a.pass(time.Second)
	moves := ask(a, &messages.DueMovesQuery{}).Moves
	require.Len(t, moves, 1)
	assert.Equal(t, "/m/critical", moves[0].Path)
}

func TestLifecycle_MovesAFileOnlyWhileARuleAsksForItAndKeepsItsAge(t *testing.T) {
	r := newRig(t)
	rule := &messages.LifecycleRule{Prefix: "/", MoveToTier: 3, MoveAfterSeconds: 10, ExpireAfterSeconds: 20}
	r.mustDo(setRule(rule))
	r.mustDo(r.put("/a", 10))
	move := func() *messages.Command {
		cmd := r.putInto(3, "/a", 10)
		cmd.GetPutFile().File.Conditions = &messages.Conditions{SameContent: true, ByRule: true}
		return cmd
	}
	due := func() []*messages.DueMove { return ask(r, &messages.DueMovesQuery{}).Moves }
	r.pass(9 * time.Second)
	assert.Empty(t, due())
	r.refuses(model.CodeConflict, move())
	r.pass(time.Second)
	assert.Len(t, due(), 1)
	r.mustDo(expireAfter("/", 20))
	r.refuses(model.CodeConflict, move())
	r.mustDo(setRule(rule))
	r.mustDo(move())
	assert.Empty(t, due())
	r.pass(10 * time.Second)
	assert.Empty(t, r.versions())
}

func TestLifecycle_ADryRunCountsAndChangesNothing(t *testing.T) {
	r := newRig(t)
	r.mustDo(r.put("/c/old", 10))
	r.mustDo(r.put("/other", 10))
	r.pass(time.Minute)
	r.mustDo(r.put("/c/new", 5))
	before := r.rows()
	effect := ask(r, &messages.EffectQuery{Prefix: "/c/", Change: expireAfter("/c/", 30).GetSetLifecycle()}).Effect
	assert.Equal(t, []uint64{2, 15, 1, 10},
		[]uint64{effect.Covered.Files, effect.Covered.Bytes, effect.Expired.Files, effect.Expired.Bytes})
	assert.Equal(t, before, r.rows())
}

func TestEvict_DoesNotOvertakeALink(t *testing.T) {
	a, _ := linkedRigs(t, false)
	cache := a.mustDo(createVolume(model.TierRebuildable, "n-1")).Id
	a.mustDo(setRule(&messages.LifecycleRule{Prefix: "/", Evict: true}))
	a.mustDo(a.putInto(cache, "/m/unsent", 10))
	a.mustDo(a.putInto(cache, "/unlinked", 10))
	a.mustDo(evict(1000))
	assert.Equal(t, []string{"/m/unsent=10"}, a.versions(), "a file was evicted before its link had sent it")
}
