package live

import (
	"context"
	"math/rand/v2"
	"net"
	"net/url"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/resolver"
)

const (
	resolveEvery   = time.Second // at most, and only while Resolve is called
	resolveTimeout = 10 * time.Second
	maxResolved    = 8 // addresses kept of one lookup, chosen at random; one node of the cluster is enough
)

// dnsName is the result of the newest successful lookup of a name.
type dnsName struct {
	fresh     atomic.Bool // a lookup is running, or has just ended
	addresses atomic.Pointer[[]string]
}

// Resolve implements runtime.Runtime. Dialing the name would not be enough: that connects to the first address that
// accepts, and stays there, even if it is this node or another one that waits to join.
func (n *Node) Resolve(address string) []string {
	if host, _, err := net.SplitHostPort(address); err != nil || net.ParseIP(host) != nil {
		return []string{address}
	}
	v, _ := n.names.LoadOrStore(address, new(dnsName))
	name := v.(*dnsName)
	if name.fresh.CompareAndSwap(false, true) {
		go n.refresh(name, address)
	}
	if addresses := name.addresses.Load(); addresses != nil {
		// The list is empty if the name stands only for this node.
		return *addresses
	}
	return []string{address}
}

// refresh looks up a name. If that fails, the previous result stays.
func (n *Node) refresh(name *dnsName, address string) {
	defer time.AfterFunc(resolveEvery, func() { name.fresh.Store(false) })
	found := n.lookUp(address)
	if len(found) == 0 {
		return
	}
	rand.Shuffle(len(found), func(i, j int) { found[i], found[j] = found[j], found[i] })
	// The name often includes this node. Each other address is returned in the form that pinned resolves.
	own := n.lookUp(n.Address())
	var addresses []string
	for _, at := range found {
		if !slices.Contains(own, at) && len(addresses) < maxResolved {
			addresses = append(addresses, (&url.URL{Scheme: pinned{}.Scheme(), Host: at, Path: address}).String())
		}
	}
	name.addresses.Store(&addresses)
}

// lookUp returns ip:port for each IP address of host:port, or nil if the lookup fails.
func (n *Node) lookUp(address string) (found []string) {
	ctx, cancel := context.WithTimeout(context.Background(), resolveTimeout)
	defer cancel()
	host, port, _ := net.SplitHostPort(address) // an empty host fails below
	ips, err := n.lookupHost(ctx, host)
	if err != nil {
		n.log.Debug("cannot resolve a name", "address", address, "error", err)
	}
	for _, ip := range ips {
		found = append(found, net.JoinHostPort(ip, port))
	}
	return found
}

// pinned is gRPC's resolver for "ip://IP:PORT/NAME:PORT". The connection goes to the IP address, and the certificate
// must be valid for the name.
type pinned struct{}

// Scheme implements resolver.Builder.
func (pinned) Scheme() string { return "ip" }

// Build implements resolver.Builder.
func (p pinned) Build(to resolver.Target, cc resolver.ClientConn, _ resolver.BuildOptions) (resolver.Resolver, error) {
	return p, cc.UpdateState(resolver.State{Addresses: []resolver.Address{{Addr: to.URL.Host}}})
}

// ResolveNow implements resolver.Resolver.
func (pinned) ResolveNow(resolver.ResolveNowOptions) {}

// Close implements resolver.Resolver.
func (pinned) Close() {}
