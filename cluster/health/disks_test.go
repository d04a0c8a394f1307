package health

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

// diskInput returns a worker whose disk n.1 at /a has a state and a volume. A report is "id path [fault]".
func diskInput(state string, reports ...string) DiskInput {
	disk := &messages.DiskRow{
		Id: "n.1", Path: "/a", State: messages.DiskState(messages.DiskState_value["DISK_"+state]),
	}
	in := DiskInput{
		Node: "n", Row: &messages.WorkerRow{MetadataOnly: true, Disks: []*messages.DiskRow{disk}},
		Volumes: map[string]uint64{"n.1": 1}, Report: &messages.WorkerReport{}, Grace: time.Second,
	}
	for _, r := range reports {
		f := append(strings.Fields(r), "")
		in.Report.Disks = append(in.Report.Disks, &messages.CapacityReport{
			Disk: f[0], Path: f[1], Failing: f[2], Missing: f[2] == "gone", Unreadable: f[2] == "EIO",
		})
	}
	return in
}

func sayChange(c *messages.ChangeDisks) string {
	var words []string
	for _, d := range c.GetDisks() {
		words = append(words, d.Id, d.Path, strings.TrimPrefix(d.State.String(), "DISK_"))
	}
	for _, id := range c.GetForget() {
		words = append(words, "forget", id)
	}
	return strings.Join(words, " ")
}

func TestDiskWatch_DerivesRowsFromReports(t *testing.T) {
	empty := func(in DiskInput) DiskInput { in.Volumes = nil; return in }
	opening, outdated, dataDir := diskInput("HEALTHY"), diskInput("HEALTHY"), diskInput("MISSING")
	opening.Report.Opening, outdated.Row.Incarnation, dataDir.Row.Disks[0].Id = true, 2, "n"
	for name, c := range map[string]struct {
		in         DiskInput
		want       string
		afterGrace bool
	}{
		"no change":           {diskInput("HEALTHY", "n.1 /a"), "", false},
		"a new disk":          {diskInput("HEALTHY", "n.1 /a", "n.2 /b"), "n.2 /b HEALTHY", false},
		"foreign or absent":   {diskInput("HEALTHY", "n.1 /a", "o.2 /b", "n.3 /c gone"), "", false},
		"a new path":          {diskInput("HEALTHY", "n.1 /b"), "n.1 /b HEALTHY", false},
		"errors":              {diskInput("HEALTHY", "n.1 /a EROFS"), "n.1 /a FAILED", true},
		"reads fail, too":     {diskInput("FAILED", "n.1 /a EIO"), "n.1 /a FAILED", false},
		"unmounted":           {diskInput("HEALTHY", "n.1 /a gone"), "n.1 /a MISSING", true},
		"not listed":          {diskInput("HEALTHY"), "n.1 /a MISSING", true},
		"not listed yet":      {opening, "", false},
		"an earlier process":  {outdated, "", false},
		"replaced":            {diskInput("FAILED", "n.2 /a"), "n.2 /a HEALTHY n.1 /a REPLACED", false},
		"replaced, in use":    {diskInput("REPLACED"), "", false},
		"replaced, empty":     {empty(diskInput("REPLACED", "n.1 /a gone")), "forget n.1", false},
		"missing, empty":      {empty(diskInput("MISSING", "n.1 /a gone")), "", false},
		"not configured":      {empty(diskInput("MISSING")), "forget n.1", false},
		"back":                {diskInput("REPLACED", "n.1 /b"), "n.1 /b HEALTHY", false},
		"removed":             {empty(diskInput("REMOVED", "n.1 /a")), "", false},
		"lost data directory": {dataDir, "n /a REPLACED", false},
	} {
		var w DiskWatch
		assert.Equal(t, c.want == "" || c.afterGrace, w.Changes(c.in) == nil, name)
		c.in.At = c.in.At.Add(c.in.Grace)
		assert.Equal(t, c.want, sayChange(w.Changes(c.in)), name)
	}
}

func TestDiskWatch_OnlyAnUninterruptedFailureCounts(t *testing.T) {
	var w DiskWatch
	for second, fault := range []string{"EIO", "", "EIO", "gone"} {
		in := diskInput("HEALTHY", "n.1 /a "+fault)
		in.At = time.Unix(int64(second), 0)
		assert.Equal(t, second == 3, w.Changes(in) != nil, "second %d", second)
	}
}

func TestUnmounted_NeedsMostDisksMissing(t *testing.T) {
	for disks, want := range map[string]bool{"m": false, "mm": true, "mmh": true, "mmhh": false, "ff": false} {
		row := &messages.WorkerRow{}
		for _, d := range disks {
			row.Disks = append(row.Disks, &messages.DiskRow{State: messages.DiskState(strings.IndexRune("hfm", d))})
		}
		_, got := Unmounted(row)
		assert.Equal(t, want, got, disks)
	}
}

// If it counted as replaced, a single host would forget that it had two disks, and take tier 1 writes with one copy.
func TestDiskWatch_ADiskThatMovesToThePathOfAMissingOneDoesNotReplaceIt(t *testing.T) {
	in := diskInput("HEALTHY", "n.2 /a")
	in.Row.Disks = append(in.Row.Disks, &messages.DiskRow{Id: "n.2", Path: "/b"})
	var w DiskWatch
	assert.Equal(t, "n.1 /b HEALTHY n.2 /a HEALTHY", sayChange(w.Changes(in)))
	in.Row.Disks[0].Path, in.Row.Disks[1].Path = "/b", "/a"
	in.At = in.At.Add(in.Grace)
	assert.Equal(t, "n.1 /b MISSING", sayChange(w.Changes(in)))
	in.Report = diskInput("HEALTHY", "n.2 /a", "n.3 /b").Report
	assert.Equal(t, "n.3 /b HEALTHY n.1 /b REPLACED", sayChange(w.Changes(in)))
}
