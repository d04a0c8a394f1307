//go:build endurance

package drill

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// levelsJudgedFrom is the shortest run in which the first quarter covers the warm-up.
const levelsJudgedFrom = 30 * time.Minute

// levels must level off. Each may grow by a tenth plus its slack.
var levels = []struct {
	title string
	slack float64
}{{"heap MiB", 8}, {"RSS MiB", 48}, {"goroutines", 20}, {"other files", 15}}

// lastingSamples is the number of samples in a row, usually minutes, after which a read handle is not temporary.
const lastingSamples = 4

// growth compares the medians of the second and the last quarter of the samples.
func growth(samples []float64, slack float64) error {
	quarter := len(samples) / 4
	median := func(from int) float64 { return slices.Sorted(slices.Values(samples[from:][:quarter]))[quarter/2] }
	early, late := median(quarter), median(len(samples)-quarter)
	return unless(late <= early*1.1+slack, "it has grown from %.0f to %.0f", early, late)
}

// watched is a node that runs from the upgrade to the end.
type watched struct {
	cluster *secureCluster
	samples [][]float64 // each in the order of levels
	files   [][]descriptor
	table   string
}

// sample reads the metrics after a garbage collection, and saves profiles for the search for a leak.
func (w *watched) sample(d *endurance, after string) {
	n := w.cluster.nodes[0]
	var text []byte
	d.await("the metrics", func() (err error) {
		for _, name := range []string{"goroutine", "heap", "heap"} { // the second collection empties the pools
			if text, err = w.cluster.get("http://"+n.pprof+"/debug/pprof/"+name+"?gc=1", ""); err != nil {
				return err
			}
			file := fmt.Sprintf("%s-%s-%.0fm.pprof", n.host, name, time.Since(d.began).Minutes())
			require.NoError(d.t, os.WriteFile(filepath.Join(d.evidence, file), text, 0o600))
		}
		text, err = w.cluster.get(n.url()+"/metrics", w.cluster.token)
		return err
	})
	metric := func(name string) float64 {
		match := regexp.MustCompile(`(?m)^` + name + ` (.+)$`).FindSubmatch(text)
		require.NotNil(d.t, match, name)
		value, err := strconv.ParseFloat(string(match[1]), 64)
		require.NoError(d.t, err)
		return value
	}
	readHandles, others := w.sampleFiles(d)
	sample := []float64{
		metric("go_memstats_next_gc_bytes") / 2 / mib, // the collector's goal is twice the live heap
		metric("process_resident_memory_bytes") / mib, metric("go_goroutines"), float64(others),
	}
	w.samples = append(w.samples, sample)
	w.table += fmt.Sprintf("\n%7.1f", time.Since(d.began).Minutes())
	for _, value := range sample {
		w.table += fmt.Sprintf("%13.0f", value)
	}
	w.table += fmt.Sprintf("%13d%13d  %s", readHandles, n.countVolumes(), after)
}

// sampleFiles saves the list of the node's open files, and counts them.
func (w *watched) sampleFiles(d *endurance) (readHandles, others int) {
	n, list := w.cluster.nodes[0], []byte(nil)
	open := openFiles(d.t, n.cmd.Process.Pid)
	for _, f := range open {
		list = fmt.Appendf(list, "%+v\n", f)
		if _, isReadHandle := f.disk(); isReadHandle {
			readHandles++
		}
	}
	file := fmt.Sprintf("%s-files-%.0fm.txt", n.host, time.Since(d.began).Minutes())
	require.NoError(d.t, os.WriteFile(filepath.Join(d.evidence, file), list, 0o600))
	w.files = append(w.files, open)
	return readHandles, len(open) - readHandles
}

func (w *watched) report(t *testing.T, judge bool) {
	host, titles := w.cluster.nodes[0].host, " minute"
	for i, l := range levels {
		titles += fmt.Sprintf("%13s", l.title)
		var column []float64
		for _, sample := range w.samples {
			column = append(column, sample[i])
		}
		if judge {
			assert.NoError(t, growth(column, l.slack), "%s of %s", l.title, host)
		}
	}
	for end := lastingSamples; end <= len(w.files); end++ {
		if !assert.NoError(t, checkReadHandles(w.files[end-lastingSamples:end]...), "%s, sample %d", host, end) {
			break
		}
	}
	t.Logf("%s:\n%s read handles      volumes  after%s", host, titles, w.table)
}

func TestEndurance_ALeakDoesNotLevelOff(t *testing.T) {
	assert.NoError(t, growth([]float64{10, 50, 90, 100, 99, 101, 300, 100, 95, 105, 400, 100}, 5), "warm-up and peaks")
	assert.Error(t, growth([]float64{100, 103, 106, 109, 112, 115, 118, 121, 124, 127, 130, 133}, 5))
}
