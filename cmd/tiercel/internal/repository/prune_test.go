package repository

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cmd/tiercel/internal/target"
	"tiercel/messages"
)

// shelf is a target whose objects a test writes by hand, without a node. Backup n has the id idOf(n) and one pack.
type shelf struct {
	rig
	modified map[string]time.Time // other objects are old
}

func idOf(n int) string      { return fmt.Sprintf("20260101T00000%dZ-00000000", n) }
func packNamed(n int) string { return idOf(n) + "/000000" }

// newShelf returns a target with the backups 1 and 3, each of which needs only its own pack.
func newShelf(t *testing.T) *shelf {
	s := &shelf{rig: newRig(t, nil), modified: map[string]time.Time{}}
	for _, n := range []int{1, 3} {
		s.addPack(n, fmt.Sprint("blob ", n), 1)
		s.addManifest(n, func(*messages.BackupManifest) {})
	}
	return s
}

func (s *shelf) List(ctx context.Context, dir string) ([]target.Object, error) {
	objects, err := s.rig.List(ctx, dir)
	for i := range objects {
		objects[i].Modified = s.modified[objects[i].Name]
	}
	return objects, err
}

func (s *shelf) repository() *Repository {
	r := s.rig.repository()
	r.Target = s
	return r
}

func (s *shelf) add(dir, name string, m proto.Message) {
	data, err := encodeObject(m, nil)
	require.NoError(s.t, err)
	s.objects[dir+"/"+name] = data
}

// addPack adds a pack whose index has one blob. A blob without bytes is only a hint.
func (s *shelf) addPack(n int, blob string, bytes uint32) {
	s.objects[packsDir+"/"+packNamed(n)] = []byte(blob)
	item := &messages.PackIndex_Item{Blob: &messages.BlobRef{Id: []byte(blob), Bytes: bytes}}
	s.add(indexDir, packNamed(n), &messages.PackIndex{Items: []*messages.PackIndex_Item{item}})
}

func (s *shelf) addManifest(n int, edit func(*messages.BackupManifest)) {
	m := &messages.BackupManifest{Id: idOf(n), Files: 1, Packs: map[string]uint64{packNamed(n): 1}}
	edit(m)
	s.add(backupsDir, m.Id, m)
}

// addList adds a list of damaged or condemned packs.
func (s *shelf) addList(dir string, pack int) {
	s.add(dir, idOf(pack), &messages.PackList{Packs: []string{packNamed(pack)}})
}

// addLease adds a lease on a backup, which was written at some time.
func (s *shelf) addLease(n int, at time.Time) {
	name := idOf(n) + "_" + idOf(0)
	s.add(readingDir, name, &messages.PackList{})
	s.modified[readingDir+"/"+name] = at
}

// numbersIn returns the numbers of the backups that have an object in a directory.
func (s *shelf) numbersIn(dir string) (numbers string) {
	for n := range 10 {
		if slices.ContainsFunc(s.names(), func(name string) bool { return strings.HasPrefix(name, dir+"/"+idOf(n)) }) {
			numbers += fmt.Sprint(n)
		}
	}
	return numbers
}

func TestPrune_DeletesOnlyWhatNoBackupReaderOrRunningBackupNeeds(t *testing.T) {
	now := time.Now()
	// recent adds a pack of a backup without a manifest. Only the index, which is listed first, is recent.
	recent := func(s *shelf) {
		s.addPack(2, "blob 2", 1)
		s.modified[indexDir+"/"+packNamed(2)] = now
	}
	// damaged loses the pack of backup 3, and adds an unused pack with a blob.
	damaged := func(blob string, bytes uint32) func(*shelf) {
		return func(s *shelf) {
			s.addList(damagedDir, 3)
			s.addPack(2, blob, bytes)
		}
	}
	// leased adds a lease on backup 1. The newest manifest was written at another time.
	leased := func(lease, manifest time.Duration) func(*shelf) {
		return func(s *shelf) {
			s.addLease(1, now.Add(lease))
			s.modified[backupsDir+"/"+idOf(3)] = now.Add(manifest)
		}
	}
	for name, c := range map[string]struct {
		prepare        func(*shelf)
		exclusive      bool
		backups, packs string // that stay
		note           string // the only one
	}{
		"an old backup": {func(*shelf) {}, false, "3", "3", ""},
		"an old backup that has just ended": {
			func(s *shelf) { s.modified[packsDir+"/"+packNamed(1)] = now }, false, "3", "3", "",
		},
		"an abandoned backup":            {func(s *shelf) { s.addPack(2, "blob 2", 1) }, false, "3", "3", ""},
		"a backup that can be continued": {func(s *shelf) { s.addPack(4, "blob 4", 1) }, false, "3", "34", ""},
		"a running backup":               {recent, false, "3", "23", ""},
		"the same, but exclusive":        {recent, true, "3", "3", ""},
		"the same, but condemned": {func(s *shelf) {
			recent(s)
			s.addList(condemnedDir, 2)
		}, false, "3", "3", ""},

		"the newest backup lacks files": {func(s *shelf) {
			s.addManifest(3, func(m *messages.BackupManifest) { m.UnreadableFiles = 1 })
		}, false, "13", "13", "lacks unreadable files"},
		"an older backup of another series lacks files": {func(s *shelf) {
			s.addManifest(1, func(m *messages.BackupManifest) { m.UnreadableFiles, m.Tier3 = 1, true })
		}, false, "13", "13", ""},

		"a copy of a damaged blob": {damaged("blob 3", 1), false, "13", "123", "has damaged packs"},
		"only a hint of that blob": {damaged("blob 3", 0), false, "13", "13", "has damaged packs"},
		"a copy of an intact blob": {damaged("blob 1", 1), false, "13", "13", "has damaged packs"},
		"the damaged index is gone": {func(s *shelf) {
			damaged("blob 2", 1)(s)
			delete(s.objects, indexDir+"/"+packNamed(3))
		}, false, "13", "123", "has damaged packs"},
		"a pack with only hints is gone": {func(s *shelf) {
			s.addManifest(3, func(m *messages.BackupManifest) { m.Packs[packNamed(2)] = 0 })
		}, false, "3", "3", ""},

		"a reader":                {leased(0, 0), false, "13", "13", "is reading it"},
		"a reader, but exclusive": {leased(0, 0), true, "3", "3", ""},
		"an expired lease":        {leased(-2*leaseLasts, 0), false, "3", "3", ""},
		"expired only by this clock": {
			leased(-2*leaseLasts, -2*leaseLasts), false, "13", "13", "is reading it",
		},
		"expired only by the target's clock":  {leased(0, 2*leaseLasts), false, "13", "13", "is reading it"},
		"a reader of the backup that is kept": {func(s *shelf) { s.addLease(3, now) }, false, "3", "3", ""},
		"readers of removed backups": {func(s *shelf) {
			s.addLease(0, now)
			s.addLease(2, now)
		}, false, "3", "13", "no space is freed"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShelf(t)
			c.prepare(s)
			_, err := s.repository().Prune(t.Context(), Policy{Last: 1, Exclusive: c.exclusive}, false)
			require.NoError(t, err)
			assert.Equal(t, c.backups, s.numbersIn(backupsDir))
			assert.Equal(t, c.packs, s.numbersIn(packsDir))
			require.Len(t, s.notes, min(1, len(c.note)))
			assert.Contains(t, s.takeNotes(), c.note)
		})
	}
}

func TestPrune_WritesOnlyAListOfThePacksThatItDeletesUnlessItIsExclusive(t *testing.T) {
	for name, c := range map[string]struct {
		policy Policy
		dryRun bool
		writes int
		stay   string
	}{
		"a pack is deleted":  {Policy{Last: 1}, false, 1, "3"},
		"no pack is deleted": {Policy{Last: 2}, false, 0, "13"},
		"exclusive":          {Policy{Last: 1, Exclusive: true}, false, 0, "3"},
		"a dry run":          {Policy{Last: 1}, true, 0, "13"},
	} {
		s, writes := newShelf(t), 0
		s.fault = func(op string, do func() error) error {
			if strings.HasPrefix(op, "put ") {
				writes++
			}
			return do()
		}
		_, err := s.repository().Prune(t.Context(), c.policy, c.dryRun)
		require.NoError(t, err, name)
		assert.Equal(t, c.writes, writes, name)
		assert.Equal(t, c.stay, s.numbersIn(packsDir), name)
	}
}

func TestPrune_NeedsABackupAndAllManifests(t *testing.T) {
	s := newShelf(t)
	s.objects[backupsDir+"/"+idOf(2)] = []byte("damaged")
	_, err := s.prune()
	assert.ErrorContains(t, err, "it is unknown which packs it needs")
	clear(s.objects)
	_, err = s.prune()
	assert.ErrorContains(t, err, "has no backup")
}

func TestPrune_DeletesAListOnlyIfItKnowsThatAllItsPacksAreGone(t *testing.T) {
	s := newShelf(t)
	s.addList(damagedDir, 2)
	s.addList(damagedDir, 3)
	s.objects[damagedDir+"/"+idOf(4)] = []byte("damaged")
	unreachable := errors.New("unreachable")
	failing := s.with(func(op string, do func() error) error {
		if op == "list "+packsDir {
			return unreachable
		}
		return do()
	})
	assert.ErrorIs(t, failing.repository().removeLists(t.Context()), unreachable)
	assert.Equal(t, "234", s.numbersIn(damagedDir))
	require.NoError(t, s.repository().removeLists(t.Context()))
	assert.Equal(t, "34", s.numbersIn(damagedDir))
}

func TestPrune_StopsIfItCannotListTheLeases(t *testing.T) {
	s := newShelf(t)
	before := maps.Clone(s.objects)
	s.fault = func(op string, do func() error) error {
		if op == "list "+readingDir {
			return errors.New("unreachable")
		}
		return do()
	}
	_, err := s.prune()
	assert.ErrorContains(t, err, "unreachable")
	assert.Equal(t, before, s.objects)
}

func TestPolicy_WithoutAnAgeKeepsNoBackupForBeingYoung(t *testing.T) {
	now := time.Unix(1e9, 0)
	all := []*messages.BackupManifest{
		{Id: "a", Files: 1, AtUnixMs: now.UnixMilli()}, {Id: "b", Files: 1, AtUnixMs: now.UnixMilli()},
	}
	assert.Equal(t, []string{"a"}, Policy{Last: 1}.expired(all, nil, now))
}
