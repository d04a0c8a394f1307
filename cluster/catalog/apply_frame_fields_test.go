package catalog_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"tiercel/messages"
)

// rowTypes has the message of each table, by the first byte of its keys. Other rows have the single field "value".
var rowTypes = map[byte]proto.Message{
	'B': &messages.BucketRow{}, 'P': &messages.FileRow{}, 'U': &messages.MultipartRow{},
	'b': &messages.JobRow{}, 'c': &messages.ClusterRow{}, 'f': &messages.FileRow{}, 'G': &messages.SharedChargeRow{},
	'h': &messages.ExpiredRow{}, 'i': &messages.IdempotencyRow{}, 'l': &messages.LinkRow{},
	'm': &messages.ManifestRow{}, 'o': &messages.LifecycleRule{}, 'p': &messages.VersioningRow{},
	's': &messages.SessionRow{}, 't': &messages.TenantRow{}, 'u': &messages.UploadRow{}, 'v': &messages.VolumeRow{},
	'w': &messages.WorkerRow{}, 'x': &messages.ExpiryRow{}, 'S': &messages.StagingRow{}, 'C': &messages.EncodingRules{},
	'R': &messages.ReleaseRow{}, 'L': &messages.ReleaseKeyRow{}, 'N': &messages.ReleaseDirectoryRow{},
	'A': &messages.AccessRow{}, 'H': &messages.AccessTotals{}, '8': &messages.BindingRow{},
	'Y': &messages.UploadLeaseRow{}, 'Z': &messages.XetEntryRow{}, 'D': &messages.XetTotalsRow{},
	'2': &messages.FeedRow{}, '0': &messages.SubscriptionRow{}, '#': &messages.ImageRow{},
}

func decodeRow(key, value string) proto.Message {
	kind := rowTypes[key[0]]
	if key[0] == 'e' && key[len("e/")+16] == 'p' {
		kind = &messages.LinkPending{}
	}
	if kind == nil {
		return wrapperspb.Bytes([]byte(value))
	}
	row := kind.ProtoReflect().New().Interface()
	if err := proto.Unmarshal([]byte(value), row); err != nil {
		panic(fmt.Sprintf("row %q: %v", key, err))
	}
	return row
}

// listKeys has the field that identifies an element of a list.
var listKeys = map[protoreflect.Name]protoreflect.Name{
	"members": "disk", "tiers": "tier", "pins": "id", "leases": "id", "results": "sequence",
}

// counters are the fields that no command may lower, even if it may change them.
var counters = []protoreflect.Name{
	"next_volume", "next_replica_gen", "expired_snapshot", "committed_end", "complete_stamp", "newest_stamp",
	"edited_at", "low_water", "running_ms", "incarnation", "term", "version_offset", "rules_edited_at",
}

// changedFields names the differences between two rows, of which one may be nil:
//
//	"+", "-"              the row was added, or removed
//	"lock.mode"           a field of a nested message
//	"meta.KEY"            an entry of a map
//	"members.KEY.job"     a field of an element of a list in listKeys; also "members.KEY.+" and "members.KEY.-"
//	"members.order"       the order of such a list
//	"lost.0.to", "lost.+" a field of an element of another list, and an appended element
func changedFields(before, after proto.Message) []string {
	switch {
	case before == nil:
		return []string{"+"}
	case after == nil:
		return []string{"-"}
	}
	var changed []string
	a, b := before.ProtoReflect(), after.ProtoReflect()
	for i, fields := 0, a.Descriptor().Fields(); i < fields.Len(); i++ {
		field := fields.Get(i)
		if has := a.Has(field); has == b.Has(field) && (!has || a.Get(field).Equal(b.Get(field))) {
			continue
		}
		name := string(field.Name())
		if slices.Contains(counters, field.Name()) && b.Get(field).Uint() < a.Get(field).Uint() {
			name += "(lowered)"
		}
		changed = append(changed, within(name, changedParts(field, a.Get(field), b.Get(field)))...)
	}
	return changed
}

// within prefixes the changed parts of a field with its name. Without parts, the field has changed as a whole.
func within(field string, parts []string) []string {
	if len(parts) == 0 {
		return []string{field}
	}
	for i := range parts {
		parts[i] = field + "." + parts[i]
	}
	return parts
}

func changedParts(field protoreflect.FieldDescriptor, a, b protoreflect.Value) (parts []string) {
	switch {
	case field.Message() == nil:
		return nil
	case field.IsList():
		return changedElements(field.Message().Fields().ByName(listKeys[field.Name()]), a.List(), b.List())
	case !field.IsMap():
		return changedFields(a.Message().Interface(), b.Message().Interface())
	}
	for _, side := range []protoreflect.Value{a, b} {
		for key := range side.Map().Range {
			if !a.Map().Get(key).Equal(b.Map().Get(key)) {
				parts = append(parts, fieldKey(key))
			}
		}
	}
	slices.Sort(parts)
	return slices.Compact(parts)
}

// changedElements compares lists by the field id, or by position if id is nil.
func changedElements(id protoreflect.FieldDescriptor, a, b protoreflect.List) (parts []string) {
	byKey := func(list protoreflect.List) (keys []string, elements map[string]proto.Message) {
		elements = map[string]proto.Message{}
		for i := range list.Len() {
			key, element := decimal(uint64(i)), list.Get(i).Message()
			if id != nil {
				key = fieldKey(element.Get(id))
			}
			keys, elements[key] = append(keys, key), element.Interface()
		}
		return keys, elements
	}
	oldKeys, old := byKey(a)
	newKeys, now := byKey(b)
	for _, key := range oldKeys {
		if !proto.Equal(old[key], now[key]) {
			parts = append(parts, within(key, changedFields(old[key], now[key]))...)
		}
	}
	for _, key := range newKeys {
		if old[key] == nil && id == nil {
			parts = append(parts, "+")
		} else if old[key] == nil {
			parts = append(parts, key+".+")
		}
	}
	inOneList := func(key string) bool { return old[key] == nil || now[key] == nil }
	if !slices.Equal(slices.DeleteFunc(oldKeys, inOneList), slices.DeleteFunc(newKeys, inOneList)) {
		parts = append(parts, "order")
	}
	return parts
}

var separators = strings.NewReplacer(".", "%2e", " ", "%20")

// fieldKey returns the key of a map entry or a list element as a part of a field's name.
func fieldKey(key any) string { return separators.Replace(fmt.Sprint(key)) }

// fieldsOutside returns the changed fields that are not within an allowed one. "*" matches any one part of a name.
func fieldsOutside(changed, allowed []string) []string {
	return slices.DeleteFunc(changed, func(field string) bool {
		return slices.ContainsFunc(allowed, func(pattern string) bool {
			rest := field
			for want := range strings.SplitSeq(pattern, ".") {
				part, next, _ := strings.Cut(rest, ".")
				if rest == "" || (want != "*" && want != part) {
					return false
				}
				rest = next
			}
			return true
		})
	})
}

func TestFrame_NamesEachChangedField(t *testing.T) {
	members := func(m ...*messages.VolumeMember) proto.Message { return &messages.VolumeRow{Members: m} }
	a, b := &messages.VolumeMember{Disk: "a"}, &messages.VolumeMember{Disk: "b"}
	for want, c := range map[string]rowChange{
		"+":             {nil, members()},
		"-":             {members(), nil},
		"lock":          {&messages.VersioningRow{Lock: &messages.LockRule{}}, &messages.VersioningRow{}},
		"lock.mode":     {&messages.VersioningRow{Lock: &messages.LockRule{Mode: 1}}, &messages.VersioningRow{}},
		"meta.a%2eb":    {&messages.FileRow{Meta: map[string]string{"a.b": ""}}, &messages.FileRow{}},
		"members.b.job": {members(a, b), members(a, &messages.VolumeMember{Disk: "b", Job: 1})},
		"members.a.-":   {members(a, b), members(b)},
		"members.order": {members(a, b), members(b, a)},
		"term(lowered)": {&messages.ClusterRow{Term: 2}, &messages.ClusterRow{Term: 1}},
		"lost.+":        {members(), &messages.VolumeRow{Lost: []*messages.LostRange{{}}}},
	} {
		assert.Equal(t, []string{want}, changedFields(c.before, c.after))
	}
	assert.Equal(t, []string{"tier_asked", "members.a.-", "members"}, fieldsOutside(
		[]string{"tier_asked", "lock.mode", "members.a.job", "members.a.-", "members"},
		[]string{"tier", "lock", "members.*.job"}))
}
