package discovery

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
)

// The supported services.
const (
	Etcd   = "etcd"
	Consul = "consul"
)

// Config selects the service. Credentials come from where the service's own tools look for them: ETCDCTL_USER,
// ETCDCTL_PASSWORD, ETCDCTL_CACERT, ETCDCTL_CERT and ETCDCTL_KEY; CONSUL_HTTP_TOKEN, CONSUL_CACERT and so on.
type Config struct {
	Kind    string   // Etcd or Consul
	Address []string // host:port or URL; at most one for Consul; empty for the service's default
	Name    string   // nodes that register under the same name find each other
	Log     *slog.Logger
}

// Intervals and timeouts.
const (
	repeatEvery = 10 * time.Second // between reports of unchanged addresses
	retryEvery  = 5 * time.Second  // after a failed start
	slowStart   = 10 * time.Second // until a warning that the service does not answer
	lookupWait  = 2 * time.Second  // Lookup's wait for nodes, once the service was reached
	stopTime    = 3 * time.Second
)

// maxAddresses limits the addresses in one report. A few are enough to find the other nodes.
const maxAddresses = 64

// Finder registers one node with a service and finds the others.
type Finder struct {
	cfg     Config
	reached atomic.Bool // the service has answered
	stop    chan struct{}
	changed chan struct{} // buffer of one

	mu      sync.Mutex
	latest  []string
	known   bool // latest came from the service
	running *carrier
}

// New checks cfg and the environment, without contacting the service. Errors: invalid_argument.
func New(cfg Config) (*Finder, error) {
	const op = "discovery"
	switch {
	case cfg.Kind != Etcd && cfg.Kind != Consul:
		return nil, model.Errorf(model.CodeInvalidArgument, op, "%q is neither etcd nor consul", cfg.Kind)
	case cfg.Name == "":
		return nil, model.Errorf(model.CodeInvalidArgument, op,
			"a name is needed under which the nodes of one cluster register")
	case cfg.Kind == Consul && len(cfg.Address) > 1:
		return nil, model.Errorf(model.CodeInvalidArgument, op,
			"consul needs one address, that of the local agent; %d addresses were given", len(cfg.Address))
	}
	cfg.Log = cfg.Log.With("discovery", cfg.Kind, "name", cfg.Name)
	f := &Finder{cfg: cfg, stop: make(chan struct{}), changed: make(chan struct{}, 1)}
	if cfg.Kind == Etcd {
		_, err := f.etcdConfig()
		return f, err
	}
	_, err := f.consulConfig()
	return f, err
}

// Start registers address and calls tell with the addresses of others, on another goroutine: when they change, and
// again every ten seconds. It does not block.
func (f *Finder) Start(address string, tell func(addresses []string)) {
	go f.run(address)
	go f.repeat(tell)
}

// run starts the provider, however long that takes.
func (f *Finder) run(address string) {
	var c *carrier
	for {
		var err error
		if c == nil {
			c, err = f.carry(address, f.found)
		}
		if err == nil {
			slow := time.AfterFunc(slowStart, func() {
				f.cfg.Log.Warn("discovery does not answer; nodes that know each other keep working, new nodes wait",
					"address", f.cfg.Address)
			})
			err = c.provider.StartMember(c.cluster)
			slow.Stop()
		}
		if err == nil {
			c.started <- true
			f.mu.Lock()
			f.running = c
			f.mu.Unlock()
			return
		}
		f.cfg.Log.Warn("discovery could not be started; it is tried again", "error", err)
		select {
		case <-f.stop:
			return
		case <-time.After(retryEvery):
		}
	}
}

// found records the registered addresses and signals a change.
func (f *Finder) found(addresses []string) {
	f.mu.Lock()
	same := f.known && slices.Equal(f.latest, addresses)
	f.latest, f.known = addresses, true
	f.mu.Unlock()
	if same {
		return
	}
	f.cfg.Log.Info("nodes were discovered", "count", len(addresses))
	select {
	case f.changed <- struct{}{}:
	default:
	}
}

func (f *Finder) repeat(tell func([]string)) {
	ticks := time.NewTicker(repeatEvery)
	defer ticks.Stop()
	for {
		select {
		case <-f.stop:
			return
		case <-ticks.C:
		case <-f.changed:
		}
		f.mu.Lock()
		latest := slices.Clone(f.latest)
		f.mu.Unlock()
		if len(latest) > 0 {
			// Shuffle, so that nodes do not all contact the same peers.
			rand.Shuffle(len(latest), func(i, j int) { latest[i], latest[j] = latest[j], latest[i] })
			tell(latest[:min(len(latest), maxAddresses)])
		}
	}
}

// Lookup returns the registered addresses, without registering this node. It returns none if the service answers and
// shows no node for two seconds. Errors: unavailable if the service does not answer before ctx ends.
func (f *Finder) Lookup(ctx context.Context) ([]string, error) {
	found, failed := make(chan []string, 1), make(chan error, 1)
	c, err := f.carry("127.0.0.1:1", func(addresses []string) {
		select {
		case found <- addresses:
		default:
		}
	})
	if err != nil {
		return nil, f.unanswered(err)
	}
	defer f.shutDown(c)
	go func() {
		err := c.provider.StartClient(c.cluster)
		if err == nil && f.cfg.Kind == Etcd {
			f.reached.Store(true) // the Consul provider returns before it contacts the agent
		}
		c.started <- err == nil
		failed <- err
	}()
	ticks := time.NewTicker(lookupWait / 20)
	defer ticks.Stop()
	for quiet := time.Duration(0); quiet < lookupWait; {
		select {
		case addresses := <-found:
			return addresses, nil
		case err := <-failed:
			if err != nil {
				return nil, f.unanswered(err)
			}
		case <-ctx.Done():
			return nil, f.unanswered(ctx.Err())
		case <-ticks.C:
			if f.reached.Load() {
				quiet += lookupWait / 20
			}
		}
	}
	return nil, nil
}

func (f *Finder) unanswered(err error) error {
	where := "at its usual place"
	if len(f.cfg.Address) > 0 {
		where = "at " + strings.Join(f.cfg.Address, ", ")
	}
	return model.Errorf(model.CodeUnavailable, "discovery", "%s does not answer %s: %w", f.cfg.Kind, where, err)
}

// Stop removes the registration, if that can be done within a few seconds.
func (f *Finder) Stop() {
	close(f.stop)
	f.mu.Lock()
	c := f.running
	f.mu.Unlock()
	if c != nil {
		f.shutDown(c)
	}
}

// shutDown stops a provider and waits up to stopTime. It lets a starting provider finish first, because the etcd
// provider panics if it is shut down earlier.
func (f *Finder) shutDown(c *carrier) {
	done := make(chan error, 1)
	go func() {
		var err error
		if <-c.started {
			err = c.provider.Shutdown(true)
		}
		done <- err
	}()
	select {
	case err := <-done:
		if err != nil {
			f.cfg.Log.Warn("the registration could not be removed; it will expire by itself", "error", err)
		}
	case <-time.After(stopTime):
		f.cfg.Log.Warn("the registration could not be removed in time; it will expire by itself")
	}
}

// quiet returns a logger that demotes the libraries' output to debug level.
func (f *Finder) quiet() *slog.Logger { return slog.New(runtime.Demoted(f.cfg.Log.Handler())) }
