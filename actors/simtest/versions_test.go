package simtest

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func (p *probe) keepVersions(prefix string, seconds uint64) {
	p.t.Helper()
	rule := &messages.SetVersioning{
		Tenant: clientTenant, Prefix: prefix, State: messages.VersioningState_VERSIONING_ENABLED, SetKeep: true,
		KeepSeconds: seconds,
	}
	edit := &messages.EditVersions{Header: p.header(), Kind: &messages.EditVersions_Rule{Rule: rule}}
	require.Nil(p.t, ask[*messages.MutationReply](p, gatewayPath, edit).Error)
}

// valuesOf returns the values in a listing, whose bytes are checked on the way, and the moment that it shows.
func (p *probe) valuesOf(list *messages.List) (values []string, at int64) {
	p.t.Helper()
	list.Header, list.Tenant = p.header(), clientTenant
	list.Header.CheckedOnly = true
	r := ask[*messages.ListReply](p, gatewayPath, list)
	require.Nil(p.t, r.Error)
	for _, f := range r.Files {
		value, _ := p.story.values.find(f.Row.Crc32C, f.Row.SizeBytes)
		p.story.checkBytes(p.story.catalogAt(f.Row.Version), f.Path, f.Row)
		values = append(values, value)
	}
	require.Empty(p.t, p.story.bad)
	return values, r.AtUnixUs
}

func TestStory_OldVersionsOutliveFailoversAndCompactionUntilTheyExpire(t *testing.T) {
	p := newClusterProbe(t, 1700, 3)
	p.keepVersions("/models/", 0)
	var moments []int64
	for round := range 3 {
		master := p.story.master()
		p.host = p.story.other(master)
		p.got = nil
		for _, shard := range []string{"a", "b"} {
			p.sendLarge("/models/"+shard, fmt.Sprint(shard, round), model.TierCritical)
		}
		p.story.world.Run(time.Duration(round) * time.Millisecond)
		master.turnOff(true)
		p.answered(2)
		master.turnOn()
		require.True(t, p.story.world.RunUntil(p.story.serving, time.Minute))
		p.wholeAgain("after a failover")
		p.fill(24, model.TierCritical, map[string]string{}) // dead bytes around the versions
		_, at := p.valuesOf(&messages.List{Prefix: "/models/", Of: messages.List_MOMENT, AtUnixUs: math.MaxInt64})
		moments = append(moments, at)
	}
	require.True(t, p.story.world.RunUntil(p.compacted, 2*time.Minute), "not compacted: %v", p.volumes())
	for round, at := range moments {
		values, _ := p.valuesOf(&messages.List{Prefix: "/models/", Of: messages.List_MOMENT, AtUnixUs: at})
		assert.Equal(t, []string{fmt.Sprint("a", round), fmt.Sprint("b", round)}, values)
	}

	all := func() []string {
		values, _ := p.valuesOf(&messages.List{Prefix: "/models/", Of: messages.List_VERSIONS})
		return values
	}
	p.keepVersions("/models/", 3600)
	p.story.master().node.SetWallClock(48 * time.Hour)
	p.story.world.Run(70 * time.Second)
	assert.Equal(t, []string{"a2", "a1", "a0", "b2", "b1", "b0"}, all(),
		"one version for each write; a wrong date expires none")
	p.keepVersions("/models/", 5)
	p.story.world.Run(30 * time.Second)
	assert.Equal(t, []string{"a2", "b2"}, all())
}

// Two completes with different parts, an abort and a late part arrive through different nodes, and the master may die
// in between.
func TestStory_AMultipartUploadEndsOnceAndLeavesNothingBehind(t *testing.T) {
	p, random := newProbeOf(t, Params{Seed: 1710, Nodes: 3, Still: true}), rand.New(rand.NewPCG(17, 10))
	won := map[string]int{}
	for round := range 24 {
		master := p.story.master()
		p.host = p.story.other(master)
		path := fmt.Sprint("/models/object", round)
		requests := p.beginRace(path, fmt.Sprint(round))
		p.got = nil
		for step, i := range random.Perm(len(requests)) {
			for p.host = master; p.host == master; {
				p.host = p.story.hosts[random.IntN(3)]
			}
			p.send(gatewayPath, requests[i])
			p.story.world.Run(time.Duration(random.IntN(1500)) * time.Microsecond)
			if step == round%8 {
				master.turnOff(true)
			}
		}
		require.True(t, p.story.world.RunUntil(func() bool { return len(p.got) == len(requests) }, time.Minute))
		value := checkRace(t, requests, p.got)
		assert.Equal(t, value, p.value(path), "round %d", round)
		won[value]++
		if !master.node.Up() {
			master.turnOn()
			require.True(t, p.story.world.RunUntil(p.story.serving, time.Minute))
			p.wholeAgain("after a failover")
		}
	}
	assert.Len(t, won, 3, "each request wins now and then: %v", won)
	settings := proto.CloneOf(p.story.master().catalog.Cluster().Settings)
	settings.UploadExpirySeconds = 10
	require.Nil(t, ask[*messages.ChangeClusterReply](p, gatewayPath,
		&messages.ChangeSettings{Header: p.header(), Settings: settings}).Error)
	p.story.world.Run(90 * time.Second)
	assert.Empty(t, uploadsIn(p.story.master().catalog), "parts are left")
}

// beginRace stores an upload with two parts. It returns a complete for each, an abort, and a further part.
func (p *probe) beginRace(path, id string) (requests []messages.Headed) {
	u := p.beginUpload(id, path, model.TierCritical)
	for _, name := range []string{"1", "2"} {
		row := p.putPart(u, name, name)
		requests = append(requests, &messages.Compose{Header: p.header(), Compose: &messages.ComposeFile{
			Upload: u.Ref(""), Parts: []*messages.ComposePart{{Name: name, Version: row.Version}},
			File: &messages.FileAttributes{
				Tenant: clientTenant, Path: path, Tier: row.Tier, SizeBytes: row.SizeBytes, Crc32C: row.Crc32C,
			},
		}})
	}
	late := blob("1", 100)
	return append(requests,
		&messages.EditVersions{Header: p.header(), Kind: &messages.EditVersions_Multipart{
			Multipart: &messages.ChangeMultipart{
				Tenant: clientTenant, Upload: u.Ref(""), Action: messages.ChangeMultipart_ABORT,
			},
		}},
		&messages.Put{Header: p.header(), Body: late, File: &messages.FileAttributes{
			Tenant: clientTenant, Path: u.Ref("3").Label(), Part: u.Ref("3"), SizeBytes: 100, Crc32C: crcOf(late),
		}})
}

// checkRace checks that exactly one request has ended the upload, and that no part was stored after that. It returns
// the value that the object must have.
func checkRace(t *testing.T, requests []messages.Headed, replies []proto.Message) (value string) {
	var ends []uint64
	var part uint64
	for _, reply := range replies {
		if r, ok := reply.(*messages.MutationReply); ok && r.Error == nil {
			ends = append(ends, r.Result.Version)
			value = []string{"1", "2", ""}[slices.IndexFunc(requests, func(m messages.Headed) bool {
				return m.GetHeader().Request == r.Header.Request
			})]
		} else if r, ok := reply.(*messages.PutReply); ok && r.Error == nil {
			part = r.Result.Version
		}
	}
	require.Len(t, ends, 1, "an upload ends once")
	require.Less(t, part, ends[0], "a part was stored after the end")
	return value
}
