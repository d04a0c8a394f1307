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

// MaxMessageBytes is the largest message that travels between nodes, as an Envelope's payload. Log entries are capped
// at half of it; file content uses the bulk lane.
const MaxMessageBytes = 1 << 20

// MaxBulkBytes is the largest message of the bulk lane.
const MaxBulkBytes = 32 << 20

// Seal wraps msg for another node. Errors: too_large above MaxMessageBytes, invalid_argument for a type that must not
// leave the node.
func Seal(rt Runtime, msg any) (*messages.Envelope, error) {
	e, err := seal(rt, msg, false, MaxMessageBytes)
	if err == nil {
		e.Payload, e.Parts = e.Joined(), nil
	}
	return e, err
}

// SealBulk is Seal for the bulk transport, up to MaxBulkBytes. The payload is in Parts, which share the content of msg.
func SealBulk(rt Runtime, msg any) (*messages.Envelope, error) {
	return seal(rt, msg, true, MaxBulkBytes)
}

const opSeal = "send to another node"

// seal returns a new Envelope. For a result of Context.Encode it shares the payload.
func seal(rt Runtime, msg any, share bool, limit int) (*messages.Envelope, error) {
	e, err := encode(msg, share)
	if err != nil {
		return nil, err
	}
	if size := e.PayloadBytes(); size > limit {
		return nil, model.Errorf(model.CodeTooLarge, opSeal,
			"%s has %d bytes; at most %d travel between nodes, send less at a time", e.Type, size, limit)
	}
	if share && len(e.Parts) == 0 {
		e.Parts, e.Payload = [][]byte{e.Payload}, nil
	}
	e.Origin, e.Incarnation = string(rt.Node()), rt.Incarnation()
	return e, nil
}

func encode(msg any, share bool) (e *messages.Envelope, err error) {
	if e, ok := msg.(*messages.Envelope); ok && allowedInEnvelope(protoreflect.FullName(e.GetType())) {
		return e.Share(), nil
	}
	m, ok := msg.(proto.Message)
	if !ok {
		return nil, model.Errorf(model.CodeInvalidArgument, opSeal,
			"a %s is not a protobuf message; only those travel between nodes", goTypeName(msg))
	}
	name := m.ProtoReflect().Descriptor().FullName()
	if !allowedInEnvelope(name) {
		return nil, model.Errorf(model.CodeInvalidArgument, opSeal, "%s is not a message between nodes", name)
	}
	e = &messages.Envelope{Type: string(name)}
	if share {
		e.Classify(m)
		e.Parts, err = messages.MarshalShared(m)
	} else {
		e.Payload, err = proto.MarshalOptions{Deterministic: true}.Marshal(m)
	}
	if err != nil {
		return nil, model.Errorf(model.CodeInvalidArgument, opSeal, "%s cannot be encoded: %w", name, err)
	}
	return e, nil
}

// Refuse counts and logs a message that Seal refused.
func Refuse(host Host, to *actor.PID, err error) {
	counter := &host.Counters().UnsendableMessages
	if model.CodeOf(err) == model.CodeTooLarge {
		counter = &host.Counters().OversizeMessages
	}
	if n, log := Count(counter); log {
		host.Log().Error("message to another node refused",
			slog.String("to", to.GetAddress()+"/"+to.GetId()), slog.Uint64("count", n), slog.Any("error", err))
	}
}

// Open returns the message inside an Envelope. If the message must be dropped, it counts and logs that and returns nil.
// An unknown type is not fatal, because it may come from a node of another version.
func Open(host Host, e *messages.Envelope) proto.Message {
	msg, counter, err := open(host, e)
	if err != nil {
		if n, log := Count(counter); log {
			host.Log().Warn("message from another node dropped",
				slog.String("origin", e.GetOrigin()), slog.Uint64("count", n), slog.Any("error", err))
		}
		return nil
	}
	return msg
}

func open(host Host, e *messages.Envelope) (proto.Message, *atomic.Uint64, error) {
	const op = "receive from another node"
	counters := host.Counters()
	name := protoreflect.FullName(e.GetType())
	if misdirected(host, e) {
		return nil, &counters.Misdirected, model.Errorf(model.CodeUnavailable, op,
			"the %s is for another node, which had this address before", name)
	}
	if !introduces[name] && !host.Admit(model.NodeID(e.GetOrigin()), e.GetIncarnation()) {
		return nil, &counters.StaleIncarnations, model.Errorf(model.CodeStaleEpoch, op,
			"the message is of incarnation %d of %s, which has started anew since", e.GetIncarnation(), e.GetOrigin())
	}
	typ, err := protoregistry.GlobalTypes.FindMessageByName(name)
	if err != nil || !allowedInEnvelope(name) {
		return nil, &counters.UnknownEnvelopes, model.Errorf(model.CodeInvalidArgument, op,
			"this version knows no message %q", e.GetType())
	}
	msg := typ.New().Interface()
	if err := messages.UnmarshalShared(e.Joined(), msg); err != nil {
		return nil, &counters.UnknownEnvelopes, model.Errorf(model.CodeCorrupt, op, "the %s cannot be decoded: %w",
			e.GetType(), err)
	}
	return msg, nil, nil
}

// misdirected reports whether an Envelope is for another node, which had this address before.
func misdirected(host Host, e *messages.Envelope) bool {
	return e.GetTo() != 0 && e.GetTo() != mark(host.Node())
}

// introduces lists the messages with which processes identify each other. They skip the incarnation check here, and
// their receiver checks it instead. The original node must stay reachable when a copy of its data directory runs with a
// higher incarnation.
var introduces = map[protoreflect.FullName]bool{
	"tiercel.v1.Greet": true, "tiercel.v1.GreetReply": true, "tiercel.v1.AreYouThere": true, "tiercel.v1.IAmHere": true,
	"tiercel.v1.Heartbeat": true,
}

// inside lists the messages that are valid only between actors of one node, such as committed entries and leadership
// changes. Their receivers trust them, so a peer that could send them could corrupt this node's state.
var inside = map[protoreflect.FullName]bool{
	"tiercel.v1.ApplyEntries": true, "tiercel.v1.EntriesApplied": true, "tiercel.v1.CommandsApplied": true,
	"tiercel.v1.AttachCatalog": true, "tiercel.v1.CatalogLoaded": true, "tiercel.v1.LogMembers": true,
	"tiercel.v1.TakeSnapshot": true, "tiercel.v1.SnapshotTaken": true, "tiercel.v1.InstallSnapshot": true,
	"tiercel.v1.SnapshotInstalled": true, "tiercel.v1.RebuildIndex": true, "tiercel.v1.LogLeft": true,
	"tiercel.v1.LeadershipChanged": true, "tiercel.v1.CandidateRanks": true, "tiercel.v1.Admitted": true,
	"tiercel.v1.Propose": true, "tiercel.v1.ProposeReply": true, "tiercel.v1.TransferLeadership": true,
	"tiercel.v1.TransferLeadershipReply": true,
	"tiercel.v1.ChangeVoters":            true, "tiercel.v1.ChangeVotersReply": true,
	"tiercel.v1.DescribeLog": true, "tiercel.v1.DescribeLogReply": true, "tiercel.v1.StandbyMatch": true,
	"tiercel.v1.DescribeReserved": true, "tiercel.v1.DescribeReservedReply": true, "tiercel.v1.SlowDisks": true,
	"tiercel.v1.WrongClocks": true, "tiercel.v1.SpaceReport": true, "tiercel.v1.ShipBatch": true,
	"tiercel.v1.ScoreDisks": true, "tiercel.v1.ScoreDisksReply": true, "tiercel.v1.SuspectDisk": true,
	"tiercel.v1.ExplainScores": true, "tiercel.v1.WorkerLatency": true, "tiercel.v1.ReadmitWorkers": true,
	"tiercel.v1.DiskReport": true, "tiercel.v1.DisksChanged": true,
}

// allowedInEnvelope reports whether a type may be inside an Envelope. It must be a Tiercel message that is neither
// node-local nor itself a wrapper. Protoactor's own messages would let a peer control actors.
func allowedInEnvelope(name protoreflect.FullName) bool {
	return strings.HasPrefix(string(name), "tiercel.v1.") && name != "tiercel.v1.Envelope" &&
		name != "tiercel.v1.BulkFrame" && !inside[name]
}
