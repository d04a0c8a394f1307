package upgrade_test

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/upgrade"
	"tiercel/messages"
)

var update = flag.Bool("update", false, "record the schema of this cluster version in testdata")

const protoPackage = "tiercel.v1"

// schema describes messages, fields and enum values by their full names. Names count, because envelopes carry those of
// messages, and audit rows those of fields and values.
type schema map[protoreflect.FullName]string

// add describes a message and all that it can contain. It does not enter the fields for which skip returns true.
func (s schema) add(m protoreflect.MessageDescriptor, skip func(protoreflect.FullName) bool) {
	if s[m.FullName()] != "" {
		return
	}
	s[m.FullName()] = "message"
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		if skip(f.FullName()) {
			continue
		}
		kind := f.Kind().String()
		if f.Message() != nil {
			kind = string(f.Message().FullName())
			s.add(f.Message(), skip)
		}
		if f.Enum() != nil {
			kind = string(f.Enum().FullName())
			for j := range f.Enum().Values().Len() {
				if v := f.Enum().Values().Get(j); !skip(v.FullName()) {
					s[v.FullName()] = fmt.Sprint(v.Number(), " of ", f.Enum().Name())
				}
			}
		}
		if oneof := f.ContainingOneof(); oneof != nil { // also that of an optional field
			kind += " in " + string(oneof.Name())
		} else if f.Cardinality() == protoreflect.Repeated {
			kind = "repeated " + kind
		}
		// A restore compares settings with their defaults while it is applied.
		if setting := proto.GetExtension(f.Options(), messages.E_Setting).(*messages.ClusterSetting); setting != nil {
			kind += " " + setting.Key + "=" + setting.Initially
		}
		s[f.FullName()] = fmt.Sprint(f.Number(), " ", kind)
	}
}

// wholeSchema describes all messages of this program.
func wholeSchema() schema {
	s := schema{}
	for m := range protoregistry.GlobalTypes.RangeMessages {
		if d := m.Descriptor(); d.ParentFile().Package() == protoPackage {
			s.add(d, func(protoreflect.FullName) bool { return false })
		}
	}
	return s
}

// gatedSchema describes what a cluster of a version may log, store or ask of its master.
func gatedSchema(added upgrade.Additions, version uint32) schema {
	s := schema{}
	later := func(name protoreflect.FullName) bool {
		return slices.ContainsFunc(added, func(a upgrade.Addition) bool { return a.Name == name && a.Since > version })
	}
	s.add(new(messages.Command).ProtoReflect().Descriptor(), later)
	s.add(new(messages.ClusterRow).ProtoReflect().Descriptor(), later)
	s.add(new(messages.ExpiryRow).ProtoReflect().Descriptor(), later)
	for first := range 256 {
		row := table.NewRow(string([]byte{byte(first), '/'}))
		if row != nil && !later(row.ProtoReflect().Descriptor().FullName()) {
			s.add(row.ProtoReflect().Descriptor(), later)
		}
	}
	for m := range protoregistry.GlobalTypes.RangeMessages {
		request, headed := m.New().Interface().(messages.Headed)
		if headed && messages.OperatorRequestOf(request) != nil && !later(m.Descriptor().FullName()) {
			s.add(m.Descriptor(), later)
		}
	}
	return s
}

// incompatible returns what keeps this program from working with a released one.
func incompatible(released, whole, gated schema) (problems []string) {
	for name, was := range released {
		if whole[name] != was {
			problems = append(problems, fmt.Sprintf("%s was %q, and is %q", name, was, whole[name]))
		}
	}
	for name := range gated {
		if released[name] == "" {
			problems = append(problems, fmt.Sprintf("%s is new; list it in upgrade.Added under a new version", name))
		}
	}
	slices.Sort(problems)
	return problems
}

func schemaFile(version uint32) string { return filepath.Join("testdata", fmt.Sprint(version, ".txt")) }

func (s schema) write(t *testing.T, version uint32) {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(s)) {
		fmt.Fprintln(&text, strings.ReplaceAll(string(name)+" "+s[name], protoPackage+".", "."))
	}
	require.NoError(t, os.WriteFile(schemaFile(version), []byte(text.String()), 0o644))
}

func readSchema(t *testing.T, version uint32) schema {
	text, err := os.ReadFile(schemaFile(version))
	require.NoError(t, err, "each cluster version needs its fixtures; see docs/howto/format.md")
	s := schema{}
	for line := range strings.Lines(string(text)) {
		line = strings.ReplaceAll(protoPackage+strings.TrimSpace(line), " .", " "+protoPackage+".")
		name, description, _ := strings.Cut(line, " ")
		s[protoreflect.FullName(name)] = description
	}
	return s
}

func TestSchema_IsCompatibleWithEachClusterVersion(t *testing.T) {
	whole := wholeSchema()
	if *update {
		whole.write(t, upgrade.Newest)
	}
	for version := uint32(model.FirstVersion); version <= upgrade.Newest; version++ {
		assert.Empty(t, incompatible(readSchema(t, version), whole, gatedSchema(upgrade.Added, version)),
			"the .proto files break version %d; see docs/howto/format.md", version)
	}
}

func TestSchema_EachKindOfIncompatibleChangeIsFound(t *testing.T) {
	const rowField, wireField = "tiercel.v1.FileRow.public", "tiercel.v1.Heartbeat.boot"
	const value, request = "tiercel.v1.LEFT", "tiercel.v1.ReleaseBrake"
	whole := wholeSchema()
	for name, c := range map[string]struct {
		name       protoreflect.FullName
		released   string // "": the released program did not have it
		declared   bool
		compatible bool
	}{
		"another number":           {name: wireField, released: "44 uint64"},
		"another type":             {name: wireField, released: "4 fixed64"},
		"a removed field":          {name: "tiercel.v1.Heartbeat.gone", released: "99 bool"},
		"a removed message":        {name: "tiercel.v1.Gone", released: "message"},
		"another enum number":      {name: value, released: "99 of WorkerState"},
		"an undeclared row field":  {name: rowField},
		"an undeclared enum value": {name: value},
		"an undeclared request":    {name: request},
		"a declared row field":     {name: rowField, declared: true, compatible: true},
		"a declared request":       {name: request, declared: true, compatible: true},
		"a new field of a message": {name: wireField, compatible: true},
	} {
		released := maps.Clone(whole)
		if released[c.name] = c.released; c.released == "" {
			require.Contains(t, whole, c.name)
			delete(released, c.name)
		}
		var added upgrade.Additions
		if c.declared {
			added = upgrade.Additions{{Name: c.name, Since: upgrade.Newest + 1}}
		}
		problems := incompatible(released, whole, gatedSchema(added, upgrade.Newest))
		assert.Equal(t, c.compatible, len(problems) == 0, "%s: %s", name, problems)
	}
}

func TestAdded_IsOrderedAndNamesWhatExists(t *testing.T) {
	assert.True(t, slices.IsSortedFunc(upgrade.Added, func(a, b upgrade.Addition) int {
		return cmp.Compare(a.Since, b.Since)
	}))
	for _, a := range upgrade.Added {
		assert.Contains(t, wholeSchema(), a.Name)
		assert.True(t, a.Since > model.FirstVersion && a.Since <= upgrade.Newest, "%s has an unknown version", a.Name)
	}
}
