package inventory

import (
	"cmp"
	"maps"
	"slices"

	"tiercel/messages"
)

// contentShare is the live content of one volume.
type contentShare struct {
	form
	sizes
	encrypted []keyBytes
}

// form groups volumes by their scheme, and by how many hosts they can still lose. -1 means unreadable.
type form struct {
	erasure   uint32
	tolerates int32
}

type sizes struct{ content, disk int64 }

type keyBytes struct {
	key   uint64
	bytes int64
}

func contentOf(row *messages.VolumeRow, tolerates int) contentShare {
	s := contentShare{
		form:  form{row.Erasure, int32(tolerates)},
		sizes: sizes{row.ContentBytes, row.LiveBytes * int64(len(row.Members))},
	}
	for _, k := range row.Encrypted {
		s.encrypted = append(s.encrypted, keyBytes{k.Key, k.ContentBytes})
	}
	return s
}

// contentTotals sums the content of volumes. The zero value is empty.
type contentTotals struct {
	byForm map[form]sizes
	byKey  map[uint64]int64
}

func (t *contentTotals) add(s contentShare, sign int64) {
	if t.byForm == nil {
		t.byForm = map[form]sizes{}
		t.byKey = map[uint64]int64{}
	}
	sum := t.byForm[s.form]
	store(t.byForm, s.form, sizes{sum.content + sign*s.content, sum.disk + sign*s.disk})
	for _, k := range s.encrypted {
		store(t.byKey, k.key, t.byKey[k.key]+sign*k.bytes)
	}
}

// store sets a sum, or removes it if it is zero.
func store[K, V comparable](sums map[K]V, key K, sum V) {
	var zero V
	if sum == zero {
		delete(sums, key)
	} else {
		sums[key] = sum
	}
}

// fill sets the totals by scheme and by key. The latter always begin with the unencrypted content.
func (t *contentTotals) fill(m *messages.VolumeTotals) {
	// No total counts unencrypted content. It is all content, less that of each key.
	plain := &messages.ContentByKey{}
	for _, f := range slices.SortedFunc(maps.Keys(t.byForm), func(a, b form) int {
		return cmp.Or(cmp.Compare(a.erasure, b.erasure), cmp.Compare(b.tolerates, a.tolerates))
	}) {
		sum := t.byForm[f]
		plain.ContentBytes += sum.content
		m.ByScheme = append(m.ByScheme, &messages.ContentByScheme{
			Erasure: f.erasure, Tolerates: f.tolerates, ContentBytes: sum.content, DiskBytes: sum.disk,
		})
	}
	m.ByKey = append(m.ByKey, plain)
	for _, key := range slices.Sorted(maps.Keys(t.byKey)) {
		plain.ContentBytes -= t.byKey[key]
		m.ByKey = append(m.ByKey, &messages.ContentByKey{Key: key, ContentBytes: t.byKey[key]})
	}
}
