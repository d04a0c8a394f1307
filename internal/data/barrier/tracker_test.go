package barrier

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

type exchange struct{ request, reply proto.Message }

func stat(tier uint32, version uint64) exchange {
	row := &messages.FileRow{Tier: tier, Version: version}
	return exchange{&messages.Stat{Tenant: "t"}, &messages.StatReply{Row: row}}
}

func put(path string, version uint64) exchange {
	return exchange{
		&messages.Put{File: &messages.FileAttributes{Path: path}},
		&messages.PutReply{Row: &messages.FileRow{Version: version}},
	}
}

func changeRelease(action messages.ChangeRelease_Action, failure *messages.Error) exchange {
	return exchange{
		&messages.EditVersions{Kind: &messages.EditVersions_Release{Release: &messages.ChangeRelease{Action: action}}},
		&messages.MutationReply{Error: failure},
	}
}

func TestTracker_NeedsABarrierForWhatWasOnlyFound(t *testing.T) {
	staged := model.StagingAddress("/models/", 1) + "w"
	release := exchange{&messages.Query{Tenant: "t"}, &messages.QueryReply{Release: &messages.Release{}}}
	list := exchange{&messages.List{Tenant: "t"}, &messages.ListReply{Files: []*messages.ListedFile{
		{Row: &messages.FileRow{Tier: 3, Version: 5}}, {Row: &messages.FileRow{Tier: 1, Version: 5}},
	}}}
	deleted := exchange{&messages.Delete{}, &messages.MutationReply{Result: &messages.CommandResult{Version: 9}}}
	for name, c := range map[string]struct {
		calls  []exchange
		needed bool
	}{
		"nothing was read":                {nil, false},
		"a missing file":                  {[]exchange{{&messages.Stat{}, &messages.StatReply{}}}, false},
		"a file of tier 2":                {[]exchange{stat(2, 5)}, false},
		"a file of tier 1":                {[]exchange{stat(1, 5)}, true},
		"a listed file of tier 1":         {[]exchange{list}, true},
		"the source of a copy":            {[]exchange{stat(1, 5), put("/cache/a", 9)}, false},
		"a deleted file":                  {[]exchange{stat(1, 5), deleted}, false},
		"its own write":                   {[]exchange{put("/models/a", 9), stat(1, 9)}, false},
		"a file newer than its own write": {[]exchange{put("/models/a", 9), stat(1, 10)}, true},
		"a release":                       {[]exchange{release}, true},
		"a release that it has tagged":    {[]exchange{changeRelease(messages.ChangeRelease_TAG, nil), release}, false},
		"a repeated commit": {[]exchange{
			changeRelease(messages.ChangeRelease_STAGE, nil), put(staged, 9),
			changeRelease(messages.ChangeRelease_PUBLISH, &messages.Error{}), release,
			changeRelease(messages.ChangeRelease_DISCARD, nil),
		}, true},
	} {
		var tracker Tracker
		for _, call := range c.calls {
			Record(tracker.Attach(t.Context()), call.request, call.reply)
		}
		tenant, needed := tracker.Needed()
		assert.Equal(t, c.needed, needed, name)
		if needed {
			assert.Equal(t, "t", tenant, name)
		}
	}
}
