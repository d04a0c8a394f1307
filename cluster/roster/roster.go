package roster

import (
	"slices"
	"sort"

	"tiercel/messages"
)

// PeerOf returns where a worker is, as its row has it.
func PeerOf(node string, row *messages.WorkerRow) *messages.Peer {
	return &messages.Peer{
		Node: node, Address: row.Address, Incarnation: row.Incarnation, RaftId: row.RaftId,
		ChangedAt: max(row.ChangedAt, row.RegisteredAt),
	}
}

// Roster holds one entry for each peer whose address is in the log. The zero value is empty.
type Roster struct {
	peers []*messages.Peer // by ChangedAt, ascending; never changed in place
	at    map[string]uint64
}

// Put adds or updates a peer. It returns false if the change is already known or has no log index. The peer must not be
// changed afterwards.
func (r *Roster) Put(p *messages.Peer) bool {
	known := r.at[p.GetNode()]
	if p.GetChangedAt() <= known {
		return false
	}
	r.Drop(p.Node)
	if r.at == nil {
		r.at = make(map[string]uint64)
	}
	r.at[p.Node] = p.ChangedAt
	r.peers = slices.Insert(r.peers, r.search(p.ChangedAt), p)
	return true
}

// Knows reports whether a change of a node has been recorded.
func (r *Roster) Knows(node string, changedAt uint64) bool { return r.at[node] >= changedAt }

// Drop forgets a node.
func (r *Roster) Drop(node string) {
	at, known := r.at[node]
	if !known {
		return
	}
	delete(r.at, node)
	// A log index belongs to only one change, so this range has exactly the node's entry.
	r.peers = slices.Delete(r.peers, r.search(at-1), r.search(at))
}

// search is the number of peers that changed at an index or before.
func (r *Roster) search(at uint64) int {
	return sort.Search(len(r.peers), func(i int) bool { return r.peers[i].ChangedAt > at })
}

// Newest is the log index of the newest change, 0: none.
func (r *Roster) Newest() uint64 {
	if len(r.peers) == 0 {
		return 0
	}
	return r.peers[len(r.peers)-1].ChangedAt
}

// All returns all peers, the oldest change first. The slice is read-only, and valid until the next Put or Drop.
func (r *Roster) All() []*messages.Peer { return r.peers }

// After returns at most limit peers that changed after an index, the oldest change first. They include every change up
// to upTo, which is the index for the next call.
func (r *Roster) After(index uint64, limit int) (peers []*messages.Peer, upTo uint64) {
	rest := r.peers[r.search(index):]
	rest = rest[:min(len(rest), limit)]
	if len(rest) == 0 {
		return nil, index
	}
	return slices.Clone(rest), rest[len(rest)-1].ChangedAt
}
