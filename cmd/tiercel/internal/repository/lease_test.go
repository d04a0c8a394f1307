package repository

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

func TestLease_NeedsTheManifestButNoWritableTarget(t *testing.T) {
	for name, c := range map[string]struct {
		backup  int
		failing string // operations
		err     string
		note    string
		left    string // leases
	}{
		"all is well":                    {1, "none", "", "", ""},
		"a prune was first":              {2, "none", "has just removed", "", ""},
		"the manifests cannot be listed": {2, "list ", "unreachable", "", ""},
		"the lease cannot be written":    {1, "put ", "", "cannot be written", ""},
		"the lease cannot be deleted":    {1, "delete ", "", "cannot be deleted", "1"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShelf(t)
			s.failOn(c.failing)
			b := &Backup{Repository: s.repository(), Manifest: &messages.BackupManifest{Id: idOf(c.backup)}}
			end, err := b.lease(t.Context())
			assertError(t, c.err, err)
			if err == nil {
				end()
			}
			assert.Equal(t, c.left, s.numbersIn(readingDir))
			assert.Len(t, s.notes, min(1, len(c.note)))
			assert.Contains(t, s.takeNotes(), c.note)
		})
	}
}

func TestDropLease_DeletesNothingIfNoLeaseWasWritten(t *testing.T) {
	s := newShelf(t)
	s.failOn("delete ")
	assert.NoError(t, (&Backup{Repository: s.repository()}).dropLease(t.Context(), ""))
}

func TestLease_IsReplacedOnlyOnceTheNextOneIsWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShelf(t)
		leaseAfter := func(d time.Duration) string {
			<-time.After(d) // on the fake clock of synctest
			synctest.Wait()
			_, leases, _ := strings.Cut(strings.Join(s.names(), " "), readingDir)
			return leases
		}
		b := &Backup{Repository: s.repository(), Manifest: &messages.BackupManifest{Id: idOf(1)}}
		end, err := b.lease(t.Context())
		require.NoError(t, err)
		defer end()
		first, second := leaseAfter(0), leaseAfter(renewLeaseEvery)
		assert.NotEqual(t, first, second)
		assert.Len(t, second, len(first), "there is one lease")
		s.failOn("put ")
		assert.Equal(t, second, leaseAfter(renewLeaseEvery))
	})
}
