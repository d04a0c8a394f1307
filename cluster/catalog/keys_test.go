package catalog_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/keys"
	"tiercel/cluster/model"
	"tiercel/messages"
)

func activateKey(version uint32, id uint64) *messages.Command {
	return &messages.Command{Kind: &messages.Command_ChangeKey{ChangeKey: &messages.ChangeKey{
		Activate: &messages.KeyVersion{Name: model.DefaultKeyName, Version: version, Id: id},
	}}}
}

func retireKey(id uint64) *messages.Command {
	return &messages.Command{Kind: &messages.Command_ChangeKey{ChangeKey: &messages.ChangeKey{Retire: id}}}
}

func requireEncryption(prefix string) *messages.Command {
	cmd := setScheme(prefix, 0, 0)
	cmd.GetSetEncoding().Rule.Encrypt = true
	return cmd
}

func replaceRecord(from, to *messages.Extent) *messages.Command {
	return &messages.Command{Kind: &messages.Command_ReplaceRecord{
		ReplaceRecord: &messages.ReplaceRecord{From: from, To: to},
	}}
}

func withKey(id uint64, e *messages.Extent) *messages.Extent {
	e.Encoding = &messages.Encoding{ContentBytes: uint32(e.BodyBytes), Key: id}
	return e
}

func (r *rig) putWithKey(path string, id uint64) *messages.Command {
	cmd := r.put(path, 10)
	withKey(id, cmd.GetPutFile().Extents[0])
	return cmd
}

// rewrite sends the commands of a rotation and of a rewrite.
func (s *randomSite) rewrite() {
	id := s.index + 10
	s.send(&messages.ChangeKey{Retire: oneOf(s, s.c.Cluster().Keys...).GetId()})
	s.send(activateKey(uint32(id), id).GetChangeKey())
	path := s.path()
	row, _ := s.c.Stat(s.tenant, path)
	for _, e := range row.GetExtents() {
		s.send(&messages.ReplaceRecord{From: e, To: withKey(id, s.extent(s.openVolume(row.Tier), e.ContentBytes()))})
	}
	s.send(&messages.MarkEncrypted{Row: "f/" + s.tenant + "\x00" + path, Version: row.GetVersion()})
}

func TestEncryptionRule_NeedsAKeyAndRejectsNewPlainContent(t *testing.T) {
	r := newRig(t)
	r.mustDo(r.put("/plain", 10))
	early := r.part("1", 1)
	r.refusesFor(model.ReasonNoKey, requireEncryption("/f"))
	r.mustDo(activateKey(1, 11))
	r.mustDo(requireEncryption("/f"))
	for _, cmd := range []*messages.Command{
		r.put("/f", 10), r.put(r.staging("/f/")+"a", 10), r.copyOf("/plain", "/f"), r.putPart(partOf("u", "2"), 10),
		compose(file("/f", 10), early), r.staged("/f", r.extents(1, 10)),
	} {
		assert.Equal(t, model.ReasonEncryptionRequired, r.refuses(model.CodeConflict, cmd).Details["reason"], cmd)
	}
	replay := r.put("/f", 10)
	replay.GetPutFile().File.ReplayOf = 1
	for _, cmd := range []*messages.Command{
		replay, r.put("/f", 0), r.putWithKey("/f", 11), r.put("/g", 10), moveFile("/plain", "/f", true),
	} {
		r.mustDo(cmd)
	}
}

func TestChangeKey_RetiresOnlyAnUnusedVersionAndThenRejectsIt(t *testing.T) {
	r := newRig(t)
	r.mustDo(activateKey(1, 11))
	r.mustDo(activateKey(1, 11))
	r.refusesFor("key_differs", activateKey(1, 12))
	r.refusesFor("key_differs", activateKey(2, 11))
	r.mustDo(activateKey(2, 12))
	r.mustDo(r.putWithKey("/a", 11))
	r.refusesFor("key_in_use", retireKey(11))

	old := r.liveRecords(1)[0].Extent
	r.refuses(model.CodeInvalidArgument, replaceRecord(old, withKey(0, r.extent(1, 10))))
	r.refuses(model.CodeInvalidArgument, replaceRecord(old, withKey(12, r.extent(1, 9))))
	r.mustDo(replaceRecord(old, withKey(12, r.extent(1, 10))))
	r.refusesFor("record_moved", replaceRecord(old, withKey(12, r.extent(1, 10))))
	r.mustDo(retireKey(11))
	r.refusesFor("key_retired", r.putWithKey("/late", 11))
	part := []*messages.Extent{withKey(11, r.extent(1, 10))}
	r.refusesFor("key_retired", r.inSession(stage(0, 0, part)))
	r.refusesFor("key_retired", replaceRecord(r.liveRecords(1)[0].Extent, withKey(11, r.extent(1, 10))))

	mirrored := r.mustDo(createVolume(model.TierCritical, "n-1", "n-2")).Id
	r.mustDo(r.putInto(mirrored, "/b", 10))
	r.refusesFor("fewer_copies", replaceRecord(r.liveRecords(mirrored)[0].Extent, withKey(12, r.extent(1, 10))))

	replay := stage(0, 0, part)
	replay.GetStageExtents().Replay = true
	r.mustDo(r.inSession(replay))
}

func TestRecordsPage_ReachesEveryDueRecord(t *testing.T) {
	r := versionedRig(t)
	r.mustDo(r.put("/a", bodies(70)...))
	r.mustDo(r.put("/a", slices.Repeat([]uint64{model.MaxExtentBytes}, 6)...))
	r.mustDo(r.put(r.staging("/s/")+"a", 10))
	r.mustDo(r.putWithKey("/customer", uint64(model.CustomerKeyID)))
	r.published("v1", 1)
	r.part("1", 1)
	walk := func(id uint64) {
		for after, more := "", true; more; more = after != "" {
			page := ask(r, &messages.RecordsQuery{After: after})
			var due []*messages.Extent
			for _, f := range page.Records {
				for _, e := range f.Extents {
					_, is := keys.TargetOf(r.c.Cluster().Keys, f.Rule, e)
					if is && !slices.ContainsFunc(due, func(x *messages.Extent) bool { return x.Offset == e.Offset }) {
						due = append(due, e)
					}
				}
			}
			r.load(len(due), func(i int) *messages.Command {
				return replaceRecord(due[i], withKey(id, r.extent(1, due[i].BodyBytes)))
			})
			after = page.Next
		}
		require.Empty(t, r.c.Verify())
		v := r.volume(1)
		require.Len(t, v.Encrypted, 2)
		assert.Equal(t, []any{id, v.ContentBytes - 10}, []any{v.Encrypted[1].Key, v.Encrypted[1].ContentBytes})
	}
	r.mustDo(activateKey(1, 11))
	r.mustDo(requireEncryption("/"))
	walk(11)
	r.mustDo(setScheme("/", 0, 0))
	r.mustDo(activateKey(2, 12))
	walk(12)
	done := ask(r, &messages.RecordsQuery{})
	assert.True(t, len(done.Records) == 0 && done.Next == "", done)
}

// A file takes its encryption from its parts. Without it, links and copies would store the content unencrypted.
func TestMarkEncrypted_AlsoMarksParts(t *testing.T) {
	r := newRig(t)
	part := r.part("1", 1)
	r.mustDo(activateKey(1, 11))
	r.mustDo(requireEncryption("/"))
	due := ask(r, &messages.RecordsQuery{}).Records[0]
	require.True(t, due.Unmarked)
	r.mustDo(replaceRecord(due.Extents[0], withKey(11, r.extent(1, 10))))
	r.mustDo(&messages.Command{Kind: &messages.Command_MarkEncrypted{
		MarkEncrypted: &messages.MarkEncrypted{Row: due.Row, Version: due.Version},
	}})
	f := file("/f", 10)
	f.Encryption = keys.EncryptionWith("")
	r.mustDo(compose(f, part))
	assert.Empty(t, r.c.Verify())
}

func TestReplaceRecord_KeepsTheCopiesAfterADowngrade(t *testing.T) {
	r := busy(t)
	mirrored := r.mustDo(createVolume(model.TierCritical, "w-2", "w-3", "w-4")).Id
	r.mustDo(r.putInto(mirrored, "/mirrored", 10))
	r.mustDo(setLicense("free", 200, 1000))
	single := r.mustDo(createVolume(model.TierCritical, "w-1")).Id
	r.mustDo(r.putInto(single, "/single", 10))
	r.refusesFor("fewer_copies", replaceRecord(r.liveRecords(mirrored)[0].Extent, withKey(11, r.extent(single, 10))))
	r.mustDo(replaceRecord(r.liveRecords(single)[0].Extent, withKey(11, r.extent(single, 10))))
}

func TestChangeKey_RetiresNothingBeforeTheScanOfARecovery(t *testing.T) {
	r, sealed := sealedRig(t)
	r.mustDo(activateKey(1, 11))
	r.mustDo(activateKey(2, 12))
	r.mustDo(recoverTo(2))
	r.mustDo(adoptVolume(sealed+1, "w-1", 50, 232))
	r.refusesFor("key_in_use", retireKey(11))
}

func TestRetiredKey_ReplayedContentIsUsableAndLaterBackupsNeedTheKey(t *testing.T) {
	r := backupRig(t)
	r.mustDo(activateKey(1, 11))
	r.mustDo(retireKey(11))
	r.mustDo(beginUpload(partOf("u", ""), "/f"))
	part := r.putWithKey("/label", 11)
	part.GetPutFile().File.Part, part.GetPutFile().File.ReplayOf = partOf("u", "1"), 1
	r.mustDo(compose(file("/f", 10), &messages.ComposePart{Name: "1", Version: r.mustDo(part).Version}))
	r.mustDo(r.copyOf("/f", "/g"))
	r.mustDo(setPin(&messages.SetPin{}))
	r.mustDo(r.put("/f", 10))
	r.mustDo(r.put("/g", 10))
	account := keys.AccountOf(&messages.ClusterStatusReply{Cluster: r.c.Cluster()})
	assert.Equal(t, keys.StateInBackups, account.Versions[0].State)
}

func TestChangeKey_NeverStrandsASealingKey(t *testing.T) {
	r := newRig(t)
	r.mustDo(activateKey(1, 11))
	r.mustDo(activateKey(2, 12))
	wrap := func(with uint64) *messages.Command {
		row := &messages.AccessRow{Name: "key-1", Id: 1, Kind: &messages.AccessRow_SealingKey{
			SealingKey: &messages.SealingKeyRow{KeyringKey: with},
		}}
		row.Version = r.accessRow(row).GetVersion()
		return putAccess(row)
	}
	r.mustDo(wrap(11))
	r.refusesFor("key_in_use", retireKey(11))
	r.mustDo(wrap(12))
	r.mustDo(retireKey(11))
	r.refusesFor("key_retired", wrap(11))
	saved := &messages.BackupEntry_Access{Access: wrap(11).GetChangeAccess().Put[0]}
	beginRestore(r).installs("UNCHANGED", &messages.BackupEntry{Kind: saved})
}
