package audit

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi"
)

// Limits of the log on disk: 128 MiB of actions and 32 MiB of refusals.
const (
	MaxFileBytes = 16 << 20
	Keep         = 7 // rotated action files to keep, in addition to the current one
	KeepRefused  = 1 // and of refusals
)

// maxDetailBytes limits the detail of a line. An invalid file can have thousands of errors.
const maxDetailBytes = 4 << 10

const (
	dirName     = "audit"
	fileName    = "audit.log"
	refusedName = "refused.log"
)

// sumEvery is how often Run checks for refusal windows that have ended.
const sumEvery = 5 * time.Second

// Log is the audit log of one node. It is safe for concurrent use.
type Log struct {
	series                    // of actions
	refused        series     // of other refusals
	node           string     // node id
	counting       sync.Mutex // guards the fields below; never held during I/O
	unknownCallers refusals   // of unknown callers
	known          refusals   // of known tokens
	pending        []httpapi.Action
	wake           chan struct{} // something is pending
}

// Open opens the log below a node's data directory. A failure is reported like a failed write, and the next line tries
// again.
func Open(dataDir, node string, log *slog.Logger) *Log {
	dir := filepath.Join(dataDir, dirName)
	l := &Log{
		series: series{
			dir: dir, name: fileName, keep: Keep, what: "management actions", log: log, maxFileBytes: MaxFileBytes,
		},
		refused: series{
			dir: dir, name: refusedName, keep: KeepRefused, what: "refused requests", log: log,
			maxFileBytes: MaxFileBytes,
		},
		node: node, wake: make(chan struct{}, 1),
	}
	l.begin() // refused.log is opened with its first line; without tokens there is none
	return l
}

// Write appends one action before it returns. A permission_denied action that repeats within the Window is only
// counted.
func (l *Log) Write(a httpapi.Action) {
	a.Node = l.node
	if len(a.Detail) > maxDetailBytes {
		a.Detail = strings.ToValidUTF8(a.Detail[:maxDetailBytes], "") + "…"
	}
	if a.Outcome == string(model.CodePermissionDenied) && !l.count(&l.known, &a) {
		return
	}
	l.write(a)
}

// Refuse records a refusal other than a management action by a known token. It does not wait for the disk, so refused
// callers cannot pile up requests while the disk hangs.
func (l *Log) Refuse(a httpapi.Action) {
	a.Node = l.node
	rows := &l.unknownCallers
	if a.Name != "" {
		rows = &l.known
	}
	if !l.count(rows, &a) {
		return
	}
	l.counting.Lock()
	l.pending = append(l.pending, a) // as many as there are rows, at most
	l.counting.Unlock()
	select {
	case l.wake <- struct{}{}:
	default: // it is awake
	}
}

func (l *Log) count(rows *refusals, a *httpapi.Action) (report bool) {
	l.counting.Lock()
	defer l.counting.Unlock()
	report = rows.note(a)
	a.Node = l.node
	return report
}

// Run writes the refusals from Refuse until ctx ends.
func (l *Log) Run(ctx context.Context, now func() time.Time) {
	tick := time.NewTicker(sumEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.wake:
		case <-tick.C:
		}
		l.Flush(now())
	}
}

// Flush writes the refusals that are pending, and the sums of windows that have ended.
func (l *Log) Flush(now time.Time) {
	l.flush(func(r *refusals) []httpapi.Action { return r.over(now) })
}

func (l *Log) flush(sums func(*refusals) []httpapi.Action) {
	l.counting.Lock()
	lines := append(l.pending, sums(&l.unknownCallers)...)
	lines = append(lines, sums(&l.known)...)
	l.pending = nil
	l.counting.Unlock()
	for _, a := range lines {
		l.refused.write(a)
	}
}

// Warnings returns a warning for each file that cannot be written.
func (l *Log) Warnings() []string { return append(l.warnings(), l.refused.warnings()...) }

// Close writes the remaining counts, and closes the files.
func (l *Log) Close() error {
	l.flush((*refusals).rest)
	return errors.Join(l.close(), l.refused.close())
}
