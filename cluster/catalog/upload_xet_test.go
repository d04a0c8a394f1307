package catalog_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/messages"
)

var listArea = model.PrivateStaging("/m/", 0)

func setXetEntry(tenant, name string, row *messages.XetEntryRow) *messages.Command {
	return &messages.Command{Kind: &messages.Command_SetXetEntry{
		SetXetEntry: &messages.SetXetEntry{Tenant: tenant, Name: name, Row: row},
	}}
}

// xetEntries reports for each entry with a prefix whether it has a list.
func (r *rig) xetEntries(prefix string) map[string]bool {
	found := map[string]bool{}
	for _, e := range ask(r, &messages.XetEntriesQuery{NamePrefix: prefix}).Entries {
		found[e.Name] = e.HasList
	}
	return found
}

func TestXetEntry_IsDeletedOrExpiresWithItsList(t *testing.T) {
	r, row := newRig(t), &messages.XetEntryRow{ListArea: listArea}
	r.mustDo(setRule(&messages.LifecycleRule{Prefix: "/m/", AbortUploadsAfterSeconds: 1e8}))
	r.mustDo(changeRelease(messages.ChangeRelease_STAGE, "/m/", "", func(m *messages.ChangeRelease) {
		m.From = listArea
	}))
	for _, name := range []string{"a1", "a2", "b"} {
		r.mustDo(setXetEntry("default", name, row))
	}
	r.mustDo(setXetEntry("default2", "a3", row))
	r.mustDo(r.put(listArea+"a1", 1))
	r.mustDo(r.put(listArea+"b", 10))
	assert.Equal(t, map[string]bool{"a1": true, "a2": false}, r.xetEntries("a"))
	r.mustDo(setXetEntry("default", "b", nil))
	r.mustDo(r.expire(model.XetEntryLifetime - time.Second))
	assert.EqualValues(t, 1, r.usedBytes())

	r.mustDo(setXetEntry("default", "a2", row))
	r.pass(time.Second)
	assert.Equal(t, map[string]bool{"a2": false}, r.xetEntries(""))
	assert.Zero(t, r.usedBytes())
	r.mustDo(r.expire(model.XetEntryLifetime))
	assert.Zero(t, r.ix.count("Z/")+r.ix.count("D/"))
}

func TestXetEntry_SizeAndNumberAreLimited(t *testing.T) {
	r, row, long := newRig(t), &messages.XetEntryRow{ListArea: listArea}, strings.Repeat("x", 5000)
	for _, bad := range []*messages.XetEntryRow{
		{ListArea: "/m/"}, {ListArea: model.OrdinaryStaging("/m/", 1)}, {ListArea: listArea, Path: long},
		{ListArea: listArea, Sha256: []byte(long)},
	} {
		r.refuses(model.CodeInvalidArgument, setXetEntry("default", "a", bad))
	}
	r.mustDo(setXetEntry("default", "a", row))
	r.ix.Set("D/default", encode(t, &messages.XetTotalsRow{Entries: model.MaxXetEntries}))
	assert.Contains(t, fmt.Sprint(r.c.Verify()), "has 1 Xet entries")
	assert.Equal(t, "xet_index_full", r.applyInFrame(setXetEntry("default", "b", row)).res.Details["reason"])
	assert.Empty(t, r.applyInFrame(setXetEntry("default", "a", row)).res.Code)
	assert.Empty(t, r.applyInFrame(setXetEntry("other", "b", row)).res.Code)
}
