package simtest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/access/policy"
	"tiercel/cluster/link"
)

func (s *site) denyListing() {
	p, err := policy.Parse([]byte(`{"Statement":[
		{"Effect":"Deny","Principal":"*","Action":"s3:ListBucket","Resource":"*"}]}`), "linked")
	require.NoError(s.both.t, err)
	s.policies = map[string]*policy.Policy{"linked": p}
}

func (s *site) hasLinked(name string) bool {
	return s.master().catalog.Version(clientTenant, linkedDir+name, 0) != nil
}

func TestLink_ChangesWaitWhileItMayNotList(t *testing.T) {
	eachDirection(t, linkParams{seed: 1, policies: true}, func(t *testing.T, w *twoSites, from, to *site) {
		from.change("old", writing(smallBytes))
		w.inSync()
		from.denyListing()
		files := []*edit{from.change("new", writing(hugeBytes)), to.change("other", writing(smallBytes))}
		from.change("old", deleting)
		w.world.Run(10 * time.Second)
		here, there := from.reach(link.StateHeld), to.reach(link.StateHeld)
		require.EqualValues(t, 3, here.Held)
		require.EqualValues(t, hugeBytes+smallBytes, here.Backlog.Bytes)
		require.EqualValues(t, smallBytes, there.Backlog.Bytes, "only its own file")
		require.EqualValues(t, 2, there.Held, "its own file, and one for the other cluster's queue")
		require.Zero(t, there.Link.Report.Peer.Changes)
		require.Equal(t, here.CompleteUntilUnixMs, there.CompleteUntilUnixMs)
		require.False(t, to.hasLinked("new") || from.hasLinked("other"))
		from.policies = nil
		w.until("the deletion arrives", func() bool { return !to.hasLinked("old") })
		require.True(t, to.hasLinked("new"), "the deletion has overtaken the file")
		w.endsWith(files)
	})
}

func TestLink_TheFirstCopyIsCompletedWhenItMayList(t *testing.T) {
	for i, name := range []string{"in the source", "in the target"} {
		t.Run(name, func(t *testing.T) {
			w := newTwoSites(t, linkParams{seed: 2, policies: true})
			file := w.a.change("file", writing(smallBytes))
			w.sites()[i].denyListing()
			w.addLink()
			w.world.Run(10 * time.Second)
			require.Zero(t, w.b.reach(link.StateHeld).CompleteUntilUnixMs)
			require.False(t, w.b.hasLinked("file"))
			require.Empty(t, w.sites()[i].master().catalog.Verify())
			w.sites()[i].policies = nil
			w.endsWith([]*edit{file})
		})
	}
}
