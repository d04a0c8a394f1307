package simtest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/internal/data/changes"
	"tiercel/messages"
)

// feedStory is a world with a scripted consumer of editedDir.
type feedStory struct {
	*editWorld
	watch *feedWatch
}

func newFeedStory(t *testing.T, p spaceParams) feedStory {
	w := newEditWorld(t, p)
	return feedStory{w, newFeedWatch(w.a)}
}

func setEditedFeed(n *siteNode) error {
	_, err := n.edge.SetFeed(n.ctx, &messages.SetFeed{Tenant: clientTenant, Prefix: editedDir})
	return err
}

func (w feedStory) store(names ...string) {
	w.t.Helper()
	for _, name := range names {
		w.eventually(time.Minute, func() string {
			return problemOf(w.a.try(func(n *siteNode) error { return w.write(n, editedDir+name) }))
		})
	}
}

// read returns the changes after a cursor, without waiting for one.
func (w feedStory) read(after *messages.ChangeCursor) (page *messages.ChangesPage, err error) {
	w.t.Helper()
	err = w.a.try(func(n *siteNode) (err error) {
		page, err = w.watch.readerOf(n).Read(n.ctx,
			changes.Request{Tenant: clientTenant, Prefix: editedDir, After: after})
		return err
	})
	return page, err
}

func (w feedStory) cursor() *messages.ChangeCursor {
	w.t.Helper()
	page, err := w.read(nil)
	require.NoError(w.t, err)
	return page.Cursor
}

func (w feedStory) requireChanges(after *messages.ChangeCursor, names ...string) {
	w.t.Helper()
	page, err := w.read(after)
	require.NoError(w.t, err)
	require.Equal(w.t, names, changedNames(page))
}

func (w feedStory) requireExpired(cursor *messages.ChangeCursor) {
	w.t.Helper()
	_, err := w.read(cursor)
	require.Equal(w.t, model.CodeCursorExpired, model.CodeOf(err), "%v", err)
}

func changedNames(page *messages.ChangesPage) (names []string) {
	for _, change := range page.GetChanges() {
		names = append(names, change.Row.Path[len(editedDir):])
	}
	return names
}

// The cluster keeps the change at the cursor, but the consumer may have listed later files that it has lost.
func TestFeed_ARecoveryAndATakeoverEndAllCursors(t *testing.T) {
	for name, disaster := range map[string]func(*editWorld){
		"recovery": (*editWorld).recoverLog, "takeover": (*editWorld).takeOver,
	} {
		t.Run(name, func(t *testing.T) {
			w := newFeedStory(t, spaceParams{seed: 2801, nodes: 2})
			w.a.must(setEditedFeed)
			ofEmptyFeed := w.cursor()
			w.store("kept")
			last := w.cursor()
			w.a.backUp() // waits until the archive has the change
			disaster(w.editWorld)
			w.store("new")
			w.requireExpired(ofEmptyFeed)
			w.requireExpired(last)

			fresh := w.cursor()
			require.Equal(t, last.Feed, fresh.Feed, "the feed itself survives")
			w.store("newer")
			w.requireChanges(fresh, "newer")
		})
	}
}

func TestFeed_RestoredVotersEndTheCursorsOfTheChangesThatTheyHaveLost(t *testing.T) {
	w := newFeedStory(t, spaceParams{seed: 2802, nodes: 3})
	w.a.must(setEditedFeed)
	w.store("kept")
	older := w.cursor()
	backup := w.a.backUp()
	w.store("lost")
	newer := w.cursor()
	w.a.restore(backup, false)
	w.requireExpired(newer)

	w.store("new")
	require.Equal(t, newer.Number, w.cursor().Number, "another change has got the number of the lost one")
	w.requireExpired(newer)
	w.requireChanges(older, "new")
}

func TestFeed_AWaitContinuesAcrossAFailover(t *testing.T) {
	w := newFeedStory(t, spaceParams{seed: 2803, nodes: 3})
	w.a.must(setEditedFeed)
	w.run(15 * time.Second) // leadership has moved to the best candidate
	req := changes.Request{Tenant: clientTenant, Prefix: editedDir, After: w.cursor(), Wait: 10 * time.Minute}
	master := w.a.master()
	var pages []*messages.ChangesPage
	for _, h := range w.a.hosts { // one of the two becomes the master
		if n := w.a.nodes[h]; h != master {
			n.Go(func() {
				page, err := w.watch.readerOf(n).Read(n.ctx, req)
				assert.NoError(t, err)
				pages = append(pages, page)
			})
		}
	}
	w.run(3 * time.Second)
	master.turnOff(true)
	w.until("there is a new master", func() bool { return w.a.master() != master })
	require.Empty(t, pages)
	w.store("new")
	w.run(findMasterWithin)
	require.Len(t, pages, 2)
	for _, page := range pages {
		assert.Equal(t, []string{"new"}, changedNames(page))
		w.requireChanges(page.Cursor)
	}
}

func TestFeed_IsRejectedUntilTheUpgradeIsFinalized(t *testing.T) {
	w := newFeedStory(t, spaceParams{seed: 2804, nodes: 3, upgrade: true})
	requireRejected := func() {
		_, readErr := w.read(nil)
		listErr := w.a.try(func(n *siteNode) error {
			_, err := messages.Ask(n.ctx, n.edge, clientTenant, &messages.FeedsQuery{})
			return err
		})
		for _, err := range []error{w.a.try(setEditedFeed), readErr, listErr} {
			require.Equal(t, model.CodeConflict, model.CodeOf(err), "%v", err)
			require.ErrorContains(t, err, "cluster version")
		}
	}
	requireRejected()
	for _, h := range w.a.hosts {
		h.older = false
		w.a.crash(h, false)
		w.until("the upgraded node serves", w.a.serving)
		w.store("early")
		requireRejected()
	}
	w.upgradeNodes()
	w.run(3 * time.Second) // each gateway learns the version with a heartbeat
	w.store("before the feed")
	w.a.must(setEditedFeed)
	cursor := w.cursor()
	w.store("new")
	w.requireChanges(cursor, "new")
}
