package gateway

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/upgrade"
	"tiercel/messages"
)

func TestKeepReleases_IsNotSentToTheMasterOfAnOlderCluster(t *testing.T) {
	g := &Gateway{master: &messages.MasterReady{Cluster: &messages.ClusterRow{ClusterVersion: upgrade.Releases - 1}}}
	set := &messages.SetLifecycle{Rules: []*messages.LifecycleRule{{Prefix: "/m/", ExpireAfterSeconds: 1}}}
	assert.NoError(t, g.checkKeepReleases(set))
	set.Rules[0].KeepReleases = 1
	assert.ErrorContains(t, g.checkKeepReleases(set), "cluster version 8")
}
