package address

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"syscall"
	"time"

	"tiercel/internal/env"
)

// probeTimeout limits the wait for a name server or a peer.
const probeTimeout = 2 * time.Second

// Machine is the network of this machine. Its methods are called concurrently.
type Machine interface {
	// Interfaces returns the addresses of the interfaces that are up.
	Interfaces() ([]Interface, error)
	// Has reports whether a process can listen on an address.
	Has(netip.Addr) bool
	// Source returns the address from which packets would be sent, or an invalid one if there is no route.
	Source(to netip.AddrPort) netip.Addr
	// Responds reports whether a connection is accepted or refused. Either shows that packets pass in both directions.
	Responds(ctx context.Context, to netip.AddrPort) bool
	// Resolve returns the addresses of host:port.
	Resolve(ctx context.Context, address string) ([]netip.AddrPort, error)
}

// Interface is one address of a network interface.
type Interface struct {
	Name   string
	Prefix netip.Prefix // the address, and the length of its subnet
}

// probeAll calls probe count times concurrently, with a time limit.
func probeAll(ctx context.Context, e env.Env, count int, probe func(ctx context.Context, i int)) {
	ctx, cancel := e.Timeout(ctx, probeTimeout)
	defer cancel()
	waits := make([]func(), count)
	for i := range waits {
		waits[i] = e.Go(func() { probe(ctx, i) })
	}
	for _, wait := range waits {
		wait()
	}
}

// Local is the Machine on which this process runs.
type Local struct{}

// Interfaces implements Machine.
func (Local) Interfaces() (list []Interface, _ error) {
	all, err := net.Interfaces()
	if err != nil {
		return nil, fmt.Errorf("the interfaces cannot be listed (a service needs AF_NETLINK for that): %w", err)
	}
	for _, i := range all {
		if i.Flags&net.FlagUp == 0 {
			continue
		}
		addresses, _ := i.Addrs() // none if the interface has just been removed
		for _, a := range addresses {
			if prefix, err := netip.ParsePrefix(a.String()); err == nil {
				list = append(list, Interface{i.Name, prefix})
			}
		}
	}
	return list, nil
}

// Has implements Machine.
func (Local) Has(ip netip.Addr) bool {
	conn, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(ip, 0)))
	if err == nil {
		_ = conn.Close() // nothing was sent
	}
	return err == nil
}

// Source implements Machine. Connecting a UDP socket sends nothing. It makes the kernel choose a route, and with it the
// local address.
func (Local) Source(to netip.AddrPort) netip.Addr {
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(to))
	if err != nil {
		return netip.Addr{}
	}
	defer conn.Close()
	return conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
}

// Responds implements Machine.
func (Local) Responds(ctx context.Context, to netip.AddrPort) bool {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", to.String())
	if err == nil {
		_ = conn.Close() // nothing was sent
	}
	return err == nil || errors.Is(err, syscall.ECONNREFUSED)
}

// Resolve implements Machine.
func (Local) Resolve(ctx context.Context, address string) (list []netip.AddrPort, _ error) {
	host, portText, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil {
		return nil, err
	}
	if ip, err := netip.ParseAddr(host); err == nil { // a lookup would drop its zone
		return []netip.AddrPort{netip.AddrPortFrom(ip.Unmap(), uint16(port))}, nil
	}
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if failed, ok := errors.AsType[*net.DNSError](err); ok {
		// Its own text may have a port that changes with each attempt.
		reason := "the name server does not respond"
		if failed.IsNotFound {
			reason = "no such host"
		}
		return nil, fmt.Errorf("%s does not resolve: %s", host, reason)
	}
	for _, ip := range ips {
		list = append(list, netip.AddrPortFrom(ip.Unmap(), uint16(port)))
	}
	return list, err
}
