package proposal

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"tiercel/cluster/model"
	"tiercel/cluster/upgrade"
	"tiercel/messages"
)

var (
	ofMaster = Terms{Version: upgrade.Newest, Added: upgrade.Added, FromMaster: true}
	kinds    = new(messages.Command).ProtoReflect().Descriptor().Oneofs().ByName("kind").Fields()
)

// fieldPath leads from a Command to a message inside of it.
type fieldPath []protoreflect.FieldDescriptor

// build returns a command in which only the path is set, and the message at its end.
func (p fieldPath) build() (*messages.Command, protoreflect.Message) {
	cmd := &messages.Command{Kind: &messages.Command_Barrier{Barrier: &messages.Barrier{}}}
	m := cmd.ProtoReflect()
	for _, f := range p {
		if f.IsList() {
			m = m.Mutable(f).List().AppendMutable().Message()
		} else {
			m = m.Mutable(f).Message()
		}
	}
	return cmd, m
}

// allPaths returns p and all paths that continue it, without following a field twice.
func allPaths(p fieldPath) []fieldPath {
	all := []fieldPath{p}
	_, m := p.build()
	for i := range m.Descriptor().Fields().Len() {
		if f := m.Descriptor().Fields().Get(i); f.Message() != nil && !f.IsMap() && !slices.Contains(p, f) {
			all = append(all, allPaths(append(slices.Clone(p), f))...)
		}
	}
	return all
}

// requireRejected requires the same error from the master and from a gateway.
func requireRejected(t *testing.T, cmd *messages.Command, says string) {
	t.Helper()
	_, ofAdmit := Admit(cmd, ofMaster)
	_, ofPrepare := Prepare(cmd, ofMaster)
	for _, err := range []error{ofAdmit, ofPrepare} {
		require.ErrorContains(t, err, says, "%.300v", cmd)
		require.Equal(t, model.CodeInvalidArgument, model.CodeOf(err))
	}
}

func TestAdmit_ChecksEveryMessageInsideOfEveryCommand(t *testing.T) {
	paths, stamps := allPaths(nil), 0
	require.Greater(t, len(paths), 2*kinds.Len())
	for _, p := range paths {
		cmd, m := p.build()
		entry, err := Admit(cmd, ofMaster)
		require.NoError(t, err)
		require.True(t, proto.Equal(cmd, entry.Command))

		if stamp, ok := m.Interface().(*messages.LinkStamp); ok {
			stamps++
			stamp.Activation = &messages.LinkStamp{Activation: &messages.LinkStamp{}}
			requireRejected(t, cmd, "LinkStamp is nested more than 2 deep")
		}
		cmd, m = p.build()
		m.SetUnknown(protowire.AppendVarint(protowire.AppendTag(nil, 9999, protowire.VarintType), 1))
		requireRejected(t, cmd, "unknown field 9999")

		for i := range m.Descriptor().Fields().Len() {
			switch f := m.Descriptor().Fields().Get(i); f.Kind() {
			case protoreflect.StringKind:
				requireRejected(t, withValue(p, f, protoreflect.ValueOfString("\xff")),
					string(f.FullName())+" is not valid UTF-8")
			case protoreflect.EnumKind:
				requireRejected(t, withValue(p, f, protoreflect.ValueOfEnum(9999)),
					string(f.FullName())+" has the unknown value 9999")
			}
		}
	}
	assert.Greater(t, stamps, 10)
}

func withValue(p fieldPath, f protoreflect.FieldDescriptor, v protoreflect.Value) *messages.Command {
	cmd, m := p.build()
	if f.IsList() {
		m.Mutable(f).List().Append(v)
	} else {
		m.Set(f, v)
	}
	return cmd
}

func TestAdmit_LimitsSizeAndCount(t *testing.T) {
	ofSize := func(bytes int) *messages.Command {
		return &messages.Command{Kind: &messages.Command_Barrier{
			Barrier: &messages.Barrier{Path: strings.Repeat("x", bytes)},
		}}
	}
	requireRejected(t, ofSize(model.MaxCommandBytes), "the limit is")
	_, err := Admit(ofSize(model.MaxCommandBytes-100), ofMaster)
	require.NoError(t, err)
	_, err = Prepare(ofSize(model.MaxCommandBytes-100), ofMaster)
	require.Error(t, err, "a retry with a longer header could be too large")

	requireRejected(t, &messages.Command{Kind: &messages.Command_PutFile{
		PutFile: &messages.PutFile{Extents: make([]*messages.Extent, 250_000)},
	}}, "too many items")
}

func TestAdmit_GivesTheLeaderWhatTheFollowersDecode(t *testing.T) {
	entry, err := Admit(&messages.Command{Kind: &messages.Command_PutFile{
		PutFile: &messages.PutFile{Extents: []*messages.Extent{nil}},
	}}, ofMaster)
	require.NoError(t, err)
	assert.NotNil(t, entry.Command.GetPutFile().Extents[0])
}

func TestAdmit_LetsGatewaysLogOnlyTheChangesOfClients(t *testing.T) {
	var allowed []string
	for i := range kinds.Len() {
		cmd, _ := fieldPath{kinds.Get(i)}.build()
		if _, err := Admit(cmd, Terms{Version: upgrade.Newest}); err == nil {
			allowed = append(allowed, string(kinds.Get(i).Name()))
		} else {
			assert.ErrorContains(t, err, "only the master may log")
		}
	}
	assert.ElementsMatch(t, []string{
		"abort_upload", "ack_audit", "barrier",
		"change_access", "change_bucket", "change_key", "change_link", "change_multipart",
		"change_release", "change_version", "commit_upload", "compose_file", "delete_file", "mark_encrypted",
		"move_directory", "move_file", "open_session", "put_file", "replace_record", "restore", "set_encoding",
		"set_lifecycle", "set_versioning", "set_xet_entry", "stage_extents",
		"set_feed", "change_webhooks",
	}, allowed)
}

func TestAdmit_RejectsACommandWithoutAKnownKind(t *testing.T) {
	_, err := Admit(&messages.Command{}, ofMaster)
	assert.ErrorContains(t, err, "upgrade its node")
}

func TestAdmit_LogsOnlyWhatTheClusterVersionHas(t *testing.T) {
	terms := Terms{Version: 1, Added: upgrade.Additions{
		{Name: "tiercel.v1.Barrier.tier", Since: 2, Optional: true}, {Name: "tiercel.v1.Barrier.path", Since: 2},
	}}
	barrier := &messages.Barrier{Tenant: "t", Tier: 1}
	cmd := &messages.Command{Kind: &messages.Command_Barrier{Barrier: barrier}}
	entry, err := Admit(cmd, terms)
	require.NoError(t, err)
	logged, err := (&messages.LogEntry{Data: entry.Data}).Command()
	require.NoError(t, err)
	assert.True(t, proto.Equal(&messages.Barrier{Tenant: "t"}, logged.GetBarrier()))

	barrier.Path = "/a"
	_, err = Admit(cmd, terms)
	assert.Equal(t, model.CodeConflict, model.CodeOf(err))
}

// The difference between the two is what admission adds to the write of a small file.
func BenchmarkPutFile(b *testing.B) {
	cmd := &messages.Command{
		Origin: "n-0123456789abcdef", Proposal: 123_456, Session: 7, Sequence: 123_456, LowWater: 123_400,
		ProposedUnixMs: 1_760_000_000_000, RunningMs: 1_234_567,
		Kind: &messages.Command_PutFile{PutFile: &messages.PutFile{
			File: &messages.FileAttributes{
				Tenant: "default", Path: "/datasets/corpus-001/part-00000001.bin", Tier: 1, SizeBytes: 4096, Crc32C: 7,
				ContentType: "application/octet-stream",
			},
			Extents: []*messages.Extent{
				{Volume: 1, Generation: 1, Offset: 1 << 24, RecordBytes: 4200, BodyBytes: 4096, HeaderCrc32C: 5},
			},
		}},
	}
	b.Run("encode", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			_, _ = messages.MarshalDeterministic(cmd)
		}
	})
	b.Run("admit", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			_, _ = Admit(cmd, ofMaster)
		}
	})
}
