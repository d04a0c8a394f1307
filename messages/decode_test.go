package messages

import (
	"bytes"
	"runtime"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"tiercel/cluster/model"
	"tiercel/messages/messagetest"
)

var allLimits = map[string]Limits{
	"outside": FromOutside, "backup": FromBackup, "peer": FromPeer, "log": IntoLog,
}

// eachType calls fn for every type of message in the schema.
func eachType(t *testing.T, fn func(protoreflect.MessageType)) {
	count := 0
	protoregistry.GlobalTypes.RangeMessages(func(of protoreflect.MessageType) bool {
		if of.Descriptor().ParentFile().Package() == "tiercel.v1" {
			count++
			fn(of)
		}
		return true
	})
	require.Greater(t, count, 300)
}

func nestedStamp(depth int) (stamp *LinkStamp) {
	for range depth {
		stamp = &LinkStamp{Activation: stamp}
	}
	return stamp
}

func encoded(t *testing.T, m proto.Message) []byte {
	data, err := proto.Marshal(m)
	require.NoError(t, err)
	return data
}

func TestDecodeLink_RejectsAStampThatIsNestedTooDeeply(t *testing.T) {
	for depth, want := range map[int]model.Code{2: "", 3: model.CodeInvalidArgument, 9998: model.CodeInvalidArgument} {
		chunks, _, err := EncodeLink(&LinkCall{Kind: &LinkCall_Finish{Finish: &LinkEntry{Stamp: nestedStamp(depth)}}})
		require.NoError(t, err)
		err = DecodeLink(slices.Concat(chunks...), &LinkCall{}, func(int64) error { return nil })
		assert.Equal(t, want, model.CodeOf(err), "depth %d: %v", depth, err)
	}
}

// A new recursive message needs a decision about its depth: Limits.Recursion was chosen for stamps.
func TestSchema_OnlyLinkStampIsRecursive(t *testing.T) {
	eachType(t, func(of protoreflect.MessageType) {
		name := of.Descriptor().Name()
		assert.Equal(t, name == "LinkStamp", shapeOf(of.Descriptor()).recursive, name)
	})
}

func TestLimits_AcceptEveryMessageWithAllItsFields(t *testing.T) {
	eachType(t, func(of protoreflect.MessageType) {
		m, got := of.New(), of.New().Interface()
		messagetest.Fill(m, "text", 0, 0)
		data := encoded(t, m.Interface())
		for name, limits := range allLimits {
			require.NoError(t, limits.Decode(data, got), "%s: %T", name, got)
			require.Equal(t, len(data), proto.Size(got), "%s: %T", name, got)
		}
	})
}

// The limit on memory is only as good as the estimate. So each list and map of the schema gets many empty items.
func TestMeasure_CoversTheMemoryOfEveryListAndMap(t *testing.T) {
	const items = 2000
	eachType(t, func(of protoreflect.MessageType) {
		for i := range of.Descriptor().Fields().Len() {
			field, m := of.Descriptor().Fields().Get(i), of.New().Interface()
			if field.Cardinality() != protoreflect.Repeated {
				continue
			}
			tag, zero := protowire.AppendTag(nil, field.Number(), wireType(field.Kind())), make([]byte, 8)
			zero = zero[:protowire.ConsumeFieldValue(field.Number(), wireType(field.Kind()), zero)]
			inputs := [][]byte{bytes.Repeat(append(tag, zero...), items)}
			if field.IsPacked() {
				tag = protowire.AppendTag(nil, field.Number(), protowire.BytesType)
				inputs = append(inputs, protowire.AppendBytes(tag, bytes.Repeat(zero, items)))
			}
			for _, data := range inputs {
				estimate, err := FromOutside.Measure(data, m)
				require.NoError(t, err)
				require.GreaterOrEqual(t, estimate, items*itemBytes(field), field.FullName())
				_, err = Limits{Recursion: 2, MemoryBytes: estimate - 1}.Measure(data, m)
				require.ErrorContains(t, err, "too many items", field.FullName())
			}
		}
	})
}

// itemBytes returns a lower bound of the memory of one item of a list or a map.
func itemBytes(field protoreflect.FieldDescriptor) int64 {
	if field.Message() == nil || field.IsMap() {
		return 8
	}
	const header = 40 // of every generated struct
	return header + int64(field.Message().Fields().Len()/4)
}

func TestLimits_RejectMillionsOfEmptyItemsBeforeTheyAreAllocated(t *testing.T) {
	data := bytes.Repeat([]byte{1<<3 | byte(protowire.BytesType), 0}, 2<<20)
	for name, limits := range allLimits {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		assert.ErrorContains(t, limits.Decode(data, &LinkEntries{}), "too many items", name)
		runtime.ReadMemStats(&after)
		assert.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(len(data)), name)
	}
}

func TestLimits_RejectGroups(t *testing.T) {
	data := protowire.AppendGroup(protowire.AppendTag(nil, 99, protowire.StartGroupType), 99, nil)
	require.NoError(t, proto.Unmarshal(data, &Barrier{}))
	assert.Error(t, FromPeer.Decode(data, &Barrier{}))
}

func TestDecodeStored_ReadsTheDeepestEntryThatTheFirstReleaseCouldLog(t *testing.T) {
	file := &FileAttributes{LinkStamp: nestedStamp(protowire.DefaultRecursionLimit)}
	entry := &LogEntry{Data: encoded(t, &Command{Kind: &Command_ComposeFile{ComposeFile: &ComposeFile{File: file}}})}
	require.Error(t, proto.Unmarshal(entry.Data, &Command{}))
	_, err := entry.Command()
	assert.NoError(t, err)
}
