package gateway

import (
	"fmt"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	"tiercel/cluster/model"
	"tiercel/cluster/upgrade"
	"tiercel/messages"
)

// writeRig is a gateway between a client and a master whose answers a test gives by hand:
// twice, late, or never.
type writeRig struct {
	t        *testing.T
	world    *sim.World
	session  uint64              // of the newest OpenSession
	commits  []*messages.Command // asked of the coordinator, session openings left out
	volume   uint64              // the last that was granted; each content gets another one
	opened   uint64              // proposal of the newest OpenSession
	lost     int                 // so many of the next grants get lost
	refusal  error               // each item of a Begin is rejected with it, in its own reply
	begun    []*messages.BeginItem
	inUse    int  // reports of slow writes
	mute     bool // volumes answer nothing
	appends  []*messages.AppendRecords
	grants   []*messages.BeginReply
	replicas []string            // of each volume
	received []proto.Message     // by the client
	send     func(proto.Message) // from the client to the gateway
	inject   func(proto.Message) // from the master to the gateway
	left     uint64              // the request whose client has left
}

func newWriteRig(t *testing.T, added ...upgrade.Addition) *writeRig {
	r := &writeRig{t: t, world: sim.NewWorld(1, sim.Options{}), replicas: []string{"there"}}
	r.world.Client("here")
	r.world.Client("there")
	r.spawn("here", messages.GatewayPath, func() runtime.Actor {
		return New(Config{
			DefaultBudget: 4 * time.Second, QueueBytes: 64 << 20, UploadIdle: time.Minute, Added: added,
			Left: func(_ *actor.PID, request uint64) bool { return request != 0 && request == r.left },
		})
	})
	r.spawn("there", messages.CoordinatorPath, func() runtime.Actor { return actorFunc(r.coordinate) })
	r.send = r.mouth("here", "client")
	r.inject = r.mouth("there", "teller")
	r.inject(master())
	r.world.Run(time.Second)
	require.NotZero(t, r.session)
	return r
}

func (r *writeRig) spawn(node, path string, producer runtime.Producer) {
	_, err := r.world.Node(model.NodeID(node)).Runtime().SpawnRoot(path, producer)
	require.NoError(r.t, err)
}

type say struct{ msg proto.Message }

// mouth is an actor that sends what it is told to the gateway, and notes what it hears.
func (r *writeRig) mouth(node, name string) func(proto.Message) {
	rt := r.world.Node(model.NodeID(node)).Runtime()
	pid, err := rt.SpawnRoot(name, func() runtime.Actor {
		return actorFunc(func(ctx *runtime.Context, msg any) {
			switch m := msg.(type) {
			case say:
				ctx.Request(ctx.Runtime().Peer("here", messages.GatewayPath), m.msg)
			case messages.Headed:
				r.received = append(r.received, m)
			}
		})
	})
	require.NoError(r.t, err)
	return func(m proto.Message) { rt.(runtime.Host).System().Root.Send(pid, say{m}) }
}

// coordinate grants a separate volume for each content, opens sessions, and keeps the commands.
func (r *writeRig) coordinate(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *messages.Begin:
		if r.lost > 0 {
			r.lost--
			return
		}
		r.begun = append(r.begun, m.Items...)
		reply := &messages.BeginReply{Header: messages.ReplyHeader(m.Header)}
		for _, it := range m.Items {
			if r.refusal != nil {
				ctx.Reply(&messages.BeginReply{Header: reply.Header, Grants: []*messages.BeginGrant{
					{Item: it.Item, Error: messages.FromError(r.refusal)},
				}})
				continue
			}
			r.volume++
			r.spawn("there", messages.VolumePath("there", r.volume, 1),
				func() runtime.Actor { return actorFunc(r.append) })
			reply.Grants = append(reply.Grants, &messages.BeginGrant{
				Item: it.Item, Volume: r.volume, Generation: 1, Primary: "there", Members: r.replicas,
			})
		}
		r.grants = append(r.grants, reply)
		ctx.Reply(reply)
	case *messages.VolumesInUse:
		r.inUse++
	case *messages.Commit:
		for _, c := range m.Commands {
			if c.GetOpenSession() != nil {
				r.session++
				r.opened = c.Proposal
				ctx.Reply(&messages.CommitReply{Header: messages.ReplyHeader(m.Header),
					Outcomes: []*messages.CommitOutcome{{
						Proposal: c.Proposal, Result: &messages.CommandResult{Id: r.session},
					}}})
				continue
			}
			r.commits = append(r.commits, c)
		}
	}
}

// append is a volume that takes everything.
func (r *writeRig) append(ctx *runtime.Context, msg any) {
	if m, ok := msg.(*messages.AppendRecords); ok {
		r.appends = append(r.appends, m)
		if !r.mute {
			ctx.SendBulk(ctx.Sender(), appended(m))
		}
	}
}

// appended is the answer of a volume.
func appended(m *messages.AppendRecords) *messages.AppendRecordsReply {
	reply := &messages.AppendRecordsReply{Header: messages.ReplyHeader(m.Header), Volume: m.Volume}
	for _, it := range m.Items {
		reply.Items = append(reply.Items, &messages.AppendedItem{
			Item: it.Item, Durable: true, DurableOn: []string{"there"}, InSync: []string{"there"},
			Extent: &messages.Extent{
				Volume: m.Volume, Generation: m.Generation, BodyBytes: uint64(len(it.Body)), RecordBytes: 100,
			},
		})
	}
	return reply
}

// outcome answers a command, which may have been answered before.
func (r *writeRig) outcome(c *messages.Command, result *messages.CommandResult) {
	r.inject(&messages.CommitReply{
		Header:   &messages.Header{},
		Outcomes: []*messages.CommitOutcome{{Proposal: c.Proposal, Result: result, Index: result.Version}},
	})
	r.world.Run(100 * time.Millisecond)
}

func refusedWith(code model.Code, reason string) *messages.CommandResult {
	return &messages.CommandResult{Code: string(code), Details: map[string]string{model.DetailReason: reason}}
}

func file(path string, bytes int) *messages.FileAttributes {
	return &messages.FileAttributes{Tenant: "default", Path: path, SizeBytes: uint64(bytes)}
}

func (r *writeRig) put(path string) {
	r.send(&messages.Put{Header: &messages.Header{Request: 7}, File: file(path, 3), Body: []byte("abc")})
	r.world.Run(100 * time.Millisecond)
}

// An older master would ignore what it does not know, so it cannot be the one that rejects it.
func TestGateway_SendsNothingNewerThanTheClusterVersion(t *testing.T) {
	const next = upgrade.Newest + 1
	r := newWriteRig(t,
		upgrade.Addition{Name: "tiercel.v1.FileAttributes.content_type", Since: next, Optional: true},
		upgrade.Addition{Name: "tiercel.v1.FileAttributes.public", Since: next},
		upgrade.Addition{Name: "tiercel.v1.StartScrub", Since: next})
	for _, public := range []bool{true, false} {
		f := file("/a", 3)
		f.ContentType, f.Public = "text/plain", public
		r.send(&messages.Put{Header: &messages.Header{}, File: f, Body: []byte("abc")})
		r.world.Run(100 * time.Millisecond)
	}
	r.send(&messages.StartScrub{Header: &messages.Header{}})
	r.world.Run(100 * time.Millisecond)

	require.Len(t, r.commits, 1)
	assert.Empty(t, r.commits[0].GetPutFile().File.ContentType)
	require.Len(t, r.received, 2)
	for _, reply := range r.received {
		assert.Contains(t, reply.(failing).GetError().GetMessage(), "this needs cluster version")
	}
}

// The master never sees a message that is too large or cannot be decoded, so it cannot reject one command of it.
func TestGateway_SendsNoCommandThatWouldSpoilItsMessage(t *testing.T) {
	r, deep := newWriteRig(t), file("/deep", 3)
	for range 1000 {
		deep.LinkStamp = &messages.LinkStamp{Activation: deep.LinkStamp}
	}
	r.send(&messages.PutBatch{Header: &messages.Header{}, Items: []*messages.Put{
		{File: deep, Body: []byte("abc")}, {File: file("/a", 3), Body: []byte("abc")},
	}})
	r.world.Run(100 * time.Millisecond)
	require.Len(t, r.commits, 1)
	r.outcome(r.commits[0], &messages.CommandResult{Version: 9})

	items := r.received[0].(*messages.PutBatchReply).Items
	assert.ErrorContains(t, messages.PutError(items[0], nil), "nested more than")
	assert.EqualValues(t, 9, items[1].GetResult().GetVersion())
}

func TestPut_ALateCopyOfARefusalIsNotTheAnswerToTheNextTry(t *testing.T) {
	r := newWriteRig(t)
	r.put("/a")
	require.Len(t, r.commits, 1)
	sealed := refusedWith(model.CodeVolumeSealed, "volume_closed")
	r.outcome(r.commits[0], sealed)
	require.Len(t, r.commits, 2, "the content went to another volume")
	r.outcome(r.commits[0], sealed) // the command had been sent twice
	assert.Len(t, r.commits, 2, "the second attempt may still take effect, so a third could duplicate it")
	assert.Empty(t, r.received)
	r.outcome(r.commits[1], &messages.CommandResult{Version: 9})
	require.Len(t, r.received, 1)
	assert.EqualValues(t, 9, r.received[0].(*messages.PutReply).Result.GetVersion())
	r.outcome(r.commits[1], refusedWith(model.CodeConflict, "key_reused"))
	assert.Len(t, r.received, 1, "one answer for each request")
}

func TestWrite_WhoseTimeEndsDuringAFailoverSaysWhetherItMayHaveHappened(t *testing.T) {
	for name, c := range map[string]struct {
		proposed bool
		code     model.Code
	}{
		"proposed to the master that is gone": {true, model.CodeOutcomeUnknown},
		"never sent to a master":              {false, model.CodeNoMaster},
	} {
		for kind, write := range map[string]proto.Message{
			"put":    &messages.Put{Header: &messages.Header{Request: 7}, File: file("/a", 3), Body: []byte("abc")},
			"delete": &messages.Delete{Header: &messages.Header{Request: 7}, Tenant: "default", Path: "/a"},
			"move":   &messages.Move{Header: &messages.Header{Request: 7}, Tenant: "default", From: "/a", To: "/b"},
		} {
			t.Run(name+", "+kind, func(t *testing.T) {
				r := newWriteRig(t)
				silent := &messages.MasterReady{EpochGeneration: 1, EpochTerm: 1, Reason: "the master is silent"}
				if !c.proposed {
					r.inject(silent)
					r.world.Run(100 * time.Millisecond)
				}
				r.send(write)
				r.world.Run(100 * time.Millisecond)
				if c.proposed {
					require.Len(t, r.commits, 1)
					r.inject(silent)
				}
				r.world.Run(5 * time.Second)
				require.Len(t, r.received, 1)
				assert.Equal(t, string(c.code), r.received[0].(failing).GetError().GetCode())
			})
		}
	}
}

func TestUpload_OfASessionThatHasEndedDropsNoUploadOfTheNext(t *testing.T) {
	r := newWriteRig(t)
	open := func() (upload uint64) {
		r.received = nil
		r.send(&messages.OpenUpload{Header: &messages.Header{Request: 1}, File: file("/a", 0)})
		r.world.Run(100 * time.Millisecond)
		require.Len(t, r.received, 1)
		return r.received[0].(*messages.OpenUploadReply).Upload
	}
	part := func(upload uint64) {
		r.send(&messages.UploadPart{Header: &messages.Header{Request: 2}, Upload: upload, Body: []byte("abc")})
		r.world.Run(100 * time.Millisecond)
	}
	first := open()
	part(first)
	require.Len(t, r.commits, 1)
	r.put("/b") // meets the end of the session; the first part has had no answer yet
	r.outcome(r.commits[1], refusedWith(model.CodeOutcomeUnknown, "no_session"))
	r.world.Run(time.Second)
	require.EqualValues(t, 2, r.session)

	second := open()
	part(second)
	staged := r.commits[2]
	require.EqualValues(t, 2, staged.Session)
	require.Equal(t, r.commits[0].Sequence, staged.Sequence, "numbers begin anew with the session")
	r.outcome(staged, &messages.CommandResult{Id: 50})
	r.world.Run(3 * time.Second)
	for _, c := range r.commits {
		assert.Nil(t, c.GetAbortUpload(), "it would drop the second upload: %v", c)
	}
}

func TestUpload_ItsReceiptNamesWhereItsPartsAre(t *testing.T) {
	r := newWriteRig(t)
	r.send(&messages.OpenUpload{Header: &messages.Header{Request: 1}, File: file("/a", 0)})
	r.world.Run(100 * time.Millisecond)
	upload := r.received[0].(*messages.OpenUploadReply).Upload
	for i := range uint64(2) {
		r.send(&messages.UploadPart{
			Header: &messages.Header{Request: 2 + i}, Upload: upload, Part: i, Body: []byte("abc"),
		})
		r.world.Run(100 * time.Millisecond)
		r.outcome(r.commits[i], &messages.CommandResult{Id: 50})
	}
	r.received = nil
	r.send(&messages.FinishUpload{Header: &messages.Header{Request: 9}, Upload: upload, File: file("/a", 6)})
	r.world.Run(100 * time.Millisecond)
	r.outcome(r.commits[2], &messages.CommandResult{Version: 9})
	require.Len(t, r.received, 1)
	reply := r.received[0].(*messages.PutReply)
	require.Nil(t, reply.Error, "%v", reply.Error)
	var held []string
	for _, v := range reply.Volumes {
		held = append(held, fmt.Sprintf("%d on %s: %v", v.Id, v.Members[0].Disk, v.Members[0].Verified))
	}
	assert.Equal(t, []string{"1 on there: true", "2 on there: true"}, held)
}

// Text that protobuf cannot encode would make the log drop the commands of the whole group.
func TestPut_TextThatIsNotUTF8NeverJoinsAGroup(t *testing.T) {
	for field, spoil := range map[string]func(*messages.Put){
		"meta":            func(p *messages.Put) { p.File.Meta = map[string]string{"a": "\xff"} },
		"content_type":    func(p *messages.Put) { p.File.ContentType = "\xff" },
		"idempotency_key": func(p *messages.Put) { p.IdempotencyKey = "\xff" },
	} {
		p := &messages.Put{File: file("/a", 0)}
		spoil(p)
		_, err := newPut(p)
		require.ErrorContains(t, err, field+" must be UTF-8")
	}
}
