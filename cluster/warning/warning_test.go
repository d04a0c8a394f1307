package warning

import (
	"strings"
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

func TestNewf_CutsALongTextToValidUTF8(t *testing.T) {
	fits := strings.Repeat("a", maxTextBytes-1)
	w := Kind{Command: "ls DIR"}.With("DIR", "\xff").Newf("%sé and more", fits)
	assert.Equal(t, []string{fits + "?", "ls ?"}, []string{w.Text, w.Command})
}

func TestOnNode_LeavesTheReportAlone(t *testing.T) {
	reported := ClockWrong.Each("late")
	OnNode("n-1", reported)
	assert.Equal(t, []string{"late"}, Texts(reported))
}
