package spans

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"tiercel/messages"
)

// work identifies a piece of work within an actor: by a number of the actor's own, or by a session and its sequence.
type work struct{ session, number uint64 }

// eachItem calls visit for each item of a request, with the name under which the sender knows it. A request that is no
// batch is its own item.
func eachItem(request messages.Headed, visit func(index int, w work)) {
	switch m := request.(type) {
	case *messages.Begin:
		for i, item := range m.Items {
			visit(i, work{number: item.Item})
		}
	case *messages.AppendRecords:
		for i, item := range m.Items {
			visit(i, work{number: item.Item})
		}
	case *messages.ReplicateRecords:
		for i, item := range m.Items {
			visit(i, work{item.Session, item.Sequence})
		}
	case *messages.Commit:
		for i, command := range m.Commands {
			visit(i, work{number: command.Proposal})
		}
	case *messages.Propose:
		for i, command := range m.Commands {
			visit(i, work{command.Session, command.Sequence})
		}
	default:
		visit(0, work{number: m.GetHeader().GetRequest()})
	}
}

// item is what a span keeps of its request. It holds no content.
type item struct {
	of       int  // items in the request
	passedAs work // name under which the receiver passes it on; zero if it does not
	// answer reports whether a message to the requester answers the item, and with which error code. If it is nil,
	// the receiver's reply with the number of the request does.
	answer func(proto.Message) (code string, ok bool)
}

// itemAt describes an item of a request. index comes from another node, and may be out of range.
func itemAt(request messages.Headed, index uint32) item {
	switch m := request.(type) {
	case *messages.Begin:
		return item{of: len(m.Items), answer: granted(at(m.Items, index).GetItem())}
	case *messages.AppendRecords:
		it := at(m.Items, index)
		return item{len(m.Items), work{it.GetSession(), it.GetSequence()}, appended(m.Volume, it.GetItem())}
	case *messages.ReplicateRecords:
		return item{of: len(m.Items), answer: replicated(m.Volume, m.End)}
	case *messages.Commit:
		c := at(m.Commands, index)
		return item{len(m.Commands), work{c.GetSession(), c.GetSequence()}, committed(c.GetProposal())}
	case *messages.Propose:
		return item{of: len(m.Commands), answer: committed(at(m.Commands, index).GetProposal())}
	case *messages.Lookup:
		return item{of: len(m.Items)}
	case *messages.PutBatch:
		return item{of: len(m.Items)}
	}
	return item{of: 1}
}

func at[T any](items []*T, index uint32) *T {
	if uint64(index) >= uint64(len(items)) {
		return nil
	}
	return items[index]
}

func granted(number uint64) func(proto.Message) (string, bool) {
	return func(msg proto.Message) (string, bool) {
		reply, _ := msg.(*messages.BeginReply)
		for _, grant := range reply.GetGrants() {
			if grant.Item == number {
				return grant.Error.GetCode(), true
			}
		}
		return "", false
	}
}

func appended(volume, number uint64) func(proto.Message) (string, bool) {
	return func(msg proto.Message) (string, bool) {
		reply, _ := msg.(*messages.AppendRecordsReply)
		for _, it := range reply.GetItems() {
			if it.Item == number && reply.Volume == volume {
				return it.Error.GetCode(), true
			}
		}
		return "", false
	}
}

// replicated matches an acknowledgement, which covers all batches of its volume up to its end.
func replicated(volume, end uint64) func(proto.Message) (string, bool) {
	return func(msg proto.Message) (string, bool) {
		reply, ok := msg.(*messages.ReplicateRecordsReply)
		// An error ends the spans of all batches of the volume, wherever they end.
		return reply.GetError().GetCode(), ok && reply.Volume == volume && (reply.End >= end || reply.Error != nil)
	}
}

// committed matches the outcome of a command. The outcome of a Propose comes from the catalog, not from the log.
func committed(proposal uint64) func(proto.Message) (string, bool) {
	const dropped = "dropped"
	return func(msg proto.Message) (string, bool) {
		var outcomes []*messages.CommitOutcome
		switch reply := msg.(type) {
		case *messages.ProposeReply:
			// The log sends a ProposeReply only for the commands that it has dropped.
			return dropped, slices.Contains(reply.Proposals, proposal)
		case *messages.CommandsApplied:
			outcomes = reply.Outcomes
		case *messages.CommitReply:
			outcomes = reply.Outcomes
		}
		for _, o := range outcomes {
			switch {
			case o.Proposal != proposal:
			case o.Dropped:
				return dropped, true
			default:
				return o.Result.GetCode(), true
			}
		}
		return "", false
	}
}
