package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"tiercel/internal/loadgen"
	"tiercel/tools/procs"
)

const (
	diskFileBytes  = 1 << 20
	clientsPerDisk = 6 // for each disk of one host
	// scrubDivisor scales the scrub down with the disks. Its default rate is a twentieth of a hard disk's.
	scrubDivisor = 20
)

// disksRun is a cluster on loop devices.
type disksRun struct {
	*disksBench
	*procs.Throttle
	cluster *procs.Cluster
	clients int
	files   []procs.Receipt
	pass    int // each pass writes to other paths
}

// onLoopDevices calls fn with a new cluster that is not throttled yet. The run has as many files as all disks can write
// in --duration.
func (b *disksBench) onLoopDevices(parent string, hosts, disks int, fn func(*disksRun) error) error {
	return inDirectory(parent, func(dir string) (err error) {
		// Each byte of a file is written to fullCopies disks.
		files := int(float64(b.rate)*b.duration.Seconds()) * hosts * disks / fullCopies / diskFileBytes
		r := &disksRun{disksBench: b, clients: clientsPerDisk * disks, files: make([]procs.Receipt, files)}
		if r.Throttle, err = procs.NewThrottle(); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, r.Close()) }()
		// Without a read cache, reads reach the disks. Repair begins after a grace period of one heartbeat, which is
		// part of the measured time, and so is kept short. Rebalancing and merging, turned off below, would use the
		// disks too.
		r.cluster, err = b.start(dir, hosts, disks, r.Mount, "--read-cache", "0", "--heartbeat-interval", "1s")
		if err != nil {
			return err
		}
		defer r.cluster.Kill()
		err = r.cluster.Do(r.cluster.Nodes[0], "PUT", "/cluster/config",
			http.Header{"Content-Type": {"application/json"}, "If-Match": {"*"}},
			fmt.Sprintf(`{"rebalance":{"automatic":false},"compaction":{"merge_below_bytes":0},`+
				`"scrub_bytes_per_second":%d}`, int64(b.rate)/scrubDivisor), nil)
		if err != nil {
			return err
		}
		return fn(r)
	})
}

// transfer calls move once for each file, and returns MB/s.
func (r *disksRun) transfer(move func(via *procs.Node, file int) error) (float64, error) {
	var next atomic.Int64
	var running sync.WaitGroup
	began := time.Now()
	errs := make([]error, r.clients)
	for i := range errs {
		running.Go(func() {
			for errs[i] == nil {
				file := int(next.Add(1)) - 1
				if file >= len(r.files) {
					return
				}
				errs[i] = move(r.cluster.Nodes[i%len(r.cluster.Nodes)], file)
			}
		})
	}
	running.Wait()
	return float64(len(r.files)) * diskFileBytes / 1e6 / time.Since(began).Seconds(), cmp.Or(errs...)
}

func (r *disksRun) upload(via *procs.Node, file int) (err error) {
	r.files[file], err = via.Upload(r.ctx, fmt.Sprint("/models/bench/", r.pass, "/", file), diskFileBytes,
		func() io.Reader { return loadgen.Content(uint64(file), diskFileBytes) })
	if copies := r.files[file].Tier.Copies; err == nil && copies < fullCopies {
		err = fmt.Errorf("file %d has only %d copies", file, copies)
	}
	return err
}

func (r *disksRun) download(via *procs.Node, file int) error {
	return via.Download(r.ctx, r.files[file])
}

// slowDown evicts the files from the page cache, so that reads reach the disks, and limits the disks to --rate.
func (r *disksRun) slowDown() error {
	if err := r.Evict(); err != nil {
		return err
	}
	return r.Limit(r.cluster, int64(r.rate))
}

func (b *disksBench) scale(dir string) error {
	var rates [3][2]float64 // by pass and number of disks
	for i, disks := range []int{1, 8} {
		err := b.onLoopDevices(dir, fullCopies, disks, func(r *disksRun) (err error) {
			// The first writes are reported separately, because an idle cluster has yet to open volumes on most disks.
			for pass, move := range []func(*procs.Node, int) error{r.upload, r.upload, r.download} {
				r.pass = pass
				if err = r.slowDown(); err != nil {
					return err
				}
				if rates[pass][i], err = r.transfer(move); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return fmt.Errorf("%d disks: %w", disks, err)
		}
	}
	for pass, name := range []string{"first writes", "writes", "reads"} {
		one := rates[pass][0]
		eight := rates[pass][1]
		b.report(name+", 8 disks : 1", finding{
			result: fmt.Sprintf("%.1f x", eight/one), aim: "6.5 x", met: eight/one >= 6.5,
			detail: fmt.Sprintf("%.1f and %.1f MB/s, on disks of %.1f MB/s", eight, one, float64(b.rate)/1e6),
		})
	}
	return nil
}

func (b *disksBench) repair(dir string) error {
	var previous float64
	for _, hosts := range b.hosts {
		err := b.onLoopDevices(dir, hosts, 3, func(r *disksRun) error {
			if _, err := r.transfer(r.upload); err != nil {
				return err
			}
			lost, took, err := r.loseDisk()
			if err != nil {
				return err
			}
			megabytes := float64(lost.bytes) / 1e6
			rate := megabytes / took.Seconds()
			f := finding{
				result: fmt.Sprintf("%.1f MB/s", rate), met: rate > previous,
				detail: fmt.Sprintf("%.1f s for %.0f MB in %d volumes", took.Seconds(), megabytes, lost.Volumes),
			}
			if previous > 0 {
				f.aim = fmt.Sprintf("above %.1f", previous)
			}
			previous = rate
			b.report(fmt.Sprintf("one disk of %d x 3", hosts), f)
			return nil
		})
		if err != nil {
			return fmt.Errorf("%d hosts: %w", hosts, err)
		}
	}
	return nil
}

type listedDisk struct {
	Path    string
	Volumes int
	bytes   int64 // of its volume files
}

func (r *disksRun) disks() (all []listedDisk) {
	var list struct {
		Workers []struct{ Disks []listedDisk }
	}
	_ = r.cluster.Get(r.cluster.Nodes[0], "/cluster/workers", &list) // callers handle an empty list
	for _, w := range list.Workers {
		all = append(all, w.Disks...)
	}
	return all
}

// loseDisk unmounts the fullest disk. It returns the time from when copies are first missing until none is.
func (r *disksRun) loseDisk() (lost listedDisk, took time.Duration, err error) {
	all := r.disks()
	if len(all) == 0 {
		return lost, 0, errors.New("the cluster lists no disks")
	}
	for i, d := range all {
		_, bytes, usageErr := diskUsage(d.Path + "/volumes")
		all[i].bytes = bytes
		err = cmp.Or(err, usageErr)
	}
	if err != nil {
		return lost, 0, err
	}
	if err = r.slowDown(); err != nil {
		return lost, 0, err
	}
	lost = slices.MaxFunc(all, func(a, b listedDisk) int { return cmp.Compare(a.bytes, b.bytes) })
	if err := r.Unmount(lost.Path); err != nil {
		return lost, 0, err
	}
	// await waits until tier 1 does, or does not, lack copies. The status calls the missing bytes debt.
	await := func(indebted bool) bool {
		return procs.Until(procs.Timeout+r.duration, func() bool {
			var s struct {
				Replication *struct {
					DebtBytes map[string]int64 `json:"debt_bytes"`
				}
			}
			return r.ctx.Err() != nil || (r.cluster.Get(r.cluster.Nodes[0], "/cluster/status", &s) == nil &&
				s.Replication != nil && indebted == (s.Replication.DebtBytes["1"] > 0))
		})
	}
	noticed := await(true)
	began := time.Now()
	if !noticed || !await(false) {
		return lost, 0, fmt.Errorf("%s was not repaired:\n%s", lost.Path, r.cluster.Logs(10))
	}
	return lost, time.Since(began), r.ctx.Err()
}
