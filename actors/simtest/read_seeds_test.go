package simtest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/internal/data/readindex"
	"tiercel/messages"
)

// readSeed is a world in which clients write marks, and read them on all nodes.
type readSeed struct {
	*spaceSeed
	marks int
	reads []markedRead // of all acknowledged marks
	stat  *markedRead  // the newest Stat among them
	lost  []string     // paths of lost files that have no mark yet
}

// writeMark stores the next mark while a catalog may lag, and reads it as soon as it is acknowledged.
func (s *readSeed) writeMark(n *siteNode) error {
	s.marks++
	mark := fmt.Sprintf("mark-%04d", s.marks)
	write := markWriters[s.marks%len(markWriters)]
	earlier := s.beginRequests(n)
	if h := s.a.anyHost(); h.node.Up() && h != s.a.master() {
		lagging := [...]string{messages.CatalogPath, messages.LogPath}[s.world.Rand().IntN(2)]
		h.node.Stall(lagging, s.a.duration(0, 100*time.Millisecond))
	}
	if len(s.lost) > 0 && s.world.Rand().IntN(5) == 0 {
		write = s.markLostFile
	}
	requests, err := write(n, mark)
	if err != nil {
		if !s.a.transient(err) {
			s.a.violate("%s cannot be written: %v", mark, err)
		}
		return err
	}
	for _, request := range requests {
		r := markedRead{mark, request}
		s.reads = append(s.reads, r)
		if kindOf(request) == "Stat" {
			s.stat = &r
		}
		for _, h := range s.a.hosts {
			s.readOn(h, r)
		}
	}
	s.continueRequests(earlier, n, markedRead{mark, requests[s.world.Rand().IntN(len(requests))]})
	return nil
}

// beginRequests opens a request on each node, and gives them some time to take a read index.
func (s *readSeed) beginRequests(writer *siteNode) map[*host]openRequest {
	open := map[*host]openRequest{}
	for _, h := range s.a.hosts {
		if h.node.Up() {
			open[h] = s.a.nodes[h].openRequest()
			s.a.nodes[h].Go(open[h].takeIndex)
		}
	}
	writer.Sleep(writer.ctx, s.a.duration(0, 20*time.Millisecond))
	return open
}

// continueRequests reads a mark in requests that are older than its write. One on the writer's node may have waited for
// the writer, without an expiry. The others learn of the mark from their bodies.
func (s *readSeed) continueRequests(open map[*host]openRequest, writer *siteNode, r markedRead) {
	for _, h := range s.a.hosts {
		request, n := open[h], s.a.nodes[h]
		if !h.node.Up() || request.node != n {
			continue
		}
		if n != writer {
			readindex.Of(request.ctx).Expire()
		}
		n.Go(func() { n.checkFreshness(request.ctx, r) })
	}
}

// readOn reads on a node that is up, even if it is paused, cut off or not ready. Half of the reads are the second
// lookup of their request.
func (s *readSeed) readOn(h *host, r markedRead) {
	if n := s.a.nodes[h]; h.node.Up() {
		n.Go(func() {
			request := n.openRequest()
			if n.Random()%2 == 0 {
				request.takeIndex()
			}
			n.checkFreshness(request.ctx, r)
		})
	}
}

// restartCatalog reads while a catalog goes back to its snapshot and catches up.
func (s *readSeed) restartCatalog() {
	h := s.a.anyHost()
	if !h.node.Up() || s.stat == nil {
		return
	}
	h.node.Fail(messages.CatalogPath)
	old := h.catalog
	var poll func()
	poll = func() {
		if s.stopped || !h.node.Up() {
			return
		}
		if h.catalog == old || h.catalog == nil {
			h.node.Stall(messages.LogPath, 5*time.Millisecond) // it has the entries after the snapshot
			s.world.At(time.Millisecond, poll)
			return
		}
		for range 10 {
			s.world.At(s.a.duration(0, 5*time.Millisecond), func() {
				s.readOn(h, *s.stat)
				s.readOn(h, s.reads[s.world.Rand().IntN(len(s.reads))])
			})
		}
	}
	poll()
}

// loseFiles stores files with one copy, and removes the node that has it.
func (s *readSeed) loseFiles() {
	const path, files = "/cache/lost", 16
	s.run(15 * time.Second) // leadership has moved to the best candidate
	s.a.must(func(n *siteNode) error {
		_, err := n.putBytes(model.PutRequest{Path: path}, []byte(path))
		for i := 0; i < files && err == nil; i++ {
			s.lost = append(s.lost, fmt.Sprint(path, i))
			_, err = n.edge.Copy(n.ctx, clientTenant, path, s.lost[i], true)
		}
		return err
	})
	row, _ := s.a.newestCatalog().Stat(clientTenant, path)
	volume, _ := s.a.newestCatalog().Volume(row.Extents[0].Volume)
	holder := messages.NodeOf(volume.Members[0].Disk)
	s.a.hostOf(holder).turnOff(false)
	s.run(15 * time.Second) // it counts as unreachable
	s.a.must(func(n *siteNode) error {
		_, err := n.edge.Ask(n.ctx, &messages.RemoveNode{Node: holder, Forced: true})
		return err
	})
	s.run(5 * time.Second)
}

func playReads(t *testing.T, seed uint64) map[string]int {
	w := newSpaceWorld(t, spaceParams{
		seed: seed, nodes: [...]int{3, 1, 4, 2, 4}[seed%5], disk: largeDisk, link: true, shrinkBy: 12, still: true,
		knobs: seedKnobs(), storedIndex: usesStoredIndex(seed), hardware: drawsHardware(seed),
	})
	w.model.files, w.a.troubled = nil, true
	s := &readSeed{spaceSeed: &spaceSeed{spaceWorld: w}}
	if seed%5 == 2 { // three nodes remain
		s.loseFiles()
	}
	for range spaceClients {
		s.repeat(time.Second, func(then func(error)) { s.call(s.writeMark, then) })
	}
	for range 2 {
		s.startFaults()
		s.world.At(s.a.duration(0, spaceHorizon), s.restartCatalog)
	}
	s.run(spaceHorizon)
	s.stopped = true
	s.a.heal()
	s.run(clientTimeout)
	return w.a.fired
}

// readKinds returns all kinds of reads that clients can send, in the form of kindOf.
func readKinds() []string {
	kinds := []string{"direct Stat", reusingRead}
	for _, name := range messages.List_Of_name {
		kinds = append(kinds, "List "+name)
	}
	for _, m := range []proto.Message{&messages.LookupItem{}, &messages.Query{}} {
		fields := m.ProtoReflect().Descriptor().Oneofs().Get(0).Fields()
		for i := range fields.Len() {
			kinds = append(kinds, string(fields.Get(i).Message().Name()))
		}
	}
	return slices.DeleteFunc(kinds, func(kind string) bool {
		return slices.Contains([]string{
			"List", "Query", // they count by their kinds
			"FindExtents", "QuotaStand", "ListTenants", "SurveyUsage", // only the master's actors send them
		}, kind)
	})
}

func TestReadSeeds(t *testing.T) {
	if sum := playSeeds(t, playReads); sum.seeds >= 20 || sum.wholeList {
		for _, kind := range readKinds() {
			assert.NotZero(t, sum.fired["fresh "+kind], "no entry of markWriters checks %s", kind)
		}
	}
}
