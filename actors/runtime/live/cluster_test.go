package live_test

import (
	"log/slog"
	"net"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"
	"github.com/asynkron/protoactor-go/remote"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/anypb"

	"tiercel/actors/runtime/live"
	"tiercel/messages"
)

func TestCluster_IsAMemberWithKindsAndWithoutGossip(t *testing.T) {
	p := startPair(t)
	c := cluster.GetCluster(p.a.System())
	assert.Subset(t, c.GetClusterKinds(), []string{messages.WorkerPath, messages.CoordinatorPath})
	_, gossips := p.a.System().ProcessRegistry.GetLocal(cluster.DefaultGossipActorName)
	assert.False(t, gossips)

	var received counting
	spawn(t, p.b, messages.CoordinatorPath, received.producer())
	p.a.SetMaster("n-b")
	eventually(t, func() bool {
		send(p.a, p.a.Master(messages.CoordinatorPath), "hello")
		return received.words.Load() > 0
	})
	assert.Zero(t, p.a.Stats().DeadLetters)

	p.b.Kill()
	eventually(t, func() bool { return !p.a.Connected("n-b") })
	assert.Equal(t, 2, c.MemberList.Length(), "a dead node stays a member")
	assert.Equal(t, p.b.Address(), p.a.Master(messages.CoordinatorPath).Address, "only the log replaces a master")

	c.MemberList.UpdateClusterTopology(nil)
	assert.Empty(t, p.a.Master(messages.CoordinatorPath).Address, "addresses come from the cluster's member list")
}

func TestCluster_StartAndStopDoNotWaitForTheLibrarysSleeps(t *testing.T) {
	for range 10 { // the machine may stall
		began := time.Now()
		require.NoError(t, start(t, live.Config{Node: "n-a", RPC: "127.0.0.1:0"}).Stop())
		if time.Since(began) < time.Second {
			return
		}
	}
	require.Fail(t, "every start and stop took a second or more")
}

// The TestProtoactor tests show the library's limits that decision 7 describes. If one fails after an update of the
// library, that part of the decision can be reconsidered.

type idleProvider struct{ cluster.ClusterProvider }

func (idleProvider) StartMember(*cluster.Cluster) error { return nil }

// fixedLookup resolves every identity to pid.
type fixedLookup struct {
	cluster.IdentityLookup
	pid *actor.PID
}

func (*fixedLookup) Setup(*cluster.Cluster, []string, bool)    {}
func (l *fixedLookup) Get(*cluster.ClusterIdentity) *actor.PID { return l.pid }

func plainMember(t *testing.T, lookup *fixedLookup, options ...cluster.ConfigOption) *cluster.Cluster {
	system := actor.NewActorSystem(actor.WithLoggerFactory(func(*actor.ActorSystem) *slog.Logger { return quiet }))
	config := cluster.Configure("test", idleProvider{}, lookup, remote.Configure("127.0.0.1", 0), options...)
	c := cluster.New(system, config)
	c.StartMember()
	t.Cleanup(func() { c.Shutdown(false) })
	return c
}

func TestProtoactor_GossipOverrulesTheProvider(t *testing.T) {
	c := plainMember(t, &fixedLookup{}, cluster.WithHeartbeatExpiration(time.Millisecond))
	members := cluster.Members{{Id: "paused", Host: "127.0.0.1", Port: 1}}
	c.MemberList.UpdateClusterTopology(members)
	require.True(t, c.MemberList.ContainsMemberID("paused"))
	lastHeartbeat, err := anypb.New(&cluster.MemberHeartbeat{})
	require.NoError(t, err)
	state := &cluster.GossipState{Members: map[string]*cluster.GossipMemberState{"paused": {
		Values: map[string]*cluster.GossipKeyValue{cluster.HeartbeatKey: {SequenceNumber: 1, Value: lastHeartbeat}},
	}}}
	gossip := c.ActorSystem.NewLocalPID(cluster.DefaultGossipActorName)
	require.NoError(t,
		c.ActorSystem.Root.RequestFuture(gossip, &cluster.GossipRequest{State: state}, waitTimeout).Wait())
	eventually(t, func() bool { return c.Remote.BlockList().Len() > 0 })
	c.MemberList.UpdateClusterTopology(members)
	assert.False(t, c.MemberList.ContainsMemberID("paused"))
}

func TestProtoactor_StartMemberNeedsARealPortAndARealSecond(t *testing.T) {
	began := time.Now()
	c := plainMember(t, &fixedLookup{})
	assert.GreaterOrEqual(t, time.Since(began), time.Second)
	conn, err := net.Dial("tcp", c.ActorSystem.Address())
	require.NoError(t, err)
	assert.NoError(t, conn.Close())
}

func TestProtoactor_RequestKeepsCallingAFormerMaster(t *testing.T) {
	lookup := &fixedLookup{}
	c := plainMember(t, lookup)
	for _, master := range []string{"former", "current"} {
		lookup.pid = c.ActorSystem.Root.Spawn(actor.PropsFromFunc(func(ctx actor.Context) {
			if ctx.Sender() != nil {
				ctx.Respond(master)
			}
		}))
		reply, err := c.Request("master", "coordinator", "who", cluster.WithTimeout(waitTimeout))
		require.NoError(t, err)
		assert.Equal(t, "former", reply)
	}
}
