package workers_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/placement"
	"tiercel/cluster/warning"
	"tiercel/cluster/workers"
	"tiercel/messages"
)

func TestTokenFileWarnings_NameTheMinorityAndNodesWithoutAuthentication(t *testing.T) {
	for digests, want := range map[[3]uint64]string{
		{0, 0, 0}: "^$", {7, 7, 7}: "^$", {5, 7, 7}: "of a differs",
		{0, 0, 7}: `of a \(no authentication\), b \(no authentication\) differs`,
	} {
		v := workers.NewView()
		v.Nodes = []string{"a", "b", "c"}
		for i, digest := range digests {
			v.Rows = append(v.Rows, &messages.WorkerRow{State: messages.WorkerState_HEALTHY})
			v.Space[v.Nodes[i]] = &placement.Space{Report: &messages.CapacityReport{TokenFile: digest}}
		}
		assert.Regexp(t, want, strings.Join(warning.Texts(v.TokenFileWarnings()), ""))
	}
}
