package messages

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"tiercel/messages/messagetest"
)

// singleFields returns one encoding for each field of m, in which only that field is set.
func singleFields(f *testing.F, m protoreflect.Message) (encodings [][]byte) {
	messagetest.Fill(m, "text", 0xfedcba9887654321, 0)
	for field, value := range m.Range {
		alone := m.New()
		alone.Set(field, value)
		data, err := proto.Marshal(alone.Interface())
		require.NoError(f, err)
		encodings = append(encodings, data)
	}
	return encodings
}

func FuzzDecodeFileRow_AgreesWithTheLibrary(f *testing.F) {
	fields := singleFields(f, new(FileRow).ProtoReflect())
	for _, extent := range singleFields(f, new(Extent).ProtoReflect()) {
		fields = append(fields, append([]byte{6<<3 | 2, byte(len(extent))}, extent...))
	}
	for _, field := range fields {
		f.Add(field)
		f.Add(field[:len(field)-1])
		f.Add(append([]byte("\x08\x07\x32\x02\x08\x01"), field...)) // after a version and an extent
	}
	f.Add([]byte("\x4a\x01\xff"))                     // a content type that is not UTF-8
	f.Add([]byte("\x32\x01\x08"))                     // an extent that is cut off
	f.Add([]byte("\x0d\x01\x00\x00\x00\xf8\x7f\x01")) // a version of another type, and an unknown field
	f.Fuzz(func(t *testing.T, data []byte) {
		want, got := &FileRow{}, &FileRow{Public: true}
		rejected := storedOptions.Unmarshal(data, want) != nil
		require.Equal(t, rejected, DecodeStored(data, got) != nil)
		require.True(t, rejected || proto.Equal(want, got), "want %v, got %v", want, got)
	})
}
