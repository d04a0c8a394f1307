package upgrade

import (
	_ "embed"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"tiercel/messages"
)

// versionOne lists every field and value that a command could hold when version 1 was released.
//
//go:embed testdata/version-1.txt
var versionOne string

func TestCommands_WhatIsNewerThanVersionOneSaysSo(t *testing.T) {
	first := make(map[string]bool)
	for name := range strings.Lines(versionOne) {
		first[strings.TrimSpace(name)] = true
	}
	check := func(d protoreflect.Descriptor) {
		version, _ := since(d)
		_, isField := d.(protoreflect.FieldDescriptor)
		carried := isField && proto.GetExtension(d.Options(), messages.E_Carried).(bool)
		switch name := string(d.FullName()); {
		case first[name]:
			assert.LessOrEqual(t, version, uint32(1), "%s has been there from the beginning", name)
		case version < 2 && !carried:
			assert.Fail(t, "nodes of version 1 do not know "+name,
				"mark it with (since), or (value_since), see docs/howto/log-command.md")
		case version > Newest:
			assert.Fail(t, name+" belongs to a version that Newest does not reach")
		}
	}
	seen := make(map[protoreflect.FullName]bool)
	var walk func(m protoreflect.MessageDescriptor)
	walk = func(m protoreflect.MessageDescriptor) {
		if seen[m.FullName()] {
			return
		}
		seen[m.FullName()] = true
		for i := range m.Fields().Len() {
			f := m.Fields().Get(i)
			check(f)
			if version, _ := since(f); version >= 2 {
				continue // all that is in it is as new
			}
			if f.Message() != nil {
				walk(f.Message())
			}
			if f.Enum() != nil {
				for j := range f.Enum().Values().Len() {
					check(f.Enum().Values().Get(j))
				}
			}
		}
	}
	walk((&messages.Command{}).ProtoReflect().Descriptor())
	assert.Greater(t, len(seen), 40)
}
