package files

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/httpapi/fixtures"
	"tiercel/httpapi/parse"
	"tiercel/messages"
)

func TestReceipt_CountsACopyAsDurableOnlyWhereItsVolumesSaySo(t *testing.T) {
	sealed := func(tier uint32, verified ...bool) *messages.VolumeRow {
		v := fixtures.OpenVolume(1, tier, []string{"a", "b", "c"}[:len(verified)]...)
		v.State = messages.VolumeState_SEALED
		for i, ok := range verified {
			v.Members[i].Verified = ok
		}
		return v
	}
	for _, c := range []struct {
		name    string
		volumes []*messages.VolumeRow
		durable uint32
		copies  []replica
	}{
		{"tier 1 open: every member has fsynced", []*messages.VolumeRow{fixtures.OpenVolume(1, 1, "a", "b")}, 2,
			[]replica{{"a", true, true, false}, {"b", true, true, false}}},
		{"tier 2 open: only the primary is known", []*messages.VolumeRow{fixtures.OpenVolume(1, 2, "a", "b")}, 1,
			[]replica{{"a", true, true, false}, {"b", false, false, false}}},
		{"tier 3 open: there, not fsynced", []*messages.VolumeRow{fixtures.OpenVolume(1, 3, "a")}, 0,
			[]replica{{"a", false, true, false}}},
		{"sealed: what is verified", []*messages.VolumeRow{sealed(2, true, false)}, 1,
			[]replica{{"a", true, true, false}, {"b", false, false, false}}},
		{"two volumes on different workers",
			[]*messages.VolumeRow{fixtures.OpenVolume(1, 1, "a", "b"), fixtures.OpenVolume(2, 1, "a")}, 1,
			[]replica{{"a", true, true, false}, {"b", true, true, false}}},
		{"a worker that lacks one of its volumes",
			[]*messages.VolumeRow{fixtures.OpenVolume(2, 1, "a", "b"), sealed(1, true, false)}, 1,
			[]replica{{"a", true, true, false}, {"b", false, false, false}}},
		{"no volume: an empty file", nil, 0, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			copies, durable := (&Receipt{volumes: c.volumes}).replicas()
			assert.Equal(t, c.copies, copies)
			assert.Equal(t, c.durable, durable)
		})
	}
	assert.Equal(t, []uint32{4, 3, 1}, []uint32{CopiesWanted(1, 3), CopiesWanted(2, 3), CopiesWanted(3, 3)})
}

func TestReceipt_SaysThatTheLicenceIsWhyThereAreFewerCopies(t *testing.T) {
	text := func(licensed, wanted uint32) string {
		r := Receipt{
			path: "/a", row: &messages.FileRow{Tier: 1}, wanted: wanted,
			volumes: []*messages.VolumeRow{
				{Id: 1, Tier: 1, State: messages.VolumeState_OPEN, LicensedCopies: licensed,
					Members: []*messages.VolumeMember{{Disk: "n-1"}}},
			},
		}
		return string(r.Append(nil))
	}
	assert.Contains(t, text(1, 3), `"copies_wanted":3,"copies_durable":1,"limited_by":"license"}`)
	assert.NotContains(t, text(0, 3), "limited_by")
	assert.NotContains(t, text(1, 1), "limited_by", "one copy is what the tier wants")
}

var fiveVoters = &messages.Faults{Log: &messages.Survival{Hosts: 2}}

func TestReceipt_FragmentsAreNotCopies(t *testing.T) {
	v := fixtures.OpenVolume(1, 2, "a", "b", "c", "d", "e", "f")
	v.Erasure = uint32(model.SchemeOf(4, 2))
	for i, m := range v.Members {
		m.Fragment = uint32(i)
	}
	r := ReceiptOf("/a", &messages.PutReply{Volumes: []*messages.VolumeRow{v}, Row: &messages.FileRow{
		Extents: []*messages.Extent{
			{Volume: 1, RecordBytes: 110, BodyBytes: 400, Encoding: &messages.Encoding{ContentBytes: 600}},
		},
	}, Faults: fiveVoters})
	assert.Contains(t, string(r.Append(nil)), `"copies_durable":3},`+
		`"encoding":{"erasure":"4+2","compressed":true,"survives_losses":2,"disk_bytes":660},`+
		`"replicas":[{"worker_id":"a","disk_id":"a","durable":true,"in_sync":true,"fragments":true}`)
	found := &messages.ReadManifestReply{Extents: r.extents, Volumes: r.volumes}
	assert.Empty(t, locate(found, parse.Span{To: 600})[0].NodeIDs)

	v.Members = append(v.Members, &messages.VolumeMember{Disk: "moved", Fragment: 5, Verified: true},
		&messages.VolumeMember{Disk: "unfinished", Job: 1})
	r.away, v.Members[1].Damaged = []string{"a"}, true
	assert.Zero(t, r.Encoding().SurvivesLosses)
	r.away = []string{"a", "c", "d"}
	assert.Equal(t, -1, r.Encoding().SurvivesLosses)
}

func TestReceipt_NamesTheSchemeThatALargeReplicatedRecordAwaits(t *testing.T) {
	scheme, v := uint32(model.SchemeOf(4, 2)), fixtures.OpenVolume(1, 1, "a", "b", "c")
	v.ConvertBytes = map[uint32]int64{scheme: 1}
	r := ReceiptOf("/a", &messages.PutReply{
		Volumes: []*messages.VolumeRow{v},
		Row:     &messages.FileRow{Extents: []*messages.Extent{{Volume: 1, BodyBytes: 9}}},
		Faults:  fiveVoters,
	})
	r.noteWanted(scheme, &messages.Settings{ErasureMinBytes: 10})
	assert.NotContains(t, string(r.Append(nil)), "encoding")
	r.noteWanted(scheme, &messages.Settings{ErasureMinBytes: 9})
	assert.Contains(t, string(r.Append(nil)), `"encoding":{"erasure_wanted":"4+2","survives_losses":2}`)
}

func TestReceipt_CopiesOnOneNodeCountOnce(t *testing.T) {
	v := &messages.VolumeRow{Tier: 1, State: messages.VolumeState_SEALED}
	for _, disk := range []string{"a.1", "a.2", "b.1"} {
		v.Members = append(v.Members, &messages.VolumeMember{Disk: disk, Verified: true})
	}
	r := Receipt{row: &messages.FileRow{Tier: 1}, volumes: []*messages.VolumeRow{v}, faults: fiveVoters}
	assert.Contains(t, string(r.Append(nil)), `"copies_durable":2`)
	assert.Equal(t, 1, r.Encoding().SurvivesLosses)
}

// The data directory is the disk that has the id of its node.
func TestReceipt_AMissingDataDirectorySaysNothingAboutTheOtherDisksOfItsNode(t *testing.T) {
	r := ReceiptOf("/a", &messages.PutReply{
		Row: &messages.FileRow{Tier: 1}, Volumes: []*messages.VolumeRow{fixtures.OpenVolume(1, 1, "a.1", "b")},
		Faults: &messages.Faults{Log: fiveVoters.Log, Disks: []string{"a"}},
	})
	assert.Contains(t, string(r.Append(nil)), `"copies_durable":2`)
	r.silent = []string{"a"}
	assert.Contains(t, string(r.Append(nil)), `"copies_durable":1`)
}
