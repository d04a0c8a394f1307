package catalog

import (
	"testing"

	"github.com/asynkron/protoactor-go/actor"
	pebblefs "github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/messages"
	"tiercel/store/kv"
)

// hookedStore creates indexes that call onEnd while their batch is still open, and whose views fail on demand.
type hookedStore struct {
	kv.Store
	onEnd     func()
	failViews bool
	open      int // views
}

type hookedIndex struct {
	kv.Stored
	store *hookedStore
}

type hookedView struct {
	kv.View
	store *hookedStore
}

func (s *hookedStore) Create(fill func(kv.Stored) error) error {
	return s.Store.Create(func(x kv.Stored) error { return fill(hookedIndex{x, s}) })
}

func (x hookedIndex) End() {
	x.store.onEnd()
	x.Stored.End()
}

func (x hookedIndex) Snapshot() kv.View {
	x.store.open++
	return hookedView{x.Stored.Snapshot(), x.store}
}

func (v hookedView) Get(key string) (string, bool) {
	if v.store.failViews {
		panic(kv.Failure{Err: kv.ErrClosed})
	}
	return v.View.Get(key)
}

func (v hookedView) Close() {
	v.store.open--
	v.View.Close()
}

// withHookedStore returns a catalog on Pebble with direct lookups.
func withHookedStore(t *testing.T) (*member, *hookedStore) {
	m, store := newRig(t, 1, 0).members[0].onDisk(pebblefs.NewMem()), &hookedStore{onEnd: func() {}}
	attach := m.indexes
	m.indexes = func() kv.Store {
		store.Store = attach()
		return store
	}
	m.node.Restart()
	m.catchUp()
	m.direct.SetReadIndex(m.rig.last())
	return m, store
}

var statOfNothing = &messages.Stat{Tenant: "t", Path: "/a"}

func TestDirect_AnswersWhileABatchIsBeingApplied(t *testing.T) {
	m, store := withHookedStore(t)
	before := m.rig.last()
	var during *messages.StatReply
	store.onEnd = func() {
		reply := make(chan *messages.StatReply)
		go func() { reply <- m.direct.Stat(statOfNothing) }()
		during = <-reply
	}
	m.rig.sessions(3)
	m.catchUp()
	require.Equal(t, before, during.GetApplied())
	require.Equal(t, before+3, m.direct.Stat(statOfNothing).GetApplied())
	require.Equal(t, 1, store.open, "the previous view has leaked")
}

// instantReceiver gets a message while its sender is still in Receive.
type instantReceiver func()

func (f instantReceiver) SendUserMessage(*actor.PID, any) { f() }
func (instantReceiver) SendSystemMessage(*actor.PID, any) {}
func (instantReceiver) Stop(*actor.PID)                   {}

func TestDirect_ShowsABatchBeforeItIsReported(t *testing.T) {
	m, _ := withHookedStore(t)
	host := m.node.Runtime().(runtime.Host)
	var shown []uint64
	host.System().ProcessRegistry.Remove(host.Local(messages.LogPath))
	host.System().ProcessRegistry.Add(instantReceiver(func() {
		shown = append(shown, m.direct.Stat(statOfNothing).GetApplied())
	}), messages.LogPath)
	m.rig.sessions(1)
	m.feed(m.rig.last(), m.rig.last())
	m.rig.until("it does not apply", func() bool { return len(shown) > 0 })
	require.Equal(t, []uint64{m.rig.last()}, shown, "a lookup misses an acknowledged write")
}

func TestLookup_WhoseViewFailsIsAnsweredFromTheIndex(t *testing.T) {
	m, store := withHookedStore(t)
	store.failViews = true
	for range 2 * maxOffloaded.Default {
		m.received = nil
		m.ask(&messages.Lookup{
			Header: &messages.Header{},
			Items:  []*messages.LookupItem{{Kind: &messages.LookupItem_Stat{Stat: statOfNothing}}},
		})
		m.rig.until("there is no answer", func() bool { _, ok := answer[*messages.LookupReply](m); return ok })
		reply, _ := answer[*messages.LookupReply](m)
		require.Len(t, reply.Answers, 1, "a failed read is sent as a reply")
		require.Equal(t, "not_found", reply.Answers[0].GetStat().GetError().GetCode())
	}
	m.rig.sessions(1)
	m.catchUp()
	require.Equal(t, 1, store.open, "a failed lookup keeps its view")
}
