package messages_test

import (
	"encoding/hex"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"tiercel/messages"
	"tiercel/messages/messagetest"
)

// These bytes are in released catalogs and in their hashes. They must never change.
func TestAppendCanonical_GivesTheSpecifiedBytes(t *testing.T) {
	unknown := &messages.FileRow{Tier: 1}
	unknown.ProtoReflect().SetUnknown([]byte{0xf8, 0x07, 1})
	for name, c := range map[string]struct {
		m    proto.Message
		want string
	}{
		"nothing": {(*messages.FileRow)(nil), ""},
		"by number": {
			&messages.FileRow{LoggedAt: 1, SizeBytes: 300, Crc32C: 2}, "10ac02 1d02000000 c80101",
		},
		"a negative number":      {&messages.FileRow{ModifiedUnixMs: -1}, "28ffffffffffffffffff01"},
		"empty messages":         {&messages.FileRow{Extents: []*messages.Extent{{}, nil}}, "3200 3200"},
		"packed numbers":         {&messages.Requests{Ids: []uint64{0, 128}}, "1203008001"},
		"without unknown fields": {unknown, "2001"},
		"a sorted map with zero values": {
			&messages.FileRow{Meta: map[string]string{"b": "", "": "x"}}, "5205 0a00 120178 5205 0a0162 1200",
		},
		"a oneof among the other fields, where protobuf-go puts it last": {
			&messages.Command{
				Author: &messages.AuditAuthor{},
				Kind:   &messages.Command_RaiseVersion{RaiseVersion: &messages.RaiseVersion{}},
			},
			"aa0400 920c00",
		},
	} {
		got, err := messages.AppendCanonical(nil, c.m)
		require.NoError(t, err, name)
		assert.Equal(t, strings.ReplaceAll(c.want, " ", ""), hex.EncodeToString(got), name)
	}
	_, err := messages.AppendCanonical(nil, &messages.FileRow{Meta: map[string]string{"k": "\xff"}})
	assert.ErrorContains(t, err, "UTF-8", "the library would refuse to decode it")
}

// The encoder reads the memory of the structs, so each field of each message is compared with the library's view of it.
func TestAppendCanonical_EncodesEachFieldAsTheLibraryDoes(t *testing.T) {
	compared := 0
	compare := func(m protoreflect.Message) {
		want, err := messages.MarshalDeterministic(m.Interface())
		require.NoError(t, err)
		got, err := messages.AppendWhole(nil, m.Interface())
		require.NoError(t, err)
		require.Len(t, got, len(want), m.Descriptor().FullName())
		// The library puts the members of a oneof last, so the order is not compared.
		decoded := m.New().Interface()
		require.NoError(t, proto.Unmarshal(got, decoded))
		require.True(t, proto.Equal(m.Interface(), decoded), m.Descriptor().FullName())
		compared++
	}
	protoregistry.GlobalTypes.RangeMessages(func(kind protoreflect.MessageType) bool {
		if kind.Descriptor().ParentFile().Package() != "tiercel.v1" {
			return true
		}
		for number, text := range map[uint64]string{0: "", 0xfedcba9887654321: strings.Repeat("x", 130)} {
			full := kind.New()
			messagetest.Fill(full, text, number, 1)
			compare(full)
			for i := range kind.Descriptor().Fields().Len() {
				f := kind.Descriptor().Fields().Get(i)
				alone := kind.New()
				if full.Has(f) {
					alone.Set(f, full.Get(f))
				} else if f.ContainingOneof() != nil {
					alone.Set(f, alone.NewField(f))
				}
				compare(alone)
			}
		}
		return true
	})
	assert.Greater(t, compared, 1000)
}

func TestDecoding_DiscardsTheFieldsOfANewerProgram(t *testing.T) {
	newer := func(m protoreflect.ProtoMessage) { m.ProtoReflect().SetUnknown([]byte{0xf8, 0x7f, 1}) }
	beat := &messages.Heartbeat{Worker: &messages.WorkerRow{}}
	newer(beat.Worker)
	data, err := proto.Marshal(beat)
	require.NoError(t, err)
	beat = new(messages.Heartbeat)
	require.NoError(t, messages.UnmarshalShared(data, beat))
	assert.Zero(t, proto.Size(beat.Worker))

	call := &messages.LinkCall{Ref: &messages.LinkRef{}}
	newer(call.Ref)
	chunks, _, err := messages.EncodeLink(call)
	require.NoError(t, err)
	call = new(messages.LinkCall)
	require.NoError(t, messages.DecodeLink(slices.Concat(chunks...), call, func(int64) error { return nil }))
	assert.Zero(t, proto.Size(call.Ref))
}

func BenchmarkEncodeRow(b *testing.B) {
	row := &messages.FileRow{
		Version: 1 << 30, SizeBytes: 4096, Crc32C: 7, Tier: 1, ModifiedUnixMs: 1 << 40, AgesFromMs: 1 << 30,
		ContentType: "application/octet-stream", Extents: []*messages.Extent{{Volume: 9, Offset: 1 << 28}},
	}
	var buf []byte
	b.Run("canonical", func(b *testing.B) {
		for b.Loop() {
			buf, _ = messages.AppendCanonical(buf[:0], row)
		}
	})
	b.Run("library", func(b *testing.B) {
		for b.Loop() {
			buf, _ = proto.MarshalOptions{Deterministic: true}.MarshalAppend(buf[:0], row)
		}
	})
}
