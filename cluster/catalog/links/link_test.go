package links

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

func TestNoteReport_ALateReportDoesNotInheritANewerWalk(t *testing.T) {
	kept := &messages.LinkReport{Walk: &messages.LinkWalk{EndedUnixMs: 2}}
	noteReport(kept, &messages.LinkReport{Error: "cut"}, 3)
	assert.NotNil(t, kept.Walk)
	noteReport(kept, &messages.LinkReport{Peer: &messages.LinkSite{NowUnixMs: 1}}, 3)
	assert.Nil(t, kept.Walk)
}
