package shortage_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/license"
	"tiercel/cluster/shortage"
	"tiercel/messages"
)

// withTwoDisks is workers in which a has the disks a.1 and a.2.
func withTwoDisks(text string, second messages.DiskState) ([]string, []*messages.WorkerRow) {
	nodes, rows := workers(text)
	rows[0].MetadataOnly, rows[0].Disks = true, []*messages.DiskRow{{Id: "a.1"}, {Id: "a.2", State: second}}
	return nodes, rows
}

func TestWaits_ASingleHostCountsTheDisksThatWorkAndStay(t *testing.T) {
	single := cluster(license.Enterprise, func(c *messages.ClusterRow) { c.SingleHost = true })
	for name, c := range map[string]struct {
		workers string
		second  messages.DiskState
		want    bool
	}{
		"both disks work": {"a", messages.DiskState_DISK_HEALTHY, false},
		"one has failed":  {"a", messages.DiskState_DISK_FAILED, true},
		"one has failed, and a second host is drained": {"a b-", messages.DiskState_DISK_FAILED, true},
	} {
		nodes, rows := withTwoDisks(c.workers, c.second)
		assert.Equal(t, c.want, shortage.Waits(single, nodes, rows), name)
	}
}

func TestLogLoss_NamesContentInTheDataDirectoryAndAnArchiveWithOneCopy(t *testing.T) {
	for name, c := range map[string]struct {
		withContent bool
		copies      uint32
		oneCopy     bool
	}{
		"the archive is not written yet": {false, 0, false},
		"it has one copy":                {false, 1, true},
		"it has two":                     {false, 2, false},
		"the data directory has content": {true, 2, false},
	} {
		s := &messages.ClusterStatusReply{Cluster: &messages.ClusterRow{SingleHost: true}}
		s.WorkerNodes, s.Workers = withTwoDisks("a", messages.DiskState_DISK_HEALTHY)
		s.Workers[0].MetadataOnly = !c.withContent
		text := shortage.LogLoss(s, &messages.DescribeArchiveReply{Copies: c.copies})
		assert.Equal(t, c.withContent, strings.Contains(text, "It also has content"), "%s: %s", name, text)
		assert.Equal(t, c.oneCopy, strings.Contains(text, "The archive has one copy"), "%s: %s", name, text)
	}
}
