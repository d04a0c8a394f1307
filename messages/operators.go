package messages

import (
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// Headed is a message with a header: a request that can be answered, or its answer.
type Headed interface {
	proto.Message
	GetHeader() *Header
}

// Answer is the reply to an operator's request.
type Answer interface {
	Headed
	GetError() *Error
}

type operatorTypes struct {
	requests map[protoreflect.FullName]*OperatorRequest
	replies  map[protoreflect.FullName]bool
}

// operators returns the messages that carry the option operator_request, and their replies. An init function would
// miss the generated files that are initialized after this one.
var operators = sync.OnceValue(func() operatorTypes {
	all := operatorTypes{map[protoreflect.FullName]*OperatorRequest{}, map[protoreflect.FullName]bool{}}
	protoregistry.GlobalTypes.RangeMessages(func(t protoreflect.MessageType) bool {
		d := t.Descriptor()
		if r, _ := proto.GetExtension(d.Options(), E_OperatorRequest).(*OperatorRequest); r != nil {
			all.requests[d.FullName()] = r
			all.replies[r.replyName()] = true
		}
		return true
	})
	return all
})

func (r *OperatorRequest) replyName() protoreflect.FullName {
	return File_messages_options_proto.Package().Append(protoreflect.Name(r.Reply))
}

// OperatorRequestOf returns the option operator_request of a message: which actor of the master answers it, and with
// which type of reply. It returns nil for a message without that option.
func OperatorRequestOf(m proto.Message) *OperatorRequest {
	return operators().requests[m.ProtoReflect().Descriptor().FullName()]
}

// IsOperatorReply reports whether a message answers operators.
func IsOperatorReply(m proto.Message) bool {
	return operators().replies[m.ProtoReflect().Descriptor().FullName()]
}

// Refusal returns the reply to a request with an error in it.
func (r *OperatorRequest) Refusal(h *Header, e *Error) Answer {
	t, err := protoregistry.GlobalTypes.FindMessageByName(r.replyName())
	if err != nil {
		panic(err) // a test looks at every request
	}
	return fillRefusal(t.New(), h, e)
}

// fillRefusal sets the header and the error of an empty reply.
func fillRefusal(reply protoreflect.Message, h *Header, e *Error) Answer {
	fields := reply.Descriptor().Fields()
	if h != nil {
		reply.Set(fields.ByName("header"), protoreflect.ValueOfMessage(h.ProtoReflect()))
	}
	if e != nil {
		reply.Set(fields.ByName("error"), protoreflect.ValueOfMessage(e.ProtoReflect()))
	}
	return reply.Interface().(Answer)
}

// WithHeader gives a message a header if it has none, and returns it.
func WithHeader[M Headed](m M) M {
	if m.GetHeader() == nil {
		r := m.ProtoReflect()
		r.Set(r.Descriptor().Fields().ByName("header"), protoreflect.ValueOfMessage((&Header{}).ProtoReflect()))
	}
	return m
}
