package coordinator

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

func TestCoordinator_HoldsADropBackUntilTheStandbyKnowsWhy(t *testing.T) {
	drop := &messages.Command{Kind: &messages.Command_DropVolume{DropVolume: &messages.DropVolume{Volume: 1}}}
	other := &messages.Command{Kind: &messages.Command_RetireVolume{RetireVolume: &messages.RetireVolume{Volume: 1}}}
	for name, c := range map[string]struct {
		standby *messages.StandbyMatch
		newest  uint64
		soon    bool
	}{
		"the log has not said whether there is one": {nil, 10, true},
		"nothing was seen applied yet":              {&messages.StandbyMatch{}, 0, true},
		"there is none":                             {&messages.StandbyMatch{}, 10, false},
		"it is behind": {&messages.StandbyMatch{Standing: true, InContact: true, Match: 9},
			10, true},
		"it is as far": {&messages.StandbyMatch{
			Standing: true, InContact: true, Match: 10,
		}, 10, false},
		"it is offline": {&messages.StandbyMatch{Standing: true, Match: 10}, 10, true},
	} {
		coordinator := &Coordinator{standby: c.standby, applied: c.newest}
		assert.Equal(t, c.soon, coordinator.tooSoon(drop), name)
		assert.False(t, coordinator.tooSoon(other), name)
	}
}

func TestCoordinator_FilesLeaveAStagingAreaOnlyWithTheStandby(t *testing.T) {
	release := func(action messages.ChangeRelease_Action, from string) *messages.Command {
		m := &messages.ChangeRelease{Action: action, From: from}
		return &messages.Command{Kind: &messages.Command_ChangeRelease{ChangeRelease: m}}
	}
	critical, rebuildable := model.StagingAddress("/models/llm/", 1), model.StagingAddress("/cache/llm/", 1)
	mirrored := release(messages.ChangeRelease_PUBLISH, rebuildable)
	mirrored.GetChangeRelease().ByMirror = true
	created := &messages.CommitOutcome{Index: 10, Result: &messages.CommandResult{Created: true}}
	for name, c := range map[string]struct {
		cmd  *messages.Command
		held bool
	}{
		"a publish":                {release(messages.ChangeRelease_PUBLISH, critical), true},
		"a publish in tier 3":      {release(messages.ChangeRelease_PUBLISH, rebuildable), true},
		"the mirror in tier 3":     {mirrored, false},
		"a publish of plain files": {release(messages.ChangeRelease_PUBLISH, "/models/new/"), false},
		"a discard":                {release(messages.ChangeRelease_DISCARD, critical), false},
		"a rename of the area": {&messages.Command{Kind: &messages.Command_MoveDirectory{
			MoveDirectory: &messages.MoveDirectory{From: critical},
		}}, true},
		"a rename of a staged file": {&messages.Command{Kind: &messages.Command_MoveFile{
			MoveFile: &messages.MoveFile{From: critical + "weights"},
		}}, true},
	} {
		offline := &Coordinator{standby: &messages.StandbyMatch{Standing: true, Match: 9}}
		p := &pending{waits: waitsFor(c.cmd, tier.DefaultRows())}
		assert.Equal(t, c.held, offline.mustWait(p, created), name)
	}
	// Its release may have come from a staging area, by a command that still waits.
	repeat := &pending{waits: waitsFor(release(messages.ChangeRelease_PUBLISH, ""), tier.DefaultRows())}
	offline := &Coordinator{standby: &messages.StandbyMatch{Standing: true, Match: 9}}
	assert.True(t, offline.mustWait(repeat, &messages.CommitOutcome{Index: 10}), "a repeated publish")
}

func TestCoordinator_ConfirmsEarlierWritesOfTier1OnlyWithTheStandby(t *testing.T) {
	barrier := func(path string, tier uint32) *messages.Command {
		return &messages.Command{Kind: &messages.Command_Barrier{Barrier: &messages.Barrier{Path: path, Tier: tier}}}
	}
	offer := func(e *messages.LinkEntry) *messages.Command {
		kind := &messages.ChangeLink_Offer{Offer: &messages.LinkEntries{Entries: []*messages.LinkEntry{{}, e}}}
		return &messages.Command{Kind: &messages.Command_ChangeLink{ChangeLink: &messages.ChangeLink{Kind: kind}}}
	}
	restore := func(action messages.Restore_Action) *messages.Command {
		return &messages.Command{Kind: &messages.Command_Restore{Restore: &messages.Restore{Action: action}}}
	}
	release, address := &messages.Release{}, model.ReleaseSegment+"/v1/"
	for cmd, want := range map[*messages.Command]waits{
		barrier("/models/llm/", 0): waitsAlways,
		barrier("/models/a", 2):    waitsNot,
		barrier("/cache/llm/", 0):  waitsNot,
		barrier("", 1):             waitsAlways,

		restore(messages.Restore_END):  waitsAlways,
		restore(messages.Restore_FIND): waitsIfHere,

		offer(&messages.LinkEntry{Row: &messages.FileRow{Tier: 1}}):                  waitsAlways,
		offer(&messages.LinkEntry{Row: &messages.FileRow{Tier: 2}}):                  waitsIfHere,
		offer(&messages.LinkEntry{Path: "/models/llm/" + address, Release: release}): waitsAlways,
		offer(&messages.LinkEntry{Path: "/cache/llm/" + address, Release: release}):  waitsIfHere,
	} {
		assert.Equal(t, want, waitsFor(cmd, tier.DefaultRows()), "%v", cmd)
	}
}

// A new kind of command waits, and fails this test until someone has decided whether it should.
func TestWaitsFor_EveryKindOfCommandIsListed(t *testing.T) {
	assert.Equal(t, waitsAlways, waitsFor(&messages.Command{}, tier.DefaultRows()), "a kind that is not listed")
	kinds := (&messages.Command{}).ProtoReflect().Descriptor().Oneofs().ByName("kind").Fields()
	for i := range kinds.Len() {
		cmd := &messages.Command{}
		cmd.ProtoReflect().Mutable(kinds.Get(i))
		if cmd.GetBarrier() == nil { // without a path, it is for tier 1
			assert.NotEqual(t, waitsAlways, waitsFor(cmd, tier.DefaultRows()), kinds.Get(i).Name())
		}
	}
}
