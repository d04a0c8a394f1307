package bulk

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

const (
	frame      = 1000
	control    = messages.Priority_PRIORITY_CONTROL
	client     = messages.Priority_PRIORITY_CLIENT
	background = messages.Priority_PRIORITY_BACKGROUND
)

// pair is a Sender and its peer.
type pair struct {
	*Sender
	t         *testing.T
	now       time.Time
	receivers [Lanes]Receiver
	arrived   []*messages.BulkFrame
	notices   []string
}

func newPair(t *testing.T) *pair { return &pair{Sender: NewSender(frame), t: t} }

func content(id uint64, size int) []byte { return bytes.Repeat(fmt.Append(nil, id, "."), size)[:size] }

// send queues a request, or a reply if from is empty.
func (p *pair) send(from string, id uint64, size int, priority messages.Priority, ordered bool) {
	data := content(id, size)
	_, ok := p.Push(&messages.BulkFrame{Target: "to", SenderPath: from, Envelope: &messages.Envelope{
		Parts: [][]byte{data[:size/3], nil, data[size/3:]}, Request: id, Priority: priority, Ordered: ordered,
	}}, p.now)
	require.True(p.t, ok)
}

// carry delivers up to the given number of frames.
func (p *pair) carry(on Lane, frames int) {
	for range frames {
		f := p.Next(on)
		if f == nil {
			return
		}
		for _, r := range f.Ping.GetReplying() {
			p.notices = append(p.notices, fmt.Sprint("there: ", r.Actor, r.Ids))
		}
		m, ack, err := p.receivers[on].Receive(f)
		require.NoError(p.t, err)
		if m != nil {
			p.arrived = append(p.arrived, m)
		}
		if ack != nil {
			for _, r := range p.Acknowledged(on, ack) {
				p.notices = append(p.notices, fmt.Sprint("here: ", r.Actor, r.Ids))
			}
		}
	}
}

func (p *pair) tick() []Lane {
	p.now = p.now.Add(TickEvery)
	return p.Tick(p.now)
}

func (p *pair) drain() {
	for range 2 {
		p.tick()
		p.carry(Express, math.MaxInt)
		p.carry(Content, math.MaxInt)
	}
	require.False(p.t, p.Busy())
	require.Empty(p.t, p.receivers[Express].partial)
	require.Empty(p.t, p.receivers[Content].partial)
}

func TestMessagesArriveIntactAndInOrderUnlessCancelled(t *testing.T) {
	for seed := range uint64(20) {
		p, random := newPair(t), rand.New(rand.NewPCG(seed, 0))
		sizes, missing := map[uint64]int{}, map[uint64]bool{}
		for id := uint64(1); id < 500; id++ {
			sizes[id], missing[id] = random.IntN(8*frame)>>random.IntN(4), true
			p.send(fmt.Sprint(id%60), id, sizes[id], messages.Priority(id%3), id%2 == 0)
			p.carry(Lane(random.IntN(2)), random.IntN(4))
			if old := 1 + random.Uint64N(id); random.IntN(4) == 0 {
				p.Cancel(fmt.Sprint(old%60), old)
				delete(missing, old)
			}
		}
		p.drain()
		last := map[string]uint64{}
		for _, m := range p.arrived {
			e := m.Envelope
			require.Equal(t, content(e.Request, sizes[e.Request]), e.Payload)
			require.True(t, !e.Ordered || e.Request > last[m.SenderPath])
			last[m.SenderPath] = e.Request
			delete(missing, e.Request)
		}
		require.Empty(t, missing)
	}
}

func TestPrioritiesShareALane(t *testing.T) {
	p := newPair(t)
	for range 200 {
		for _, priority := range []messages.Priority{background, client, control} {
			p.send("a", 1, frame, priority, true)
		}
	}
	p.carry(Content, 210)
	got := map[messages.Priority]int{}
	for _, m := range p.arrived {
		got[m.Envelope.Priority]++
	}
	assert.Equal(t, map[messages.Priority]int{control: 160, client: 40, background: 10}, got)
}

func TestSmallMessagesOvertakeLargeOnes(t *testing.T) {
	p := newPair(t)
	p.send("a", 1, 100*frame, client, false)
	p.send("a", 2, 10, client, false)
	p.send("b", 3, 10, client, true)
	p.carry(Express, 1)
	p.carry(Content, 2)
	assert.Len(t, p.arrived, 2)
}

func TestCancelledTransfersStop(t *testing.T) {
	p, requester := newPair(t), newPair(t)
	p.send("a", 1, 100*frame, client, false)
	p.send("", 1, 100*frame, client, false)
	p.carry(Content, 2)
	p.Cancel("a", 1)
	assert.Greater(t, p.Stats().QueuedBytes, uint64(90*frame), "the reply is to another request")
	requester.Cancel("to", 1)
	p.DropReplies(requester.Next(Express).Ping.Cancelled)
	p.drain()
	assert.Empty(t, p.arrived)
	assert.EqualValues(t, 2*frame, p.Stats().SentBytes)
}

func TestProgressNeedsAPeerThatResponds(t *testing.T) {
	p := newPair(t)
	p.send("a", 1, 1000*frame, client, false)
	p.send("", 2, 1000*frame, client, false)
	for range 2 * stallTicks {
		p.notices = nil
		require.Empty(t, p.tick())
		p.carry(Express, 1)
		require.Equal(t, []string{"there: to[2]", "here: a[1]"}, p.notices)
		p.carry(Content, 1)
	}
	for range stallTicks { // only the content's connection is stuck
		require.Empty(t, p.tick())
		p.carry(Express, 1)
	}
	require.Equal(t, []Lane{Content}, p.tick())
	assert.Equal(t, 2, p.Reset(Content))
	p.notices, p.receivers[Content] = nil, Receiver{}
	p.carry(Express, 1)
	p.notices = nil
	p.drain()
	assert.Empty(t, p.notices, "lost messages make no progress")
}

func TestReceiverLimitsItsMemory(t *testing.T) {
	receive := func(r *Receiver, number, remaining uint64) error {
		_, _, err := r.Receive(&messages.BulkFrame{
			Message: number, RemainingBytes: remaining, Envelope: &messages.Envelope{Payload: []byte("x")},
		})
		return err
	}
	var r Receiver
	assert.Error(t, receive(&r, 1, runtime.MaxBulkBytes))
	assert.Error(t, receive(&r, 1, math.MaxUint64))
	for number := range uint64(3 * maxPartial) {
		require.NoError(t, receive(&r, number, 5))
	}
	assert.Error(t, receive(&r, 100, 5))
	assert.Error(t, receive(&r, 1, 5), "a message must not grow")
}

// Ticks may be running already when a message is queued. It is then too young for the first one.
func TestTick_ReportsProgressWithinTheLeastTimeout(t *testing.T) {
	for _, firstTick := range []time.Duration{time.Millisecond, TickEvery - time.Millisecond, TickEvery} {
		p := newPair(t)
		began := p.now
		p.send("from", 1, 100*frame, background, true)
		for p.now = began.Add(firstTick); ; p.now = p.now.Add(TickEvery) {
			p.Tick(p.now)
			p.carry(Express, 1)
			if len(p.notices) > 0 {
				break
			}
			require.Less(t, p.now.Sub(began), time.Minute, "there is no report")
		}
		const roundTrip = 50 * time.Millisecond
		assert.Less(t, p.now.Sub(began)+roundTrip, runtime.LeastProgressTimeout)
	}
}
