package address

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/internal/env"
)

// fake is a machine whose routes lead to the subnets of its interfaces, and by default through one of them.
type fake struct {
	interfaces string // NAME=ADDRESS/BITS ...
	gateway    string // the source address of the default route
	responding string // addresses
	sandboxed  bool
}

func (f fake) list() (list []Interface) {
	for pair := range strings.FieldsSeq("lo=127.0.0.1/8 " + f.interfaces) {
		name, prefix, _ := strings.Cut(pair, "=")
		list = append(list, Interface{name, netip.MustParsePrefix(prefix)})
	}
	return list
}

func (f fake) Interfaces() ([]Interface, error) {
	if f.sandboxed {
		return nil, errors.New("no AF_NETLINK")
	}
	return f.list(), nil
}

func (f fake) Has(ip netip.Addr) bool {
	return slices.ContainsFunc(f.list(), func(i Interface) bool { return i.Prefix.Addr() == ip })
}

func (f fake) Source(to netip.AddrPort) netip.Addr {
	for _, i := range f.list() {
		if i.Prefix.Contains(to.Addr()) {
			return i.Prefix.Addr()
		}
	}
	from, _ := netip.ParseAddr(f.gateway)
	return from
}

func (f fake) Responds(_ context.Context, to netip.AddrPort) bool {
	return slices.Contains(strings.Fields(f.responding), to.Addr().String())
}

func (fake) Resolve(_ context.Context, address string) ([]netip.AddrPort, error) {
	a, err := netip.ParseAddrPort(strings.NewReplacer("own-name", "127.0.1.1", "node-2", "10.0.0.2").Replace(address))
	if err != nil {
		return nil, fmt.Errorf("%s does not resolve", address)
	}
	return []netip.AddrPort{a}, nil
}

func TestChoose_TakesOnlyAnAddressThatPeersCanReach(t *testing.T) {
	const lan, office, docker = " eth0=10.0.0.1/24", " eth1=192.168.1.7/24", " docker0=172.17.0.1/16"
	linkLocal := fake{interfaces: "eth0=169.254.3.4/16", gateway: "169.254.3.4"}
	behindRouter := fake{interfaces: lan, gateway: "10.0.0.1", responding: "10.9.0.2"}
	member := Node{Peers: []string{"10.0.0.2:1"}, Creator: true, Previous: "10.0.0.1"}
	joiner := Node{Join: []string{"10.0.0.2:1"}}
	routed := Node{Peers: []string{"10.8.0.2:1", "10.9.0.2:1"}}
	routedBefore := Node{Peers: routed.Peers, Previous: "10.0.0.1"}
	for name, c := range map[string]struct {
		node    Node
		machine fake
		want    string // an address, or "waits: " or "alone: " and a part of the error
	}{
		"no address yet":     {member, fake{}, "waits: previous address 10.0.0.1 is missing, and there is no route"},
		"a new node, too":    {joiner, fake{}, "waits: no route to a peer, such as 10.0.0.2:1"},
		"docker0 first":      {member, fake{interfaces: docker}, "waits: no route"},
		"link-local first":   {member, linkLocal, "waits: no route"},
		"IPv6 first":         {member, fake{interfaces: "eth0=fd00::1/64"}, "waits: no route"},
		"the office first":   {member, fake{interfaces: office, gateway: "192.168.1.7"}, "waits: no peer responds"},
		"DNS is late":        {Node{Join: []string{"own-name:1", "late:1"}}, fake{interfaces: lan}, "waits: late:1"},
		"no default route":   {joiner, fake{interfaces: docker + lan}, "10.0.0.1"},
		"a peer by its name": {Node{Join: []string{"late:1", "node-2:1"}}, fake{interfaces: lan}, "10.0.0.1"},
		"two networks":       {joiner, fake{interfaces: office + lan, gateway: "192.168.1.7"}, "10.0.0.1"},
		"a new lease":        {member, fake{interfaces: "eth0=10.0.0.77/24"}, "10.0.0.77"},
		"back from a detour": {
			Node{Peers: member.Peers, Previous: "192.168.1.7"}, fake{interfaces: office + lan}, "10.0.0.1",
		},
		"peers in two subnets": {
			Node{Peers: []string{"192.168.1.8:1", "10.0.0.2:1"}, Previous: "10.0.0.1"},
			fake{interfaces: office + lan}, "10.0.0.1",
		},
		"routed peers are down":     {routedBefore, fake{interfaces: lan, gateway: "10.0.0.1"}, "10.0.0.1"},
		"the route is late":         {routedBefore, fake{interfaces: office + lan, gateway: "192.168.1.7"}, "10.0.0.1"},
		"a routed peer responds":    {routed, behindRouter, "10.0.0.1"},
		"a member in a sandbox":     {member, fake{interfaces: lan, sandboxed: true}, "10.0.0.1"},
		"a laptop":                  {Node{}, fake{interfaces: docker + " eth0=fe80::1/64"}, "alone: no network"},
		"a trial on a laptop":       {Node{Join: []string{"127.0.0.1:1"}}, fake{}, "alone: no network"},
		"it has joined itself":      {Node{Join: []string{"10.0.0.1:1"}, Creator: true}, fake{}, "alone: no network"},
		"alone in a sandbox":        {Node{}, fake{interfaces: lan, sandboxed: true}, "alone: no AF_NETLINK"},
		"alone, an isolated subnet": {Node{}, fake{interfaces: docker + " eth0=fd00::1/64" + lan}, "10.0.0.1"},
		"alone, as before":          {Node{Previous: "10.0.0.1"}, fake{interfaces: office + lan}, "10.0.0.1"},
		"alone, a default route":    {Node{}, fake{interfaces: lan + office, gateway: "192.168.1.7"}, "192.168.1.7"},
	} {
		ip, err := Choose(t.Context(), env.Live{}, c.machine, c.node)
		if outcome, text, fails := strings.Cut(c.want, ": "); fails {
			assert.ErrorContains(t, err, text, name)
			assert.Equal(t, outcome == "alone", errors.Is(err, ErrAlone), name)
		} else if assert.NoError(t, err, name) {
			assert.Equal(t, c.want, ip.String(), name)
		}
	}
}

func TestIsProvisional_KeepsAnAddressThatOtherMachinesMayUse(t *testing.T) {
	const lan, vpn = " eth0=10.0.0.1/24", " vpn0=100.64.0.4/32"
	for name, c := range map[string]struct {
		address string
		machine fake
		want    bool
	}{
		"loopback":                    {"127.0.0.1", fake{}, true},
		"a lost address":              {"100.64.0.4", fake{interfaces: lan}, true},
		"a VPN that came first":       {"100.64.0.4", fake{interfaces: vpn + lan, gateway: "10.0.0.1"}, true},
		"a subnet without a gateway":  {"10.0.0.1", fake{interfaces: lan}, false},
		"a VPN has the default route": {"10.0.0.1", fake{interfaces: vpn + lan, gateway: "100.64.0.4"}, false},
		"a cloud without subnets":     {"10.0.0.1", fake{interfaces: "eth0=10.0.0.1/32", gateway: "10.0.0.1"}, false},
		"a sandbox":                   {"10.0.0.1", fake{interfaces: lan, sandboxed: true}, false},
	} {
		assert.Equal(t, c.want, IsProvisional(c.machine, netip.MustParseAddr(c.address)), name)
	}
}

func TestListener_FailsWhileTheAddressOrTheNameIsMissing(t *testing.T) {
	for address, want := range map[string]string{
		"": "", ":1": "", "0.0.0.0:1": "", "127.0.0.9:1": "", "10.0.0.1:1": "",
		"node-2:1": "this machine does not have the address 10.0.0.2", "late:1": "late:1 does not resolve",
	} {
		if _, err := Listener(t.Context(), env.Live{}, fake{interfaces: "eth0=10.0.0.1/24"}, address); want == "" {
			assert.NoError(t, err, address)
		} else {
			assert.EqualError(t, err, want)
		}
	}
}

func TestLocal_AClosedPortResponds(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	require.NoError(t, listener.Close())
	list, err := Local{}.Resolve(t.Context(), listener.Addr().String())
	require.NoError(t, err)
	assert.True(t, Local{}.Responds(t.Context(), list[0]))
	assert.Equal(t, list[0].Addr(), Local{}.Source(list[0]))
	assert.True(t, Local{}.Has(list[0].Addr()))
}
