package warning

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

func TestReport_KeepsTheWorstAndIsReadByOlderPrograms(t *testing.T) {
	report := &messages.CapacityReport{}
	AddTo(report, ClockWrong.Each(make([]string, maxInReport)...))
	AddTo(report, OnNode("n-1", CertificateExpired.Each("bad \xff")))
	require.Len(t, In(report), maxInReport)
	assert.Equal(t, "certificate_expired", In(report)[0].Code)

	older := In(&messages.CapacityReport{Notices: report.Notices})[0]
	assert.Equal(t, []string{"other", "n-1: bad ?"}, []string{older.Code, older.Text})
}
