package placement

import (
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/network"
	"tiercel/messages"
)

// endpoints returns the workers whose reports are current.
func (p *Scorer) endpoints(now time.Time) (workers []network.Endpoint) {
	for i, node := range p.round.GetStatus().GetWorkerNodes() {
		if s, row := p.Space[node], p.round.Status.Workers[i]; s != nil && now.Sub(s.At) < 2*network.TestLimit {
			workers = append(workers, network.Endpoint{
				Node: node, Host: row.HostID(node), DC: row.Dc,
				In: s.Report.InboundBytesPerSecond, Out: s.Report.OutboundBytesPerSecond,
			})
		}
	}
	return workers
}

// testLinks starts the next comparison of links, if one is due.
func (p *Scorer) testLinks(ctx *runtime.Context) {
	for _, t := range p.links.Next(p.endpoints(ctx.Now()), ctx.Now()) {
		ctx.Request(ctx.Runtime().Peer(model.NodeID(t.From), messages.MemberPath), t)
	}
}

// slowLink returns nil unless the link of a worker's host is slow.
func (p *Scorer) slowLink(node string) *messages.SlowLink {
	if i, ok := slices.BinarySearch(p.round.Status.WorkerNodes, node); ok {
		return p.links.Verdict(p.round.Status.Workers[i].HostID(node))
	}
	return nil
}
