package runtime

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"
	"github.com/asynkron/protoactor-go/remote"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// Directory is a node's protoactor cluster. Its provider publishes the membership of the log, and its identity lookup
// finds the member that runs an actor. It never activates an actor: supervisors start the actors, and Raft decides
// where the master's run (decision 7). It is safe for concurrent use.
type Directory struct {
	cluster  *cluster.Cluster
	provider provider
	lookup   lookup
}

// kinds are the actors that other nodes address.
var kinds = []string{
	messages.NodePath, messages.MemberPath, messages.LogPath, messages.CatalogPath, messages.WorkerPath,
	messages.GatewayPath, messages.HistoryPath, messages.CoordinatorPath, messages.MembershipPath, messages.RepairPath,
	messages.CompactionPath, messages.QuotasPath, messages.ArchivePath,
}

// NewDirectory creates the cluster of a node. A node with a network then calls Start.
func NewDirectory(self model.NodeID, system *actor.ActorSystem) *Directory {
	d := &Directory{lookup: lookup{self: self}}
	d.provider.members = make(map[model.NodeID]member)
	d.lookup.master.Store(new(model.NodeID))
	config := cluster.Configure("tiercel", &d.provider, &d.lookup, &remote.Config{})
	config.GossipInterval = math.MaxInt64 // no round before Start has stopped gossip
	for _, kind := range kinds {
		config.Kinds[kind] = &cluster.Kind{Kind: kind} // without props, so the cluster cannot start a second instance
	}
	strategy := byNode{} // one for all kinds, because every node can run each of them
	config.MemberStrategyBuilder = func(*cluster.Cluster, string) cluster.MemberStrategy { return strategy }
	c := cluster.New(system, config)
	// This remote never listens. The member list needs one for its block list, also on a node without a network.
	c.Remote = remote.NewRemote(system, config.RemoteConfig)
	c.IdentityLookup = &d.lookup
	d.cluster = c
	d.provider.cluster = c
	d.lookup.cluster = c
	return d
}

// Start starts the cluster as a member, before any actor runs. It passes the listening remote to started, and returns
// a second later, because protoactor sleeps. It panics if it cannot listen.
func (d *Directory) Start(config *remote.Config, started func(*remote.Remote)) {
	c := d.cluster
	idle := d.cluster.Remote
	d.provider.started = func() {
		c.Gossip.Shutdown() // it would block silent members permanently
		// The member list records departed members in the block list of c.Remote. A listening remote reads its block
		// list without a lock and rejects connections by it, so the two must not share one.
		listening := c.Remote
		c.Remote = idle
		// With the highest incarnation, no report of a peer can replace this node's own address.
		d.provider.set(d.lookup.self, Place{Address: c.ActorSystem.Address(), Incarnation: math.MaxUint64})
		d.provider.publish()
		started(listening)
	}
	c.Config.RemoteConfig = config
	c.StartMember()
}

// Peer implements Runtime.
func (d *Directory) Peer(node model.NodeID, path string) *actor.PID {
	d.provider.publish()
	return d.cluster.Get(string(node), path)
}

// PeerAt implements Runtime.
func (d *Directory) PeerAt(address, path string) *actor.PID {
	return actor.NewPID(address, path)
}

// Master implements Runtime.
func (d *Directory) Master(path string) *actor.PID { return d.Peer(masterIdentity, path) }

// SetPeer implements Runtime.
func (d *Directory) SetPeer(node model.NodeID, place Place) { d.provider.set(node, place) }

// SetMaster implements Runtime.
func (d *Directory) SetMaster(node model.NodeID) { d.lookup.master.Store(&node) }

// AddressOf returns the address of another node, or "" if it is unknown.
func (d *Directory) AddressOf(node model.NodeID) string {
	d.provider.publish()
	return d.lookup.addressOf(node, messages.NodePath)
}

// provider is a cluster.ClusterProvider. A member is a node at one address. Protoactor blocks a member that has left
// permanently, so a member leaves only when its node has moved. A node that is paused or down stays a member.
type provider struct {
	changed atomic.Bool
	started func()

	mu      sync.Mutex
	cluster *cluster.Cluster
	members map[model.NodeID]member
	joins   int
}

type member struct {
	Place
	*cluster.Member
}

// StartMember implements cluster.ClusterProvider.
func (p *provider) StartMember(*cluster.Cluster) error {
	p.started()
	return nil
}

// StartClient implements cluster.ClusterProvider.
func (p *provider) StartClient(c *cluster.Cluster) error { return p.StartMember(c) }

// Shutdown implements cluster.ClusterProvider. A node leaves through the log.
func (*provider) Shutdown(bool) error { return nil }

func (p *provider) set(node model.NodeID, place Place) {
	p.mu.Lock()
	defer p.mu.Unlock()
	m := p.members[node]
	// The place has no address, is known already, or is from an earlier process of the node.
	if !place.Replaces(m.Place) {
		return
	}
	if place.Address != m.Place.Address {
		p.joins++ // a node may return to an earlier address, so the id must be new
		m.Member = &cluster.Member{
			Id: strconv.Itoa(p.joins) + "/" + string(node), Host: place.Address, Kinds: kinds,
		}
		// A simulated address may have no port, and then stays in Host as a whole.
		if at := strings.LastIndexByte(place.Address, ':'); at >= 0 {
			if port, err := strconv.ParseUint(place.Address[at+1:], 10, 16); err == nil && port > 0 {
				m.Host = place.Address[:at]
				m.Port = int32(port)
			}
		}
		p.changed.Store(true)
	}
	m.Place = place
	p.members[node] = m
}

// publish updates the topology if it has changed. An update compares all members, so changes wait for the next lookup.
func (p *provider) publish() {
	if !p.changed.Load() {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	// Another goroutine may have published while this one waited for the lock.
	if p.changed.Load() {
		members := make(cluster.Members, 0, len(p.members))
		for _, node := range slices.Sorted(maps.Keys(p.members)) {
			members = append(members, p.members[node].Member)
		}
		p.cluster.MemberList.UpdateClusterTopology(members)
		p.changed.Store(false)
	}
}

// masterIdentity is the identity of the master's actors. No node has this id.
const masterIdentity = "*master"

// lookup is a cluster.IdentityLookup. The identity is a node's id or masterIdentity, and the kind is an actor's path.
type lookup struct {
	self    model.NodeID
	cluster *cluster.Cluster
	master  atomic.Pointer[model.NodeID]
}

// Setup implements cluster.IdentityLookup.
func (*lookup) Setup(*cluster.Cluster, []string, bool) {}

// addressOf returns the address of the member that runs an actor, or "". Actors that are no kind themselves, such as
// volumes, run where their node's root does.
func (l *lookup) addressOf(node model.NodeID, path string) string {
	if l.cluster.Config.Kinds[path] == nil {
		path = messages.NodePath
	}
	return l.cluster.MemberList.GetActivatorMember(path, string(node))
}

// Get implements cluster.IdentityLookup. The PID of an unknown node has no address.
func (l *lookup) Get(id *cluster.ClusterIdentity) *actor.PID {
	node := model.NodeID(id.Identity)
	if node == masterIdentity {
		node = *l.master.Load()
	}
	if node == l.self {
		return l.cluster.ActorSystem.NewLocalPID(id.Kind)
	}
	return PeerPID(node, l.addressOf(node, id.Kind), id.Kind)
}

// RemovePid implements cluster.IdentityLookup. Nothing is cached.
func (*lookup) RemovePid(*cluster.ClusterIdentity, *actor.PID) {}

// Shutdown implements cluster.IdentityLookup.
func (*lookup) Shutdown() {}
