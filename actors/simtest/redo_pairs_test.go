package simtest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/actors/task"
	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/internal/data/edge"
	"tiercel/internal/data/recovery"
	"tiercel/messages"
)

// replayLostPeriod ends the lost period, lets the old master replay it, and returns the client of that node.
func (c *forgetfulCluster) replayLostPeriod() *edge.Client {
	c.t.Helper()
	c.putMany("last", 5) // a change is certain once later ones are confirmed
	c.story.world.Run(time.Second)
	c.endLostPeriod()
	c.comeBackUnderAnotherID(c.master)
	co, err := newCoroutines(c.master.node.Runtime())
	require.NoError(c.t, err)
	c.t.Cleanup(co.release)
	replayer := &recovery.Replayer{FS: co.FS(), Log: co.Log(), Cluster: edge.New(edge.Config{
		Asker: co, Gateway: co.Local(gatewayPath), Disks: &c.master.data.Disks, Node: string(c.master.name),
		Disk:       func(id string) *actor.PID { return runtime.DiskActor(co, id) },
		BodyCredit: 64 << 20, StepTimeout: time.Minute, Env: co,
	})}
	co.supervise(c.t, task.Task{Name: "replay", Run: replayer.Run})
	require.True(c.t, c.story.world.RunUntil(func() bool { return replayer.Warnings() != nil }, time.Minute))
	require.NotContains(c.t, fmt.Sprint(replayer.Warnings()), "await replay")
	return c.edgeOf(c.master)
}

func TestStory_AReplayedFileKeepsItsLock(t *testing.T) {
	c := newForgetfulCluster(t, 1730)
	client := c.edgeOf(c.master)
	require.NoError(t, client.SetVersioning(t.Context(), lockedDirectory("/models/kept/")))
	c.story.world.Run(time.Second)
	c.beginLostPeriod()
	require.NoError(t, client.SetVersioning(t.Context(), lockedDirectory("/models/forgotten/")))
	lock := model.Lock{Mode: model.Compliance, Until: c.story.world.Now().Add(year), LegalHold: new(true)}
	for _, path := range []string{"/models/kept/f", "/models/forgotten/f"} {
		_, err := client.Put(t.Context(),
			&model.PutRequest{Tenant: clientTenant, Path: path, Body: strings.NewReader("abc"), Size: 3, Lock: lock})
		require.NoError(t, err)
	}
	client = c.replayLostPeriod()

	stat, err := client.Stat(t.Context(), clientTenant, "/models/kept/f", false)
	require.NoError(t, err)
	mode, until := stat.Row.Lock.Retention()
	require.Equal(t, model.Compliance, mode, "the lock is lost")
	assert.WithinDuration(t, lock.Until, until, time.Millisecond)
	assert.True(t, stat.Row.Lock.GetLegalHold())
	stat, err = client.Stat(t.Context(), clientTenant, "/models/forgotten/f", false)
	require.NoError(t, err, "a file is replayed even if its directory has lost object lock")
	assert.EqualValues(t, 3, stat.Row.SizeBytes)
}

func TestStory_ChangesOfBucketsAreReplayed(t *testing.T) {
	c := newForgetfulCluster(t, 1732)
	set := func(name string, row *messages.BucketRow) {
		require.NoError(t, c.outsideEdge().ChangeBucket(t.Context(),
			&messages.ChangeBucket{Tenant: clientTenant, Name: name, Row: row}))
	}
	for _, name := range []string{"changed", "deleted", "same"} {
		set(name, &messages.BucketRow{Policy: "old"})
	}
	c.story.world.Run(time.Second)
	c.beginLostPeriod()
	set("changed", &messages.BucketRow{Policy: "new"})
	set("created", &messages.BucketRow{Policy: "new"})
	set("deleted", nil)
	c.replayLostPeriod()
	policies := map[string]string{}
	page := c.story.master().catalog.Query(messages.NewQuery(clientTenant, &messages.BucketsQuery{})).Buckets
	for _, b := range page.Buckets {
		policies[b.Name] = b.Row.Policy
	}
	assert.Equal(t, map[string]string{"changed": "new", "created": "new", "same": "old"}, policies)
}

func TestStory_ThePartsOfALinkDoNotBlockAReplay(t *testing.T) {
	c := newForgetfulCluster(t, 1731)
	_, err := c.edgeOf(c.master).ChangeLink(t.Context(), &messages.ChangeLink{
		Kind: &messages.ChangeLink_Create{Create: &messages.LinkRow{Peer: "peer", Scope: &messages.LinkScope{
			Name: linkName, Id: 7, Tenant: clientTenant, Prefixes: []string{linkedDir}, Founder: "peer",
		}}},
	})
	require.NoError(t, err)
	c.story.world.Run(time.Second)
	c.beginLostPeriod()
	c.putPart(c.beginUpload(link.UploadID(linkedDir+"large"), "", model.TierCritical), "0", "part")
	require.Nil(t, c.put("/models/new", "/models/new", nil).Error)
	c.replayLostPeriod()
	assert.Equal(t, "/models/new", c.value("/models/new"))
}
