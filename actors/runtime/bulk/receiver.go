package bulk

import (
	"bytes"
	"io"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// Receiver reassembles the messages of one connection. The zero value is ready for use.
type Receiver struct {
	frames  uint64
	partial map[uint64]*messages.BulkFrame // by number; RemainingBytes is what is missing
}

// Receive handles a frame. It keeps the frame, but copies its payload. It returns the message that the frame completes,
// and the acknowledgement to send; either may be nil. After an error (corrupt), the connection must be closed.
func (r *Receiver) Receive(f *messages.BulkFrame) (complete *messages.BulkFrame, ack *messages.BulkAck, err error) {
	payload := f.Envelope.Joined()
	return r.ReceiveFrom(f, bytes.NewReader(payload), len(payload))
}

// ReceiveFrom is Receive for a frame whose payload is the next bytes of a connection. It also returns its errors.
func (r *Receiver) ReceiveFrom(
	f *messages.BulkFrame, payload io.Reader, size int,
) (complete *messages.BulkFrame, ack *messages.BulkAck, err error) {
	const op = "receive a frame"
	r.frames++
	// Only pings are acknowledged. The count confirms all earlier frames as well.
	if f.Ping != nil {
		ack = &messages.BulkAck{Frames: r.frames}
		// The sender has cancelled these messages after their first frames, and will not complete them.
		for _, number := range f.Ping.Aborted {
			delete(r.partial, number)
		}
	}
	// The frame is only a ping.
	if f.Envelope == nil && size == 0 {
		return nil, ack, nil
	}
	m := r.partial[f.Message]
	// The peer's numbers decide how much memory is allocated, so they are checked first. The sum can overflow, which is
	// why RemainingBytes is also compared alone.
	missing := uint64(size) + f.RemainingBytes
	switch {
	case f.Envelope == nil, max(missing, f.RemainingBytes) > runtime.MaxBulkBytes || (m != nil &&
		m.RemainingBytes != missing):
		return nil, nil, model.Errorf(model.CodeCorrupt, op, "message %d has an invalid length", f.Message)
	case m == nil && f.RemainingBytes > 0 && len(r.partial) >= maxPartial*len(frameCost):
		// A Sender has at most maxPartial incomplete messages for each priority.
		return nil, nil, model.Errorf(model.CodeCorrupt, op, "more than %d messages are incomplete", len(r.partial))
	case m == nil:
		// The first frame has the addresses, and becomes the message. Its buffer has room for the whole payload.
		m = f
		m.Envelope.Payload = runtime.NewPayload(m.Envelope, int(missing))
		m.Envelope.Parts = nil
	}
	have := len(m.Envelope.Payload)
	m.Envelope.Payload = m.Envelope.Payload[:have+size]
	if _, err := io.ReadFull(payload, m.Envelope.Payload[have:]); err != nil {
		return nil, nil, err
	}
	if m.RemainingBytes = f.RemainingBytes; m.RemainingBytes == 0 {
		delete(r.partial, f.Message)
		return m, ack, nil
	}
	if r.partial == nil {
		r.partial = make(map[uint64]*messages.BulkFrame)
	}
	r.partial[f.Message] = m
	return nil, ack, nil
}

// Message addresses a result of runtime.SealBulk, for Sender.Push. sender may be nil.
func Message(to, sender *actor.PID, e *messages.Envelope) *messages.BulkFrame {
	// The mark identifies the intended node, so that another node that now has its address drops the message.
	e.To = runtime.MarkOf(to)
	return &messages.BulkFrame{
		Target: to.Id, SenderAddress: sender.GetAddress(), SenderPath: sender.GetId(), Envelope: e,
	}
}

// Notify sends a messages.Progress to each of the requesters that still runs.
func Notify(system *actor.ActorSystem, progressed []*messages.Requests) {
	for _, of := range progressed {
		if process, ok := system.ProcessRegistry.GetLocal(of.Actor); ok {
			process.SendUserMessage(system.NewLocalPID(of.Actor), &messages.Progress{Requests: of.Ids})
		}
	}
}
