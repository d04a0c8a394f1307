package edge

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestStranded_OnlyIfEveryUndamagedCopyIsOnASilentWorker(t *testing.T) {
	failed := model.Errorf(model.CodeUnavailable, "read", "no answer")
	row := &messages.VolumeRow{Tier: 2, Members: []*messages.VolumeMember{
		{Disk: "n-1"}, {Disk: "n-2"}, {Disk: "n-3", Damaged: true},
	}}
	assert.Same(t, failed, stranded(failed, row, nil))
	assert.Same(t, failed, stranded(failed, row, []string{"n-1", "n-3"}))
	var got *model.Error
	assert.ErrorAs(t, stranded(failed, row, []string{"n-1", "n-2"}), &got)
	assert.Equal(t, model.ReasonStranded, got.Details[model.DetailReason])
	assert.Equal(t, "this tier 2 file needs n-1 or n-2, which is down; start that worker", got.Message)
}
