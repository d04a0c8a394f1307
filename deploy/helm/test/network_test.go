package test

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	dns "golang.org/x/net/dns/dnsmessage"
)

const nameServer = "10.42.0.1"

// network is a bridge with a DNS server. Each pod gets a network namespace, and an address that no pod had before.
type network struct {
	t     *testing.T
	last  netip.Addr
	names sync.Map // full name to netip.Addr
}

func shell(t *testing.T, format string, args ...any) {
	t.Helper()
	out, err := exec.Command("sh", "-ec", fmt.Sprintf(format, args...)).CombinedOutput()
	require.NoError(t, err, "%s", out)
}

func newNetwork(t *testing.T) *network {
	for _, kind := range []string{"mnt", "net"} {
		require.NotEqual(t, must(os.Readlink(fmt.Sprintf("/proc/%d/ns/%s", os.Getppid(), kind))),
			must(os.Readlink("/proc/self/ns/"+kind)), "the drill must run in private namespaces; run 'make kubernetes'")
	}
	shell(t, `mount -t tmpfs none /run; ip link set lo up
		ip link add name pods address 02:00:00:00:00:01 type bridge; ip addr add %s/16 dev pods; ip link set pods up`,
		nameServer)
	n := &network{t: t, last: netip.MustParseAddr(nameServer)}
	conn := must(net.ListenPacket("udp", nameServer+":53"))
	t.Cleanup(func() { conn.Close() })
	go n.serveNames(conn)
	return n
}

// attach makes a network namespace whose name is its address.
func (n *network) attach() netip.Addr {
	n.last = n.last.Next()
	shell(n.t, `a=%s; ip netns add $a; ip link add v$a type veth peer eth0 netns $a; ip link set v$a master pods up
		ip -n $a addr add $a/16 dev eth0; ip -n $a link set eth0 up; ip -n $a link set lo up`, n.last)
	return n.last
}

// detach removes an address. Packets to it get no answer from then on.
func (n *network) detach(ip netip.Addr) { shell(n.t, "ip link del v%s; ip netns del %[1]s", ip) }

func (n *network) serveNames(conn net.PacketConn) {
	for buf := make([]byte, 1500); ; {
		size, from, err := conn.ReadFrom(buf)
		if err != nil {
			return
		}
		var m dns.Message
		if m.Unpack(buf[:size]) != nil || len(m.Questions) != 1 {
			continue
		}
		m.Response, m.Authoritative, m.Additionals = true, true, nil
		q := m.Questions[0]
		if ip, known := n.names.Load(q.Name.String()); !known {
			m.RCode = dns.RCodeNameError
		} else if q.Type == dns.TypeA {
			m.Answers = []dns.Resource{{
				Header: dns.ResourceHeader{Name: q.Name, Class: q.Class, TTL: 30},
				Body:   &dns.AResource{A: ip.(netip.Addr).As4()},
			}}
		}
		conn.WriteTo(must(m.Pack()), from)
	}
}
