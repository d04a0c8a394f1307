package simtest

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/internal/data/releases"
	"tiercel/messages"
)

// sentCommit adds the file that its message names, and may delete another one.
type sentCommit struct {
	releases.Commit
	acknowledged, rejected, tagged bool
}

// commitLedger has all commits of a seed by their messages.
type commitLedger map[string]*sentCommit

// commit makes one commit, and tags its release with its message.
func (l commitLedger) commit(c releaseClient, branch string) error {
	sent := &sentCommit{Commit: releases.Commit{Directory: c.dir, Branch: branch, Message: fmt.Sprint("c", len(l))}}
	l[sent.Message] = sent
	current, err := c.service.Get(c.n.ctx, c.dir, cmp.Or(branch, model.LatestRelease))
	if err != nil {
		return err
	}
	if c.oneIn(3) {
		sent.Parent = &current.Id
	}
	if current.Message != "" && c.oneIn(3) {
		sent.Delete = []string{current.Message}
	}
	if sent.From, err = c.service.Stage(c.n.ctx, c.dir); err != nil {
		return err
	}
	if _, err = c.n.putBytes(model.PutRequest{Path: sent.From + sent.Message}, []byte(sent.Message)); err != nil {
		return err
	}
	c.service.Env = countedRetries{c.n.coroutines, c.a}
	r, err := c.service.Commit(c.n.ctx, sent.Commit)
	if err != nil {
		sent.rejected = model.CodeOf(err) != model.CodeOutcomeUnknown
		if reason := model.ReasonOf(err); reason == model.ReasonIfCurrent || reason == model.ReasonNoEntry {
			c.a.count("commit rejected")
		} else if code := model.CodeOf(err); code == model.CodeConflict || code == model.CodeOverloaded {
			c.a.violate("commit %s has failed: %v", sent.Message, err)
		}
		return err
	}
	sent.acknowledged = true
	c.a.count("committed")
	_, err = c.service.Tag(c.n.ctx, c.dir, r.Id, sent.Message, false)
	sent.tagged = err == nil
	return err
}

// countedRetries counts the pauses between the attempts of a commit.
type countedRetries struct {
	*coroutines
	site *site
}

func (c countedRetries) Sleep(ctx context.Context, d time.Duration) bool {
	c.site.count("commit retried")
	return c.coroutines.Sleep(ctx, d)
}

// check replays the commits in the order of their releases. files has the paths of each release by its id.
func (l commitLedger) check(t *testing.T, all []*messages.Release, files map[string][]string) {
	for i, r := range all[:len(all)-1] {
		sent, parent := l[r.Message], all[i+1].Id
		require.NotNil(t, sent, "commit %s took effect twice", r.Message)
		delete(l, r.Message)
		require.Equal(t, parent, r.Parent)
		require.False(t, sent.rejected, "commit %s was rejected, but took effect", r.Message)
		require.True(t, sent.Parent == nil || *sent.Parent == parent, "commit %s has another parent", r.Message)
		require.True(t, !sent.tagged || slices.Contains(r.Tags, r.Message), "the tag %s is lost", r.Message)
		require.True(t, slices.Equal(slices.Sorted(slices.Values(slices.Concat(files[parent], []string{r.Message}))),
			slices.Sorted(slices.Values(slices.Concat(files[r.Id], sent.Delete)))),
			"a lost update: commit %s is not its change of the previous release", r.Message)
	}
	for _, message := range slices.Sorted(maps.Keys(l)) {
		require.False(t, l[message].acknowledged, "commit %s was acknowledged, but is lost", message)
	}
}

func playCommits(t *testing.T, seed uint64) map[string]int {
	w := newSteppedSeed(t, seed)
	w.playCommits()
	return w.a.fired
}

// playCommits races commits through all nodes while masters lose power. With even seeds, each commit takes many steps.
// A third of the seeds commit to a branch.
func (w *releaseSeed) playCommits() {
	ledger := commitLedger{}
	branch := []string{"dev", "", ""}[w.seed%3]
	meta := map[string]string{"k": strings.Repeat("v", 4000)}
	for i := range []int{steppedFiles / 2, 1}[w.seed%2] {
		w.insist(func(c releaseClient) error {
			_, err := c.n.putBytes(model.PutRequest{Path: fmt.Sprint(w.dir, i), Meta: meta}, nil)
			return err
		})
	}
	w.insist(func(c releaseClient) error {
		_, err := c.service.Publish(c.n.ctx, releases.Publication{Directory: w.dir, Name: "first"})
		if err == nil && branch != "" {
			_, err = c.service.SetBranch(c.n.ctx, w.dir, "first", branch, "")
		}
		return err
	})
	commit := func(c releaseClient) error { return ledger.commit(c, branch) }
	for range 4 {
		w.repeat(200*time.Millisecond, func(then func(error)) { w.call(w.as(commit), then) })
	}
	for range 4 {
		goal := w.a.fired["committed"] + 4
		w.until("commits succeed", func() bool { return w.a.fired["committed"] >= goal })
		w.run(w.a.duration(0, 100*time.Millisecond))
		w.a.crash(w.a.masterOrAny(), true)
	}
	w.stopped = true
	w.until("all requests have ended", func() bool { return len(w.calls) == 0 && w.a.serving() })
	w.run(30 * time.Second) // the master finishes an abandoned commit
	var all []*messages.Release
	files := map[string][]string{}
	w.insist(func(c releaseClient) (err error) {
		if all, err = c.service.List(c.n.ctx, w.dir); err != nil {
			return err
		}
		for _, r := range slices.Concat(all, []*messages.Release{nil}) {
			if files[r.GetId()], err = c.listStepped(r); err != nil {
				return err
			}
			for i, file := range files[r.GetId()] {
				files[r.GetId()][i], _, _ = strings.Cut(file, " ")
			}
		}
		return nil
	})
	ledger.check(w.t, all, files)
	current := all[0]
	if branch != "" {
		current = all[len(all)-1]
	}
	assert.Equal(w.t, files[current.Id], files[""], "the plain directory")
	assert.Empty(w.t, w.a.newestCatalog().Verify())
	w.a.checkAgreement()
	w.run(time.Second) // reports the violations of the last check
}

func TestCommitSeeds(t *testing.T) {
	if sum := playSeeds(t, playCommits); sum.wholeList {
		assert.NotZero(t, sum.fired["commit retried"])
		assert.NotZero(t, sum.fired["commit rejected"])
	}
}
