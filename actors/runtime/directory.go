package runtime

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"
	"github.com/asynkron/protoactor-go/remote"

	"tiercel/cluster/model"
)

// Directory is a node's protoactor cluster. Its provider publishes the membership of the log, and its identity lookup
// resolves the actors of the workers and of the master. It does not gossip and never activates an actor: supervisors
// start the actors, and Raft decides where the master's run (decision 7). It is safe for concurrent use.
type Directory struct {
	cluster  *cluster.Cluster
	provider provider
	lookup   lookup
}

// NewDirectory creates the cluster of a node. Call it before the system gets its remote.
func NewDirectory(self model.NodeID, system *actor.ActorSystem, tree *Tree) *Directory {
	d := &Directory{lookup: lookup{self: self, tree: tree}}
	config := &remote.Config{}
	c := cluster.New(system, cluster.Configure("tiercel", &d.provider, &d.lookup, config))
	// These are the steps of StartMember, except those that listen, gossip and sleep. The cluster needs a remote only
	// for its list of blocked members.
	c.Remote, c.IdentityLookup = remote.NewRemote(system, config), &d.lookup
	d.lookup.Setup(c, nil, false)
	_ = d.provider.StartMember(c) // never fails
	d.cluster = c
	return d
}

// Peer implements Runtime.
func (d *Directory) Peer(node model.NodeID, path string) *actor.PID {
	d.provider.publish()
	return d.cluster.Get(string(node), path)
}

// PeerAt implements Runtime.
func (d *Directory) PeerAt(address, path string) *actor.PID {
	if address != d.lookup.system.Address() {
		path = d.lookup.tree.wirePath(path)
	}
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
	return (*d.lookup.addresses.Load())[node]
}

// provider is a cluster.ClusterProvider. A member is a node at one address. Protoactor blocks a member that has left
// permanently, so a member leaves only when its node has moved. A node that is paused or down stays a member.
type provider struct {
	changed atomic.Bool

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
func (p *provider) StartMember(c *cluster.Cluster) error {
	p.cluster, p.members = c, make(map[model.NodeID]member)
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
	if !place.Replaces(m.Place) {
		return
	}
	if place.Address != m.Place.Address {
		p.joins++ // a node may return to an earlier address, so the id must be new
		m.Member = &cluster.Member{Id: strconv.Itoa(p.joins) + "/" + string(node), Host: place.Address}
		if at := strings.LastIndexByte(place.Address, ':'); at >= 0 {
			if port, err := strconv.ParseUint(place.Address[at+1:], 10, 16); err == nil && port > 0 {
				m.Host, m.Port = place.Address[:at], int32(port)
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
	self      model.NodeID
	tree      *Tree
	system    *actor.ActorSystem
	master    atomic.Pointer[model.NodeID]
	addresses atomic.Pointer[map[model.NodeID]string] // of the latest topology
}

// Setup implements cluster.IdentityLookup.
func (l *lookup) Setup(c *cluster.Cluster, _ []string, _ bool) {
	l.system = c.ActorSystem
	l.master.Store(new(model.NodeID))
	l.addresses.Store(&map[model.NodeID]string{})
	l.system.EventStream.Subscribe(func(event any) {
		if topology, ok := event.(*cluster.ClusterTopology); ok {
			addresses := make(map[model.NodeID]string, len(topology.Members))
			for _, m := range topology.Members {
				_, node, _ := strings.Cut(m.Id, "/")
				addresses[model.NodeID(node)] = strings.TrimSuffix(m.Address(), ":0") // simulated ones have no port
			}
			l.addresses.Store(&addresses)
		}
	})
}

// Get implements cluster.IdentityLookup. The PID of an unknown node has no address.
func (l *lookup) Get(id *cluster.ClusterIdentity) *actor.PID {
	node := model.NodeID(id.Identity)
	if node == masterIdentity {
		node = *l.master.Load()
	}
	if node == l.self {
		return l.system.NewLocalPID(id.Kind)
	}
	return PeerPID(node, (*l.addresses.Load())[node], l.tree.wirePath(id.Kind))
}

// RemovePid implements cluster.IdentityLookup. Nothing is cached.
func (*lookup) RemovePid(*cluster.ClusterIdentity, *actor.PID) {}

// Shutdown implements cluster.IdentityLookup.
func (*lookup) Shutdown() {}
