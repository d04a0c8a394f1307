package load

import (
	"cmp"
	"context"
	"io"
	"math/rand/v2"
	"sync"
	"time"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/internal/loadgen"
)

// codeUnfinished counts the requests that an interruption has cut off.
const codeUnfinished = "unfinished"

// phase is one run of the closed loop, with its results.
type phase struct {
	workload Workload
	limit    int64         // requests; zero: until duration
	duration time.Duration // zero: until limit
	keep     bool          // remember what was stored

	began   time.Time
	running context.Context // no request, first or repeated, begins after its end
	stop    func()          // ends running
	elapsed time.Duration   // until the last answer

	mu    sync.Mutex // guards the fields below, except for the counts of the loop
	all   *tally
	parts map[Workload]*tally // of Put, Get and Delete
	kept  []stored
	fatal error // an error that further requests would get, too
}

// tally adds to the counts of the loop what only the client knows.
type tally struct {
	loadgen.Tally
	verified   uint64
	first      map[model.Code]error // of each code in Failures
	retries    map[model.Code]uint64
	waited     time.Duration         // between attempts, of all connections together
	durability map[Durability]uint64 // the keys have no Writes
}

func newTally() *tally {
	return &tally{first: map[model.Code]error{}, retries: map[model.Code]uint64{}, durability: map[Durability]uint64{}}
}

// connection is one client with one request in flight. One goroutine calls all its methods; retried is called through
// the client.
type connection struct {
	bench  *bench
	client *tiercel.Client
	random *rand.Rand

	phase   *phase   // nil while it connects
	present Workload // what the present request does: Put, Get or Delete
	cancel  context.CancelFunc
	gaveUp  error // why the present request was not repeated
}

// count applies a change to both tallies of the present request.
func (c *connection) count(change func(*tally)) {
	c.phase.mu.Lock()
	defer c.phase.mu.Unlock()
	change(c.phase.all)
	change(c.phase.parts[c.present])
}

// retried is called before the client waits to retry. It cancels the request if the retry would begin after the phase
// ends.
func (c *connection) retried(err error, wait time.Duration) {
	switch p := c.phase; {
	case p == nil:
	case p.running.Err() != nil || (p.duration > 0 && time.Since(p.began)+wait > p.duration):
		c.gaveUp = err
		c.cancel()
	default:
		c.count(func(t *tally) {
			t.retries[model.CodeOf(err)]++
			t.waited += wait
		})
	}
}

// run runs a phase until its time is over, its requests are done, or ctx ends.
func (b *bench) run(ctx context.Context, p *phase) {
	p.all = newTally()
	p.parts = map[Workload]*tally{Put: newTally(), Get: newTally(), Delete: newTally()}
	p.running, p.stop = context.WithCancel(ctx)
	defer p.stop()
	// Requests do not end with ctx or p.running, which only prevent new ones.
	requests, cut := context.WithCancel(context.WithoutCancel(ctx))
	defer cut()
	// After an interruption, let short requests finish so that their outcome is known. Cancel the rest after Grace.
	defer context.AfterFunc(ctx, func() { time.AfterFunc(b.o.Grace, cut) })()
	loop := loadgen.Loop{Connections: len(b.connections), Count: uint64(p.limit)}
	loop.Request = func(i int, n uint64) loadgen.Outcome { return b.connections[i].request(ctx, requests, p, n) }
	p.began = time.Now()
	p.elapsed = loop.Run(p.running, p.duration, &p.all.Tally)
}

// request sends one request, with retries. user ends on an interruption, and requests when all requests are cancelled.
func (c *connection) request(user, requests context.Context, p *phase, n uint64) loadgen.Outcome {
	ctx, cancel := context.WithCancel(requests)
	defer cancel()
	c.phase = p
	c.present = p.workload.pick(c.random)
	c.cancel = cancel
	c.gaveUp = nil
	moved, err := c.do(ctx, n)
	// After giving up, a new request would ignore Retry-After.
	o := loadgen.Outcome{Moved: moved, Part: &p.parts[c.present].Tally, Last: c.gaveUp != nil}
	switch {
	case err == nil:
		return o
	// The request was cancelled after an interruption. It is no error, and may still take effect.
	case user.Err() != nil && ctx.Err() != nil:
		o.Code = codeUnfinished
		return o
	// err is only the cancellation by retried. Count the error that caused the retry.
	case c.gaveUp != nil:
		err = c.gaveUp
	}
	code := cmp.Or(model.CodeOf(err), model.CodeInternal)
	c.count(func(t *tally) {
		t.first[code] = cmp.Or(t.first[code], err)
		// A request that was abandoned at the end of the phase has not used up its retries, so its error is not fatal.
		if c.gaveUp == nil && isFatal(err) {
			p.fatal = cmp.Or(p.fatal, err)
			p.stop()
		}
	})
	o.Code = string(code)
	return o
}

// do makes the present request and returns the bytes of content that moved.
func (c *connection) do(ctx context.Context, n uint64) (int64, error) {
	b := c.bench
	switch c.present {
	case Put:
		return b.o.SizeBytes, c.store(ctx, b.next.Add(1)-1)
	case Get:
		return b.o.SizeBytes, c.fetch(ctx, b.stored[c.random.IntN(len(b.stored))])
	default:
		return 0, c.client.Delete(ctx, b.path(b.stored[n].number))
	}
}

// store writes a file, and counts the durability in its receipt.
func (c *connection) store(ctx context.Context, number uint64) error {
	b := c.bench
	source := tiercel.Source{Size: b.o.SizeBytes, Open: func() (io.ReadCloser, error) {
		return io.NopCloser(loadgen.Content(number, b.o.SizeBytes)), nil
	}}
	receipt, err := c.client.Put(ctx, b.path(number), source, tiercel.PutOptions{Tier: b.o.Tier})
	if err != nil {
		return err
	}
	r := receipt.Tier
	d := Durability{r.Asked, r.Achieved, r.CopiesWanted, r.CopiesDurable, r.LimitedBy, 0}
	c.count(func(t *tally) { t.durability[d]++ })
	// Only the files that prepare stores are read or deleted later. Those of a measured workload are not.
	if p := c.phase; p.keep {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.kept = append(p.kept, stored{number, receipt.ChecksumCRC32C})
	}
	return nil
}

// sink discards a download. The client computes its checksum.
type sink struct{ io.Writer }

// Restart does nothing. If the file was replaced, its checksum will not match.
func (sink) Restart() error { return nil }

// fetch reads a file. The client checks the body against the server's checksum, and fetch checks that checksum against
// the write's receipt.
func (c *connection) fetch(ctx context.Context, f stored) error {
	b := c.bench
	path := b.path(f.number)
	info, err := c.client.Get(ctx, path, sink{io.Discard}, tiercel.Resume{}, nil)
	switch {
	case err != nil:
		return err
	case info.SizeBytes != b.o.SizeBytes:
		return model.Errorf(model.CodeCorrupt, "get "+path,
			"%d bytes were received, %d were stored", info.SizeBytes, b.o.SizeBytes)
	case info.ChecksumCRC32C != f.checksum:
		return model.Errorf(model.CodeCorrupt, "get "+path,
			"the received content has the checksum %q, the stored content %q", info.ChecksumCRC32C, f.checksum)
	}
	c.count(func(t *tally) { t.verified++ })
	return nil
}

// isFatal reports whether every other request would fail the same way.
func isFatal(err error) bool {
	switch model.CodeOf(err) {
	case model.CodeUnauthenticated, model.CodePermissionDenied, model.CodeLicenseDenied, model.CodeInvalidArgument,
		model.CodeTooLarge:
		return true
	}
	return tiercel.Unreachable(err)
}
