package edge

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/internal/data/credit"
	"tiercel/messages"
)

// busyGateway stores no part until proceed is closed.
type busyGateway struct {
	outdated
	proceed chan struct{}
	opens   atomic.Int64
	sizes   []int
}

func newBusyGateway(memory int64) (*busyGateway, *Client) {
	g := &busyGateway{proceed: make(chan struct{})}
	return g, New(Config{Asker: g, StepTimeout: time.Hour, BodyCredit: memory, Ready: ready})
}

func (g *busyGateway) Ask(ctx context.Context, to *actor.PID, msg messages.Headed) (proto.Message, error) {
	switch m := msg.(type) {
	case *messages.OpenUpload:
		g.opens.Add(1)
	case *messages.UploadPart:
		g.mu.Lock()
		g.sizes = append(g.sizes, len(m.Body))
		g.mu.Unlock()
		<-g.proceed
		return &messages.UploadPartReply{}, nil
	}
	return g.outdated.Ask(ctx, to, msg)
}

// parts returns the sizes of the parts that have arrived, ascending.
func (g *busyGateway) parts() []int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Sorted(slices.Values(g.sizes))
}

func upload(t *testing.T, c *Client, body []byte) error {
	_, err := c.Put(t.Context(), &model.PutRequest{Path: "/a", Size: int64(len(body)), Body: bytes.NewReader(body)})
	return err
}

func TestPut_SendsGrowingPartsWithoutWaitingForEarlierOnes(t *testing.T) {
	g, c := newBusyGateway(256 << 20)
	done := make(chan error)
	go func() { done <- upload(t, c, make([]byte, 40<<20)) }()
	require.Eventually(t, func() bool { return len(g.parts()) >= 6 }, time.Minute, time.Millisecond)
	assert.Equal(t, []int{1 << 20, 1 << 20, 2 << 20, 4 << 20, 8 << 20, 8 << 20}, g.parts())
	close(g.proceed)
	require.NoError(t, <-done)
}

func TestPut_UploadsWaitForMemoryAndKeepTheirPartsLarge(t *testing.T) {
	g, c := newBusyGateway(0)
	var writers sync.WaitGroup
	body := make([]byte, 9<<20)
	taken := fill(c, credit.Shared, len(classes)-1)
	c.credit.crowdedAfter = 0
	for range 60 {
		writers.Go(func() { assert.NoError(t, upload(t, c, body)) })
	}
	require.Eventually(t, c.Crowded, time.Minute, time.Millisecond)
	c.credit.release(taken[0])
	close(g.proceed)
	writers.Wait()
	for _, b := range taken[1:] {
		c.credit.release(b)
	}
	assert.Equal(t, 1<<20, g.parts()[0])
	held, _ := c.BodyMemory()
	assert.Zero(t, held)
}

func TestPut_OnlyLargeBodiesWaitForTheBacklog(t *testing.T) {
	for size, unread := range map[int64]int{9 * mib: 9 * mib, -1: 9*mib - credit.SmallBytes} {
		synctest.Test(t, func(t *testing.T) {
			g, c := newBusyGateway(256 * mib)
			content := make([]byte, 9*mib)
			var writers sync.WaitGroup
			writers.Go(func() { assert.NoError(t, upload(t, c, content)) })
			synctest.Wait()
			body := bytes.NewReader(content)
			writers.Go(func() {
				_, err := c.Put(t.Context(), &model.PutRequest{Path: "/b", Size: size, Body: body})
				assert.NoError(t, err)
			})
			synctest.Wait()
			assert.Equal(t, unread, body.Len())
			assert.NoError(t, upload(t, c, content[:256<<10]))
			close(g.proceed)
			writers.Wait()
		})
	}
}

func TestEnlarge_WaitingBodiesCannotHoldAllMemory(t *testing.T) {
	_, c := newBusyGateway(0)
	var bodies sync.WaitGroup
	var admitted atomic.Int64
	for _, b := range fill(c, credit.Shared, headClass) {
		bodies.Go(func() {
			larger, err := c.enlarge(t.Context(), b, leastPartClass)
			if err != nil {
				assert.Equal(t, model.CodeOverloaded, model.CodeOf(err))
				c.credit.release(b)
				return
			}
			admitted.Add(1)
			c.credit.release(larger)
		})
	}
	bodies.Wait()
	assert.Positive(t, admitted.Load())
}

// pause is an empty reader that advances a clock by two hours.
type pause struct{ now *time.Time }

func (p pause) Read([]byte) (int, error) {
	*p.now = p.now.Add(2 * time.Hour)
	return 0, io.EOF
}

func TestPut_ASlowUploadDoesNotBecomeIdle(t *testing.T) {
	g, c := newBusyGateway(256 << 20)
	close(g.proceed)
	now := time.Unix(1, 0)
	c.cfg.Env = setClock{now: &now}
	zeros := func(n int) io.Reader { return bytes.NewReader(make([]byte, n)) }
	_, err := c.Put(t.Context(), &model.PutRequest{Path: "/a", Size: 9<<20 + 7,
		Body: io.MultiReader(pause{&now}, zeros(1<<20), pause{&now}, zeros(7), zeros(8<<20))})
	require.NoError(t, err)
	assert.EqualValues(t, 2, g.opens.Load(), "before its first part it is opened again")
	assert.Equal(t, 7, g.parts()[0], "later it sends what has arrived")
}

func TestPut_CodedPartsFollowTheRateOfTheClient(t *testing.T) {
	p := &pendingPut{
		client: New(Config{}), isUpload: true, req: &model.PutRequest{Size: 1 << 30},
		file: &messages.FileAttributes{Erasure: uint32(model.SchemeOf(4, 2))}, size: 100 << 20,
	}
	for took, bytes := range map[time.Duration]int{0: 8 << 20, time.Second: 4 << 20, time.Hour: 1 << 20} {
		p.readTime = took
		assert.Equal(t, bytes, classes[p.partClass(p.size)], "after %v", took)
	}
	p.readTime = time.Hour
	for _, p.req.Size = range []int64{-1, model.MaxContentBytes} {
		assert.Equal(t, hugePartBytes, classes[p.partClass(p.size)])
	}
}

// rejectingGateway rejects one part, and records how the upload ends.
type rejectingGateway struct {
	outdated
	part              int
	finished, dropped atomic.Bool
}

func (g *rejectingGateway) Ask(ctx context.Context, to *actor.PID, msg messages.Headed) (proto.Message, error) {
	switch m := msg.(type) {
	case *messages.UploadPart:
		if int(m.Part) == g.part {
			return &messages.UploadPartReply{Error: &messages.Error{Code: string(model.CodeClusterFull)}}, nil
		}
	case *messages.FinishUpload:
		g.finished.Store(true)
	case *messages.DropUpload:
		g.dropped.Store(true)
	}
	return g.outdated.Ask(ctx, to, msg)
}

func TestPut_AnyFailedPartDropsTheUploadAndFreesItsMemory(t *testing.T) {
	body := make([]byte, 9*mib)
	for part, sent := 0, true; sent; part++ {
		synctest.Test(t, func(t *testing.T) {
			g := &rejectingGateway{part: part}
			c := New(Config{Asker: g, StepTimeout: time.Hour, BodyCredit: 256 * mib, Ready: ready})
			err := upload(t, c, body)
			synctest.Wait()
			stored := 0
			for _, m := range g.wrote {
				stored += len(m.(*messages.UploadPart).Body)
			}
			sent = stored < len(body)
			require.Equal(t, sent, model.CodeOf(err) == model.CodeClusterFull, "part %d: %v", part, err)
			assert.Equal(t, []bool{sent, !sent}, []bool{g.dropped.Load(), g.finished.Load()}, "part %d", part)
			held, _ := c.BodyMemory()
			assert.Zero(t, held, "part %d", part)
		})
	}
}

// deferringGateway defers each part that allows it, and stages those when stage is closed.
type deferringGateway struct {
	outdated
	stage    chan struct{}
	deferred atomic.Int64 // bytes
}

func (g *deferringGateway) Ask(ctx context.Context, to *actor.PID, msg messages.Headed) (proto.Message, error) {
	switch m := msg.(type) {
	case *messages.UploadPart:
		if m.MayDefer {
			g.deferred.Add(int64(len(m.Body)))
		}
		return &messages.UploadPartReply{Deferred: m.MayDefer}, nil
	case *messages.AwaitPart:
		<-g.stage
		return &messages.UploadPartReply{}, nil
	}
	return g.outdated.Ask(ctx, to, msg)
}

func TestPut_DefersPartsWhileMemoryIsPlentifulAndKeepsTheirBuffers(t *testing.T) {
	// Of the parts 1, 1, 2, 4, 8, 8, 8 and 8 MiB, the seventh completes a group, and the eighth is the last.
	for othersHold, deferred := range map[int]int64{0: 24 * mib, 128 * mib: 0} {
		synctest.Test(t, func(t *testing.T) {
			g := &deferringGateway{stage: make(chan struct{})}
			c := New(Config{Asker: g, StepTimeout: time.Hour, BodyCredit: 256 * mib, Ready: ready})
			for i := range othersHold / model.MaxExtentBytes {
				require.NotNil(t, c.credit.try(fmt.Sprint("other", i), credit.Shared, len(classes)-1))
			}
			done := make(chan error, 1)
			go func() { done <- upload(t, c, make([]byte, 40*mib)) }()
			synctest.Wait()
			assert.Equal(t, deferred, g.deferred.Load())
			held, _ := c.BodyMemory()
			assert.Equal(t, deferred, held-int64(othersHold))

			close(g.stage)
			require.NoError(t, <-done)
			held, _ = c.BodyMemory()
			assert.EqualValues(t, othersHold, held)
		})
	}
}
