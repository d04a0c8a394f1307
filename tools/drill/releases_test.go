package drill

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"tiercel/tools/procs"
)

const (
	checkpointDir = "/models/run"
	ranks         = 2
	shardsPerRank = 2
	shardBytes    = 512 << 10
	stepBytes     = ranks * shardsPerRank * shardBytes
	keptSteps     = 3
	stepEvery     = 500 * time.Millisecond

	// idleBoundSteps limits disk use after the training. A disk may hold the kept steps, and for each kill one whose
	// lease the loader never received. Compaction leaves up to half as much again.
	idleBoundSteps = (keptSteps + 2) * 3 / 2
	// busyBoundSteps adds the steps that are staged, loaded or published during a pass of compaction.
	busyBoundSteps = idleBoundSteps + 8
)

// trainingSite is a cluster at which a loader reads checkpoints.
type trainingSite struct {
	*procs.Cluster
	name          string
	loads, loaded atomic.Int64 // how many checkpoints, and the step of the last one
}

// training saves checkpoints in east, which is linked to west.
type training struct {
	t          *testing.T
	east, west *trainingSite
	published  atomic.Int64 // the last step
	stopped    atomic.Bool
	slowing    atomic.Bool // each step takes longer than the one before
}

func TestReleases_EveryLoadIsOneCompleteStepAtBothSitesWhileNodesAreKilled(t *testing.T) {
	site := func(name string) *trainingSite {
		c := clusterWith(t, procs.Options{Nodes: 3, CapacityOf: capacity(soakCapacity)})
		s := &trainingSite{name: name, Cluster: c}
		t.Cleanup(func() {
			if t.Failed() {
				t.Log(name, s.Logs(15))
			}
		})
		return s
	}
	d := &training{t: t, east: site("east"), west: site("west")}
	sites := []*trainingSite{d.east, d.west}
	addLink(t, d.east.Cluster, d.west.Cluster, "default", d.west.Servers(), "--prefix", "/models/")
	require.NoError(t, d.east.send("PUT", "/lifecycle", nil, `{"prefix":"/models/","keep_releases":%d}`, keptSteps))

	var work sync.WaitGroup
	stop := func() { d.stopped.Store(true); work.Wait() }
	defer stop()
	work.Go(d.train)
	for _, s := range sites {
		d.await("the first release in "+s.name, func() bool { return len(s.releases()) > 0 })
		work.Go(func() { d.keepLoading(s) })
	}
	d.awaitProgress()
	for _, victims := range [][]*procs.Node{
		{masterOf(t, d.east.Cluster), masterOf(t, d.west.Cluster)},
		{d.east.Nodes[rand.IntN(3)], d.west.Nodes[rand.IntN(3)]},
	} {
		for _, n := range victims {
			n.Kill()
			require.NoError(t, n.Start())
		}
		for _, s := range sites {
			require.NoError(t, s.WaitFormed(procs.Timeout))
		}
		d.awaitProgress()
	}

	for range 2 { // the same bound holds after more steps
		d.awaitBoundedDiskUse()
	}
	stop()
	last := d.published.Load()
	kept := fmt.Sprintf("step-%d step-%d step-%d", last, last-1, last-2)
	for _, s := range sites {
		d.await(kept+" in "+s.name, func() bool { return strings.Join(s.releases(), " ") == kept })
		d.await("bounded disk use in "+s.name, func() bool { return s.stepsOnDisk() <= idleBoundSteps })
		t.Logf("%s: %d loads; each disk holds %d of %d steps", s.name, s.loads.Load(), s.stepsOnDisk(), last)
	}
}

// await waits for a condition. It ends the test if the trainer or a loader has failed.
func (d *training) await(what string, holds func() bool) {
	d.t.Helper()
	require.True(d.t, procs.Until(procs.Timeout, func() bool { return d.t.Failed() || holds() }), "missing: %s", what)
	if d.t.Failed() {
		d.t.FailNow()
	}
}

// awaitProgress waits until both sites have loaded a step that is not published yet.
func (d *training) awaitProgress() {
	d.t.Helper()
	before := d.published.Load()
	for _, s := range []*trainingSite{d.east, d.west} {
		d.await("a load of a new step in "+s.name, func() bool { return s.loaded.Load() > before })
	}
}

// awaitBoundedDiskUse waits for twice busyBoundSteps more steps, and then until each site is within that bound while
// the training continues. Compaction works in passes, so disk use rises and falls. A pass may take any time on a
// stalled machine, so the steps slow down during the wait, but they never stop.
func (d *training) awaitBoundedDiskUse() {
	d.t.Helper()
	first := d.published.Load()
	for i := range int64(2 * busyBoundSteps) {
		d.await("the next step", func() bool { return d.published.Load() > first+i })
	}
	d.slowing.Store(true)
	defer d.slowing.Store(false)
	for _, s := range []*trainingSite{d.east, d.west} {
		d.await("bounded disk use during the training in "+s.name, func() bool {
			return s.stepsOnDisk() <= busyBoundSteps
		})
		d.t.Logf("%s: at most %d of %d steps are on disk", s.name, busyBoundSteps, d.published.Load())
	}
}

// shard returns the name and the content of a file of a checkpoint.
func shard(step int64, rank, i int) (name string, content []byte) {
	return fmt.Sprintf("__%d_%d.distcp", rank, i),
		soakFile{uint64(step<<8) + uint64(rank*shardsPerRank+i), shardBytes}.body()
}

func (d *training) train() {
	every, pace := stepEvery, time.NewTicker(stepEvery)
	defer pace.Stop()
	for step := int64(1); !d.stopped.Load() && assert.NoError(d.t, d.save(step), "step %d", step); step++ {
		d.published.Store(step)
		<-pace.C
		every += stepEvery / 4
		if !d.slowing.Load() {
			every = stepEvery
		}
		pace.Reset(every)
	}
}

// save has all ranks write into one staging directory, and publishes it.
func (d *training) save(step int64) error {
	var staging struct{ Path string }
	if err := d.east.send("POST", "/releases/staging", &staging, `{"directory":%q}`, checkpointDir); err != nil {
		return err
	}
	var writers errgroup.Group
	for rank := range ranks {
		writers.Go(func() (err error) {
			for i := 0; i < shardsPerRank && err == nil; i++ {
				name, content := shard(step, rank, i)
				err = d.east.send("PUT", "/files"+staging.Path+name, nil, "%s", content)
			}
			return err
		})
	}
	writers.Go(func() error { return d.east.send("PUT", "/files"+staging.Path+".metadata", nil, "%d", step) })
	if err := writers.Wait(); err != nil {
		return err
	}
	return d.east.send("POST", "/releases", nil, `{"directory":%q,"name":"step-%d","from":%q,"expect_files":%d}`,
		checkpointDir, step, staging.Path, ranks*shardsPerRank+1)
}

// keepLoading downloads the latest release with the CLI, again and again. Every download must succeed.
func (d *training) keepLoading(s *trainingSite) {
	dir, pace := filepath.Join(d.t.TempDir(), "checkpoint"), time.NewTicker(200*time.Millisecond)
	defer pace.Stop()
	for ; !d.stopped.Load(); <-pace.C {
		oldest := s.loaded.Load()
		if s == d.east {
			oldest = max(oldest, d.published.Load())
		}
		out, err := runOn(s.Nodes[0], "get", checkpointDir, dir, "--release", "latest", "--server",
			strings.Join(s.Servers(), ","))
		if !assert.NoError(d.t, err, "a load in %s: %s", s.name, out) {
			return
		}
		step, err := completeStep(dir)
		if !assert.NoError(d.t, err, "a load in %s", s.name) ||
			!assert.GreaterOrEqual(d.t, step, oldest, "a load in %s is stale", s.name) ||
			!assert.NoError(d.t, os.RemoveAll(dir)) {
			return
		}
		s.loaded.Store(step)
		s.loads.Add(1)
	}
}

// completeStep returns the step of the checkpoint in dir, or an error unless dir has exactly the files of that step.
func completeStep(dir string) (step int64, err error) {
	metadata, err := os.ReadFile(filepath.Join(dir, ".metadata"))
	if err != nil {
		return 0, err
	}
	if _, err := fmt.Sscan(string(metadata), &step); err != nil {
		return 0, err
	}
	for i := range ranks * shardsPerRank {
		name, want := shard(step, i/shardsPerRank, i%shardsPerRank)
		if got, _ := os.ReadFile(filepath.Join(dir, name)); string(got) != string(want) {
			return 0, fmt.Errorf("%s is not of step %d: %d bytes, %.16q", name, step, len(got), got)
		}
	}
	if all, _ := os.ReadDir(dir); len(all) != ranks*shardsPerRank+1 {
		return 0, fmt.Errorf("step %d has other files: %v", step, all)
	}
	return step, nil
}

// stepsOnDisk returns the average disk use of a node, in checkpoints.
func (s *trainingSite) stepsOnDisk() int64 {
	return volumeBytes(s.Cluster) / int64(len(s.Nodes)) / stepBytes
}

// releases returns the names of the checkpoints, newest first, or nil if the request fails.
func (s *trainingSite) releases() (names []string) {
	var list struct{ Releases []struct{ Name string } }
	_ = s.send("GET", "/releases?directory="+checkpointDir, &list, "")
	for _, r := range list.Releases {
		names = append(names, r.Name)
	}
	return names
}

// send repeats a request, on any node, until it gets a definite response.
func (s *trainingSite) send(method, path string, into any, format string, args ...any) (err error) {
	var status int
	var answer []byte
	procs.Until(procs.Timeout, func() bool {
		url := s.Nodes[rand.IntN(len(s.Nodes))].URL() + path
		req, _ := http.NewRequest(method, url, strings.NewReader(fmt.Sprintf(format, args...)))
		req.Header.Set("Content-Type", "application/json")
		var resp *http.Response
		if resp, err = s.Access().Client().Do(req); err != nil {
			return false
		}
		defer func() { _ = resp.Body.Close() }()
		answer, err = io.ReadAll(resp.Body)
		status = resp.StatusCode
		return err == nil && status != http.StatusServiceUnavailable && status != http.StatusGatewayTimeout
	})
	switch {
	case err == nil && status/100 != 2:
		return fmt.Errorf("%s %s: %d %s", method, path, status, answer)
	case err == nil && into != nil:
		return json.Unmarshal(answer, into)
	}
	return err
}
