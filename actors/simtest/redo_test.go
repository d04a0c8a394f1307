package simtest

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/actors"
	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/internal/data/edge"
	"tiercel/internal/data/recovery"
	"tiercel/internal/env"
	"tiercel/messages"
)

// asker lets the edge of a node send requests to simulated actors. It runs the simulation until the reply arrives.
type asker struct{ probe *probe }

func (a asker) Ask(_ context.Context, to *actor.PID, msg messages.Headed) (proto.Message, error) {
	p := a.probe
	p.next++
	p.got, msg.GetHeader().Request = nil, p.next
	p.rt.(runtime.Host).System().Root.Send(p.pid, outgoing{to: to, msg: msg})
	var reply proto.Message
	p.story.world.RunUntil(func() bool {
		for _, m := range p.got {
			if r, ok := m.(messages.Headed); ok && r.GetHeader().GetRequest() == p.next {
				reply = m
			}
		}
		return reply != nil
	}, time.Minute)
	if reply == nil {
		return nil, model.Errorf(model.CodeDeadlineExceeded, "ask", "no answer to %T", msg)
	}
	return reply, nil
}

// inline is an Env that completes each request before the next one begins, so nothing waits or is hedged.
type inline struct {
	env.Live
	probe *probe
}

func (i inline) Now() time.Time                            { return i.probe.rt.Now() }
func (inline) Go(f func()) func()                          { f(); return func() {} }
func (inline) After(time.Duration, func()) func() bool     { return func() bool { return true } }
func (inline) Wait(context.Context, <-chan struct{}) error { return nil }

// edgeOf is the interface that the process of a host has to its own actors; once in a life of it.
func (p *probe) edgeOf(h *host) *edge.Client {
	q := *p
	q.host = h
	in := q.inside()
	return edge.New(edge.Config{
		Asker: asker{in}, Gateway: in.rt.Local(messages.GatewayPath), Disks: &h.data.Disks, Node: string(h.name),
		Disk:       func(id string) *actor.PID { return runtime.DiskActor(in.rt, id) },
		BodyCredit: 64 << 20, StepTimeout: time.Minute, Ready: func() (bool, string) { return true, "" },
		Env: inline{probe: in},
	})
}

// outsideEdge is a client of the gateway of the probe's host. It cannot read content.
func (p *probe) outsideEdge() *edge.Client {
	return edge.New(edge.Config{
		Asker: asker{p}, Gateway: p.rt.Peer(p.host.name, messages.GatewayPath), BodyCredit: 64 << 20,
		StepTimeout: time.Minute, Ready: func() (bool, string) { return true, "" }, Env: inline{probe: p},
	})
}

// fewChanges is a cluster that takes only so many changes.
type fewChanges struct {
	*edge.Client
	left int
}

func (f *fewChanges) use() error {
	f.left--
	if f.left < 0 {
		return model.Errorf(model.CodeUnavailable, "change", "the node crashes here")
	}
	return nil
}

func (f *fewChanges) Put(ctx context.Context, req *model.PutRequest) (*messages.PutReply, error) {
	if err := f.use(); err != nil {
		return nil, err
	}
	return f.Client.Put(ctx, req)
}

func (f *fewChanges) Delete(
	ctx context.Context, tenant, path string, cond *messages.Conditions,
) (*messages.CommandResult, error) {
	if err := f.use(); err != nil {
		return nil, err
	}
	return f.Client.Delete(ctx, tenant, path, cond)
}

// lostChanges changes files in the part of the log that is lost, and returns what they are then.
func (c *forgetfulCluster) lostChanges(files, cached []string) (want map[string]string) {
	c.t.Helper()
	want = make(map[string]string)
	for _, path := range slices.Concat(files, cached) {
		want[path] = "value of " + path
	}
	put := func(path, value string) {
		require.Nil(c.t, c.put(path, value, nil).Error)
		want[path] = value
	}
	remove := func(path string) {
		c.remove(path)
		want[path] = ""
	}
	move := func(from, to string) {
		c.move(from, to)
		want[to], want[from] = want[from], ""
	}
	remove(files[0])
	put(files[1], "newer")
	move(files[2], "/models/renamed")
	remove(files[3])
	put(files[3], "re-created")
	remove(files[4])
	put(files[5], "lost, and a client has changed it since")
	move(files[6], files[7])
	put("/models/new", "new")
	put("/models/short-lived", "short-lived")
	remove("/models/short-lived")
	for _, path := range cached {
		move(path, path+"-renamed")
	}
	c.putMany("last", 5) // what is confirmed behind a change makes it certain
	c.story.world.Run(time.Second)
	return want
}

// comeBackUnderAnotherID starts a host whose log the cluster has replaced, and waits until it serves.
func (p *probe) comeBackUnderAnotherID(h *host) {
	p.t.Helper()
	h.turnOn()
	back := func() bool { return h.ready && h.data.Dir.Identity().RaftID != h.staleRaftID }
	require.True(p.t, p.story.world.RunUntil(back, time.Minute), "%s", p.story.state())
}

// Deletes, renames and overwrites are as much worth as new files: a user who has deleted something must
// not find it again because three machines were restored.
func TestStory_WhatWasDeletedMovedOrReplacedInALostPartOfTheLogIsDoneAgain(t *testing.T) {
	for number := range uint64(4) {
		c := newForgetfulCluster(t, 1200+number)
		files := c.putMany("before", 10)
		var cached []string // one copy each, most of them not on the old master
		for n := range 6 {
			cached = append(cached, fmt.Sprintf("/cache/%d", n))
			require.Nil(t, c.put(cached[n], "value of "+cached[n], nil).Error)
		}
		c.story.world.Run(time.Second)
		c.beginLostPeriod()
		want := c.lostChanges(files, cached)
		c.endLostPeriod()
		require.Equal(t, "value of "+files[0], c.value(files[0]), "the cluster has forgotten that it was deleted")

		for _, path := range []string{files[4], files[5]} {
			require.Nil(t, c.put(path, "since", nil).Error)
			want[path] = "since"
		}
		c.story.world.Run(time.Second)
		c.comeBackUnderAnotherID(c.master)
		for changes := range int(number) { // it is killed in the middle of it, again and again
			_, err := recovery.Redo(t.Context(), &fewChanges{c.edgeOf(c.master), 5 * changes}, c.master.node.FS())
			require.Error(t, err)
			c.master.turnOff(false)
			c.comeBackUnderAnotherID(c.master)
		}
		edge := c.edgeOf(c.master)
		done, err := recovery.Redo(t.Context(), edge, c.master.node.FS())
		require.NoError(t, err)
		require.Len(t, done, 1)
		assert.Zero(t, done[0].Named, "%d: all of it was certain", number)
		for _, path := range slices.Sorted(maps.Keys(want)) {
			assert.Equal(t, want[path], c.value(path), "%d: %s; %+v", number, path, done)
		}
		aside := c.lostAndFound()
		require.Len(t, aside, 1, "%v", aside)
		assert.True(t, strings.HasPrefix(aside[0], "/lost+found/1"+files[5]), "%v", aside)
		assert.Equal(t, "lost, and a client has changed it since", c.value(aside[0]))

		done, err = recovery.Redo(t.Context(), edge, c.master.node.FS())
		require.NoError(t, err)
		assert.Empty(t, done, "it is done once")
		require.Empty(t, c.story.bad)
	}
}

func TestStory_ALogIsGivenUpWhereverTheNodeIsKilledMeanwhile(t *testing.T) {
	c := newForgetfulCluster(t, 1240)
	c.story.world.Run(time.Second)
	c.beginLostPeriod()
	c.story.world.Run(2 * patientInterval) // the volumes of the offline voter are replaced
	lost := c.putMany("lost", 10)
	c.story.world.Run(time.Second)
	c.endLostPeriod()
	c.master.node.Restart()
	require.True(t, c.story.world.RunUntil(func() bool { return !c.master.node.Up() }, time.Minute),
		"it finds out that its log is replaced")
	disk, random := c.master.node.FS(), randomReader{c.story.random}
	killed := 0
	for after := 1; ; after++ {
		dying := disk.Copy()
		dying.CrashAfter(after, nil)
		data, err := actors.OpenData(dying, random, true)
		if err == nil {
			require.NoError(t, data.Close())
			assert.True(t, slices.ContainsFunc(dying.Names(), func(name string) bool {
				return strings.HasPrefix(name, "quarantine/") && strings.HasSuffix(name, ".vol")
			}), "copies of that time are quarantined, too")
			break
		}
		killed++
		next := dying.Crash(nil, after%2 == 0)
		data, err = actors.OpenData(next, random, true)
		require.NoError(t, err, "killed at write %d", after)
		assert.Empty(t, data.Dir.Identity().GaveUpLog)
		require.NoError(t, data.Close())
		c.requireKept(next, lost)
	}
	assert.Greater(t, killed, 20)
}

// A worker knows that the old master was started since the snapshot of its disk. That its log is given up for this
// must not lose what only that log has.
func TestStory_ARestoredDiskThatKnowsALostPartOfTheLogKeepsIt(t *testing.T) {
	for number := range uint64(4) {
		c := newForgetfulCluster(t, 1250+number)
		c.story.world.Run(time.Second)
		c.beginLostPeriod()
		lost := c.putMany("lost", 10)
		c.story.world.Run(time.Second)
		old := c.master.copyDisk()
		for range 2 {
			c.master.turnOff(false)
			c.master.turnOn()
			require.True(t, c.story.world.RunUntil(func() bool {
				return c.master.ready && c.worker.ready
			}, time.Minute), "%s", c.story.state())
			c.story.world.Run(2 * patientInterval) // the worker hears of the new start
		}
		c.endLostPeriod()
		c.master.restoreDisk(old)
		c.comeBackUnderAnotherID(c.master)
		assert.Greater(t, c.master.data.Dir.Identity().Incarnation, old.incarnation+2,
			"%d: it had been started twice since", number)
		c.requireKept(c.master.node.FS(), lost)
	}
}

// The old master has the newest entries in its log, but cannot know that a majority had them, too.
func TestStory_ADeleteThatIsNotKnownToBeCommittedIsNamedAndNotDoneAgain(t *testing.T) {
	named := 0
	for number := range uint64(4) {
		c := newForgetfulCluster(t, 1210+number)
		files := c.putMany("before", 3)
		c.story.world.Run(time.Second)
		c.beginLostPeriod()
		c.putMany("lost", 10)
		c.remove(files[0])
		c.endLostPeriod()
		c.comeBackUnderAnotherID(c.master)
		done, err := recovery.Redo(t.Context(), c.edgeOf(c.master), c.master.node.FS())
		require.NoError(t, err)
		require.Len(t, done, 1)
		if c.value(files[0]) != "" {
			assert.Equal(t, 1, done[0].Named, "%d", number)
			named++
		}
		c.requireThere(files[1:])
	}
	assert.NotZero(t, named)
}

func TestStory_WhatWasDeletedMakesRoomForWhatIsStoredAgain(t *testing.T) {
	c := newForgetfulCluster(t, 1220)
	files := c.putMany("before", 10)
	tenant, _ := c.master.catalog.Tenant(clientTenant)
	limit := &messages.ChangeQuota{Header: c.header(), Tenant: clientTenant, LimitBytes: tenant.UsedBytes + 100}
	require.Nil(t, ask[*messages.ChangeQuotaReply](c.probe, gatewayPath, limit).Error)
	c.story.world.Run(time.Second)
	c.beginLostPeriod()
	for _, path := range files[:6] {
		c.remove(path)
	}
	lost := c.putMany("lost", 6)
	c.move(files[6], files[6]+"-renamed")
	c.story.world.Run(time.Second)
	c.endLostPeriod()
	c.comeBackUnderAnotherID(c.master)
	done, err := recovery.Redo(t.Context(), c.edgeOf(c.master), c.master.node.FS())
	require.NoError(t, err, "%+v", done)
	c.requireThere(lost)
	assert.Equal(t, "value of "+files[6], c.value(files[6]+"-renamed"))
	for _, path := range files[:7] {
		assert.Empty(t, c.value(path))
	}
}

// Both nodes have the same changes. The second node finds them already replayed.
func TestStory_TwoNodesMakeTheSameChangesAgain(t *testing.T) {
	for number := range uint64(2) {
		p := newProbeOf(t, Params{Seed: 1230 + number, Nodes: 5, Still: true})
		p.story.world.Run(2 * time.Second) // the first master hands over, and the story needs one that stays
		master := p.story.master()
		p.host = master
		files := p.putMany("before", 8)
		p.story.world.Run(time.Second)
		others := slices.DeleteFunc(slices.Clone(p.story.hosts), func(h *host) bool { return h == master })
		forgetful, witness, lagging := others[0], others[1], others[2:]
		for _, h := range lagging {
			h.turnOff(false)
		}
		old := forgetful.copyDisk()
		p.story.world.Run(time.Second)
		p.remove(files[0])
		require.Nil(t, p.put(files[1], "newer", nil).Error)
		p.move(files[2], "/models/renamed")
		lost := p.putMany("lost", 8)
		p.story.world.Run(time.Second)
		for _, h := range []*host{forgetful, master, witness} {
			h.turnOff(false)
			h.staleRaftID = h.data.Dir.Identity().RaftID
		}
		forgetful.staleRaftID = 0
		forgetful.restoreDisk(old)
		p.story.watch = newWatched() // what only two of them know begins anew
		for _, h := range append(lagging, forgetful) {
			h.turnOn()
		}
		require.True(t, p.story.world.RunUntil(func() bool {
			return forgetful.ready && lagging[0].ready && lagging[1].ready
		}, time.Minute), "%s", p.story.state())
		p.host = p.story.master()
		require.Equal(t, "value of "+files[0], p.value(files[0]))

		back := []*host{master, witness}
		if number == 1 {
			slices.Reverse(back)
		}
		for _, h := range back {
			p.comeBackUnderAnotherID(h)
			done, err := recovery.Redo(t.Context(), p.edgeOf(h), h.node.FS())
			require.NoError(t, err)
			require.Len(t, done, 1)
		}
		p.host = p.story.master()
		assert.Empty(t, p.value(files[0]))
		assert.Equal(t, "newer", p.value(files[1]))
		assert.Empty(t, p.value(files[2]))
		assert.Equal(t, "value of "+files[2], p.value("/models/renamed"))
		p.requireThere(files[3:])
		p.requireThere(lost)
		assert.Empty(t, p.lostAndFound())
		require.Empty(t, p.story.bad)
	}
}
