package upgrade

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// recordedSchema is model.Format, and the digest of the commands and rows of its first cluster version.
const recordedSchema = "28 4dc7dfd88e1f2a22"

// schema is a set of descriptions of fields and enum values.
type schema map[string]bool

// add describes a message and all that it can contain, except for what is in Added.
func (s schema) add(m protoreflect.MessageDescriptor) {
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		line := fmt.Sprintln(f.FullName(), f.Number(), f.Kind(), f.Cardinality())
		if s[line] || Added.of(f).Since != 0 {
			continue
		}
		s[line] = true
		if f.Message() != nil {
			s.add(f.Message())
		}
		for j := 0; f.Enum() != nil && j < f.Enum().Values().Len(); j++ {
			if v := f.Enum().Values().Get(j); Added.of(v).Since == 0 {
				s[fmt.Sprintln(v.FullName(), v.Number())] = true
			}
		}
	}
}

func TestFormat_ChangesWithTheCommandsAndRows(t *testing.T) {
	s, rows := schema{}, messages.File_messages_rows_proto.Messages()
	s.add((&messages.Command{}).ProtoReflect().Descriptor())
	s.add((&messages.EventRow{}).ProtoReflect().Descriptor())
	s.add((&messages.ActivationRow{}).ProtoReflect().Descriptor())
	s.add((&messages.DroppedReleaseRow{}).ProtoReflect().Descriptor())
	s.add((&messages.ReleaseTagRow{}).ProtoReflect().Descriptor())
	s.add((&messages.CommitDeletionsRow{}).ProtoReflect().Descriptor())
	for i := range rows.Len() {
		s.add(rows.Get(i))
	}
	s.add(new(messages.AccessTotals).ProtoReflect().Descriptor())
	s.add(new(messages.AccessUsage).ProtoReflect().Descriptor())
	digest := sha256.Sum256(fmt.Append(nil, slices.Sorted(maps.Keys(s))))
	assert.Equal(t, recordedSchema, fmt.Sprintf("%d %x", model.Format, digest[:8]),
		"raise model.Format unless only names have changed, then update recordedSchema; see docs/howto/format.md")

	assert.True(t, slices.IsSortedFunc(Added, func(a, b Addition) int { return cmp.Compare(a.Since, b.Since) }))
	for _, a := range Added {
		_, err := protoregistry.GlobalFiles.FindDescriptorByName(a.Name)
		assert.NoError(t, err, a.Name)
		assert.True(t, a.Since > model.Format && a.Since <= Newest, "%s has a version of another program", a.Name)
	}
}
