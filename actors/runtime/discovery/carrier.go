package discovery

import (
	"log/slog"
	"net"
	"slices"
	"strconv"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"
	"github.com/asynkron/protoactor-go/remote"

	"tiercel/cluster/model"
)

// carrier is the environment that a provider needs: an empty actor system with the node's address, and a cluster that
// is never started.
type carrier struct {
	provider cluster.ClusterProvider
	cluster  *cluster.Cluster
	started  chan bool // buffered; receives whether the provider started
}

// carry creates a carrier. It calls found with all registered addresses except address.
func (f *Finder) carry(address string, found func([]string)) (*carrier, error) {
	provider, name, err := f.provider()
	if err != nil {
		return nil, err
	}
	host, portText, err := net.SplitHostPort(address)
	port, portErr := strconv.Atoi(portText)
	if err != nil || portErr != nil {
		return nil, model.Errorf(model.CodeInvalidArgument, "discovery", "%q is not host:port", address)
	}
	system := actor.NewActorSystem(actor.WithLoggerFactory(func(*actor.ActorSystem) *slog.Logger { return f.quiet() }))
	system.ProcessRegistry.Address = address
	conf := remote.Configure(host, port)
	c := cluster.New(system, cluster.Configure(name, provider, nil, conf))
	c.Remote = remote.NewRemote(system, conf)
	system.EventStream.Subscribe(func(event any) {
		topology, ok := event.(*cluster.ClusterTopology)
		if !ok {
			return
		}
		if len(topology.Left) > 0 {
			// Protoactor blocks a member that has left for ever. An expired registration may return, for example after
			// an outage of the service, so reset the block list.
			c.Remote = remote.NewRemote(system, conf)
		}
		found(addressesOf(topology.Members, address))
	})
	return &carrier{provider: provider, cluster: c, started: make(chan bool, 1)}, nil
}

// provider creates the provider for the configured service, and returns the cluster name to use with it.
func (f *Finder) provider() (cluster.ClusterProvider, string, error) {
	if f.cfg.Kind == Etcd {
		return f.etcd()
	}
	return f.consul()
}

// addressesOf returns the members' addresses except own, sorted and without duplicates. The service's content is
// untrusted, so invalid addresses are skipped.
func addressesOf(members []*cluster.Member, own string) []string {
	var out []string
	for _, m := range members {
		address := net.JoinHostPort(m.Host, strconv.Itoa(int(m.Port)))
		if m.Host != "" && len(m.Host) <= 253 && m.Port > 0 && m.Port <= 65535 && address != own {
			out = append(out, address)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}
