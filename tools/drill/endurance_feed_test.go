//go:build endurance

package drill

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	goclient "tiercel/clients/go"
	"tiercel/httpapi/api"
)

// consumerLifetime is the time after which the consumer restarts from its saved cursor, on the next node.
const consumerLifetime = 45 * time.Second

// indexed is what a consumer knows of a file.
type indexed struct {
	version uint64
	etag    string
	tier    int
}

// fileVersion identifies a write.
type fileVersion struct {
	path    string
	version uint64
}

// consumer keeps an index of the default tenant's files, from the change feed alone.
type consumer struct {
	mu           sync.Mutex
	index        map[string]indexed
	cursor       string
	listings     int
	announced    map[fileVersion]bool // by the feed
	acknowledged []fileVersion        // to the writers
}

func newConsumer() *consumer {
	return &consumer{index: map[string]indexed{}, announced: map[fileVersion]bool{}}
}

// consume follows the feed until ctx ends.
func (d *endurance) consume(ctx context.Context) {
	for first := 0; ctx.Err() == nil && !d.t.Failed(); first = (first + 1) % len(d.east.nodes) {
		conn := d.east.connect(d.owners[""].Token, "", first, nil)
		lifetime, cancel := context.WithTimeout(ctx, consumerLifetime)
		for event, err := range conn.Watch(lifetime, "/", goclient.WatchOptions{After: d.consumer.cursor}) {
			if err == nil {
				d.consumer.apply(event)
			} else if lifetime.Err() == nil {
				d.t.Errorf("the consumer has failed: %v", err)
			}
		}
		cancel()
		conn.Close()
	}
}

func (c *consumer) apply(e goclient.WatchEvent) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch e.Type {
	case goclient.WatchListingBegins:
		c.listings++
		clear(c.index)
	case api.ChangePut, api.ChangeAttributes, goclient.WatchListed:
		c.index[e.Path] = indexed{e.Version, e.ETag, e.Tier}
		c.announced[fileVersion{e.Path, e.Version}] = true
	case api.ChangeDelete:
		delete(c.index, e.Path)
	}
	if e.Cursor != "" {
		c.cursor = e.Cursor
	}
}

// expect notes an acknowledged write. The feed must announce it, even if a later write replaces the file.
func (c *consumer) expect(path string, version uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.acknowledged = append(c.acknowledged, fileVersion{path, version})
}

// check returns an error unless the index has exactly the listed files, and the feed has announced every expected
// write. No fault of the drill may expire a cursor, so a second listing is an error, too.
func (c *consumer) check(listed map[string]indexed) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, write := range c.acknowledged {
		if !c.announced[write] {
			return fmt.Errorf("the feed lacks the write %+v", write)
		}
	}
	for path, want := range listed {
		if got := c.index[path]; got != want {
			return fmt.Errorf("the consumer has %s as %+v, and the store as %+v", path, got, want)
		}
	}
	return errors.Join(
		unless(len(c.index) == len(listed), "the consumer has %d files, and the store %d", len(c.index), len(listed)),
		unless(c.listings == 1, "the consumer has needed %d listings", c.listings))
}

// compareConsumer waits until the consumer agrees with a listing. Files still expire after the writers have stopped, so
// it may take several listings.
func (d *endurance) compareConsumer() {
	listed := map[string]indexed{}
	d.await("the consumer of the feed", func() error {
		clear(listed)
		for entry, err := range d.east.admin.List(d.t.Context(), "/", "") {
			if err != nil {
				return err
			}
			listed[entry.File.Path] = indexed{entry.File.Version, entry.File.ETag, entry.File.Tier}
		}
		return d.consumer.check(listed)
	})
	d.t.Logf("the consumer has the %d files of the store, and each of %d sampled writes", len(listed),
		len(d.consumer.acknowledged))
}

func TestEndurance_AMissedChangeIsNoticed(t *testing.T) {
	events := []goclient.WatchEvent{
		{Type: goclient.WatchListingBegins},
		{Type: api.ChangePut, Path: "/replaced", Version: 1},
		{Type: api.ChangePut, Path: "/replaced", Version: 2},
		{Type: api.ChangeAttributes, Path: "/replaced", Version: 2, Tier: 3},
		{Type: api.ChangePut, Path: "/deleted", Version: 3},
		{Type: api.ChangeDelete, Path: "/deleted"},
	}
	listed := map[string]indexed{"/replaced": {version: 2, tier: 3}}
	without := func(missed int) error {
		c := newConsumer()
		c.expect("/replaced", 1)
		c.expect("/deleted", 3)
		for i, e := range events {
			if i != missed {
				c.apply(e)
			}
		}
		return c.check(listed)
	}
	assert.NoError(t, without(-1))
	for _, missed := range []int{0, 1, 3, 4, 5} {
		assert.Error(t, without(missed), "%+v", events[missed])
	}
}
