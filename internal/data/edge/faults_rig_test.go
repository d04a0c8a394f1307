package edge

import (
	"bytes"
	"context"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/internal/data/credit"
	"tiercel/messages"
)

// A faultRig shrinks all thresholds, so that shrunkMiB bytes count as one MiB.
const (
	rigShrink = 10
	shrunkMiB = mib >> rigShrink
)

var errNoReply error = model.Errorf(model.CodeDeadlineExceeded, "ask", "no reply")

// faultRig is a recordRig in virtual time, whose requests a test can intercept.
type faultRig struct {
	*recordRig
	// intercept sees each request first, concurrently. It passes the request on by returning nil, nil.
	intercept func(messages.Headed) (proto.Message, error)

	state       sync.Mutex
	openUploads int
	held        []heldBody
}

// heldBody is memory that an actor may still read.
type heldBody struct{ memory, content []byte }

// onFaultRig runs a subtest. It then checks that the edge has released everything, and has changed no held body.
func onFaultRig(t *testing.T, name string, test func(*testing.T, *faultRig)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			r := &faultRig{recordRig: newRecordRig(t)}
			r.credit = newCredit(r.cfg.Env, 256*mib)
			r.cfg.Asker, r.cfg.Shrink, r.credit.shrink = r, rigShrink, rigShrink
			test(t, r)
			synctest.Wait()
			assert.Zero(t, r.openUploads, "an upload was neither finished nor dropped")
			assert.Zero(t, r.credit.queued.Load(), "a body still counts as waiting")
			r.checkBacklogIsEmpty()
			r.checkHeldBodies()
		})
	})
}

func (r *faultRig) Ask(ctx context.Context, to *actor.PID, msg messages.Headed) (proto.Message, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if r.intercept != nil {
		if reply, err := r.intercept(msg); reply != nil || err != nil {
			return reply, err
		}
	}
	reply, err := r.recordRig.Ask(ctx, to, msg)
	r.state.Lock()
	defer r.state.Unlock()
	switch msg.(type) {
	case *messages.OpenUpload:
		if reply.(*messages.OpenUploadReply).Error == nil {
			r.openUploads++
		}
	case *messages.FinishUpload, *messages.DropUpload:
		r.openUploads--
	case *messages.RewriteRecord:
		return &messages.MutationReply{}, nil
	}
	return reply, err
}

// hold records that the bodies of a request must never change.
func (r *faultRig) hold(msg proto.Message) {
	switch m := msg.(type) {
	case *messages.PutBatch:
		for _, item := range m.Items {
			r.hold(item)
		}
	case interface{ GetBody() []byte }:
		r.state.Lock()
		defer r.state.Unlock()
		r.held = append(r.held, heldBody{m.GetBody(), bytes.Clone(m.GetBody())})
	}
}

func (r *faultRig) checkHeldBodies() {
	for class := range classes {
		for b := r.credit.pools[class].Get(); b != nil; b = r.credit.pools[class].Get() {
			data := b.(*buffer).data
			clear(data[:cap(data)]) // as its next user would
		}
	}
	for _, b := range r.held {
		assert.True(r.t, bytes.Equal(b.content, b.memory), "a body was reused while an actor could read it")
	}
}

// checkBacklogIsEmpty relies on the rule that only a node's only upload begins with a part of full size.
func (r *faultRig) checkBacklogIsEmpty() {
	u := r.backlog.Open("probe", model.MaxExtentBytes)
	defer u.Close(false)
	granted, err := u.Await(r.t.Context(), model.MaxExtentBytes)
	require.NoError(r.t, err)
	assert.EqualValues(r.t, model.MaxExtentBytes, granted, "an upload is still in the backlog")
}

// leaveMemory takes all shared memory except free bytes, until the test ends.
func (r *faultRig) leaveMemory(free int64) {
	taken := r.credit.bytes/8*7 - free
	_, ok := r.credit.Try("other", credit.Shared, taken)
	require.True(r.t, ok)
	r.t.Cleanup(func() { r.credit.Release("other", credit.Shared, taken) })
}

// write stores content at /r/a. changes adapt the request.
func (r *faultRig) write(content []byte, changes ...func(*model.PutRequest)) error {
	req := &model.PutRequest{Path: "/r/a", Size: int64(len(content)), Body: bytes.NewReader(content)}
	for _, change := range changes {
		change(req)
	}
	_, err := r.Put(r.t.Context(), req)
	return err
}

// is reports whether a request has the type M.
func is[M messages.Headed](msg messages.Headed) bool {
	_, ok := msg.(M)
	return ok
}
