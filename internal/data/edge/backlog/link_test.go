package backlog

import (
	"fmt"
	"math/bits"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// sharedLink is the incoming link of one of three equal nodes, which TCP divides by connection. Each part crosses it
// once from its client. Two more crossings stand for the parts of the other nodes.
type sharedLink struct {
	*node
	rate  int64 // bytes per second
	lanes [2]chan struct{}
}

const (
	packetBytes = 64 << 10
	socketBytes = 2 * packetBytes // arrive even if an upload is not read
)

// carry sends bytes on a connection. Connections that start at the same instant queue by their number. Otherwise Go's
// scheduler would decide the results.
func (l *sharedLink) carry(connection int, bytes int64, arrived func(int64)) {
	l.elapse(time.Duration(1 + connection))
	for ; bytes > 0 && l.ctx.Err() == nil; bytes -= packetBytes {
		l.link <- struct{}{}
		l.elapse(time.Duration(packetBytes * int64(time.Second) / l.rate))
		<-l.link
		arrived(packetBytes)
	}
}

func (l *sharedLink) put(number int, size int64, patience time.Duration) (completed bool) {
	deadline, u := time.Now().Add(patience), l.Open("", size)
	defer func() { u.Close(completed) }()
	var parts sync.WaitGroup
	defer parts.Wait()
	connection := len(l.lanes) + 2*number
	parts.Go(func() { l.carry(connection, socketBytes, func(int64) {}) })
	for left := size; left > 0; {
		bytes, err := u.Await(l.ctx, min(8*mib, int64(1)<<bits.Len64(uint64(left-1))))
		if err != nil || time.Now().After(deadline) {
			return false
		}
		bytes = min(bytes, left) // as in package edge, parts are powers of two, except for the last
		l.carry(connection+1, bytes, u.Received)
		left -= bytes
		done := u.Send(bytes)
		parts.Go(func() {
			var copies sync.WaitGroup
			for i, lane := range l.lanes {
				copies.Go(func() { lane <- struct{}{}; l.carry(i, bytes, func(int64) {}); <-lane })
			}
			copies.Wait()
			done(true)
		})
	}
	parts.Wait()
	return time.Now().Before(deadline)
}

// On a full link, uploads slow each other. If that made them count as slow clients, ever more would be admitted.
func TestGoodputLevelsOffOnALinkThatClientsShareWithReplication(t *testing.T) {
	// Both are durations, in files that the link can carry. Files in flight are not counted, so a measurement that
	// begins on an empty link understates the goodput.
	const warmUp, files = 10, 40
	for _, megabits := range []int64{10, 20, 40, 100} {
		for _, size := range []int64{4 * mib, 8 * mib, 16 * mib} {
			t.Run(fmt.Sprintf("%d Mbit, %d MiB", megabits, size/mib), func(t *testing.T) {
				onNode(t, func(t *testing.T, n *node) {
					l := &sharedLink{n, megabits * 1e6 / 8,
						[2]chan struct{}{make(chan struct{}, 1), make(chan struct{}, 1)}}
					fileTime := time.Duration(3 * size * int64(time.Second) / l.rate)
					var completed atomic.Int64
					var early int64
					for number := range 10 * (warmUp + files) {
						switch number {
						case 10 * warmUp:
							early = completed.Load()
						case 10 * files:
							assert.Greater(t, completed.Load(), int64(files*3/4), "from the start")
						}
						n.Go(func() {
							if l.put(number, size, max(4*fileTime, 20*time.Second)) {
								completed.Add(1)
							}
						})
						n.elapse(fileTime / 10)
					}
					assert.GreaterOrEqual(t, completed.Load()-early, int64(files*85/100), "after the warm-up")
				})
			})
		}
	}
}
