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

// levels are the metrics that must level off. Each may grow by a tenth plus its slack.
var levels = []struct {
	title, metric string
	unit, slack   float64
}{
	{"heap MiB", "go_memstats_next_gc_bytes", 2 * mib, 8}, // the collector's goal is twice the live heap
	{"RSS MiB", "process_resident_memory_bytes", mib, 48},
	{"goroutines", "go_goroutines", 1, 20},
	{"open files", "process_open_fds", 1, 15},
}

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
	samples map[string][]float64 // by metric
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
	w.table += fmt.Sprintf("\n%7.1f", time.Since(d.began).Minutes())
	for _, l := range levels {
		match := regexp.MustCompile(`(?m)^` + l.metric + ` (.+)$`).FindSubmatch(text)
		require.NotNil(d.t, match, l.metric)
		value, err := strconv.ParseFloat(string(match[1]), 64)
		require.NoError(d.t, err)
		w.samples[l.metric] = append(w.samples[l.metric], value/l.unit)
		w.table += fmt.Sprintf("%12.0f", value/l.unit)
	}
	w.table += "  " + after
}

func (w *watched) report(t *testing.T, judge bool) {
	host, titles := w.cluster.nodes[0].host, " minute"
	for _, l := range levels {
		titles += fmt.Sprintf("%12s", l.title)
		if judge {
			assert.NoError(t, growth(w.samples[l.metric], l.slack), "%s of %s", l.title, host)
		}
	}
	t.Logf("%s:\n%s  after%s", host, titles, w.table)
}

func TestEndurance_ALeakDoesNotLevelOff(t *testing.T) {
	assert.NoError(t, growth([]float64{10, 50, 90, 100, 99, 101, 300, 100, 95, 105, 400, 100}, 5), "warm-up and peaks")
	assert.Error(t, growth([]float64{100, 103, 106, 109, 112, 115, 118, 121, 124, 127, 130, 133}, 5))
}
