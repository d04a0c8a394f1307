package simtest

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"tiercel/cluster/feed"
	"tiercel/cluster/model"
	"tiercel/internal/data/changes"
	"tiercel/messages"
)

// feedWatch has the feeds of a site and their consumers. check_feed_test.go checks what the consumers get.
type feedWatch struct {
	*site
	feeds       map[string]*messages.SetFeed // by prefix
	removed     bool                         // an operator has tried to remove the small feed
	releaseDirs []string                     // the directories that may get releases
	readers     map[*siteNode]*changes.Reader
	consumers   []*consumer
	finishing   bool // consumers no longer sleep, and no feed is removed

	term      uint64 // of the newest master
	termSince time.Duration
}

// consumer keeps a copy of the listing of a prefix, as an embedding service does. It sends each request to a random
// node, and survives that node.
type consumer struct {
	*feedWatch
	feed, prefix string
	sleepy       bool // it sometimes falls behind by more than a small feed holds
	copyOfPrefix
	call *consumerCall // in flight, or nil
}

// copyOfPrefix is what a consumer has learned since it last took a cursor.
type copyOfPrefix struct {
	cursor    *messages.ChangeCursor
	cursorOf  string            // the prefix of its feed
	listAfter string            // where the listing continues
	listed    bool              // the listing is complete
	entries   map[string]string // see fileEntry and refEntry
	checked   consumerChecks
}

type consumerCall struct {
	host  *host
	node  *siteNode
	began time.Duration
	waits bool // it reads changes, and waits for one
}

func newFeedWatch(s *site) *feedWatch {
	return &feedWatch{site: s, feeds: map[string]*messages.SetFeed{}, readers: map[*siteNode]*changes.Reader{}}
}

// watchFeeds starts the consumers of two feeds: a large one of "/", and a small one of dir. part is a prefix below dir.
// The caller must end with finish.
func (s *site) watchFeeds(dir, part string, releaseDirs ...string) *feedWatch {
	w := newFeedWatch(s)
	w.releaseDirs = releaseDirs
	w.feeds["/"] = &messages.SetFeed{
		Tenant: clientTenant, Prefix: "/", MaxBytes: feed.DefaultBytes, KeepSeconds: feed.DefaultKeepSeconds,
	}
	w.feeds[dir] = &messages.SetFeed{
		Tenant: clientTenant, Prefix: dir, MaxBytes: feed.MinBytes, KeepSeconds: oneOf[uint64](s, 4, 3600),
	}
	w.consumers = []*consumer{
		{feed: "/", prefix: "/"},
		{feed: "/", prefix: strings.TrimSuffix(dir, "/"), sleepy: true}, // the feed of dir does not contain this prefix
		{feed: dir, prefix: dir, sleepy: true},
		{feed: dir, prefix: part},
	}
	for _, c := range w.consumers {
		c.feedWatch = w
		c.continueAfter(s.duration(0, time.Second))
	}
	s.world.At(s.duration(time.Second, time.Minute), w.removeFeed(dir))
	w.keepChecking()
	return w
}

func oneOf[T any](s *site, choices ...T) T { return choices[s.world.Rand().IntN(len(choices))] }

// removeFeed returns a function that tries to remove a feed. Its consumers then create it again.
func (w *feedWatch) removeFeed(prefix string) func() {
	return func() {
		if w.finishing {
			return
		}
		w.removed = true
		w.operate("feed removed", func(n *siteNode) error {
			_, err := n.edge.SetFeed(n.ctx, &messages.SetFeed{Tenant: clientTenant, Prefix: prefix, Remove: true})
			return err
		})
	}
}

// readerOf returns the reader of a process, and starts it at the first call.
func (w *feedWatch) readerOf(n *siteNode) *changes.Reader {
	if w.readers[n] == nil {
		r := changes.NewReader(n.edge, n.coroutines)
		w.readers[n] = r
		n.Go(func() { _ = r.Run(n.ctx, n.coroutines) }) // it ends only with its process
	}
	return w.readers[n]
}

// continueAfter sends the consumer's next request after a pause.
func (c *consumer) continueAfter(pause time.Duration) {
	c.call = nil
	c.world.At(pause, func() {
		up := slices.DeleteFunc(c.currentHosts(), func(h *host) bool { return !h.node.Up() || !h.ready })
		if len(up) == 0 {
			c.continueAfter(100 * time.Millisecond)
			return
		}
		h := oneOf(c.site, up...)
		n := c.nodes[h]
		c.call = &consumerCall{host: h, node: n, began: c.world.Elapsed()}
		n.Go(func() { c.continueAfter(c.pauseAfter(c.step(n))) })
	})
}

// abandonDeadCall continues on another node if the process of the current request has died.
func (c *consumer) abandonDeadCall() {
	if call := c.call; call != nil && (!call.host.node.Up() || c.nodes[call.host] != call.node) {
		c.continueAfter(0)
	}
}

// pauseAfter returns the pause after a request that has ended with err.
func (c *consumer) pauseAfter(err error) time.Duration {
	switch {
	case err != nil:
		c.checkError(err)
		return 300 * time.Millisecond
	case !c.listed: // so that files change between the pages
		return c.duration(0, 100*time.Millisecond)
	case c.sleepy && !c.finishing && c.world.Rand().IntN(8) == 0:
		return c.duration(time.Second, 15*time.Second)
	}
	return oneOf(c.site, 0, c.duration(0, 5*time.Millisecond))
}

func (c *consumer) step(n *siteNode) error {
	// A cursor cannot tell that restored disks have lost a file that was listed after the cursor was taken. This is the
	// exception to the invariant in docs/limits.md.
	if c.cursor != nil && !c.checked.caughtUp && c.checked.rollbacks != c.rollbacks {
		c.copyOfPrefix = copyOfPrefix{}
	}
	switch {
	case c.cursor == nil:
		return c.takeCursor(n)
	case !c.listed:
		return c.listPage(n)
	case c.checked.announced != "":
		return c.lookUpAnnounced(n)
	}
	return c.readChanges(n)
}

func (c *consumer) takeCursor(n *siteNode) error {
	if _, err := n.edge.SetFeed(n.ctx, c.feeds[c.feed]); err != nil {
		return err
	}
	page, err := c.readerOf(n).Read(n.ctx, changes.Request{Tenant: clientTenant, Prefix: c.prefix})
	if err != nil {
		return err
	}
	cursor := page.Cursor
	// Any cursor from before the listing must work. The oldest one also leads through the changes of the recovery
	// itself, which are often made before a consumer has noticed it.
	if c.prefix == "/" && c.recoveries > 0 {
		all, err := messages.Ask(n.ctx, n.edge, clientTenant, &messages.FeedsQuery{})
		if err != nil {
			return err
		}
		cursor = all.Feeds[0].Oldest // they are sorted by prefix
	}
	c.copyOfPrefix = copyOfPrefix{cursor: cursor, cursorOf: page.FeedPrefix, entries: map[string]string{}}
	c.checked = c.newChecks()
	return nil
}

// listPage lists the next files, and after the last ones the releases.
func (c *consumer) listPage(n *siteNode) error {
	page, err := n.edge.List(n.ctx, &messages.List{
		Header: &messages.Header{CheckedOnly: true}, Tenant: clientTenant, Prefix: c.prefix, After: c.listAfter,
		Limit: uint32(1 + len(c.entries)/2 + c.world.Rand().IntN(3)),
	})
	if err != nil {
		return err
	}
	refs := map[string]string{}
	for _, dir := range c.releaseDirs {
		if page.Next == "" && strings.HasPrefix(dir, c.prefix) {
			all, err := n.releases().List(n.ctx, dir)
			if err != nil {
				return err
			}
			maps.Copy(refs, refEntries(dir, all))
		}
	}
	maps.Copy(c.entries, refs)
	for _, f := range page.Files {
		c.entries[f.Path] = fileEntry(f.Row)
	}
	c.listAfter = page.Next
	c.listed = page.Next == ""
	return nil
}

func (c *consumer) readChanges(n *siteNode) error {
	req := changes.Request{
		Tenant: clientTenant, Prefix: c.prefix, After: c.cursor, Limit: oneOf[uint32](c.site, 0, 1, 2, 7),
	}
	// The checks need an answer that says whether the consumer has reached the end of the feed.
	if c.checked.caughtUp && c.checked.sighting == nil {
		req.Wait = oneOf(c.site, 0, 300*time.Millisecond, 5*time.Second, time.Minute, time.Minute)
	}
	c.call.waits = req.Wait > 0
	page, err := c.readerOf(n).Read(n.ctx, req)
	if model.CodeOf(err) == model.CodeCursorExpired {
		c.checkExpiry(err)
		c.copyOfPrefix = copyOfPrefix{}
		return nil
	}
	if err != nil {
		return err
	}
	c.checkPage(req, page)
	for _, change := range page.Changes {
		name, value := entryOf(change.Row)
		c.checkChange(change.Row, name, value)
		if value == "" {
			delete(c.entries, name)
		} else {
			c.entries[name] = value
		}
	}
	c.cursor = page.Cursor
	c.checkApplied(page)
	return nil
}

// entryOf returns the entry that a change sets. An empty value removes it.
func entryOf(change *messages.ChangeRow) (name, value string) {
	switch change.Type {
	case messages.ChangeRow_DELETE:
		return change.Path, ""
	case messages.ChangeRow_RELEASE:
		ref := change.Ref
		return refEntry(change.Path, ref.Kind, ref.Name, ref.Release, ref.ReleaseId)
	}
	return change.Path, cmp.Or(fileEntry(change.File), "a change without a file")
}
