package links

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/link"
	"tiercel/cluster/pace"
	"tiercel/messages"
)

const (
	// heartbeatEvery is how often the driver reads both ends and brings their terms in line.
	heartbeatEvery = 500 * time.Millisecond
	// heartbeatTimeout ends a session whose other end is silent, with all its transfers, unless content still arrives.
	heartbeatTimeout = 15 * time.Second
	// pollEvery is how often an idle sender looks for work.
	pollEvery = 100 * time.Millisecond
)

// errChanged ends a session whose link has other endpoints, or another limit, or was paused or resumed.
var errChanged = errors.New("the link has changed")

// session drives a link until something fails. The next session continues from what the catalogs say.
type session struct {
	*Service
	ends      [2]*end           // this cluster and the other one
	row       *messages.LinkRow // when the session began
	walk      atomic.Pointer[messages.LinkWalk]
	stride    atomic.Uint64             // bytes per call, adapted to recent throughput
	carriedAt atomic.Pointer[time.Time] // when content last arrived
	sending   sync.Map                  // paths whose parts are being sent
	disclosed *messages.LinkWalk        // of the last report that was not redacted; only heartbeats use it

	mu     sync.Mutex
	bucket pace.Bucket // of both directions together
}

// run returns nil if the session has ended because the link was changed.
func (s *session) run(ctx context.Context) error {
	s.walk.Store(s.row.Report.Walk)
	s.stride.Store(min(firstStride, s.pieceBytes()))
	s.bucket.SetRate(s.cfg.Env.Now(), s.row.Terms.Settings.BytesPerSecond)
	tasks := []func(context.Context) error{s.heartbeats}
	if !s.row.Terms.Settings.Paused {
		tasks = append(tasks, s.walks)
		for i, from := range s.ends {
			for queue := range len(messages.LinkQueue_name) {
				tasks = append(tasks,
					(&sender{session: s, from: from, to: s.ends[1-i], queue: messages.LinkQueue(queue)}).run)
			}
		}
	}
	// The first heartbeat comes before the tasks, because they read the pages that it stores in the ends.
	err := s.heartbeat(ctx)
	if err == nil {
		err = s.together(ctx, len(tasks), func(ctx context.Context, i int) error { return tasks[i](ctx) })
	}
	if errors.Is(err, errChanged) {
		return nil
	}
	return err
}

func (s *session) heartbeats(ctx context.Context) (err error) {
	for err == nil && s.cfg.Env.Sleep(ctx, heartbeatEvery) {
		began := s.cfg.Env.Now()
		err = s.heartbeat(ctx)
		// A heartbeat that has only waited behind content must not end the session and its transfers.
		if !errors.Is(err, errChanged) && s.lineIsFull(began, s.cfg.Env.Now()) {
			err = nil
		}
	}
	return err
}

// lineIsFull reports whether a heartbeat has timed out although content arrived in the second half of its time.
func (s *session) lineIsFull(began, now time.Time) bool {
	at := s.carriedAt.Load()
	return now.Sub(began) >= heartbeatTimeout && at != nil && now.Sub(*at) < heartbeatTimeout/2
}

// heartbeat gives both clusters the newer terms and a report of the other one. It also ends a switch.
func (s *session) heartbeat(ctx context.Context) (err error) {
	ctx, cancel := s.cfg.Env.Timeout(ctx, heartbeatTimeout)
	defer cancel()
	walk := s.walk.Load() // read before the queues, so that they include all it has found
	var pages [2]*messages.LinkPage
	if pages[0], err = s.cfg.Cluster.ReadLink(ctx, s.ends[0].ref, nil, true); err != nil {
		return err
	}
	s.ends[0].last.Store(pages[0])
	if pages[1], err = s.ends[1].query(ctx, &messages.LinkQuery{}); err != nil {
		return err
	}
	terms := link.Merge(pages[0].Link.Terms, pages[1].Link.Terms)
	// Either cluster may be the source. HandOver returns nil, which Merge ignores, unless that cluster is the source of
	// a switch and has sent everything.
	for i, page := range pages {
		terms = link.Merge(terms, &messages.LinkTerms{Role: link.HandOver(page, pages[1-i].Site, walk)})
	}
	order := [2]int{0, 1}
	if terms.Role.Source == s.row.Peer { // the source first: it takes writes before either cluster says that it does
		order = [2]int{1, 0}
	}
	for _, i := range order {
		page := pages[i]
		if err == nil && !proto.Equal(page.Link.Terms, terms) {
			err = s.ends[i].merge(ctx, terms)
		}
		report := &messages.LinkReport{Peer: pages[1-i].Site, Walk: walk}
		if i == 1 {
			report = s.reportForPeer(ctx, report)
		}
		if err == nil && worthLogging(page, report) {
			err = s.ends[i].report(ctx, report)
		}
	}
	then := s.row.Terms.Settings
	now := terms.Settings
	if err == nil && (then.Paused != now.Paused || then.BytesPerSecond != now.BytesPerSecond ||
		!proto.Equal(s.row.Dial, pages[0].Link.Dial)) {
		return errChanged
	}
	return err
}

// worthLogging reports whether a report is worth a log entry in the cluster that a page is from.
func worthLogging(page *messages.LinkPage, report *messages.LinkReport) bool {
	kept := proto.CloneOf(page.Link.Report)
	// Even an unchanged report is logged regularly, because its age tells that cluster whether the link has contact. A
	// negative age means that its clock was set back.
	if age := page.Site.NowUnixMs - kept.AtUnixMs; kept.Peer == nil || age < 0 ||
		age >= link.ReportEvery.Milliseconds() {
		return true
	}
	// Times that advance with every heartbeat are left out of the comparison, or each one would be logged.
	kept.AtUnixMs = 0
	kept.Peer.NowUnixMs = report.Peer.NowUnixMs
	kept.Peer.SentUntilUnixMs = report.Peer.SentUntilUnixMs
	return !proto.Equal(kept, report)
}

// pieceBytes returns the most content that one call carries. Under a low limit pieces are small, so the flow is even.
func (s *session) pieceBytes() uint64 {
	piece := pace.Piece(s.row.Terms.Settings.BytesPerSecond)
	if s.cfg.PieceBytes != 0 {
		return min(piece, s.cfg.PieceBytes)
	}
	return piece
}

// A session begins with small pieces, and makes them larger while each arrives quickly. A slow line that breaks often
// then loses only seconds of work.
const (
	firstStride = 128 << 10
	quickPiece  = time.Second
	slowPiece   = 4 * time.Second
)

// adapt adjusts the stride from the size and duration of a call.
func (s *session) adapt(bytes uint64, took time.Duration) {
	switch stride := s.stride.Load(); {
	case took > slowPiece:
		s.stride.Store(min(stride, max(bytes/2, pace.MinPieceBytes)))
	case took < quickPiece:
		s.stride.Store(min(max(stride, 2*bytes), s.pieceBytes()))
	}
}

// pay waits until the bandwidth limit allows this many bytes, or the session ends.
func (s *session) pay(ctx context.Context, bytes uint64) {
	s.mu.Lock()
	wait := s.bucket.Take(s.cfg.Env.Now(), bytes)
	s.mu.Unlock()
	if wait > 0 {
		s.cfg.Env.Sleep(ctx, wait)
	}
}
