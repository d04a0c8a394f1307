package catalog_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"tiercel/cluster/catalog/namespace"
	"tiercel/messages"
)

// The frame of a command is the set of rows and fields that it may change. rig.do compares the index before and after
// every command, and fails on a change outside of the frame. apply_frame_table_test.go has the frame of each command.
// A frame is computed from the command, its result and the stored rows, without the catalog's code or caches.
type frame struct {
	ix    *memIndex
	index uint64
	cmd   *messages.Command
	res   *messages.CommandResult

	changes map[string]*rowChange // by rowName
	allowed map[string][]string   // fields by rowName
	ranges  map[string][]string   // fields by prefix of rowName
	copies  map[string][]rowCopy  // by pathKey
}

// rowChange is a row before and after a command. A side is nil if the row does not exist.
type rowChange struct{ before, after proto.Message }

// rowCopy allows a new file row that differs from row only in some fields.
type rowCopy struct {
	row    *messages.FileRow
	except []string
}

// applyInFrame applies a command at the next index, and fails the test if it makes a change outside of its frame.
func (r *rig) applyInFrame(cmd *messages.Command) *frame {
	r.t.Helper()
	r.index++
	r.ix.undo = map[string]storedValue{}
	defer func() { r.ix.undo = nil }()
	res, err := r.c.Apply(r.index, cmd)
	require.NoError(r.t, err)
	require.NotNil(r.t, res)
	f := &frame{
		ix: r.ix, index: r.index, cmd: cmd, res: res, changes: map[string]*rowChange{},
		allowed: map[string][]string{}, ranges: map[string][]string{}, copies: map[string][]rowCopy{},
	}
	f.collect()
	f.anyEntry()
	if allow := frames[kindOf(cmd)]; allow != nil && res.Code == "" && !f.repeatsSequence() {
		f.mayBelow("y/", "+ -") // events
		f.recordEffects()
		f.recordChanges()
		allow(f)
	}
	if found := f.guardViolations(); len(found) > 0 {
		r.t.Fatalf("entry %d (%s) has bypassed a guard:\n%s\ncommand: %.1000v", r.index, kindOf(cmd),
			strings.Join(found, "\n"), cmd)
	}
	if found := f.feedViolations(); len(found) > 0 {
		r.t.Fatalf("entry %d (%s) and its feeds disagree:\n%s\ncommand: %.1000v", r.index, kindOf(cmd),
			strings.Join(found, "\n"), cmd)
	}
	if found := r.dateViolations(f); len(found) > 0 {
		r.t.Fatalf("entry %d (%s) has left a wrong date:\n%s\ncommand: %.1000v", r.index, kindOf(cmd),
			strings.Join(found, "\n"), cmd)
	}
	if found := f.violations(); len(found) > 0 {
		r.t.Fatalf("entry %d (%s) made changes outside of its frame:\n%s\ncommand: %.1000v\nresult: %v",
			r.index, kindOf(cmd), strings.Join(found[:min(len(found), 4)], "\n"), cmd, res)
	}
	return f
}

// kindOf returns the key of a command in frames, such as "put_file", "change_link/ack" or "change_version/DELETE".
func kindOf(cmd proto.Message) string {
	m := cmd.ProtoReflect()
	if action := m.Descriptor().Fields().ByName("action"); action != nil {
		if value := action.Enum().Values().ByNumber(m.Get(action).Enum()); value != nil {
			return string(value.Name())
		}
	}
	kinds := m.Descriptor().Oneofs().ByName("kind")
	if kinds == nil || m.WhichOneof(kinds) == nil {
		return ""
	}
	kind := m.WhichOneof(kinds)
	if kind.Message() == nil {
		return string(kind.Name())
	}
	return strings.TrimSuffix(string(kind.Name())+"/"+kindOf(m.Get(kind).Message().Interface()), "/")
}

// allKinds returns every result of kindOf for valid messages of a type, which may be nil.
func allKinds(m protoreflect.MessageDescriptor) (all []string) {
	if m == nil {
		return []string{""}
	}
	if action := m.Fields().ByName("action"); action != nil {
		for i := 1; i < action.Enum().Values().Len(); i++ {
			all = append(all, string(action.Enum().Values().Get(i).Name()))
		}
		return all
	}
	kinds := m.Oneofs().ByName("kind")
	if kinds == nil {
		return []string{""}
	}
	for i := range kinds.Fields().Len() {
		kind := kinds.Fields().Get(i)
		for _, action := range allKinds(kind.Message()) {
			all = append(all, strings.TrimSuffix(string(kind.Name())+"/"+action, "/"))
		}
	}
	return all
}

// may allows changes of a row. The fields are separated by spaces, and named as by changedFields.
func (f *frame) may(name string, fields ...string) {
	f.allowed[name] = append(f.allowed[name], splitFields(fields)...)
}

// mayBelow is may for all rows with a key prefix.
func (f *frame) mayBelow(prefix string, fields ...string) {
	for _, field := range splitFields(fields) {
		if !slices.Contains(f.ranges[prefix], field) {
			f.ranges[prefix] = append(f.ranges[prefix], field)
		}
	}
}

// mayIf is may under a condition.
func (f *frame) mayIf(condition bool, name string, fields ...string) {
	if condition {
		f.may(name, fields...)
	}
}

func splitFields(fields []string) []string { return strings.Fields(strings.Join(fields, " ")) }

func pathKey(tenant, path string) string { return namespace.FileKey(tenant, path) }

// rowName identifies a row across a command. A version of a file keeps its name when it becomes an old version or the
// current one. Other rows are named by their keys.
func rowName(key string, row proto.Message) string {
	rest, isFile := strings.CutPrefix(key, "f/")
	if !isFile {
		return key
	}
	tenant, path := namespace.SplitFileKey(rest)
	return pathKey(tenant, path) + "\x01" + decimal(row.(*messages.FileRow).VersionID())
}

// collect decodes the rows that the command has changed. Verify checks references, owners and holdings exactly, and
// dateViolations checks the effect of the dates of deleted paths.
func (f *frame) collect() {
	change := func(key string, row proto.Message) *rowChange {
		name := rowName(key, row)
		if f.changes[name] == nil {
			f.changes[name] = &rowChange{}
		}
		return f.changes[name]
	}
	for key, old := range f.ix.undo {
		value, exists := f.ix.rows[key]
		if old == (storedValue{value, exists}) || strings.Contains("rOj67@", key[:1]) {
			continue
		}
		emptyIfMissing := strings.Contains("thx", key[:1])
		if old.exists || emptyIfMissing {
			row := decodeRow(key, old.value)
			change(key, row).before = row
		}
		if exists || emptyIfMissing {
			row := decodeRow(key, value)
			change(key, row).after = row
		}
	}
}

// violations describes each row that has changed outside of the frame.
func (f *frame) violations() (found []string) {
	for _, name := range slices.Sorted(maps.Keys(f.changes)) {
		allowed := f.allowed[name]
		for prefix, fields := range f.ranges {
			if strings.HasPrefix(name, prefix) {
				allowed = append(allowed, fields...)
			}
		}
		before, after := f.changes[name].before, f.changes[name].after
		fields := fieldsOutside(changedFields(before, after), allowed)
		path, _, _ := strings.Cut(name, "\x01")
		if row, _ := after.(*messages.FileRow); row.LogIndex() == f.index {
			for _, c := range f.copies[path] {
				if len(fields) > 0 {
					before, after = withContent(c.row, f.valueBefore), withContent(row, f.ix.Get)
					fields = fieldsOutside(changedFields(before, after), c.except)
				}
			}
		}
		if len(fields) > 0 {
			found = append(found,
				fmt.Sprintf("row %q, fields %v\n\twant %.600v\n\thave %.600v", name, fields, before, after))
		}
	}
	return found
}

// withContent returns a file row with the extents of its manifest inline.
func withContent(row *messages.FileRow, get func(key string) (string, bool)) *messages.FileRow {
	if row.Manifest == 0 {
		return row
	}
	inline := proto.CloneOf(row)
	inline.Manifest, inline.ManifestExtents = 0, 0
	for chunk := 0; ; chunk++ {
		key := fmt.Sprintf("m/%016x/%08x", row.Manifest, chunk)
		value, exists := get(key)
		if !exists {
			return inline
		}
		inline.Extents = append(inline.Extents, decodeRow(key, value).(*messages.ManifestRow).Extents...)
	}
}

func (f *frame) valueBefore(key string) (string, bool) {
	if old, written := f.ix.undo[key]; written {
		return old.value, old.exists
	}
	return f.ix.Get(key)
}

// rowBefore returns a row as it was before the command, or nil.
func rowBefore[R proto.Message](f *frame, key string) (row R) {
	if value, exists := f.valueBefore(key); exists {
		return decodeRow(key, value).(R)
	}
	return row
}

// rowsBefore returns the rows with a key prefix as they were before the command, by the rest of their keys.
func rowsBefore[R proto.Message](f *frame, prefix string) map[string]R {
	rows := map[string]R{}
	for _, key := range f.ix.keysBelow(prefix) {
		if _, written := f.ix.undo[key]; !written {
			rows[key[len(prefix):]] = rowBefore[R](f, key)
		}
	}
	for key, old := range f.ix.undo {
		if old.exists && strings.HasPrefix(key, prefix) {
			rows[key[len(prefix):]] = rowBefore[R](f, key)
		}
	}
	return rows
}

// storedValue is the state of one key of an index.
type storedValue struct {
	value  string
	exists bool
}

// remember records the state of a key before its first write, unless undo is nil.
func (m *memIndex) remember(key string) {
	if _, written := m.undo[key]; !written && m.undo != nil {
		value, exists := m.rows[key]
		m.undo[key] = storedValue{value, exists}
	}
}

// keysBelow returns the keys with a prefix. They are valid until the next write.
func (m *memIndex) keysBelow(prefix string) []string {
	from, _ := slices.BinarySearch(m.keys, prefix)
	to, _ := slices.BinarySearch(m.keys, prefix+"\xff")
	return m.keys[from:to]
}
