package drill

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"tiercel/httpapi/api"
	"tiercel/tools/procs"
)

// twoSites follows docs/operations/two-sites.md with two clusters of three nodes.
type twoSites struct {
	t          *testing.T
	east, west *site
	line       *procs.Line // from east to west
	want       map[string]seeded

	files, crashes int
	largeBytes     int64
	cutFor         time.Duration
}

func TestLink_TwoSitesStayEqualThroughCrashesACutAndTheLossOfOne(t *testing.T) {
	d := &twoSites{t: t, want: map[string]seeded{}, files: 100, crashes: 1, largeBytes: 16 << 20}
	if os.Getenv("DRILL_LINK_FULL") != "" {
		d.files, d.crashes, d.largeBytes, d.cutFor = 20_000, 9, 3<<30, time.Minute
	}
	d.east, d.west = newSite(t, 3), newSite(t, 3)
	for _, step := range []struct {
		name string
		run  func()
	}{
		{"set-up", d.setUp},
		{"writes and crashes", d.writeWhileNodesCrash},
		{"a cut during a large file", d.cutDuringALargeFile},
		{"comparison", d.compare},
		{"promotion and failback", d.loseEastAndFailBack},
		{"comparison", d.compare},
		{"an empty cluster replaces east", d.replaceEast},
	} {
		began := time.Now()
		step.run()
		t.Logf("%s: %v; %d MiB have crossed the line", step.name, time.Since(began).Round(time.Millisecond),
			d.line.Bytes()>>20)
	}
}

func (d *twoSites) store(s *site, path string, size int64) {
	d.want[path] = seeded{path, size}
	require.NoError(d.t, s.put(path, d.want[path]))
}

// storeMany begins to store one share of the small files in east.
func (d *twoSites) storeMany(share int) (wait func() error) {
	var writers errgroup.Group
	turns := make(chan struct{}, 16)
	for i := range d.files / (d.crashes + 1) {
		path := fmt.Sprintf("/models/%d/%d", share, i)
		content := seeded{path, int64(i * 131 % 16_000)}
		d.want[path] = content
		writers.Go(func() error {
			turns <- struct{}{}
			defer func() { <-turns }()
			return d.east.put(path, content)
		})
	}
	return writers.Wait
}

func (d *twoSites) setUp() {
	t, west := d.t, d.west
	var err error
	d.line, err = procs.NewLine(west.Cluster, 0)
	require.NoError(t, err)
	t.Cleanup(d.line.Close)
	require.NoError(t, d.storeMany(0)())
	plan := addLink(t, d.east.Cluster, west.Cluster, "acme", d.line.Servers, "--prefix", "/models/", "--dry-run")
	assert.Contains(t, plan, fmt.Sprintf("copy %d files", len(d.want)))
	d.east.link("add", "--tenant", "acme", "--prefix", "/models/", "--token-name", "peer", "--endpoints",
		strings.Join(d.line.Servers, ","))
	assert.ErrorContains(t, west.put("/models/refused", seeded{}), "read-only")
}

func (d *twoSites) writeWhileNodesCrash() {
	for round := 1; round <= d.crashes; round++ {
		written := d.storeMany(round)
		d.east.crash(d.east.Nodes[round%3])
		d.west.crash(d.west.Nodes[(round+1)%3])
		require.NoError(d.t, written())
		d.east.formed()
		d.west.formed()
	}
	d.east.await("source", "in_sync")
	var tree string
	supervised := regexp.MustCompile(`─ link .*\n.*└── dr `)
	found := procs.Until(procs.Timeout, func() bool { // the master may be changing
		tree, _ = runOn(d.east.Nodes[0], "actors")
		return supervised.MatchString(tree)
	})
	assert.True(d.t, found, "the master does not supervise the link: %s", tree)
}

// usageAbove waits until the tenant uses more bytes at west, where parts count, and returns its usage. The usage must
// not fall below floor meanwhile.
func (d *twoSites) usageAbove(bytes, floor int64) int64 {
	var list api.QuotaList
	require.True(d.t, procs.Until(procs.Timeout, func() bool {
		if d.west.Do(d.west.Nodes[0], "GET", "/quotas?tenant=acme", nil, "", &list) != nil {
			return false
		}
		require.GreaterOrEqual(d.t, list.Quotas[0].UsedBytes, floor, "the large file has started again at zero")
		return list.Quotas[0].UsedBytes > bytes
	}), "west gets no more parts")
	return list.Quotas[0].UsedBytes
}

func (d *twoSites) cutDuringALargeFile() {
	t, east, west := d.t, d.east, d.west
	// The limit makes the file last longer than any wait. The pause ends the session that has no limit yet.
	east.link("pause")
	west.await("target", "paused")
	east.link("set", "--limit", fmt.Sprint(d.largeBytes/128))
	d.store(east, "/models/large", d.largeBytes)
	without, some := d.usageAbove(0, 0), d.largeBytes/64
	east.link("resume")
	d.usageAbove(without+some, 0)

	d.line.Cut()
	cut := time.Now()
	d.store(east, "/models/during-the-cut", 1000)
	require.NoError(t, east.conn.Delete(t.Context(), "/models/0/1"))
	delete(d.want, "/models/0/1")
	east.crash(masterOf(t, east.Cluster))
	west.crash(masterOf(t, west.Cluster))
	east.formed()
	west.formed()
	procs.Until(d.cutFor-time.Since(cut), func() bool { return false })
	before := d.usageAbove(without+some, 0)
	d.line.Heal()
	d.usageAbove(before+some, before-some/2)

	east.link("set", "--limit", "0")
	for round := 1; round < d.crashes; round++ {
		s, sent := []*site{east, west}[round%2], d.line.Bytes()
		procs.Until(procs.Timeout/8, func() bool { return d.line.Bytes() > sent+d.largeBytes/16 })
		s.crash(masterOf(t, s.Cluster))
		s.formed()
	}
}

// compare requires that the link finds no difference, and that it is right.
func (d *twoSites) compare() {
	d.east.await("source", "in_sync")
	holdsExactly(d.t, d.west.conn, "/models/", d.want)
	holdsExactly(d.t, d.east.conn, "/models/", d.want)
	output, status := d.west.try("compare")
	assert.Equal(d.t, fmt.Sprintf("%d files checked, no difference\n", len(d.want)), output)
	assert.Zero(d.t, status)
}

func (d *twoSites) loseEastAndFailBack() {
	t, east, west := d.t, d.east, d.west
	d.line.Cut()
	d.store(east, "/models/not-sent", 500)
	unsent, loser := time.Now(), seeded{"of east", 600}
	require.NoError(t, east.put("/models/both", loser))
	east.Kill()
	lost := time.Now()
	assert.Contains(t, west.link("promote"), "with all changes of the old source up to")
	d.store(west, "/models/both", 700)
	t.Logf("west has stored a file %v after east was killed", time.Since(lost).Round(time.Millisecond))
	require.NoError(t, west.conn.Delete(t.Context(), "/models/0/2"))
	delete(d.want, "/models/0/2")

	d.line.Heal()
	for _, n := range east.Nodes {
		require.NoError(t, n.Start())
	}
	east.formed()
	assert.True(t, east.await("target", "in_sync").PromotedUntil.Time().Before(unsent),
		"west claims a change that it lacked")
	assert.ErrorContains(t, east.put("/models/refused", seeded{}), "read-only")
	kept, err := east.conn.LinkFiles(t.Context(), "dr", "", "")
	require.NoError(t, err)
	require.Len(t, kept.Files, 1)
	holdsExactly(t, east.conn, "/lost+found/conflicts/dr/", map[string]seeded{kept.Files[0].Path: loser})
	assert.Contains(t, east.link("files"), kept.Files[0].Path)

	assert.Contains(t, east.link("switch"), "now the source")
	d.store(east, "/models/after-the-failback", 800)
}

func (d *twoSites) replaceEast() {
	t, west := d.t, d.west
	d.east.Kill()
	west.link("promote")
	assert.Contains(t, west.link("rm"), "remove it there, too")
	require.NoError(t, west.conn.Delete(t.Context(), "/models/large")) // saves time and disk space
	delete(d.want, "/models/large")
	replacement := newSite(t, 1)
	addLink(t, west.Cluster, replacement.Cluster, "acme", replacement.Servers(), "--prefix", "/models/")
	west.await("source", "in_sync")
	assert.Contains(t, west.link("switch"), "now the target")
	holdsExactly(t, replacement.conn, "/models/", d.want)
}

func TestLink_WithoutTheLicenceTheOtherClusterIsNotContacted(t *testing.T) {
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		t.Error("it was contacted")
	}))
	defer other.Close()
	s := startUnlicensed(t, t.TempDir())
	for _, path := range []string{"/cluster/links", "/cluster/links?dry_run=true"} {
		_, answer, err := s.do("POST", path, []byte(`{"name":"dr","endpoints":["`+other.URL+`"]}`))
		require.NoError(t, err)
		assert.Contains(t, string(answer), `"license_denied"`)
	}
}
