package messages

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestRefusedAnswer_ExistsForEveryKindOfLookup(t *testing.T) {
	refusal := &Error{Code: "no_master"}
	kinds := (&LookupItem{}).ProtoReflect().Descriptor().Oneofs().ByName("kind").Fields()
	for i := range kinds.Len() {
		item, kind := &LookupItem{}, kinds.Get(i)
		WithHeader(item.ProtoReflect().Mutable(kind).Message().Interface().(Headed)).GetHeader().Request = 7

		answer := RefusedAnswer(item, refusal).ProtoReflect()

		reply := answer.Get(answer.Descriptor().Fields().ByName(kind.Name())).Message().Interface().(Answer)
		assert.EqualValues(t, 7, reply.GetHeader().GetRequest(), kind.Name())
		assert.Same(t, refusal, reply.GetError(), kind.Name())
	}
	assert.Nil(t, RefusedAnswer(&LookupItem{}, refusal).Kind, "a kind that only a newer program knows")
}
