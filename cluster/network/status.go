package network

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/names"
	"tiercel/cluster/warning"
	"tiercel/messages"
)

// The status travels with every announcement, so it names few pairs of each kind, and few workers of each host.
const maxNamedPairs, maxNamedWorkers = 6, 4

// statusOf counts the pairs of hosts, and names the first ones.
func statusOf(findings []finding, nodes []string, rows []*messages.WorkerRow) *messages.NetworkStatus {
	if len(findings) == 0 {
		return nil
	}
	hostOf := names.HostsOf(nodes, rows).ByNode()
	cut := pairsOf(findings, hostOf, messages.PeerProblem_CUT)
	slow := pairsOf(findings, hostOf, messages.PeerProblem_SLOW)
	full := pairsOf(findings, hostOf, messages.PeerProblem_SATURATED)
	s := &messages.NetworkStatus{
		Cut: uint32(len(cut)), Slow: uint32(len(slow)), Saturated: uint32(len(full)), Bottleneck: commonHost(full),
	}
	// If one host is the bottleneck, only its pairs are named. The count still includes all pairs.
	full = slices.DeleteFunc(full, func(p *messages.HostPair) bool {
		return s.Bottleneck != "" && p.From.Host != s.Bottleneck && p.To.Host != s.Bottleneck
	})
	for _, pairs := range [][]*messages.HostPair{cut, slow, full} {
		s.Pairs = append(s.Pairs, pairs[:min(len(pairs), maxNamedPairs)]...)
	}
	return s
}

// WithSlowLinks adds the slow links of the workers that are alive to a status, which may be nil.
func WithSlowLinks(
	s *messages.NetworkStatus, views map[string]*messages.DiskView, nodes []string, rows []*messages.WorkerRow,
) *messages.NetworkStatus {
	for i, node := range nodes {
		l := views[node].GetSlowLink()
		if l == nil || rows[i].State >= messages.WorkerState_UNREACHABLE || len(s.GetSlowLinks()) >= maxNamedPairs ||
			slices.ContainsFunc(s.GetSlowLinks(), func(named *messages.SlowLink) bool { return named.Host == l.Host }) {
			continue
		}
		host, _ := names.HostsOf(nodes, rows).Find(l.Host) // it has this worker
		s = cmp.Or(s, &messages.NetworkStatus{})
		l = proto.CloneOf(l)
		l.Name = &messages.HostPair_End{Host: host.Name, Workers: host.Nodes[:min(len(host.Nodes), maxNamedWorkers)]}
		s.SlowLinks = append(s.SlowLinks, l)
	}
	return s
}

// pairsOf groups the findings of one kind by their hosts.
func pairsOf(
	findings []finding, hostOf map[string]string, kind messages.PeerProblem_Kind,
) (pairs []*messages.HostPair) {
	byHosts := make(map[[2]string]*messages.HostPair)
	for _, f := range findings {
		if f.Kind != kind {
			continue
		}
		hosts := [2]string{hostOf[f.node], hostOf[f.Peer]}
		nodes := [2]string{f.node, f.Peer}
		// Both ends may report a cut or slow pair, so its ends are sorted to count it once. Saturation has a direction.
		descending := cmp.Or(cmp.Compare(hosts[0], hosts[1]), cmp.Compare(f.node, f.Peer)) > 0
		if descending && kind != messages.PeerProblem_SATURATED {
			slices.Reverse(hosts[:])
			slices.Reverse(nodes[:])
		}
		p := byHosts[hosts]
		if p == nil {
			p = &messages.HostPair{
				Kind: kind, From: &messages.HostPair_End{Host: hosts[0]}, To: &messages.HostPair_End{Host: hosts[1]},
			}
			byHosts[hosts] = p
			pairs = append(pairs, p)
		}
		p.RoundTripMicros = max(p.RoundTripMicros, f.RoundTripMicros)
		p.BytesPerSecond += f.BytesPerSecond
		for i, end := range []*messages.HostPair_End{p.From, p.To} {
			if len(end.Workers) < maxNamedWorkers && !slices.Contains(end.Workers, nodes[i]) {
				end.Workers = append(end.Workers, nodes[i])
			}
		}
	}
	return pairs
}

// commonHost returns the host that is in more pairs than any other, or "".
func commonHost(pairs []*messages.HostPair) (host string) {
	count := make(map[string]int)
	most := 0
	for _, p := range pairs {
		count[p.From.Host]++
		count[p.To.Host]++
	}
	for _, h := range slices.Sorted(maps.Keys(count)) {
		if count[h] > most {
			host = h
			most = count[h]
		} else if count[h] == most {
			host = ""
		}
	}
	return host
}

// Warnings returns one warning for each slow link and each kind of pair in a status, which may be nil.
func Warnings(s *messages.NetworkStatus) (out []*messages.Warning) {
	var cut, slow, full []string
	for _, p := range s.GetPairs() {
		switch from, to := describe(p.From), describe(p.To); p.Kind {
		case messages.PeerProblem_CUT:
			cut = append(cut, fmt.Sprintf("between %s and %s", from, to))
		case messages.PeerProblem_SLOW:
			slow = append(slow, fmt.Sprintf("%d ms between %s and %s", p.RoundTripMicros/1000, from, to))
		case messages.PeerProblem_SATURATED:
			full = append(full, fmt.Sprintf("from %s to %s at %.1f Mbit/s", from, to, float64(p.BytesPerSecond)*8/1e6))
		}
	}
	if len(cut) > 0 {
		out = append(out, warning.NetworkCut.Newf("the network is cut in one or both directions %s, although these "+
			"workers are running; check the firewalls and routes between the hosts, and --advertise",
			warning.NamedOf(cut, int(s.Cut))))
	}
	for _, l := range s.GetSlowLinks() {
		out = append(out, warning.NetworkSlow.Newf("the network link of %s is slow: %s; new content avoids it if "+
			"there are enough other hosts; check its negotiated speed, packet loss and traffic shaping",
			describe(l.Name), l.Reason()))
	}
	if len(slow) > 0 {
		out = append(out, warning.NetworkSlow.Newf("the network is slow: a round trip takes %s; look for packet loss, "+
			"other traffic and overloaded processors, or set --dc if the hosts are far apart",
			warning.NamedOf(slow, int(s.Slow))))
	}
	if len(full) > 0 {
		bottleneck := "the network"
		if s.Bottleneck != "" {
			bottleneck = "the network link of " + s.Bottleneck
		}
		out = append(out, warning.NetworkSaturated.Newf("%s is the bottleneck: content is queued %s; for more "+
			"throughput, spread clients over all nodes, add hosts, or use faster links",
			bottleneck, warning.NamedOf(full, int(s.Saturated))))
	}
	return out
}

func describe(end *messages.HostPair_End) string {
	return fmt.Sprintf("%s (%s)", end.GetHost(), strings.Join(end.GetWorkers(), ", "))
}
