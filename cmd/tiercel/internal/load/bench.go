package load

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
)

// Workload is a kind of load.
type Workload string

// The workloads. Mixed is three reads for each write.
const (
	Put    Workload = "put"
	Get    Workload = "get"
	Mixed  Workload = "mixed"
	Delete Workload = "delete"
)

// Workloads returns all workloads in their natural order.
func Workloads() []Workload { return []Workload{Put, Get, Mixed, Delete} }

// mixedReads of every mixedReads+1 requests of Mixed are reads.
const mixedReads = 3

// pick returns what the next request of a workload does.
func (w Workload) pick(random *rand.Rand) Workload {
	switch {
	case w != Mixed:
		return w
	case random.IntN(mixedReads+1) < mixedReads:
		return Get
	}
	return Put
}

// spread is the number of directories for the files.
const spread = 64

// Options of a run.
type Options struct {
	// Connect makes the client of one connection; onRetry is tiercel.Options.OnRetry.
	Connect     func(onRetry func(error, time.Duration)) (*tiercel.Client, error)
	Dir         string // directory for this run alone, with a trailing slash
	SizeBytes   int64
	Connections int
	Duration    time.Duration // of each workload; zero: until Requests
	Requests    int64         // of each workload; zero: until Duration
	Files       int64         // stored beforehand; for Delete, Requests overrides it
	Tier        model.Tier
	// Grace is how long requests in flight may continue after an interruption.
	Grace time.Duration
	// Note, if not nil, receives progress messages.
	Note func(string)
}

// bench is one run.
type bench struct {
	o           Options
	connections []*connection
	next        atomic.Uint64 // number of the next file to be stored
	stored      []stored      // files to be read or deleted
}

// stored is a file that was acknowledged.
type stored struct {
	number   uint64
	checksum string // from the receipt, verified by the client
}

// Run runs workloads one after the other, until a fatal error occurs or ctx ends. The report holds what was measured
// until then.
func Run(ctx context.Context, workloads []Workload, o Options) Report {
	b := &bench{o: o}
	report := Report{Directory: o.Dir, SizeBytes: o.SizeBytes, Connections: o.Connections, Workloads: []Result{}}
	defer b.close()
	if err := b.connect(ctx); err != nil {
		report.stop(ctx, err)
		return report
	}
	for _, w := range workloads {
		if err := b.prepare(ctx, w); err != nil {
			report.stop(ctx, err)
			break
		}
		b.note("%s: %s", w, b.extent(w))
		result, err := b.measure(ctx, w)
		report.Workloads = append(report.Workloads, result)
		// The result has the error itself, so the report only says why the other workloads are skipped.
		if err != nil || ctx.Err() != nil {
			if err != nil {
				err = fmt.Errorf("%s: every other request would fail the same way", w)
			}
			report.stop(ctx, err)
			break
		}
	}
	return report
}

func (b *bench) note(format string, args ...any) {
	if b.o.Note != nil {
		b.o.Note(fmt.Sprintf(format, args...))
	}
}

// extent describes the length of a workload.
func (b *bench) extent(w Workload) string {
	switch {
	case b.o.Requests > 0:
		return fmt.Sprintf("%d requests", b.limit(w))
	case w == Delete:
		return fmt.Sprintf("%s, or until all %d files are gone", b.o.Duration, b.limit(w))
	}
	return b.o.Duration.String()
}

// connect makes the connections, so that none is made while latency is measured.
func (b *bench) connect(ctx context.Context) error {
	var group errgroup.Group
	for i := range b.o.Connections {
		c := &connection{bench: b, random: rand.New(rand.NewPCG(uint64(i), 1))}
		made, err := b.o.Connect(c.retried)
		if err != nil {
			return err
		}
		c.client = made
		b.connections = append(b.connections, c)
		group.Go(func() error {
			// The file does not exist. The request only opens the connection.
			_, _, err := made.Find(ctx, b.o.Dir+"nothing")
			return err
		})
	}
	return group.Wait()
}

func (b *bench) close() {
	for _, c := range b.connections {
		c.client.Close()
	}
}

// need is how many stored files a workload begins with.
func (b *bench) need(w Workload) int64 {
	switch w {
	case Get, Mixed:
		return b.o.Files
	case Delete:
		if b.o.Requests > 0 {
			return b.o.Requests
		}
		return b.o.Files
	}
	return 0
}

// limit is how many requests a workload has at most; zero: no limit.
func (b *bench) limit(w Workload) int64 {
	if w == Delete {
		return b.need(w)
	}
	return b.o.Requests
}

// prepare stores any files that the workload still needs. This is not measured.
func (b *bench) prepare(ctx context.Context, w Workload) error {
	missing := b.need(w) - int64(len(b.stored))
	if missing <= 0 {
		return nil
	}
	b.note("%s: storing %d files first, which is not measured", w, missing)
	p := &phase{workload: Put, limit: missing, keep: true}
	b.run(ctx, p)
	b.stored = append(b.stored, p.kept...)
	if int64(len(p.kept)) == missing || ctx.Err() != nil {
		return ctx.Err()
	}
	why := "no request was answered"
	if p.fatal != nil {
		why = tiercel.Message(p.fatal)
	} else if failures := p.all.figures(p.elapsed).Errors; len(failures) > 0 {
		why = failures[0].First // of the most frequent code
	}
	return fmt.Errorf("%s: only %d of %d files could be stored beforehand: %s", w, len(p.kept), missing, why)
}

// measure runs one workload. It returns an error only if further workloads would fail, too.
func (b *bench) measure(ctx context.Context, w Workload) (Result, error) {
	p := &phase{workload: w, limit: b.limit(w), duration: b.o.Duration}
	b.run(ctx, p)
	result := p.result()
	if w == Delete {
		// The request with the number n deletes stored[n], so the files that were tried are the first ones.
		sent := p.all.Latency.Count() + p.all.Failed()
		b.stored = b.stored[sent:] // also forget the files whose deletion failed
		if b.o.Duration > 0 && int64(sent) == p.limit {
			result.Note = fmt.Sprintf("ended when all %d files that were stored beforehand were deleted", p.limit)
		}
	}
	return result, p.fatal
}

// path returns the path of a numbered file.
func (b *bench) path(number uint64) string {
	return fmt.Sprintf("%sd%02d/f%d", b.o.Dir, number%spread, number)
}
