package audit

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

// deafOutbox loses all acknowledgements.
type deafOutbox struct {
	rows []*messages.AuditRow
	last *messages.AckAudit
}

func (o *deafOutbox) Query(context.Context, *messages.Query) (*messages.QueryReply, error) {
	return &messages.QueryReply{AuditOutbox: &messages.AuditOutboxPage{Rows: o.rows}}, nil
}

func (o *deafOutbox) AckAudit(_ context.Context, ack *messages.AckAudit) error {
	o.last = ack
	return context.DeadlineExceeded
}

func TestCollect_AcknowledgesOnlyWhatIsWrittenAndWritesItOnce(t *testing.T) {
	l := openLog(t, t.TempDir(), io.Discard)
	l.SetAllowance(1)
	author := messages.AuthorOf(WithAuthor(t.Context(), by("acme", "ci", "", 0)))
	box := &deafOutbox{rows: []*messages.AuditRow{{Id: 7, Tenant: "acme", Author: author}}}
	l.outbox.Store(new(Outbox(box)))
	path := filepath.Join(l.dir, "audit-acme.log")
	require.NoError(t, os.Symlink("/dev/full", path))
	l.collect(t.Context())
	assert.Nil(t, box.last)

	require.NoError(t, os.Remove(path))
	l.collect(t.Context())
	l.collect(t.Context())
	assert.Len(t, lines(t, path), 1)
	assert.EqualValues(t, 7, box.last.Through)
	assert.Equal(t, []string{author.Account}, box.last.Throttled)
}

func TestSummary_CallsAPushedCommitByItsID(t *testing.T) {
	const stored = "commit-0123456789ab"
	record := recordOf(&messages.AuditRow{Effects: []*messages.AuditEffect{
		{Kind: messages.AuditEffect_PUBLISH, Name: stored, After: "bbbbbbbb22"},
		{Kind: messages.AuditEffect_DELETE, Name: stored, Before: "aaaaaaaa11"},
		{Kind: messages.AuditEffect_PUBLISH, Name: "v1", After: "cc"},
	}})
	assert.Equal(t, "change; publish bbbbbbbb none -> bbbbbbbb22; delete aaaaaaaa aaaaaaaa11 -> none; "+
		"publish v1 none -> cc", Summary(&record))
	assert.True(t, matches(&Filter{Action: "publish " + stored}, &record))
}
