package simtest

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

// feedWorlds are the worlds of other suites, and a dedicated one, with the consumers of feeds switched on. Their number
// is a prime that no world uses to derive its own choices from the seed.
var feedWorlds = [13]func(t *testing.T, seed uint64) *site{
	withRecovery.feedsOfEdits, feedsOfSpace, withoutFaults.feedsOfEdits, feedsOfReleases,
	withRestoredDisks.feedsOfEdits, feedsOfEviction, feedsOfLink, withFaults.feedsOfEdits, feedsOfSteps, feedsOfSpace,
	withoutFaults.feedsOfEdits, feedsOfCommits, withTakeover.feedsOfEdits,
}

func feedsOfSpace(t *testing.T, seed uint64) *site {
	return feedsOfCombination(t, drawCombination(seed))
}

// feedsOfEviction plays a space seed whose disks are full of files that may be evicted. Few seeds draw that.
func feedsOfEviction(t *testing.T, seed uint64) *site {
	on := drawCombination(seed)
	for on.filler == nil || !on.filler.evict {
		seed += 1 << 20
		on = drawCombination(seed)
	}
	return feedsOfCombination(t, on)
}

func feedsOfCombination(t *testing.T, on combination) *site {
	t.Log(on)
	s := &spaceSeed{spaceWorld: newSpaceWorld(t, on.spaceParams), on: on}
	dir := oneOf(s.a, on.dirs...).prefix
	watch := s.a.watchFeeds(dir, dir+"1")
	s.play()
	watch.finish()
	return s.a
}

// watchReleases runs play with the consumers of the directory of releases.
func (w *releaseSeed) watchReleases(part string, play func()) *site {
	watch := w.a.watchFeeds(w.dir, w.dir+part, w.dir)
	play()
	watch.finish()
	return w.a
}

func feedsOfReleases(t *testing.T, seed uint64) *site {
	w := newReleaseSeed(t, seed, drawEncoding(seed))
	return w.watchReleases(renamedDir, w.playReleases)
}

func feedsOfSteps(t *testing.T, seed uint64) *site {
	w := newSteppedSeed(t, seed)
	return w.watchReleases("02", w.playSteps)
}

func feedsOfCommits(t *testing.T, seed uint64) *site {
	w := newSteppedSeed(t, seed)
	return w.watchReleases("c1", w.playCommits)
}

func feedsOfLink(t *testing.T, seed uint64) *site {
	w := newLinkSeed(t, seed)
	watches := []*feedWatch{
		w.a.watchFeeds(linkedDir, linkedDir+"shared/", modelDir), w.b.watchFeeds(modelDir, modelDir+"only-", modelDir),
	}
	w.playLink()
	for _, watch := range watches {
		watch.finish()
	}
	return w.a
}

// One of thirteen seeds is played twice and must give the same trace.
func TestFeedSeeds(t *testing.T) {
	sum := playSeeds(t, func(t *testing.T, seed uint64) map[string]int {
		number := seed % uint64(len(feedWorlds))
		s := feedWorlds[number](t, seed)
		if number == 2 {
			require.Equal(t, s.world.TraceHash(), feedWorlds[number](t, seed).world.TraceHash(),
				"the same seed gave two traces")
		}
		return s.fired
	})
	if sum.seeds < 100 && !sum.wholeList {
		return // too few to meet everything for certain
	}
	wanted := []string{
		"publish of many entries", "consumer woken", "announced change read", "edit refused", "volume dropped",
		"directory renamed", "takeover", "cursor expired: recovery", "cursor expired: restored disks",
		"cursor expired: age", "cursor expired: size", "cursor expired: cursor_of_other_feed",
	}
	for kind, names := range map[string]map[int32]string{
		"type ":  messages.ChangeRow_Type_name,
		"cause ": messages.ChangeRow_Cause_name,
		"ref ":   messages.RefChange_Kind_name,
	} {
		for number, name := range names {
			// No change has the zero value, and these worlds have no mirror.
			if number != 0 && name != messages.ChangeRow_MIRROR.String() {
				wanted = append(wanted, kind+name)
			}
		}
	}
	for _, what := range wanted {
		assert.NotZero(t, sum.fired[what], "never seen: %s", what)
	}
}
