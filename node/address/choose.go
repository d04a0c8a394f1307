package address

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"tiercel/internal/env"
)

// maxPeers limits how many addresses of Node.Join, and of Node.Peers, are examined.
const maxPeers = 16

// Node is what a node knows before it has contacted its cluster.
type Node struct {
	Join     []string // host:port; may include the node itself
	Peers    []string // host:port of the other nodes at an earlier start
	Creator  bool     // it has created its cluster
	Previous string   // the IP address that it chose at its last start, or ""
}

// ErrAlone means that no other machine can reach this one, and that the node needs none. It may use loopback.
var ErrAlone = errors.New("this machine has no network address")

// hostOnly matches the interfaces of containers and virtual machines. They often exist before the network does, and
// have the same address on many machines.
var hostOnly = regexp.MustCompile(`^((docker|podman|cni-podman|cni|virbr|lxcbr|lxdbr|incusbr|vmnet|vboxnet|kube-ipvs|` +
	`tunl|flannel\.)\d+|br-[0-9a-f]{12}|docker_gwbridge|cilium_host|nodelocaldns|vxlan\.calico)$`)

// elsewhere has addresses that are reserved for documentation, so only a default route leads to them. Nothing is sent
// there.
var elsewhere = []netip.AddrPort{netip.MustParseAddrPort("192.0.2.1:9"), netip.MustParseAddrPort("[2001:db8::1]:9")}

// route leads from an address of this machine to a peer.
type route struct {
	from netip.Addr
	to   netip.AddrPort
}

// Choose returns the address that a node advertises. It is the first of these:
//
//  1. the previous address, if a route to a peer begins there;
//  2. an address in the subnet of a peer;
//  3. the previous address, if the node has peers on other machines;
//  4. an address from which the machine of a peer responds;
//  5. only without such peers: that of the default route, the previous one, or any other of a real interface.
//
// If there is none, the error says what is missing. It is ErrAlone for a node that need not wait.
func Choose(ctx context.Context, e env.Env, m Machine, n Node) (netip.Addr, error) {
	peers, unresolved := n.resolve(ctx, e, m)
	alone := n.isAlone(peers, unresolved)
	interfaces, unlisted := m.Interfaces()
	previous, _ := netip.ParseAddr(n.Previous) // invalid if there is none
	// IsGlobalUnicast is also true for private networks. It excludes loopback, link-local and invalid addresses.
	hasPrevious := previous.IsGlobalUnicast() && m.Has(previous)

	var routes []route
	for _, to := range peers {
		if from := m.Source(to); from.IsGlobalUnicast() {
			routes = append(routes, route{from, to})
		}
	}
	if slices.ContainsFunc(routes, func(r route) bool { return r.from == previous }) {
		return previous, nil
	}
	// Rule 2. A shared subnet counts as evidence without a probe, so it also works while the peer is down. That of a
	// container bridge does not count; see hostOnly.
	interfaces = slices.DeleteFunc(interfaces, func(i Interface) bool {
		return hostOnly.MatchString(i.Name) || !i.Prefix.Addr().IsGlobalUnicast()
	})
	for _, r := range routes {
		if slices.ContainsFunc(interfaces, r.isDirect) {
			return r.from, nil
		}
	}
	// Rule 3. Peers know the node by this address, even if no route to them begins there yet. A lone node prefers the
	// default route below.
	if hasPrevious && !alone {
		return previous, nil
	}
	if from := firstResponding(ctx, e, m, routes); from.IsValid() {
		return from, nil
	}
	if !alone {
		return netip.Addr{}, errors.Join(n.missing(peers, routes), unresolved, unlisted)
	}

	if from := defaultSource(m); from.IsValid() {
		return from, nil
	}
	if hasPrevious {
		return previous, nil
	}
	if len(interfaces) == 0 {
		return netip.Addr{}, errors.Join(ErrAlone, unlisted)
	}
	return slices.MinFunc(interfaces, func(a, b Interface) int { // the first one, and IPv4 before IPv6
		return cmp.Compare(a.Prefix.Addr().BitLen(), b.Prefix.Addr().BitLen())
	}).Prefix.Addr(), nil
}

// IsProvisional reports whether a lone node should give up an address for another one that Choose returns. That is so
// for loopback, for an address that the machine has lost, and for one with neither a subnet nor the default route, such
// as that of a VPN that came up first. Any other address may be in use, and a restart would interrupt clients.
func IsProvisional(m Machine, ip netip.Addr) bool {
	if ip.IsLoopback() || !m.Has(ip) {
		return true
	}
	if ip == defaultSource(m) {
		return false
	}
	interfaces, _ := m.Interfaces() // a sandbox may hide them
	return slices.ContainsFunc(interfaces, func(i Interface) bool {
		return i.Prefix.Addr() == ip && i.Prefix.IsSingleIP()
	})
}

// defaultSource returns the address at which the machine's default route begins, or an invalid one if it has none.
func defaultSource(m Machine) netip.Addr {
	for _, to := range elsewhere {
		if from := m.Source(to); from.IsGlobalUnicast() {
			return from
		}
	}
	return netip.Addr{}
}

// IsAlone reports whether the node neither has peers on other machines, nor must join any.
func (n Node) IsAlone(ctx context.Context, e env.Env, m Machine) bool {
	return n.isAlone(n.resolve(ctx, e, m))
}

// isAlone takes the results of resolve.
func (n Node) isAlone(peers []netip.AddrPort, unresolved error) bool {
	if n.Creator && len(n.Peers) == 0 { // its list in Join names the node itself, or nodes that have yet to join
		return true
	}
	// A name that does not resolve may be that of a peer, as while a booting machine has no name server yet.
	return len(peers) == 0 && unresolved == nil
}

// isDirect reports whether a route stays in the subnet of an interface.
func (r route) isDirect(i Interface) bool {
	return i.Prefix.Addr() == r.from && i.Prefix.Contains(r.to.Addr())
}

// firstResponding returns the start of the first route whose end responds, or an invalid address.
func firstResponding(ctx context.Context, e env.Env, m Machine, routes []route) netip.Addr {
	responds := make([]bool, len(routes))
	probeAll(ctx, e, len(routes), func(ctx context.Context, i int) { responds[i] = m.Responds(ctx, routes[i].to) })
	if i := slices.Index(responds, true); i >= 0 {
		return routes[i].from
	}
	return netip.Addr{}
}

// missing describes why a node with peers has no address.
func (n Node) missing(peers []netip.AddrPort, routes []route) error {
	text := "no name of a peer resolves"
	if len(routes) > 0 {
		text = fmt.Sprintf("no peer responds to %s, such as %s", routes[0].from, routes[0].to)
	} else if len(peers) > 0 {
		text = fmt.Sprintf("there is no route to a peer, such as %s", peers[0])
	}
	if n.Previous != "" {
		text = fmt.Sprintf("the previous address %s is missing, and %s", n.Previous, text)
	}
	return errors.New(text)
}

// resolve returns the addresses of the peers beyond loopback, and the error of the first name that does not resolve.
func (n Node) resolve(ctx context.Context, e env.Env, m Machine) ([]netip.AddrPort, error) {
	names := slices.Concat(n.Join[:min(len(n.Join), maxPeers)], n.Peers[:min(len(n.Peers), maxPeers)])
	found := make([][]netip.AddrPort, len(names))
	problems := make([]error, len(names))
	probeAll(ctx, e, len(names), func(ctx context.Context, i int) { found[i], problems[i] = m.Resolve(ctx, names[i]) })
	var peers []netip.AddrPort
	for _, list := range found {
		peers = append(peers, list[:min(len(list), 4)]...) // one name may stand for all nodes
	}
	return slices.DeleteFunc(peers, func(p netip.AddrPort) bool { return p.Addr().IsLoopback() }), cmp.Or(problems...)
}

// RemotePeer returns a peer on another machine, or an invalid address if none is known.
func (n Node) RemotePeer(ctx context.Context, e env.Env, m Machine) netip.AddrPort {
	peers, _ := n.resolve(ctx, e, m)
	if i := slices.IndexFunc(peers, func(p netip.AddrPort) bool { return !m.Has(p.Addr()) }); i >= 0 {
		return peers[i]
	}
	return netip.AddrPort{}
}

// Line returns the text of an error of this package on one line.
func Line(err error) string { return strings.ReplaceAll(err.Error(), "\n", "; ") }
