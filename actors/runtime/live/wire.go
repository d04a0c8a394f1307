package live

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/actors/runtime/bulk"
	"tiercel/cluster/model"
	"tiercel/internal/tlsbatch"
	"tiercel/messages"
)

// The protocol of a bulk lane. Each end first sends the line "BULK <versions> <address>". Then one end sends frames,
// and the other acknowledgements. Each is the length of a head (4 bytes, little-endian), the length of a payload (4
// bytes), the head and the payload. The head is a BulkFrame or a BulkAck without content. The actor's whole message is
// payload, cut into frames. So content passes between its buffer and the socket without a copy.
const (
	laneMagic   = "BULK"
	prefixBytes = 8
	// wireBufferBytes is the buffer for small reads, and for small writes under TLS.
	wireBufferBytes = 16 << 10
)

// tlsBuffers are for the connections between nodes. Each lane holds one while it writes or reads.
var tlsBuffers = &tlsbatch.Pool{Limit: 256}

var errFrame error = model.Errorf(model.CodeCorrupt, "receive a frame", "it is malformed")

// wire is one end of a lane's connection. One goroutine may read while another writes.
type wire struct {
	r    *bufio.Reader
	head []byte // of the last frame that was read

	conn     net.Conn
	buffered *bufio.Writer  // nil: conn writes many buffers with one system call
	records  *tlsbatch.Conn // below the TLS of conn; may be nil
	heads    []byte
	out      net.Buffers
}

func newWire(conn net.Conn) *wire {
	w := &wire{r: bufio.NewReaderSize(conn, wireBufferBytes), conn: conn}
	// Only a bare TCP connection writes net.Buffers with writev. Any other would write each small head separately.
	if _, plain := conn.(*net.TCPConn); !plain {
		w.buffered = bufio.NewWriterSize(conn, wireBufferBytes)
	}
	return w
}

// greet exchanges the first lines, and returns the peer's address. It fails if the two share no version.
func (w *wire) greet(own string) (peer string, err error) {
	if _, err := fmt.Fprintln(w.conn, laneMagic, model.PeerFormat.Range(), own); err != nil {
		return "", err
	}
	line, err := w.r.ReadSlice('\n')
	if err != nil {
		return "", err
	}
	fields := strings.Fields(string(line))
	if len(fields) != 3 || fields[0] != laneMagic {
		return "", errFrame
	}
	return fields[2], model.PeerFormat.CheckRange("connect to a peer", "the node at "+fields[2], fields[1])
}

// add queues a message and its payload for flush.
func (w *wire) add(m proto.Message, payload [][]byte) (err error) {
	start := len(w.heads)
	size := 0
	if w.heads, err = (proto.MarshalOptions{}).MarshalAppend(append(w.heads, make([]byte, prefixBytes)...),
		m); err != nil {
		return err
	}
	for _, part := range payload {
		size += len(part)
	}
	head := w.heads[start:]
	binary.LittleEndian.PutUint32(head, uint32(len(head)-prefixBytes))
	binary.LittleEndian.PutUint32(head[4:], uint32(size))
	w.out = append(append(w.out, head), payload...)
	return nil
}

// flush writes what was queued. Afterwards it refers to no payload.
func (w *wire) flush() (err error) {
	// WriteTo consumes its slice, so it gets a copy, and w.out keeps its capacity.
	if rest := w.out; w.buffered == nil {
		_, err = rest.WriteTo(w.conn)
	} else if _, err = rest.WriteTo(w.buffered); err == nil {
		err = w.buffered.Flush()
	}
	clear(w.out)
	w.out = w.out[:0]
	w.heads = w.heads[:0]
	return err
}

// writeFrames writes frames, and takes their payloads out of them.
func (w *wire) writeFrames(frames []*messages.BulkFrame) error {
	for _, f := range frames {
		payload := f.Envelope.GetParts()
		if payload != nil {
			// The payload follows the protobuf message, and must not be encoded in it as well.
			f.Envelope.Parts = nil
		}
		if err := w.add(f, payload); err != nil {
			return err
		}
	}
	if w.records != nil {
		return w.records.Batch(w.flush)
	}
	return w.flush()
}

// read reads a message. The caller must then read its payload from w.r.
func (w *wire) read(m proto.Message) (payloadBytes int, err error) {
	prefix, err := w.r.Peek(prefixBytes)
	if err != nil {
		return 0, err
	}
	head := binary.LittleEndian.Uint32(prefix)
	payload := binary.LittleEndian.Uint32(prefix[4:])
	// The peer chooses these lengths, so they are checked before memory is allocated. A head never has content, so
	// MaxBulkBytes is only a generous bound for it.
	if head > runtime.MaxBulkBytes || payload > bulk.FrameBytes {
		return 0, errFrame
	}
	w.head = slices.Grow(w.head[:0], prefixBytes+int(head))[:prefixBytes+head]
	if _, err := io.ReadFull(w.r, w.head); err != nil {
		return 0, err
	}
	if messages.FromPeer.Decode(w.head[prefixBytes:], m) != nil {
		return 0, errFrame
	}
	return int(payload), nil
}
