package audit

import (
	"cmp"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/internal/env"
	"tiercel/messages"
)

const (
	dirName = "audit"
	// maxWriters limits the files that are open for writing.
	maxWriters = 8
	// lossWarning is how long the status warns about lost records.
	lossWarning = 10 * time.Minute
)

// Log is the audit log of one node. It is safe for concurrent use.
type Log struct {
	// Required, if not nil, reports whether a rule of the operator asks for a data record. Set it before Write.
	Required func(*api.AuditRecord) bool

	env       env.Env
	dir, node string
	log       *slog.Logger
	unit      int64 // of the sizes in classes
	writers   chan struct{}
	wake      chan struct{} // a record is queued
	searches  turns         // of this node's files
	merges    turns         // of all nodes

	outbox     atomic.Pointer[Outbox] // set by Collect
	collecting chan struct{}          // held during collect
	collected  *messages.AuditRow     // the last row that collect has written

	mu         sync.Mutex // guards the fields below; never held during I/O
	series     map[key]*series
	tenants    map[class]int // how many have a series
	shrunk     []*series     // to be trimmed
	sequence   int64
	queues     map[key]*queue
	queued     int               // data records in all queues
	problems   map[string]string // the current error of each activity
	lostAt     time.Time
	allowances map[class]*allowance // of the protected classes, and of watchedReads
}

// Open opens the log below a node's data directory. A failure is reported like a failed write, and the next line tries
// again.
func Open(e env.Env, dataDir, node string, log *slog.Logger) *Log {
	l := &Log{
		env: e, dir: filepath.Join(dataDir, dirName), node: node, log: log, unit: 1 << 20,
		writers: make(chan struct{}, maxWriters), wake: make(chan struct{}, 1), searches: newTurns(),
		merges: newTurns(), collecting: make(chan struct{}, 1),
		series: map[key]*series{}, tenants: map[class]int{}, queues: map[key]*queue{}, problems: map[string]string{},
	}
	l.SetAllowance(0)
	entries, _ := os.ReadDir(l.dir) // a failure shows below
	for _, entry := range entries {
		if k, ok := keyOfFile(entry.Name()); ok && l.series[k] == nil {
			s := l.seriesOf(k)
			s.newest.Store(s.lastSequence())
			l.sequence = max(l.sequence, s.newest.Load()) // the clock may have been set back
		}
	}
	err := os.MkdirAll(l.dir, 0o700)
	if err == nil {
		// Append nothing to the file of changes, so that a log that cannot be written causes a warning from the start.
		first := series{path: filepath.Join(l.dir, key{class: changes}.fileName())}
		_, err = first.fill(nil, false, 0)
	}
	l.report(notWritten(changes), err)
	return l
}

// seriesOf returns a series. A new one may lower the size of the others of its class.
// The tenants share the room of a class (see key.size). The next flush trims the series that have shrunk.
func (l *Log) seriesOf(k key) *series {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.series[k]; s != nil {
		return s
	}
	before := k.size(l.tenants[k.class], l.unit)
	if k.owner != "" {
		l.tenants[k.class]++
	}
	size := k.size(l.tenants[k.class], l.unit)
	if size < before {
		for _, other := range l.series {
			if other.class == k.class && other.owner != "" {
				other.size.Store(size)
				l.shrunk = append(l.shrunk, other)
			}
		}
	}
	s := &series{key: k, env: l.env, path: filepath.Join(l.dir, k.fileName())}
	s.size.Store(size)
	l.series[k] = s
	return s
}

func (l *Log) allSeries() []*series {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Values(l.series))
}

// HasData reports whether the node has ever recorded data access to a tenant, or by the operator.
func (l *Log) HasData(tenant string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	// The last series is the operator's, whose access may have affected any tenant.
	return l.series[key{data, tenant}] != nil || l.series[key{watched, tenant}] != nil ||
		l.series[key{class: data}] != nil
}

// Write records an action, by default as a change. Data access is queued, and a denial that repeats within the Window
// is counted. All other records are written before Write returns, and changes are also durable.
func (l *Log) Write(a api.AuditRecord) {
	a.Kind = cmp.Or(a.Kind, api.AuditChange)
	switch {
	case a.Kind == api.AuditData:
		l.queueData(a)
		return
	// A request that changed nothing is recorded as a refusal, so that failed attempts cannot push out changes. Without
	// a name the caller is unknown, and must not make the node wait for the disk.
	case hadNoEffect(&a) && a.Name == "":
		l.Refuse(a)
		return
	case hadNoEffect(&a):
		a.Kind = api.AuditRefusal
	}
	clean(&a)
	s := l.seriesOf(keyOf(&a))
	if repeated := l.count(s, &a); !repeated {
		l.write(s, a)
	}
}

// count charges a record to its author's allowance, and reports whether it repeats a denial.
func (l *Log) count(s *series, a *api.AuditRecord) (repeated bool) {
	bytes := cost(a)
	l.mu.Lock()
	defer l.mu.Unlock()
	if s.class == changes {
		l.allowances[changes].charge(accountOf(a), float64(bytes))
	}
	// Only denials are summed up. Each other failure of a known caller gets a line.
	// note returns true for the first denial of its kind, and counts the following ones.
	return a.Outcome == string(model.CodePermissionDenied) && s.class == failed && !l.queueOf(s.key).note(a)
}

// store appends records to a series, and returns their lines.
func (l *Log) store(s *series, records []api.AuditRecord) ([][]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := l.env.Now()
	l.mu.Lock()
	// A sequence is the time in microseconds, raised if necessary to keep it unique. So the records of several nodes
	// can be merged by it. s.mu is held until the lines are written, which keeps the file in that order.
	first := max(l.sequence+1, now.UnixMicro())
	last := first + int64(len(records)) - 1
	l.sequence = last
	l.mu.Unlock()
	kind := classes[s.class].kind
	lines := make([][]byte, len(records))
	for i, a := range records {
		a.Sequence = first + int64(i)
		a.Node = l.node
		a.Kind = kind
		lines[i] = encode(&a)
	}
	err := l.appendLines(s, lines)
	// Also after an error, because some of the lines may have been written.
	s.newest.Store(last)
	l.report(notWritten(s.class), err)
	return lines, err
}

// write is store for records that cannot wait for another attempt.
func (l *Log) write(s *series, records ...api.AuditRecord) {
	switch lines, err := l.store(s, records); {
	case err == nil:
	case classes[s.class].kind == api.AuditData: // too many for the node's log
		l.mu.Lock()
		defer l.mu.Unlock()
		for i := range records {
			l.drop(l.queueOf(s.key), &records[i])
		}
	default:
		for _, line := range lines {
			l.log.Error("audit line not written; it is here instead", "error", err, "line", string(line))
		}
	}
}

// appendLines needs s.mu.
func (l *Log) appendLines(s *series, lines [][]byte) error {
	l.writers <- struct{}{}
	defer func() { <-l.writers }()
	if err := os.MkdirAll(l.dir, 0o700); err != nil {
		return err
	}
	return s.append(lines, classes[s.class].kind == api.AuditChange)
}

func notWritten(c class) string { return classes[c].kind + " records are not written to the audit log" }

// report sets a warning, or clears it if err is nil.
func (l *Log) report(what string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil {
		delete(l.problems, what)
	} else {
		l.problems[what] = err.Error()
	}
}

// Warnings says which records cannot be written or delivered.
func (l *Log) Warnings() (out []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, what := range slices.Sorted(maps.Keys(l.problems)) {
		out = append(out, what+": "+l.problems[what])
	}
	if l.env.Now().Sub(l.lostAt) < lossWarning {
		out = append(out, "audit records were dropped; see 'tiercel security audit --outcome dropped'")
	}
	return out
}

// Close writes the queued records and the remaining counts. A failure shows in Warnings.
func (l *Log) Close() { l.flush((*refusals).rest) }
