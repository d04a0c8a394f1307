package raftlog

import (
	"fmt"
	"hash/crc32"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/cluster/logconf"
	"tiercel/messages"
	"tiercel/store/snapshot"
	"tiercel/store/vfs"
	"tiercel/store/wal"
)

// catalog plays the state machine: it applies, and keeps snapshots.
func (m *member) catalog(ctx *runtime.Context, msg any) {
	switch x := msg.(type) {
	case *messages.AttachCatalog:
		m.load()
		m.writeSnapshot(ctx.Runtime().FS())
		peers := &messages.LogMembers{}
		for _, p := range m.rig.members {
			peers.Peers = append(peers.Peers, &messages.Peer{Node: p.name, RaftId: p.id})
		}
		ctx.Reply(peers)
		ctx.Reply(m.standing())
	case *messages.ApplyEntries:
		m.apply(ctx, x)
	case *messages.RebuildIndex:
		m.rebuilds++
		if !m.keepsIndex {
			m.index = nil
		}
		m.load()
		ctx.Reply(m.standing())
	case *messages.Lookup:
		status := &messages.ClusterStatusReply{Cluster: &messages.ClusterRow{TermStarts: m.termStarts}}
		ctx.Reply(&messages.LookupReply{
			Header: messages.ReplyHeader(x.Header), Applied: m.now.applied,
			Answers: []*messages.LookupAnswer{{Kind: &messages.LookupAnswer_Status{Status: status}}},
		})
	case *messages.HurrySnapshot:
		m.hurried++
	case *messages.TakeSnapshot:
		if m.unheard > 0 {
			m.unheard--
			return
		}
		if m.now.applied == m.rig.damagedSnapshot {
			m.rig.damagedSnapshot = 0
		}
		m.snapshots = append(m.snapshots, m.now.clone())
		m.writeSnapshot(ctx.Runtime().FS())
		conf, _ := proto.Marshal(m.now.conf)
		ctx.Reply(&messages.SnapshotTaken{Index: m.now.applied, Term: m.now.term, ConfState: conf})
	case *messages.InstallSnapshot:
		m.installs++
		m.install(ctx, x)
	}
}

// writeSnapshot makes the file of the newest snapshot, which the log looks for.
func (m *member) writeSnapshot(fs vfs.FS) {
	n := len(m.snapshots)
	if n == 0 || !snapshot.Gone(fs, m.snapshots[n-1].applied) {
		return
	}
	w, err := snapshot.Create(fs, snapshot.Meta{Index: m.snapshots[n-1].applied, Term: m.snapshots[n-1].term})
	if err == nil {
		err = w.Finish()
	}
	require.NoError(m.rig.t, err)
}

// load goes back to the flushed index or the newest snapshot, as a catalog that was restarted does.
func (m *member) load() {
	m.now = state{conf: &raftpb.ConfState{}}
	if n := len(m.snapshots); n > 0 {
		m.now = m.snapshots[n-1].clone()
	}
	if m.index != nil {
		m.now = m.index.clone()
	}
	m.behind = true
}

// reload tells the log that the catalog was restarted.
func (m *member) reload() {
	if m.node.Up() {
		m.load()
		host := m.node.Runtime().(runtime.Host)
		host.System().Root.RequestWithCustomSender(host.Local(messages.LogPath), m.standing(),
			host.Local(messages.CatalogPath))
	}
}

// sayApplied tells the log once more how far the catalog is.
func (m *member) sayApplied() { m.ask(&messages.EntriesApplied{Applied: m.now.applied}) }

func (m *member) standing() *messages.CatalogLoaded {
	out := &messages.CatalogLoaded{Applied: m.now.applied, AppliedTerm: m.now.term, Rows: m.rows}
	out.AppliedConfState, _ = proto.Marshal(m.now.conf)
	if n := len(m.snapshots); n > 0 {
		newest := m.snapshots[n-1]
		out.Snapshot, out.Term = newest.applied, newest.term
		out.ConfState, _ = proto.Marshal(newest.conf)
	}
	return out
}

func (m *member) apply(ctx *runtime.Context, x *messages.ApplyEntries) {
	t := m.rig.t
	for _, e := range x.Entries {
		if e.Index <= m.now.applied || (m.behind && e.Index > m.now.applied+1) {
			continue // of a life of the log that did not know where this catalog stands
		}
		require.Equal(t, m.now.applied+1, e.Index, "%s: an entry is missing", m.name)
		require.LessOrEqual(t, e.Index, m.wal.Last(), "%s applies what its own disk does not have", m.name)
		if term, err := m.wal.Term(e.Index); err == nil {
			require.Equal(t, e.Term, term, "%s applies entry %d while its disk has another one", m.name, e.Index)
		}
		meaning := fmt.Sprintf("%d %d %08x", e.Term, e.Kind, crc32.ChecksumIEEE(e.Data))
		if known, ok := m.rig.meant[e.Index]; ok {
			require.Equal(t, known, meaning, "%s applies something else at %d", m.name, e.Index)
		}
		m.rig.meant[e.Index] = meaning
		if e.Kind != 0 {
			m.changeIsDurable(ctx.Runtime().FS(), e.Index)
		}
		conf, err := logconf.Fold(m.now.conf, e.Index, raftpb.EntryType(e.Kind), e.Data, logconf.Takeover{})
		require.NoError(t, err)
		if e.Kind == 0 && len(e.Data) > 0 {
			cmd := &messages.Command{}
			require.NoError(t, proto.Unmarshal(e.Data, cmd))
			if e.Decoded != nil {
				require.True(t, proto.Equal(cmd, e.Decoded), "%s gets another command than its log has", m.name)
				m.spared++
			}
			m.now.proposals = append(m.now.proposals, cmd.Proposal)
		}
		m.now.applied, m.now.term, m.now.conf, m.behind = e.Index, e.Term, conf, false
	}
	if !m.mute {
		ctx.Reply(&messages.EntriesApplied{Applied: m.now.applied})
	}
}

// changeIsDurable checks that a node which acts under a change of the voters cannot
// forget that the change was committed.
func (m *member) changeIsDurable(fs vfs.FS, index uint64) {
	_, rec, err := wal.Open(fs, wal.Options{ReadOnly: true})
	require.NoError(m.rig.t, err)
	assert.GreaterOrEqual(m.rig.t, rec.State.Commit, index,
		"%s acts under new voters whose commit it could forget", m.name)
}

func (m *member) install(ctx *runtime.Context, x *messages.InstallSnapshot) {
	if m.unheard > 0 {
		m.unheard--
		return
	}
	if m.broken > 0 {
		m.broken--
		ctx.Reply(&messages.SnapshotInstalled{Index: x.Index, Error: &messages.Error{Code: "unavailable"}})
		return
	}
	if x.Index == m.rig.damagedSnapshot {
		ctx.Reply(&messages.SnapshotInstalled{Index: x.Index, Error: &messages.Error{Code: m.rig.damageCode}})
		return
	}
	for _, p := range m.rig.members {
		for _, s := range p.snapshots {
			if p.name == x.Node && s.applied == x.Index {
				m.snapshots, m.now, m.behind = append(m.snapshots, s.clone()), s.clone(), true
			}
		}
	}
	require.Equal(m.rig.t, x.Index, m.now.applied, "the leader named a snapshot that it does not have")
	m.writeSnapshot(ctx.Runtime().FS())
	ctx.Reply(&messages.SnapshotInstalled{Index: x.Index})
}
