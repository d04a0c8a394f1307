package simtest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// filled makes a cluster with sealed volumes of all tiers. It stores files on one node, adds the others, and waits
// until every copy is where it should be.
func filled(t *testing.T, seed uint64, nodes int) *probe {
	t.Helper()
	p := newProbeWith(t, Params{Seed: seed, Nodes: nodes, Still: true}, func(p *probe) { p.story.addHost() })
	p.fillTiers()
	for range nodes - 1 {
		p.story.addHost()
	}
	sealed := func(v *messages.VolumeRow) bool { return v.State == messages.VolumeState_SEALED }
	require.True(t, p.story.world.RunUntil(func() bool {
		return p.story.formed(nodes) && slices.ContainsFunc(p.catalogRows(), sealed)
	}, 2*time.Minute))
	p.story.world.Run(3 * masterHeartbeatInterval)
	p.wholeAgain("after the nodes have joined")
	return p
}

// filledEvenly stores the files of filled when all nodes have joined. Its volumes may still be open.
func filledEvenly(t *testing.T, seed uint64, nodes int) *probe {
	t.Helper()
	p := newProbeOf(t, Params{Seed: seed, Nodes: nodes, Still: true})
	p.fillTiers()
	p.wholeAgain("after the first writes")
	return p
}

func (p *probe) fillTiers() {
	for n := range 30 {
		for _, dir := range []string{"models", "sessions", "cache"} {
			p.large(fmt.Sprintf("/%s/%d", dir, n), fmt.Sprintf("value %s %d", dir, n), 4000)
		}
	}
}

// large stores a value of so many bytes.
func (p *probe) large(path, value string, size int) *messages.PutReply {
	p.t.Helper()
	content := blob(value, size)
	p.story.values.add(value, content)
	r := ask[*messages.PutReply](p, gatewayPath, &messages.Put{Header: p.header(), Body: content,
		File: &messages.FileAttributes{
			Tenant: clientTenant, Path: path, SizeBytes: uint64(size), Crc32C: crcOf(content),
			Erasure: p.story.erasureOf(path),
		}})
	require.Nil(p.t, r.Error, "%s", path)
	return r
}

// wholeAgain waits until every volume has the copies it should.
func (p *probe) wholeAgain(when string) {
	p.t.Helper()
	reason := ""
	require.True(p.t, p.story.world.RunUntil(func() bool {
		var ok bool
		ok, reason = p.story.whole()
		return ok
	}, 5*time.Minute), "%s: %s", when, reason)
	require.Empty(p.t, p.story.bad)
}

// readBack reads every file of filled.
func (p *probe) readBack() {
	p.t.Helper()
	for n := range 30 {
		for _, dir := range []string{"models", "sessions", "cache"} {
			require.Equal(p.t, fmt.Sprintf("value %s %d", dir, n), p.value(fmt.Sprintf("/%s/%d", dir, n)))
		}
	}
}

// other is a host that holds sealed volumes and is neither the master nor the one whose
// gateway the probe uses.
func (p *probe) other() *host {
	p.t.Helper()
	m := p.story.master()
	p.host = m
	for _, h := range p.story.hosts {
		if h != m && !h.gone && len(p.holds(h)) > 0 {
			return h
		}
	}
	require.Fail(p.t, "nobody but the master holds anything")
	return nil
}

func (p *probe) catalogRows() []*messages.VolumeRow {
	m := p.story.master()
	require.NotNil(p.t, m)
	return m.catalog.Volumes()
}

// holds lists the sealed volumes of which a host is a member.
func (p *probe) holds(h *host) (out []uint64) {
	for _, row := range p.catalogRows() {
		if row.State == messages.VolumeState_SEALED && replicaOn(row, h) != nil {
			out = append(out, row.Id)
		}
	}
	return out
}

// bringing lists the copies that a job has begun and that are not whole yet.
func (p *probe) bringing(job uint64) (out []string) {
	for _, row := range p.catalogRows() {
		for _, m := range row.Members {
			if m.Job == job && !m.Verified {
				out = append(out, fmt.Sprint(row.Id, " on ", m.Disk))
			}
		}
	}
	return out
}

func (p *probe) jobs(kind messages.JobKind) (out []*messages.JobRow) {
	for _, j := range p.story.master().catalog.Jobs() {
		if j.Kind == kind {
			out = append(out, j)
		}
	}
	return out
}

func (p *probe) stateOf(h *host) messages.WorkerState {
	row, _ := p.story.master().catalog.Worker(string(h.name))
	return row.GetState()
}

// unevenness is what each move of a rebalance lowers: the sum of size × used share², less what
// it would be if all disks were used alike. Each volume counts with its length in rows, so that
// later writes, such as a checkpoint of the archive, do not count as uneven.
func (p *probe) unevenness(rows []*messages.VolumeRow) float64 {
	sum, sizes, used := 0.0, 0.0, 0.0
	for _, h := range p.story.currentHosts() {
		size, bytes := float64(h.options(h.node.Runtime()).CapacityBytes), 0.0
		for _, row := range rows {
			if _, here := h.data.Volumes.State(model.VolumeID(row.Id)); here {
				bytes += float64(max(row.SealedEnd, row.CommittedEnd))
			}
		}
		sum += bytes * bytes / size
		sizes, used = sizes+size, used+bytes
	}
	return sum - used*used/sizes
}
