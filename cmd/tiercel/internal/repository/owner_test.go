package repository

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

// creator returns a backup of the cluster "own" that is about to claim the target.
func (s *shelf) creator() *creating {
	c := &creating{
		Repository: s.repository(), contents: &messages.BackupContents{},
		export: &export{cluster: &messages.ClusterRow{}},
	}
	c.BackupManifest = &messages.BackupManifest{Id: idOf(9), ClusterId: "own"}
	return c
}

func emptyShelf(t *testing.T) *shelf { return &shelf{rig: newRig(t, nil)} }

// failOn makes the operations with a prefix fail.
func (s *shelf) failOn(prefix string) {
	s.fault = func(op string, do func() error) error {
		if strings.HasPrefix(op, prefix) {
			return errors.New("unreachable")
		}
		return do()
	}
}

func assertError(t *testing.T, want string, err error) {
	t.Helper()
	if want == "" {
		assert.NoError(t, err)
	} else {
		assert.ErrorContains(t, err, want)
	}
}

func TestClaim_GivesATargetToOneClusterWithOneSetOfKeys(t *testing.T) {
	nothing := func(*shelf, *creating) {}
	for name, c := range map[string]struct {
		owners, backups []string // their clusters, oldest first
		prepare         func(*shelf, *creating)
		err             string
		writes          bool
	}{
		"an empty target":                  {nil, nil, nothing, "", true},
		"its own target":                   {[]string{"own"}, []string{"own"}, nothing, "", false},
		"another cluster has claimed it":   {[]string{"other"}, nil, nothing, "another cluster", false},
		"that cluster has made no backup":  {[]string{"other", "own"}, []string{"own"}, nothing, "", false},
		"its own backups without a record": {nil, []string{"own"}, nothing, "", true},
		"other backups without a record":   {nil, []string{"other"}, nothing, "another cluster", false},
		"plain backups, but it encrypts": {
			nil, []string{"own"}, func(_ *shelf, c *creating) { c.Encrypted = true }, "another key", false,
		},
		"a plain record, but it encrypts": {
			[]string{"own"}, nil, func(_ *shelf, c *creating) { c.Encrypted = true }, "another key", false,
		},
		"a plain record, but it signs": {
			[]string{"own"}, nil, func(_ *shelf, c *creating) { c.SigningKey = []byte("key") }, "another key", false,
		},
		"a damaged record": {
			nil, nil, func(s *shelf, _ *creating) { s.objects[ownerDir+"/"+idOf(0)] = []byte("damaged") }, "", true,
		},
		"an unreadable record": {
			[]string{"other"}, nil, func(s *shelf, _ *creating) { s.failOn("read ") }, "unreachable", false,
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := emptyShelf(t)
			for n, cluster := range c.owners {
				s.add(ownerDir, idOf(n), &messages.BackupOwner{ClusterId: cluster})
			}
			var backups []*messages.BackupManifest
			for _, cluster := range c.backups {
				backups = append(backups, &messages.BackupManifest{ClusterId: cluster})
			}
			creator := s.creator()
			c.prepare(s, creator)
			assertError(t, c.err, creator.claim(t.Context(), backups))
			assert.Equal(t, c.writes, strings.Contains(s.numbersIn(ownerDir), "9"))
			assert.Empty(t, s.notes)
		})
	}
}

func TestClaim_WarnsIfTheTargetOfTheLastBackupIsEmpty(t *testing.T) {
	for _, earlier := range [][]*messages.BackupManifest{nil, {{ClusterId: "own"}}} {
		s := emptyShelf(t)
		c := s.creator()
		c.export.cluster.LastBackup = &messages.SavedBackup{Target: c.Name}
		require.NoError(t, c.claim(t.Context(), earlier))
		assert.Equal(t, earlier == nil, strings.Contains(s.takeNotes(), "is it mounted?"))
	}
}
