package table_test

import (
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoregistry"

	"tiercel/messages"
	"tiercel/messages/messagetest"
)

// Rules also use proto.Size, so a library that computed other sizes would make voters diverge.
func TestAppendCanonical_AgreesWithTheLibraryOnContentAndSize(t *testing.T) {
	check := func(m proto.Message) {
		encoded, err := messages.AppendCanonical([]byte("prefix"), m)
		require.NoError(t, err)
		encoded = encoded[len("prefix"):]
		decoded := m.ProtoReflect().New().Interface()
		require.NoError(t, proto.Unmarshal(encoded, decoded))
		require.True(t, proto.Equal(m, decoded), "%T", m)
		require.Len(t, encoded, proto.Size(m), "%T", m)
	}
	types := 0
	for kind := range protoregistry.GlobalTypes.RangeMessages {
		if kind.Descriptor().ParentFile().Package() != "tiercel.v1" {
			continue
		}
		types++
		for text, number := range map[string]uint64{"": 0, "ü": 1, strings.Repeat("x", 200): math.MaxUint64} {
			m := kind.New()
			messagetest.Fill(m, text, number, 2)
			check(m.Interface())
		}
		fields := kind.Descriptor().Fields()
		for i := range fields.Len() { // each member of a oneof, and each optional field with its zero value
			if f, m := fields.Get(i), kind.New(); f.HasPresence() {
				m.Set(f, m.NewField(f))
				check(m.Interface())
			}
		}
	}
	assert.Greater(t, types, 400)
}
