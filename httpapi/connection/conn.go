package connection

import (
	"errors"
	"math"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"tiercel/httpapi/admission"
	"tiercel/httpapi/meters"
	"tiercel/internal/data/credit"
)

// Conn is the connection of one client. It adds time limits to those of fasthttp, which
// bounds idle time and the wait for a header. A body, or a response, may take as long as
// needed, with pauses of up to StallTimeout:
//
//	idle ──first byte──▶ header ──handler──▶ body ──handler returns──▶ response ─▶ idle
//	   IdleTimeout         HeaderTimeout       patience                  patience
//
// While requests or memory are short (crowded), and in any anonymous request, a client that pauses for
// CrowdedStallTimeout is cut off; a client that had paused for that long before they became short
// is cut off about shortageCheck later. So is a client below MinBytesPerSecond on average once the
// time spent waiting for it exceeds RateGrace. Time in which the server neither reads nor writes
// (a queued write, a slow disk) does not count against it.
//
// Read and Write are called by one goroutine at a time each; Close by any.
type Conn struct {
	net.Conn
	owner  *Listener
	source Source // guarded by owner.mu

	balancer *balancerConn               // nil unless the socket's peer is a load balancer
	client   atomic.Pointer[net.TCPAddr] // from its PROXY header

	Session admission.Session
	known   bool // it has authenticated; used by the goroutine of its requests

	// Continued says that the next BeginRequest is for the same request, which has got 100 Continue.
	Continued bool

	pacing      bool  // a body is being read: our deadlines hold
	Taken       int64 // bytes of that body that have come out of its framing
	armed       bool  // the read deadline is ours
	in, out     transfer
	readBy      readDeadline  // of fasthttp
	discarded   atomic.Int64  // bytes of bodies that no handler read
	discardDone chan struct{} // closed when DiscardInBackground is done; nil if it was not called
	sawBytes    atomic.Bool
	Linger      atomic.Bool // the client may still be sending: see Close
	once        sync.Once
	closeErr    error

	uploading     atomic.Bool   // the handler needs a body from the socket, and has not returned
	hungUpAt      time.Time     // when cancelAbandoned first saw the connection closed
	began         atomic.Int64  // of the current request, in nanoseconds since processStart
	sincePrevious time.Duration // from the previous request, or the accept, to the current one

	downloading atomic.Bool // the current response has reached downloadBytes
	tracked     atomic.Bool // by the Pacer
	inflow      inflow

	Meter meters.Meter
}

// transfer measures one direction of one request: its bytes, and how long the server has waited for the client.
type transfer struct {
	deadline time.Time // that is armed, zero: none of ours
	waited   time.Duration
	bytes    int64
	held     int // size of the send queue if the client has read nothing since deadline was set
}

// shortageCheck is how often a client that has paused for CrowdedStallTimeout is judged again, because memory or
// connections may have become short meanwhile.
const shortageCheck = time.Second

// noProgress is what queued returns if it is not known: as if the client had taken nothing.
const noProgress = math.MaxInt

// errTooSlow is the error of a client that stayed below the minimum rate. As a net.Error it is a timeout.
var errTooSlow error = slowError{}

type slowError struct{}

func (slowError) Error() string   { return "the client is slower than the minimum rate" }
func (slowError) Timeout() bool   { return true }
func (slowError) Temporary() bool { return false }

// BeginBody takes the read deadline over for the body of a request, which has size bytes (-1 if unknown).
func (c *Conn) BeginBody(size int64) {
	c.pacing = true
	c.in = transfer{}
	c.Taken = 0
	// Only while this is set does cancelAbandoned check whether the client has left.
	c.uploading.Store(size > credit.SmallBytes) // it may wait before its first read
}

// Limits of what a body may cost on the wire: chunks of one byte take six.
const (
	framingBytes    = 256 << 10
	framingPerTaken = 8
)

// errFraming is the error of a body that is nearly all framing, such as endless chunk extensions.
var errFraming = errors.New("the framing of the body is many times its content")

// EndBody returns the read deadline to fasthttp. The rest of the body gets only a short time, because fasthttp drains
// it before the next request.
func (c *Conn) EndBody() {
	c.pacing = false
	c.uploading.Store(false)
	if c.armed {
		c.armed = false
		// An error here is one that the next read returns, too.
		_ = c.Conn.SetReadDeadline(time.Now().Add(c.owner.limits.LingerTimeout))
	}
}

// BeginRequest records when the handler of a request has begun, and starts the measure of what is written.
func (c *Conn) BeginRequest(now time.Time) {
	if !c.Continued {
		began := int64(now.Sub(processStart))
		c.sincePrevious = time.Duration(began - c.began.Swap(began))
	}
	c.Continued = false
	c.out.waited = 0
	c.out.bytes = 0
	c.downloading.Store(false)
}

func (c *Conn) Read(p []byte) (int, error) {
	from := c.Conn
	if c.balancer != nil {
		from = c.balancer
	}
	if !c.pacing {
		if err := c.readBy.apply(c.Conn.SetReadDeadline); err != nil {
			return 0, err
		}
		n, err := from.Read(p)
		c.received(n)
		return n, err
	}
	c.readBy = readDeadline{}
	c.uploading.Store(true)
	silent := time.Now() // since then the client has sent nothing
	c.Session.BeginWait(admission.Reading, silent)
	defer c.Session.EndWait(admission.Reading)
	wait := c.owner.limits.CrowdedStallTimeout
	for {
		if err := c.Session.Revoked(); err != nil {
			return 0, err
		}
		start := time.Now()
		if err := c.in.arm(start, wait, c.Conn.SetReadDeadline); err != nil {
			return 0, err
		}
		c.armed = true
		n, err := from.Read(p)
		c.received(n)
		c.owner.Windows.received(c.Conn, &c.inflow, n)
		// Bytes of this read are not parsed yet, and may be a large piece.
		// c.in.bytes counts the wire and Taken the content, so their difference is the framing.
		framing := c.in.bytes-c.Taken > framingBytes+framingPerTaken*c.Taken
		c.in.add(n, time.Since(start))
		switch {
		// The deadline is only the short one, for a crowded server. If the client may pause for longer, keep waiting,
		// and check again every shortageCheck.
		case n == 0 && errors.Is(err, os.ErrDeadlineExceeded) && c.owner.waitsFor(c, time.Since(silent)):
			c.in.deadline = time.Time{}
			wait = min(wait, shortageCheck)
			continue
		case err != nil:
		case framing:
			err = errFraming
		case c.owner.tooSlow(c, &c.in):
			err = errTooSlow
		}
		return n, err
	}
}

func (c *Conn) Write(p []byte) (int, error) {
	// This is checked at each write, because the Pacer drops a download that is idle.
	if c.out.bytes+int64(len(p)) >= downloadBytes {
		c.owner.Pacer.track(c)
	}
	// Yield each time that the response passes a multiple of yieldBytes, so that downloads do not delay heartbeats.
	if c.out.bytes%yieldBytes+int64(len(p)) >= yieldBytes {
		yieldCPU()
	}
	written := 0
	silent := time.Now() // since then the client has taken nothing
	c.Session.BeginWait(admission.Writing, silent)
	defer c.Session.EndWait(admission.Writing)
	wait := c.owner.limits.CrowdedStallTimeout
	for start := silent; ; start = time.Now() {
		discarded := c.discarded.Load()
		// arm is about to set a new deadline. Note the send queue, to tell at that deadline whether the client has
		// read.
		if c.out.deadline.Sub(start) < wait {
			c.out.held = queued(c.Conn)
		}
		if err := c.out.arm(start, wait, c.Conn.SetWriteDeadline); err != nil {
			return written, err
		}
		n, err := c.Conn.Write(p[written:])
		written += n
		c.out.add(n, time.Since(start))
		// Without a read by the client, the send queue grows by just what was written.
		c.out.held += n
		c.owner.sent(n)
		c.Meter.Sent(n)
		if err == nil || !errors.Is(err, os.ErrDeadlineExceeded) || c.owner.tooSlow(c, &c.out) {
			return written, err
		}
		// The client has made progress if any bytes were written, the send queue has shrunk, or it is still sending its
		// request.
		if n > 0 || queued(c.Conn) < c.out.held || c.discarded.Load() > discarded {
			silent = time.Now()
			wait = c.owner.limits.CrowdedStallTimeout
		} else if !c.owner.waitsFor(c, time.Since(silent)) {
			return written, err
		} else {
			wait = min(wait, shortageCheck)
		}
		c.out.deadline = time.Time{}
	}
}

func (c *Conn) received(n int) {
	if n > 0 {
		if !c.sawBytes.Load() {
			c.sawBytes.Store(true)
		}
		c.owner.received(n)
		c.Meter.Received(n)
	}
}

// Close closes the connection. If the client may still be sending, closing immediately would make its kernel discard
// our response. Close therefore shuts down the write side first, then reads and discards input, within limits, until
// the client closes its side.
func (c *Conn) Close() error {
	c.once.Do(func() {
		if c.Linger.Load() {
			c.lingerOn(lingerTime)
		}
		c.closeErr = c.Conn.Close()
		c.Session.Close()
		c.owner.release(c)
	})
	return c.closeErr
}

// Limits on the data that is read and dropped so that an answer arrives. A client that sends more than that before it
// reads may lose the answer.
const (
	lingerBytes = 16 << 30
	lingerTime  = 10 * time.Minute
	lingerCheck = time.Second // how often it is checked for a shutdown meanwhile
)

func (c *Conn) lingerOn(longest time.Duration) {
	half, ok := c.Conn.(interface{ CloseWrite() error })
	if !ok || half.CloseWrite() != nil {
		return
	}
	// DiscardInBackground is reading already.
	if c.discardDone != nil {
		<-c.discardDone
		return
	}
	c.discard(longest)
}

// DiscardInBackground drops what the client still sends while a long answer is written: a client
// that reads only once it has sent everything would otherwise wait for us, and we for it.
// Nobody may read from the connection afterwards.
func (c *Conn) DiscardInBackground() {
	c.discardDone = make(chan struct{})
	c.Linger.Store(true)
	c.owner.limits.Env.Go(func() {
		defer close(c.discardDone)
		c.discard(lingerTime)
	})
}

var discards = sync.Pool{New: func() any { return new([64 << 10]byte) }}

// discard reads and drops until the client ends its side, has sent nothing for
// LingerTimeout, or has used up the bounds. A shutdown leaves it a moment.
func (c *Conn) discard(longest time.Duration) {
	buf := discards.Get().(*[64 << 10]byte)
	defer discards.Put(buf)
	began := time.Now()
	for seenAt := began; c.discarded.Load() < lingerBytes; {
		// The listener is closed when the server shuts down, which must not wait long for a refused client.
		if c.owner.closed() {
			longest = min(longest, lingerCheck)
		}
		now := time.Now()
		wait := min(c.owner.limits.LingerTimeout-now.Sub(seenAt), longest-now.Sub(began), lingerCheck)
		if wait <= 0 || c.Conn.SetReadDeadline(now.Add(wait)) != nil {
			return
		}
		n, err := c.Conn.Read(buf[:])
		if n > 0 {
			seenAt = time.Now()
			c.discarded.Add(int64(n))
			c.owner.received(n)
			c.Meter.Received(n)
		}
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			return
		}
	}
}

// arm makes sure that the armed deadline is at least stall away. It is set to an
// eighth more, so that a steady transfer rarely sets it.
func (t *transfer) arm(now time.Time, stall time.Duration, set func(time.Time) error) error {
	if t.deadline.Sub(now) >= stall {
		return nil
	}
	t.deadline = now.Add(stall + stall/8)
	return set(t.deadline)
}

func (t *transfer) add(n int, waited time.Duration) {
	t.bytes += int64(n)
	t.waited += waited
}
