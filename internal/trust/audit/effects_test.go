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

func TestRecordOf_CallsAPushedCommitByItsID(t *testing.T) {
	const stored, older, newer = "commit-0123456789ab", "aaaaaaaa1111", "bbbbbbbb2222"
	effects := recordOf(&messages.AuditRow{Effects: []*messages.AuditEffect{
		{Kind: messages.AuditEffect_PUBLISH, Name: stored, After: newer},
		{Kind: messages.AuditEffect_DELETE, Name: stored, Before: older},
		{Kind: messages.AuditEffect_TAG, Name: stored, Release: stored, Before: older, After: newer},
		{Kind: messages.AuditEffect_PUBLISH, Name: "v1", After: newer},
	}}).Effects
	var got [][2]string
	for _, e := range effects {
		got = append(got, [2]string{e.Name, e.Release})
	}
	assert.Equal(t, [][2]string{{"bbbbbbbb", ""}, {"aaaaaaaa", ""}, {stored, "bbbbbbbb"}, {"v1", ""}}, got)
}
