package repair

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/actors/master/mastertest"
	"tiercel/cluster/replication"
	"tiercel/messages"
)

func TestRepair_ThePreviewOfADrainOfTheSecondHostPlansForASingleHost(t *testing.T) {
	rig, r := mastertest.New(t, 1), New(Config{})
	rig.Status.Cluster.Settings.AcrossDisks = true
	rig.Row("m").Disks = []*messages.DiskRow{{Id: "m"}, {Id: "m.1"}}
	r.status = rig.Status
	cluster, _ := r.whileDraining([]replication.JobKey{{Kind: messages.JobKind_DRAIN, Subject: "w-1"}})
	assert.True(t, cluster.SingleHost)
	assert.False(t, r.cluster().SingleHost, "a preview changes nothing")
}
