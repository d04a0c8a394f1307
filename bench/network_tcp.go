package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"tiercel/internal/procs"
)

// tcpBaseline is what one plain TCP connection achieves between two nodes.
type tcpBaseline struct {
	rate     float64 // bytes per second
	overhead float64 // network bytes for each byte, with headers and acknowledgements
}

// baseline measures and prints plain TCP, once for each rate and path.
func (b *networkBench) baseline(ctx context.Context, path procs.Path) (tcpBaseline, error) {
	tcp, known := b.baselines[path]
	if known {
		return tcp, nil
	}
	network, err := procs.NewNetwork(2, path)
	if err != nil {
		return tcp, err
	}
	defer network.Close()
	if err := network.Limit(b.megabits); err != nil {
		return tcp, err
	}
	conn, err := connectHosts(ctx, network.Hosts[0], network.Hosts[1], func(c net.Conn) {
		for block := make([]byte, 1<<20); ; {
			if _, err := c.Write(block); err != nil {
				return
			}
		}
	})
	if err != nil {
		return tcp, err
	}
	defer func() { _ = conn.Close() }()
	const slowStart, measured = time.Second, 2 * time.Second
	_, errStart := receiveFor(conn, slowStart)
	before, errBefore := network.Traffic()
	began := time.Now()
	bytes, errReceive := receiveFor(conn, measured)
	after, errAfter := network.Traffic()
	if err := errors.Join(errStart, errBefore, errReceive, errAfter); err != nil {
		return tcp, fmt.Errorf("measure plain TCP: %w", err)
	}
	tcp = tcpBaseline{rate: bytes / time.Since(began).Seconds(), overhead: float64(after.Total-before.Total) / bytes}
	b.baselines[path] = tcp
	fmt.Fprintf(b.out, "plain TCP with %v added to the round trip and %g %% loss: T = %.1f MB/s\n",
		path.RoundTrip, 100*path.Loss, tcp.rate/1e6)
	return tcp, nil
}

func receiveFor(conn net.Conn, d time.Duration) (bytes float64, err error) {
	err = conn.SetReadDeadline(time.Now().Add(d))
	for block := make([]byte, 1<<20); err == nil; {
		var n int
		n, err = conn.Read(block)
		bytes += float64(n)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) && bytes > 0 {
		return bytes, nil
	}
	return bytes, err
}

// connectHosts returns a TCP connection, and runs serve on its other end.
func connectHosts(ctx context.Context, from, to *procs.Host, serve func(net.Conn)) (net.Conn, error) {
	var listener net.Listener
	if err := to.Do(func() (err error) { listener, err = net.Listen("tcp", to.IP+":0"); return err }); err != nil {
		return nil, err
	}
	defer func() { _ = listener.Close() }()
	near, err := from.Dial(ctx, "tcp", listener.Addr().String())
	if err != nil {
		return nil, err
	}
	far, err := listener.Accept()
	if err != nil {
		return nil, errors.Join(err, near.Close())
	}
	go func() {
		serve(far)
		_ = far.Close()
	}()
	return near, nil
}

// echoBytes answers ping until the connection ends.
func echoBytes(c net.Conn) { _, _ = io.Copy(c, c) }

func ping(c net.Conn) error {
	var b [1]byte
	_, err := c.Write(b[:])
	if err == nil {
		_, err = c.Read(b[:])
	}
	return err
}
