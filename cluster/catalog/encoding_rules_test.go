package catalog_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/encoding"
	"tiercel/cluster/model"
	"tiercel/messages"
)

func setScheme(prefix string, data, parity int) *messages.Command {
	return &messages.Command{Kind: &messages.Command_SetEncoding{SetEncoding: &messages.SetEncoding{
		Tenant: "default", Rule: &messages.EncodingRule{Prefix: prefix, Erasure: uint32(model.SchemeOf(data, parity))},
	}}}
}

func TestSetEncoding_RejectsASchemeThatTheHostsOrTheTierDoNotAllow(t *testing.T) {
	r := newRig(t)
	for i, host := range "aabcde" {
		r.mustDo(register(fmt.Sprint("w-", i), func(w *messages.WorkerRow) {
			w.RaftId, w.Host = uint64(i+1), string(host)
		}))
	}
	for want, cmd := range map[string]*messages.Command{
		"4+2 needs 6 hosts, but the cluster has 5":             setScheme("/users/", 4, 2),
		"use 2 parity fragments, which needs at least 4 hosts": setScheme("/", 2, 1),
		"never erasure-coded":                                  setScheme("/tmp/", 2, 2),
		"not valid":                                            setScheme("/", 1, 2),
	} {
		assert.Contains(t, r.refuses(model.CodeInvalidArgument, cmd).Message, want)
		dryRun := r.c.Query(messages.NewQuery("default", &messages.EncodingPreviewQuery{Change: cmd.GetSetEncoding()}))
		assert.Contains(t, dryRun.Error.GetMessage(), want)
	}
	assert.Zero(t, r.mustDo(setScheme("/audit/", 4, 1)).Id)
	listed := ask(r, &messages.EncodingQuery{})
	require.Len(t, listed.GetRules(), 1)
	assert.Equal(t, listed.Version, r.c.RulesVersion("default"))

	remove := setScheme("/audit/", 0, 0)
	remove.GetSetEncoding().Remove = true
	assert.EqualValues(t, 1, r.mustDo(remove).Id)
	assert.NotContains(t, r.rows(), "C/default")
}

func TestSetEncoding_LimitsTheRulesOfATenant(t *testing.T) {
	r := newRig(t)
	long := strings.Repeat("/abcdefghi", 100)
	for i := range encoding.MaxRuleBytes / (len(long) + 3) {
		r.mustDo(setScheme(fmt.Sprintf("%s%03d", long, i), 0, 0))
	}
	r.refusesFor("encodings_full", setScheme(long+"new", 0, 0))
}

func TestSetEncoding_LimitsTheSchemesOfATenant(t *testing.T) {
	r := newRig(t)
	for i, host := range "abcdef" {
		r.mustDo(register(fmt.Sprint("w-", i), func(w *messages.WorkerRow) {
			w.RaftId, w.Host = uint64(i+1), string(host)
		}))
	}
	for i, s := range [][2]int{{2, 2}, {3, 2}, {4, 2}, {2, 3}, {4, 2}, {0, 0}} {
		r.mustDo(setScheme(fmt.Sprint("/users/", i), s[0], s[1]))
	}
	assert.Contains(t, r.refuses(model.CodeConflict, setScheme("/users/new", 3, 3)).Message, "2+2, 2+3, 3+2, 4+2")
	r.mustDo(setScheme("/users/0", 3, 3)) // replaces the only rule with 2+2
}

func TestAccount_CountsContentOnceByKey(t *testing.T) {
	r := newRig(t)
	const key = 1<<63 + 5
	byKey := func() map[uint64]int64 {
		require.Empty(t, r.c.Verify())
		sums := map[uint64]int64{}
		for _, k := range r.c.VolumeTotals(nil).ByKey {
			sums[k.Key] = k.ContentBytes
		}
		return sums
	}
	r.mustDo(r.put("/users/plain", 7))
	extent := r.extent(1, 100)
	extent.Encoding = &messages.Encoding{ContentBytes: 900, Key: key}
	r.mustDo(putFile(&messages.PutFile{File: file("/users/a", 900), Extents: []*messages.Extent{extent}}))
	r.mustDo(r.copyOf("/users/a", "/users/b"))
	r.mustDo(deleteFile("/users/a", nil))
	assert.Equal(t, map[uint64]int64{0: 7, key: 900}, byKey())
	assert.EqualValues(t, 907, r.c.VolumeTotals(nil).ByScheme[0].ContentBytes)

	r.mustDo(deleteFile("/users/b", nil))
	archived := r.put("/archive", 50)
	archived.GetPutFile().File.Tenant = model.SystemTenant
	r.mustDo(archived)
	assert.Equal(t, map[uint64]int64{0: 7}, byKey(), "without the archive")
}
