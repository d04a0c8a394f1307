package runtime

import (
	"log/slog"
	"strings"
	"sync/atomic"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// This file converts between messages and Envelopes, the only form in which a message travels between nodes. Seal and
// SealBulk wrap a message at the sender, and Open unwraps it at the receiver. Nothing is encrypted here.
//
// An Envelope has the name of the message's type, the encoded message, and the node and incarnation of its sender. Both
// sides check the type with allowedInEnvelope, because the receiver cannot rely on the sender's check.

// MaxMessageBytes limits the encoded size of a control message between nodes. A log entry has at most half that size,
// so that it always fits. File content uses the bulk transport.
const MaxMessageBytes = 1 << 20

// MaxBulkBytes limits the encoded size of a message on the bulk transport.
const MaxBulkBytes = 32 << 20

// opSeal is the operation in the errors of Seal and SealBulk.
const opSeal = "send to another node"

// transport is one of the two ways in which an Envelope travels.
type transport uint8

const (
	// controlTransport sends the Envelope as a protobuf message, with the encoded message in Payload.
	controlTransport transport = iota
	// bulkTransport sends the encoded message from Parts. These refer to the large fields of the original message, so
	// that file content is not copied.
	bulkTransport
)

// Seal wraps msg for the control transport. msg is a protobuf message, or an Envelope from Context.Encode.
//
// It returns too_large above MaxMessageBytes, and invalid_argument if msg must not leave the node or cannot be encoded.
func Seal(rt Runtime, msg any) (*messages.Envelope, error) {
	envelope, err := seal(rt, msg, controlTransport, MaxMessageBytes)
	if err != nil {
		return nil, err
	}
	// An Envelope from Context.Encode was encoded for the bulk transport, so its message is in Parts.
	envelope.Payload = envelope.Joined()
	envelope.Parts = nil
	return envelope, nil
}

// SealBulk is Seal for the bulk transport, up to MaxBulkBytes. The result shares memory with msg, so the content of msg
// must not change until the Envelope has been sent.
func SealBulk(rt Runtime, msg any) (*messages.Envelope, error) {
	envelope, err := seal(rt, msg, bulkTransport, MaxBulkBytes)
	if err != nil {
		return nil, err
	}
	// Parts is empty only if msg is an Envelope from Seal, which no actor passes. The result must have Parts in any
	// case, because that marks an Envelope as one for the bulk transport.
	if len(envelope.Parts) == 0 {
		envelope.Parts = [][]byte{envelope.Payload}
		envelope.Payload = nil
	}
	return envelope, nil
}

// seal returns a new Envelope for msg, with this process as its origin.
func seal(rt Runtime, msg any, via transport, maxBytes int) (*messages.Envelope, error) {
	envelope, err := encode(msg, via)
	if err != nil {
		return nil, err
	}
	if size := envelope.PayloadBytes(); size > maxBytes {
		return nil, model.Errorf(model.CodeTooLarge, opSeal,
			"%s has %d bytes; at most %d travel between nodes, send less at a time", envelope.Type, size, maxBytes)
	}
	envelope.Origin = string(rt.Node())
	envelope.Incarnation = rt.Incarnation()
	return envelope, nil
}

// encode returns a new Envelope with the type and the encoding of msg.
func encode(msg any, via transport) (*messages.Envelope, error) {
	// An actor that sends one message to many nodes encodes it once, with Context.Encode. Each send needs a copy of
	// that Envelope, because the transport writes the receiver into it. The copies share the encoded bytes. An Envelope
	// with a forbidden type is rejected below, because no Envelope may contain another one.
	encoded, isEncoded := msg.(*messages.Envelope)
	if isEncoded && allowedInEnvelope(protoreflect.FullName(encoded.GetType())) {
		return encoded.Share(), nil
	}

	m, isProto := msg.(proto.Message)
	if !isProto {
		return nil, model.Errorf(model.CodeInvalidArgument, opSeal,
			"a %s is not a protobuf message; only those travel between nodes", goTypeName(msg))
	}
	name := m.ProtoReflect().Descriptor().FullName()
	if !allowedInEnvelope(name) {
		return nil, model.Errorf(model.CodeInvalidArgument, opSeal, "%s is not a message between nodes", name)
	}

	envelope := &messages.Envelope{Type: string(name)}
	var err error
	if via == bulkTransport {
		envelope.Classify(m) // sets the priority and the ordering with which the bulk transport sends it
		envelope.Parts, err = messages.MarshalShared(m)
	} else {
		envelope.Payload, err = proto.MarshalOptions{Deterministic: true}.Marshal(m)
	}
	if err != nil {
		return nil, model.Errorf(model.CodeInvalidArgument, opSeal, "%s cannot be encoded: %w", name, err)
	}
	return envelope, nil
}

// Refuse counts and logs a message that was not sent because Seal or SealBulk returned err. The sending actor is not
// told: for it, the message is lost.
func Refuse(host Host, to *actor.PID, err error) {
	counter := &host.Counters().UnsendableMessages
	if model.CodeOf(err) == model.CodeTooLarge {
		counter = &host.Counters().OversizeMessages
	}
	count, worthLogging := Count(counter) // only at powers of two, so that a flood cannot fill the disk
	if worthLogging {
		host.Log().Error("message to another node refused",
			slog.String("to", to.GetAddress()+"/"+to.GetId()), slog.Uint64("count", count), slog.Any("error", err))
	}
}

// Open returns the message inside an Envelope from another node. The message may share memory with the Envelope.
//
// If the message must be dropped, Open counts and logs that, and returns nil. No Envelope makes the receiver fail: an
// unknown type, for example, may come from a node that runs a newer version.
func Open(host Host, envelope *messages.Envelope) proto.Message {
	msg, counter, err := open(host, envelope)
	if err == nil {
		return msg
	}
	count, worthLogging := Count(counter)
	if worthLogging {
		host.Log().Warn("message from another node dropped",
			slog.String("origin", envelope.GetOrigin()), slog.Uint64("count", count), slog.Any("error", err))
	}
	return nil
}

// open checks and decodes an Envelope. With an error, it returns the counter for that kind of failure.
func open(host Host, envelope *messages.Envelope) (proto.Message, *atomic.Uint64, error) {
	const op = "receive from another node"
	counters := host.Counters()
	name := protoreflect.FullName(envelope.GetType())

	if misdirected(host, envelope) {
		return nil, &counters.Misdirected, model.Errorf(model.CodeUnavailable, op,
			"the %s is for another node, which had this address before", name)
	}

	// Admit records the highest incarnation of each node, and rejects the delayed messages of its earlier processes.
	origin := model.NodeID(envelope.GetOrigin())
	if !identityMessages[name] && !host.Admit(origin, envelope.GetIncarnation()) {
		return nil, &counters.StaleIncarnations, model.Errorf(model.CodeStaleEpoch, op,
			"the message is of incarnation %d of %s, which has started anew since",
			envelope.GetIncarnation(), envelope.GetOrigin())
	}

	// The registry has every protobuf type that is linked into the program, so finding a type does not make it safe.
	messageType, err := protoregistry.GlobalTypes.FindMessageByName(name)
	if err != nil || !allowedInEnvelope(name) {
		return nil, &counters.UnknownEnvelopes, model.Errorf(model.CodeInvalidArgument, op,
			"this version knows no message %q", envelope.GetType())
	}
	msg := messageType.New().Interface()
	if err := messages.UnmarshalShared(envelope.Joined(), msg); err != nil {
		return nil, &counters.UnknownEnvelopes, model.Errorf(model.CodeCorrupt, op, "the %s cannot be decoded: %w",
			envelope.GetType(), err)
	}
	return msg, nil, nil
}

// misdirected reports whether an Envelope is for another node, which had this node's address before. Actors have the
// same paths on all nodes, so without this check the wrong node's actor would handle the message.
//
// Envelope.To is the mark of the intended node: a nonzero hash of its id, which the sender's transport sets. It is 0 in
// a reply, and if the sender means whichever node is at the address (Runtime.PeerAt).
func misdirected(host Host, envelope *messages.Envelope) bool {
	return envelope.GetTo() != 0 && envelope.GetTo() != mark(host.Node())
}

// identityMessages are the messages with which processes find out which of them owns a node id. They bypass Host.Admit,
// and the receiving actor checks the incarnation itself.
//
// A copy of a data directory can run with a higher incarnation than the original. If its greeting or its heartbeat
// counted here, all further messages of the original would be dropped, including the answer which proves that the
// original still runs. And a process with a lower incarnation would never be refused: the reply to its greeting or its
// heartbeat is what tells it to exit.
var identityMessages = map[protoreflect.FullName]bool{
	"tiercel.v1.Greet": true, "tiercel.v1.GreetReply": true, "tiercel.v1.AreYouThere": true, "tiercel.v1.IAmHere": true,
	"tiercel.v1.Heartbeat": true,
}

// localMessages are valid only between the actors of one node. Their receivers trust them, so a peer that could send
// them could corrupt this node's state, for example with entries that were never committed. A new message of that kind
// must be added here, because a Tiercel message that is not listed may travel.
var localMessages = map[protoreflect.FullName]bool{
	// Between the log and the catalog.
	"tiercel.v1.ApplyEntries": true, "tiercel.v1.EntriesApplied": true, "tiercel.v1.LogMembers": true,
	"tiercel.v1.AttachCatalog": true, "tiercel.v1.CatalogLoaded": true, "tiercel.v1.RebuildIndex": true,
	"tiercel.v1.TakeSnapshot": true, "tiercel.v1.SnapshotTaken": true,
	"tiercel.v1.InstallSnapshot": true, "tiercel.v1.SnapshotInstalled": true,
	"tiercel.v1.WantSnapshot": true, "tiercel.v1.HurrySnapshot": true, "tiercel.v1.SnapshotAdvanced": true,

	// The node's role in the cluster and in the log.
	"tiercel.v1.Admitted": true, "tiercel.v1.LeadershipChanged": true, "tiercel.v1.LogLeft": true,
	"tiercel.v1.CandidateRanks": true, "tiercel.v1.MasterTerm": true,

	// The master's use of the log, and the outcomes.
	"tiercel.v1.Propose": true, "tiercel.v1.ProposeReply": true, "tiercel.v1.CommandsApplied": true,
	"tiercel.v1.TransferLeadership": true, "tiercel.v1.TransferLeadershipReply": true,
	"tiercel.v1.ChangeVoters": true, "tiercel.v1.ChangeVotersReply": true,
	"tiercel.v1.DescribeLog": true, "tiercel.v1.DescribeLogReply": true, "tiercel.v1.StandbyMatch": true,
	"tiercel.v1.ReadLog": true, "tiercel.v1.ReadLogReply": true,

	// Among the master's actors, and among the worker's.
	"tiercel.v1.DescribeReserved": true, "tiercel.v1.DescribeReservedReply": true, "tiercel.v1.SlowDisks": true,
	"tiercel.v1.WrongClocks": true, "tiercel.v1.SpaceReport": true, "tiercel.v1.ShipBatch": true,
	"tiercel.v1.ScoreDisks": true, "tiercel.v1.ScoreDisksReply": true, "tiercel.v1.SuspectDisk": true,
	"tiercel.v1.ExplainScores": true, "tiercel.v1.WorkerLatency": true, "tiercel.v1.ReadmitWorkers": true,
	"tiercel.v1.DiskReport": true, "tiercel.v1.DisksChanged": true,
}

// allowedInEnvelope reports whether messages of a type may travel between nodes.
func allowedInEnvelope(name protoreflect.FullName) bool {
	// Protoactor's own messages would let a peer stop or restart this node's actors.
	isTiercelMessage := strings.HasPrefix(string(name), "tiercel.v1.")
	// The transports' own wrappers are not messages for actors, and their content would not have been checked.
	isWrapper := name == "tiercel.v1.Envelope" || name == "tiercel.v1.BulkFrame"
	return isTiercelMessage && !isWrapper && !localMessages[name]
}
