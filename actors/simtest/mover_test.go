package simtest

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

const (
	moverLimit     = 32 << 10 // bytes per second
	moverFileBytes = 16 << 10
)

var threeLimited = spaceParams{nodes: 3, disk: largeDisk, jobLimit: moverLimit}

// moverStory is a cluster whose files under /models/ a tier move or a rewrite must store again.
type moverStory struct {
	*spaceWorld
	kind  messages.JobKind
	files int
}

func newMoverStory(t *testing.T, kind messages.JobKind, files int, p spaceParams) *moverStory {
	p.seed, p.dirs, p.knobs, p.backupKeep = 86, plainDirs(), regexp.MustCompile("^none$"), time.Hour
	s := &moverStory{newSpaceWorld(t, p), kind, files}
	s.run(15 * time.Second) // leadership has moved to the best candidate
	for i := range files {
		s.must(s.put(fmt.Sprint("/models/", i*7%files), moverFileBytes)) // so that a rewrite empties no volume early
	}
	return s
}

func forEachMover(t *testing.T, files int, p spaceParams, play func(*testing.T, *moverStory)) {
	for _, kind := range []messages.JobKind{messages.JobKind_TIER_MOVE, messages.JobKind_REWRITE} {
		t.Run(kind.String(), func(t *testing.T) { play(t, newMoverStory(t, kind, files, p)) })
	}
}

func (s *moverStory) ask(request messages.Headed) {
	s.a.must(func(n *siteNode) error { _, err := n.edge.Ask(n.ctx, request); return err })
}

func (s *moverStory) start() {
	if s.kind == messages.JobKind_REWRITE {
		s.a.must((*siteNode).activateKey)
		s.encrypt("/models/")
	} else {
		s.dirs[0].moveTo = model.TierImportant
		s.setRules()
	}
	s.until("the job exists", func() bool { return s.job() != nil })
}

func (s *moverStory) encrypt(prefix string) {
	s.a.must(func(n *siteNode) error {
		rule := &messages.EncodingRule{Prefix: prefix, Encrypt: true}
		_, err := n.edge.SetEncoding(n.ctx, &messages.SetEncoding{Tenant: clientTenant, Rule: rule})
		return err
	})
	s.ask(&messages.StartRewrite{})
}

// job returns the first job of the story's kind, or nil.
func (s *moverStory) job() *messages.JobRow {
	for _, job := range s.a.newestCatalog().Jobs() {
		if job.Kind == s.kind {
			return job
		}
	}
	return nil
}

// moved counts the files that were stored again.
func (s *moverStory) moved() (files int) {
	for i := range s.files {
		row, _ := s.a.newestCatalog().Stat(clientTenant, fmt.Sprint("/models/", i))
		if model.Tier(row.Tier) == model.TierImportant || row.Extents[0].Encoding != nil {
			files++
		}
	}
	return files
}

func (s *moverStory) finish() {
	s.t.Helper()
	s.eventually(5*time.Minute, func() string {
		if job := s.job(); job.State != messages.JobState_DONE || len(job.Blockers) > 0 {
			return fmt.Sprint("the job is not done: ", job)
		}
		return ""
	})
	require.Equal(s.t, s.files, s.moved())
	s.settle()
}

func TestMover_KeepsToTheLimitAndStaysPausedAcrossAFailover(t *testing.T) {
	forEachMover(t, 40, threeLimited, func(t *testing.T, s *moverStory) {
		s.start()
		s.run(8 * time.Second)
		s.ask(&messages.ChangeJob{Id: s.job().Id, To: messages.JobState_PAUSED})
		s.run(3 * time.Second)
		moved := s.moved()
		require.True(t, moved > 0 && moved < s.files, "%d files have moved", moved)
		require.InDelta(t, moved, s.job().DoneItems, 2)
		require.EqualValues(t, s.files*moverFileBytes, s.job().TotalBytes)
		s.sealAndCompact()
		require.Equal(t, moved, s.moved(), "a paused job has moved files")
		s.ask(&messages.ChangeJob{Id: s.job().Id, To: messages.JobState_RUNNING})
		s.finish()
	})
}

func TestMover_ContinuesAfterAFailover(t *testing.T) {
	forEachMover(t, 40, threeLimited, func(t *testing.T, s *moverStory) {
		s.start()
		s.run(10 * time.Second)
		before := s.job()
		s.sealAndCompact()
		s.finish()
		require.Greater(t, s.job().OwnerTerm, before.OwnerTerm)
		require.InDelta(t, s.files, s.job().DoneItems, 6, "only the last seconds of progress may be lost")
	})
}

func TestMover_SharesTheLimitOfANodeWithCompaction(t *testing.T) {
	forEachMover(t, 40, spaceParams{disk: largeDisk}, func(t *testing.T, s *moverStory) {
		settings := proto.CloneOf(s.a.newestCatalog().Cluster().Settings)
		settings.NodeBackgroundBytesPerSecond = moverLimit
		s.ask(&messages.ChangeSettings{Settings: settings})
		s.a.checkTraffic(moverLimit) // the only node receives everything
		for i := range 90 {
			s.must(s.put(fmt.Sprint("/cache/", i), moverFileBytes))
		}
		s.start()
		for i := range 90 {
			if i%3 != 0 {
				s.must(s.remove(fmt.Sprint("/cache/", i)))
			}
		}
		s.until("the job has ended", func() bool { return !s.job().Active() })
		require.Greater(t, s.a.fired["limited compaction"], 10)
		s.finish()
	})
}

// The files take two thirds of the usable space, and a backup holds their old records.
func TestMover_LeavesTheSpaceThatClientsNeed(t *testing.T) {
	forEachMover(t, 68, spaceParams{disk: fullAtWatermark}, func(t *testing.T, s *moverStory) {
		s.a.must(s.backUp)
		s.start()
		s.run(time.Minute)
		require.NoError(t, s.do(s.put("/cache/a", moverFileBytes)), "a job has taken the space of clients")
		require.Regexp(t, "kept for clients.*backup", strings.Join(s.job().Blockers, "\n"))
		require.Positive(t, s.moved())
		s.a.must(s.releaseAll)
		s.finish()
	})
}

func TestMover_ARewriteStartsOverIfItIsRequestedAgain(t *testing.T) {
	s := newMoverStory(t, messages.JobKind_REWRITE, 20, spaceParams{disk: largeDisk, jobLimit: moverLimit})
	s.must(s.put("/cache/passed", 100))
	s.start()
	s.run(5 * time.Second)
	s.encrypt("/cache/")
	s.finish()
	row, _ := s.a.newestCatalog().Stat(clientTenant, "/cache/passed")
	require.NotNil(t, row.Encryption)
}

func TestMover_ARewriteFindsAFileThatWasRenamedBehindItsCursor(t *testing.T) {
	s := newMoverStory(t, messages.JobKind_REWRITE, 20, spaceParams{disk: largeDisk, jobLimit: moverLimit})
	for i := range 256 { // more than a page
		s.must(s.put(fmt.Sprint("/models/small", i), 100))
	}
	s.must(s.put("/models/z", 100))
	s.start()
	s.run(5 * time.Second)
	s.must(s.move("/models/z", "/models/a"))
	s.finish()
	row, _ := s.a.newestCatalog().Stat(clientTenant, "/models/a")
	require.NotZero(t, row.Extents[0].Encoding.GetKey())
}

func TestScrub_AllWorkersTogetherKeepToTheLimitOfTheCluster(t *testing.T) {
	s := newMoverStory(t, messages.JobKind_SCRUB, 20, threeLimited)
	began := s.now()
	s.ask(&messages.StartScrub{})
	s.until("the scrub has ended", func() bool { return s.job().GetState() == messages.JobState_DONE })
	require.InEpsilon(t, 3*s.files*moverFileBytes/moverLimit, (s.now() - began).Seconds(), 0.4)
}
