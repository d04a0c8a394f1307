package barrier

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestTracker_NeitherAPreparationNorAnOlderFileHidesWhatWasFound(t *testing.T) {
	staged := &messages.FileAttributes{Path: model.StagingAddress("/models/", 1) + "w"}
	stored := &messages.PutReply{Row: &messages.FileRow{Version: 9}}
	changed := &messages.MutationReply{Result: &messages.CommandResult{Version: 9}}
	compose := &messages.Compose{Compose: &messages.ComposeFile{File: staged}}
	xet := &messages.EditVersions{Kind: &messages.EditVersions_XetEntry{XetEntry: &messages.SetXetEntry{}}}
	releases := &messages.QueryReply{Releases: &messages.ReleasesPage{Releases: []*messages.Release{{}}}}
	for name, calls := range map[string][]exchange{
		"an older file is read last": {put("/models/a", 9), stat(1, 10), stat(1, 5)},
		"a staged upload":            {stat(1, 5), {&messages.FinishUpload{File: staged}, stored}},
		"a staged composition":       {stat(1, 5), {compose, changed}},
		"an entry of Xet":            {stat(1, 5), {xet, changed}},
		"a listed release":           {{&messages.Query{}, releases}},
	} {
		var tracker Tracker
		for _, call := range calls {
			Record(tracker.Attach(t.Context()), call.request, call.reply)
		}
		_, needed := tracker.Needed()
		assert.True(t, needed, name)
	}
}
