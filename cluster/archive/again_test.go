package archive_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/archive"
	"tiercel/messages"
)

// In these cases the logs are the same below entry 100, and a file with version 120 is of the lost part.
func TestGap_OnlyWhatHasNotChangedSinceIsReplacedOrDeletedAgain(t *testing.T) {
	row := func(version uint64, content byte) *messages.FileRow {
		return &messages.FileRow{
			Version: version, SizeBytes: 8, Crc32C: 7, Digests: &messages.Digests{Sha256: []byte{content}},
		}
	}
	renamed := row(90, 1)
	renamed.ContentType = "text/plain"
	for _, c := range []struct {
		name      string
		kept, now *messages.FileRow
		removedAt uint64
		unsure    bool
		want      archive.ReplayAction
	}{
		{"nothing is there and nothing was deleted", row(120, 1), nil, 99, false, archive.Create},
		{"nothing is there, but something was deleted since", row(120, 1), nil, 100, false, archive.Aside},
		{"the version that was replaced", row(120, 1), row(90, 2), 99, false, archive.Replace},
		{"the same, and something else was deleted", row(120, 1), row(90, 2), 130, false, archive.Replace},
		{"the same, but the write is perhaps of nobody", row(120, 1), row(90, 2), 99, true, archive.Aside},
		{"a newer version of a client", row(120, 1), row(100, 2), 99, false, archive.Aside},
		{"the same content, stored anew", row(120, 1), row(130, 1), 99, false, archive.Leave},
		{"an old file that is gone: a client has deleted it", row(90, 1), nil, 130, false, archive.Leave},
		{"an old file that a client has replaced", row(90, 1), row(130, 2), 130, false, archive.Leave},
		{"the same content with other attributes", row(120, 1), renamed, 99, false, archive.Replace},
		{"the same, but the write is uncertain", row(120, 1), renamed, 99, true, archive.Leave},
		{"the same content with equal attributes", row(120, 1), row(90, 1), 99, false, archive.Leave},
		{"a client's version with a higher index", row(120, 1), row(130, 2), 99, false, archive.Aside},
	} {
		gap := archive.Gap{From: 100, Common: 100, RemovedAt: c.removedAt}
		assert.Equal(t, c.want, gap.Store(c.kept, c.now, !c.unsure), c.name)
	}
	unknown := archive.Gap{From: 100, RemovedAt: 99}
	assert.Equal(t, archive.Aside, unknown.Store(row(120, 1), row(90, 2), true),
		"nothing is replaced when it is not known what the logs have in common")

	gap := archive.Gap{From: 100, Common: 95}
	assert.Equal(t, archive.Remove, gap.Missing(row(94, 1)))
	assert.Equal(t, archive.Report, gap.Missing(row(95, 1)), "it may have been written after the logs parted")
	assert.Equal(t, archive.Leave, gap.Missing(row(100, 1)), "it is a client's")
}

// A new master logs a few entries before its start is committed. Files that the lost part has at these indexes are not
// the cluster's.
func TestGap_AFileStoredRightAfterTheLogsPartedIsStoredAgain(t *testing.T) {
	gap := archive.Gap{From: 100, Common: 103, RemovedAt: 200}
	assert.Equal(t, archive.Leave, gap.Store(&messages.FileRow{Version: 91}, nil, true))
	assert.Equal(t, archive.Aside, gap.Store(&messages.FileRow{Version: 92}, nil, true))
	assert.Equal(t, archive.Aside, gap.Store(&messages.FileRow{Version: 100}, nil, true))
	assert.Equal(t, archive.Aside, gap.Store(&messages.FileRow{Version: 102}, nil, true))
}

func TestGap_ReplaysWritesThatTheFirstEntriesOfANewMasterReplaced(t *testing.T) {
	gap, kept := archive.Gap{From: 47, Common: 47}, &messages.FileRow{Version: 44, SizeBytes: 1}
	assert.Equal(t, archive.Create, gap.Store(kept, nil, true))
	assert.Equal(t, archive.Replace, gap.Store(kept, &messages.FileRow{Version: 30}, true))
	assert.Equal(t, archive.Leave, gap.Store(kept, &messages.FileRow{Version: 50}, true))
	gap.RemovedAt = 50
	assert.Equal(t, archive.Aside, gap.Store(kept, nil, true), "a client may have deleted it")
}

func TestGap_ReplaysAChangeOfAnyAttributeUnlessAClientHasWrittenSince(t *testing.T) {
	gap := archive.Gap{From: 100, Common: 100}
	for name, kept := range map[string]*messages.FileRow{ // Empty files have equal content.
		"the tier":     {Version: 120, TierAsked: 1},
		"the ACL":      {Version: 120, Public: true},
		"the metadata": {Version: 120, Meta: map[string]string{"a": "b"}},
		"the digests":  {Version: 120, Digests: &messages.Digests{Md5: []byte{1}}},
	} {
		assert.Equal(t, archive.Replace, gap.Store(kept, &messages.FileRow{Version: 90}, true), name)
		assert.Equal(t, archive.Leave, gap.Store(kept, &messages.FileRow{Version: 110}, true), name)
	}
}
