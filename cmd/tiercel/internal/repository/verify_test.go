package repository

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

// checked is a target with the backups 1 and 2, which share all their blobs.
type checked struct {
	*shelf
	backup        *Backup
	content, leaf *messages.BlobRef // of the file /a, and the first copy of its leaf
}

func newChecked(t *testing.T) checked {
	s := emptyShelf(t)
	b := s.write(1, fileAt("/a", "first", "second"), fileAt("/b", "intact"))
	s.repeat(2, b)
	return checked{s, b, blobOf(b, "first"), b.contents.Leaves[0].Copies[0]}
}

func (s checked) report(ref *messages.BlobRef) {
	s.add(damagedDir, idOf(0), &messages.PackList{Packs: []string{ref.Pack}})
}

func (s checked) spoilContent() { s.spoil(s.content, blobOf(s.backup, "second")) }

func TestVerifying_NamesLostFilesAndReportsNewDamage(t *testing.T) {
	for name, c := range map[string]struct {
		prepare        func(checked)
		share          float64
		damaged, lists int // packs in the result; lists of damaged packs afterwards
		lost           int64
	}{
		"all is intact":               {func(checked) {}, 1, 0, 0, 0},
		"damaged content is read":     {checked.spoilContent, 1, 1, 1, 2},
		"damaged content is not read": {checked.spoilContent, 0, 0, 0, 0},
		"a pack is missing": {
			func(s checked) { delete(s.objects, packsDir+"/"+s.content.Pack) }, 0, 1, 1, 4,
		},
		"the damage is known": {func(s checked) {
			s.spoilContent()
			s.report(s.content)
		}, 0, 1, 1, 2},
		"a later backup has stored the content again": {func(s checked) {
			s.spoilContent()
			s.write(3, fileAt("/c", "first", "second"))
		}, 1, 0, 1, 0},
		"it has stored only the last damaged blob": {func(s checked) {
			s.spoilContent()
			s.write(3, fileAt("/c", "second"))
		}, 1, 1, 1, 2},
		"one copy of a leaf is damaged": {func(s checked) { s.spoil(s.leaf) }, 0, 1, 1, 0},
		"that damage is known": {func(s checked) {
			s.spoil(s.leaf)
			s.report(s.leaf)
		}, 0, 0, 1, 0},
		"both copies are damaged": {func(s checked) { s.spoil(s.backup.contents.Leaves[0].Copies...) }, 0, 2, 1, 2},
		"a leaf is malformed, and the next one is not": {
			func(s checked) { s.write(3, fileAt("/empty record", ""), entryOf("quota", "/")) }, 0, 0, 0, 1,
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newChecked(t)
			c.prepare(s)
			v, err := s.command().Verify(t.Context(), "", c.share)
			require.NoError(t, err)
			assert.Len(t, v.DamagedPacks, c.damaged)
			assert.Equal(t, c.lost, v.LostFiles)
			assert.Len(t, s.notes, int(c.lost))
			lists, err := s.List(t.Context(), damagedDir)
			require.NoError(t, err)
			assert.Len(t, lists, c.lists)
		})
	}
}

func TestVerifying_ReadsWhatBackupsShareOnlyOnce(t *testing.T) {
	s := newChecked(t)
	reads := s.countOps("read " + packsDir)
	v, err := s.command().Verify(t.Context(), "", 1)
	require.NoError(t, err)
	assert.EqualValues(t, 4, reads.Load(), "the leaf, and then each of the three packs")
	assert.EqualValues(t, len("firstsecondintact")+2*int(s.leaf.Bytes), v.ReadBytes)
}

func TestVerifying_ChecksOneBackupOrAllThatItCanOpen(t *testing.T) {
	damageManifest := func(n int) func(checked) {
		return func(s checked) { s.objects[backupsDir+"/"+idOf(n)] = []byte("damaged") }
	}
	for name, c := range map[string]struct {
		prepare          func(checked)
		id               string
		backups, damaged int
		err              string
	}{
		"all":                   {prepare: func(checked) {}, backups: 2},
		"one":                   {prepare: func(checked) {}, id: idOf(1), backups: 1},
		"an unknown one":        {prepare: func(checked) {}, id: idOf(3), err: "has no backup"},
		"an empty target":       {prepare: func(s checked) { clear(s.objects) }, err: "has no backup"},
		"a manifest is damaged": {prepare: damageManifest(2), backups: 1, damaged: 1},
		"the only manifest is damaged": {prepare: func(s checked) {
			clear(s.objects)
			damageManifest(1)(s)
		}, damaged: 1},
		"the first needs a key": {prepare: func(s checked) {
			s.addManifest(0, func(m *messages.BackupManifest) { m.Encrypted = true })
		}, err: "is encrypted"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newChecked(t)
			c.prepare(s)
			v, err := s.command().Verify(t.Context(), c.id, 1)
			assertError(t, c.err, err)
			if err == nil {
				assert.Equal(t, []int{c.backups, c.damaged}, []int{v.Backups, len(v.DamagedManifests)})
			}
		})
	}
}

func TestVerifying_DoesNotTakeTheDeletionsOfAPruneForDamage(t *testing.T) {
	for name, c := range map[string]struct {
		id, when string // the prune removes the backup 3 at the first operation with this prefix
		backups  int
		err      string
	}{
		"before its leaves are read":  {when: "list " + damagedDir, backups: 2},
		"before its content is read":  {when: "list " + packsDir, backups: 2},
		"it is the only one to check": {id: idOf(3), when: "list " + packsDir, err: "a prune has removed"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newChecked(t)
			s.write(3, fileAt("/c", "pruned"))
			s.fault = func(op string, do func() error) error {
				if strings.HasPrefix(op, c.when) {
					for _, object := range s.names() {
						if strings.Contains(object, idOf(3)) {
							delete(s.objects, object)
						}
					}
				}
				return do()
			}
			v, err := s.command().Verify(t.Context(), c.id, 1)
			assertError(t, c.err, err)
			if err == nil {
				assert.Equal(t, c.backups, v.Backups)
			}
			assert.Empty(t, v.DamagedPacks)
			assert.Empty(t, s.numbersIn(damagedDir))
			s.assertNote("")
		})
	}
}

func TestVerifying_CountsABackupWhoseManifestIsPrunedMeanwhileOnlyIfItIsIntact(t *testing.T) {
	for name, c := range map[string]struct {
		content string
		backups int
	}{
		"it is intact":          {"content", 3},
		"its leaf is malformed": {"", 2}, // no record is empty
	} {
		s := newChecked(t)
		s.write(3, fileAt("/c", c.content))
		s.fault = func(op string, do func() error) error {
			if op == "list "+packsDir {
				delete(s.objects, backupsDir+"/"+idOf(3))
			}
			return do()
		}
		v, err := s.command().Verify(t.Context(), "", 1)
		require.NoError(t, err)
		assert.Equal(t, c.backups, v.Backups, name)
		assert.Zero(t, v.LostFiles, name)
	}
}

func TestVerifying_FailsIfAnyRequestFails(t *testing.T) {
	everyStep(t, "failure", func(t *testing.T, next func(string) int64) {
		s := newChecked(t)
		s.spoilContent()
		s.write(3, fileAt("/empty record", "")) // its leaf is malformed
		failed := ""
		s.fault = func(op string, do func() error) error {
			if next(op) == 0 {
				failed = op
				return errors.New("unreachable")
			}
			return do()
		}
		_, err := s.command().Verify(t.Context(), "", 1)
		switch {
		case failed == "":
			assert.NoError(t, err)
		case strings.HasPrefix(failed, "put "+damagedDir):
			assert.NoError(t, err, "a target that cannot be written can be verified")
			s.assertNote("the next backup will not replace the damaged packs")
		default:
			assert.ErrorContains(t, err, "unreachable")
		}
	})
}
