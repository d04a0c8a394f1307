package serve

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"time"

	"tiercel/actors/runtime"
	"tiercel/internal/env"
	"tiercel/node/address"
	"tiercel/node/config"
	"tiercel/store/datadir"
	"tiercel/store/vfs"
)

const (
	networkRetry = time.Second
	// networkLogEvery is how often a node repeats in its log what it waits for.
	networkLogEvery = 30 * time.Second
)

// loopback is the address of a node that chooses its own, has no network, and needs none.
const loopback = "127.0.0.1"

// awaitNetwork waits until the machine has the addresses of the listeners, and one to advertise. It has no time limit,
// because a node that gave up would stay down after a power cut.
func (s *serving) awaitNetwork(ctx context.Context) error {
	var logged string
	var loggedAt time.Time
	var mark waitingMark
	defer mark.remove()
	for {
		err := s.checkListeners(ctx)
		if err == nil {
			err = s.chooseAddress(ctx)
		}
		if ctx.Err() != nil {
			return ctx.Err() // the probes were cut short
		}
		if err == nil {
			if logged != "" {
				s.log.Info("the network is there")
				s.state.Store(&readiness{reason: starting})
			}
			return nil
		}
		reason := address.Line(err)
		s.state.Store(&readiness{reason: "waiting for the network: " + reason})
		// The mark has no lock while the data directory is missing, so try again in each round.
		if reason != logged || mark.lock == nil {
			if err := mark.set(s.cfg.DataDir, "the network: "+reason); err != nil {
				return err
			}
		}
		if reason != logged || s.env.Now().Sub(loggedAt) >= networkLogEvery {
			logged = reason
			loggedAt = s.env.Now()
			s.log.Warn("waiting for the network", "reason", reason)
		}
		if !s.env.Sleep(ctx, networkRetry) {
			return ctx.Err()
		}
	}
}

// waitingMark shows 'tiercel doctor' and other commands that the node runs, and what it waits for.
type waitingMark struct{ lock io.Closer }

// set replaces the mark. It opens the directory anew and does not create it, because its disk may be mounted late, too.
// It fails only if another process uses the directory.
func (m *waitingMark) set(dataDir, reason string) (err error) {
	m.remove()
	if dir, missing := vfs.OpenDirFS(dataDir); missing == nil {
		m.lock, err = datadir.MarkWaiting(dir, reason)
		_ = dir.Close() // the lock has its own descriptors
	}
	return err
}

func (m *waitingMark) remove() {
	if m.lock != nil {
		_ = m.lock.Close() // nothing durable was written under it
		m.lock = nil
	}
}

// checkListeners returns an error while the machine lacks an address that the settings name.
func (s *serving) checkListeners(ctx context.Context) error {
	for _, l := range []struct{ flag, address string }{{"http", s.cfg.HTTP}, {"s3", s.cfg.S3}, {"rpc", s.cfg.RPC}} {
		ip, err := address.Listener(ctx, s.env, s.machine, l.address)
		// Without a network, a machine often resolves its own name to loopback.
		if err == nil && l.flag == "rpc" && ip.IsLoopback() && s.cfg.Advertise == "" && !s.cfg.RPCIsLoopback() {
			if peer := knownPeers(s.cfg).RemotePeer(ctx, s.env, s.machine); peer.IsValid() {
				err = fmt.Errorf("the name resolves to %s, which the peer %s cannot reach; see /etc/hosts", ip, peer)
			}
		}
		if err != nil {
			return fmt.Errorf("--%s %s: %w", l.flag, l.address, err)
		}
	}
	return nil
}

// chooseAddress sets the advertised address of a node that chooses its own.
func (s *serving) chooseAddress(ctx context.Context) error {
	if !s.cfg.ChoosesAddress() {
		return nil
	}
	ip, err := address.Choose(ctx, s.env, s.machine, knownPeers(s.cfg))
	switch {
	case errors.Is(err, address.ErrAlone):
		s.chosenIP = loopback
		s.noteAddress("only this machine can reach the node, which advertises " + loopback + ": " + address.Line(err) +
			". It restarts itself when that changes, unless you set --advertise")
	case err != nil:
		return fmt.Errorf("%w; to start without waiting, set --advertise", err)
	default:
		s.chosenIP = ip.String()
	}
	s.cfg.Advertise = net.JoinHostPort(s.chosenIP, portOf(s.cfg.RPC))
	return nil
}

// Advertised returns the address that a node would choose now, or what it would wait for.
func Advertised(ctx context.Context, cfg config.Server) string {
	ip, err := address.Choose(ctx, env.Live{}, address.Local{}, knownPeers(cfg))
	switch {
	case errors.Is(err, address.ErrAlone):
		return net.JoinHostPort(loopback, portOf(cfg.RPC))
	case err != nil:
		return "(none yet: " + address.Line(err) + ")"
	}
	return net.JoinHostPort(ip.String(), portOf(cfg.RPC))
}

func knownPeers(cfg config.Server) address.Node {
	id := datadir.PeekIdentity(os.DirFS(cfg.DataDir))
	return address.Node{
		// Joined is set if the node was created to join a cluster. A node that has a cluster but has not joined it is
		// its creator.
		Join: cfg.Join, Peers: id.Peers, Creator: id.ClusterID != "" && !id.Joined, Previous: id.Address,
	}
}

// saveAddress stores the chosen address for the next start.
func (s *serving) saveAddress() {
	// The fallback to loopback must not replace a real address, which the node prefers when its network returns.
	if s.chosenIP == loopback || s.chosenIP == s.data.Dir.Identity().Address {
		return
	}
	// The node must also start on a full disk.
	if err := s.data.Dir.UpdateNode(func(n *datadir.NodeFile) { n.Address = s.chosenIP }); err != nil {
		s.log.Warn("cannot write the node's address to node.yaml", "error", err)
	}
}

// noteAddress reports in the log and to systemd why peers may not reach this node. An empty text ends the report.
func (s *serving) noteAddress(text string) {
	switch old := s.addressNote.Swap(&text); {
	case *old == text:
	case text == "":
		s.log.Info("the advertised address is there", "address", s.cfg.Advertise)
	default:
		s.log.Warn("other machines may not reach this node", "reason", text)
	}
}

// watchAddress is the task that follows up on an advertised address that was provisional or not usable at the start.
func (s *serving) watchAddress(ctx context.Context, e env.Env) error {
	// chosenIP is empty, and does not parse, if the settings name the address.
	if chosen, err := netip.ParseAddr(s.chosenIP); err == nil {
		s.awaitBetterAddress(ctx, e, chosen)
		return nil
	}
	// The pauses grow, because behind NAT this never ends.
	for pause := networkRetry; s.checkAdvertised(ctx, e) && e.Sleep(ctx, pause); {
		pause = min(2*pause, networkLogEvery)
	}
	return nil
}

// awaitBetterAddress restarts a lone node whose address is provisional, when its machine has another one. A node that
// has peers keeps its address, because they use it.
func (s *serving) awaitBetterAddress(ctx context.Context, e env.Env, chosen netip.Addr) {
	for e.Sleep(ctx, reloadInterval) {
		if !address.IsProvisional(s.machine, chosen) {
			continue
		}
		node := knownPeers(s.cfg)
		// No other machine can be using a loopback address, so that is given up even if the node has peers.
		if !chosen.IsLoopback() && !node.IsAlone(ctx, e, s.machine) {
			return
		}
		ip, err := address.Choose(ctx, e, s.machine, node)
		if err == nil && ctx.Err() == nil && ip != chosen {
			s.log.Warn("the network is there, so this node restarts with its address", "address", ip.String())
			s.startAgain("the machine has another address")
			return
		}
	}
}

// checkAdvertised reports a given address that peers cannot use, and returns whether that may still change. The node
// does not wait for it: behind NAT it never has that address, and only its peers must resolve its name.
func (s *serving) checkAdvertised(ctx context.Context, e env.Env) (again bool) {
	advertised := s.node.Address()
	// Loopback is a problem only if a peer is on another machine, or if the operator has given --rpc a name and so has
	// not asked for loopback. Neither changes by waiting, because the listener is bound.
	if bound, err := netip.ParseAddrPort(advertised); err == nil && bound.Addr().IsLoopback() {
		if peer := knownPeers(s.cfg).RemotePeer(ctx, e, s.machine); peer.IsValid() {
			s.noteAddress(fmt.Sprintf(
				"the node advertises %s, which the peer %s cannot reach; set --rpc or --advertise", advertised, peer))
		} else if s.cfg.Advertise == "" && !s.cfg.RPCIsLoopback() {
			s.noteAddress(fmt.Sprintf("--rpc %s resolves to loopback; see /etc/hosts", s.cfg.RPC))
		}
		return false
	}
	ip, err := address.Listener(ctx, e, s.machine, advertised)
	switch {
	case ctx.Err() != nil:
	case err == nil:
		s.noteAddress("")
	// The name does not resolve. In the last case it does, but to an address that this machine lacks.
	case !ip.IsValid():
		s.noteAddress(fmt.Sprintf("--advertise %s: %v", advertised, err))
	default:
		s.noteAddress(fmt.Sprintf("--advertise %s: %v. That is normal behind NAT or a proxy", advertised, err))
	}
	return err != nil
}

// startAgain replaces this process with a new one.
func (s *serving) startAgain(reason string) {
	select {
	case s.halted <- fmt.Errorf("%s: %w", reason, runtime.ErrStartAgain):
	default: // the node is halting already
	}
}
