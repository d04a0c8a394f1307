package warning

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

func TestReport_KeepsTheWorst(t *testing.T) {
	report := &messages.CapacityReport{}
	AddTo(report, ClockWrong.Each(make([]string, maxInReport)...))
	AddTo(report, OnNode("n-1", CertificateExpired.Each("bad \xff")))
	require.Len(t, report.Warnings, maxInReport)
	assert.Equal(t, "certificate_expired", report.Warnings[0].Code)
	assert.Equal(t, "n-1: bad ?", report.Warnings[0].Text)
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
