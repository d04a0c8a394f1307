package catalog_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/model"
	"tiercel/messages"
)

func sentBy(principal string, cmd *messages.Command) *messages.Command {
	cmd.Principal = principal
	return cmd
}

func TestResources_EachIsLimitedForAPrincipalBelowItsTenant(t *testing.T) {
	for _, resource := range namespace.Resources {
		t.Run(resource.Name, func(t *testing.T) {
			r := newRig(t)
			create := func(principal string) map[string]string {
				name := fmt.Sprint("n", r.index)
				dir := "/" + name + "/"
				r.applyInFrame(r.put(dir+"f", 1))
				cmd := map[string]*messages.Command{
					"S/": changeRelease(messages.ChangeRelease_STAGE, dir, ""),
					"U/": beginUpload(partOf(name, ""), dir+"g"),
					"Z/": setXetEntry("default", name, &messages.XetEntryRow{ListArea: listArea}),
					"B/": changeBucket(name, &messages.BucketRow{}, nil),
					"2/": setFeed(dir, 0, 0),
					"o/": setRule(&messages.LifecycleRule{Prefix: dir, AbortUploadsAfterSeconds: 1}),
					"p/": {Kind: &messages.Command_SetVersioning{SetVersioning: &messages.SetVersioning{
						Tenant: "default", Prefix: dir, State: messages.VersioningState_VERSIONING_ENABLED,
					}}},
					"Q/": publishFrom("", dir, "v1"), "8/": publishFrom("", dir, "v1"),
					"0/": r.hook(name, "/"),
				}[resource.Prefix]
				if resource.Prefix == "%/" {
					cmd = requestImage(r.applyInFrame(publishFrom("", dir, "v1")).res.Release)
				}
				require.NotNil(t, cmd, "add a command that creates such a row")
				return r.applyInFrame(sentBy(principal, cmd)).res.Details
			}
			require.Less(t, resource.PerPrincipal, resource.PerTenant)
			require.Empty(t, create("ann")["reason"])
			ann := namespace.HoldingKey("default", resource.Prefix, "ann")
			if rows := r.ix.count(resource.Prefix); rows > 0 { // a small publish is never unfinished
				assert.Equal(t, hex16(uint64(rows)), r.ix.rows[ann])
			}
			r.ix.Set(ann, hex16(uint64(resource.PerPrincipal)))
			assert.Contains(t, fmt.Sprint(r.c.Verify()), "the holding")
			assert.Equal(t, "principal", create("ann")["scope"])
			assert.Empty(t, create("bob")["reason"])
			r.ix.Set(namespace.HoldingKey("default", resource.Prefix, ""), hex16(uint64(resource.PerTenant)))
			assert.Equal(t, "tenant", create("bob")["scope"])
		})
	}
}

func TestPending_APrincipalLeavesAPartOfTheQuota(t *testing.T) {
	r := newRig(t)
	r.limit(100)
	area := r.mustDo(sentBy("ann", changeRelease(messages.ChangeRelease_STAGE, "/m/", ""))).Details["path"]
	r.mustDo(sentBy("ann", beginUpload(partOf("u", ""), area+"g")))
	r.mustDo(r.put(area+"f", 50))
	r.mustDo(r.putPart(partOf("u", "1"), 40))
	r.refusesFor("pending_full", r.put(area+"h", 1))
	r.refusesFor("pending_full", r.putPart(partOf("u", "2"), 1))
	r.mustDo(r.put("/plain", 10))
	r.mustDo(discard(area))
	assert.Zero(t, r.ix.count("6/")+r.ix.count("7/"))
}

func TestLink_HoldsNewPathsWhileItRemembersTooManyDeletions(t *testing.T) {
	a, b := linkedRigs(t, false)
	a.mustDo(a.put("/m/deleted", 10))
	a.mustDo(a.put("/m/old", 10))
	ship(a, b)
	a.mustDo(deleteFile("/m/deleted", nil))
	ship(a, b)
	b.limit(100)
	b.ix.Set(b.ix.keysBelow("6/")[0], hex16(1_000_000))
	a.mustDo(a.put("/m/new", 20))
	a.mustDo(a.put("/m/old", 20))
	entries := a.fresh(0).Entries
	assert.Equal(t, []byte{byte(messages.LinkVerdict_LINK_NO_QUOTA), byte(messages.LinkVerdict_LINK_SEND)},
		b.applyInFrame(offer(entries...)).res.Verdicts)
	assert.EqualValues(t, model.CodeQuotaExceeded, b.applyInFrame(b.incoming(entries[0])).res.Code)
}

func TestMirrored_ResumedWorkCountsAgainstTheFirstReader(t *testing.T) {
	r, ann := newRig(t), namespace.HoldingKey("default", "8/", "ann")
	r.mustDo(sentBy("ann", r.fetched(1, model.MirrorListing)))
	r.mustDo(r.fetched(2, "a"))
	assert.Equal(t, hex16(uint64(r.ix.count("8/"))), r.ix.rows[ann])
	last := r.fetched(2, "b")
	r.ix.Set(ann, hex16(2_000_000))
	assert.Equal(t, "principal", r.applyInFrame(last).res.Details["scope"])
	assert.Zero(t, r.applyInFrame(sentBy("bob", last)).res.Code)
}

func TestSetEncoding_APrincipalLeavesAQuarterOfEachLimit(t *testing.T) {
	for most, rule := range map[int]func(n int) *messages.Command{
		750: func(n int) *messages.Command { return setScheme(fmt.Sprint("/", n), 0, 0) },
		384: func(n int) *messages.Command { return setScheme(fmt.Sprintf("/%0254d/", n), 0, 0) }, // 96 KiB
		3:   func(n int) *messages.Command { return setScheme(fmt.Sprint("/", n), 2+n, 2) },
	} {
		r := newRig(t)
		for i, host := range "abcdefg" {
			r.mustDo(register(fmt.Sprint("w-", i), func(w *messages.WorkerRow) {
				w.RaftId, w.Host = uint64(i+1), string(host)
			}))
		}
		r.load(most, func(n int) *messages.Command { return sentBy("ann", rule(n)) })
		r.refusesFor("held_rows", sentBy("ann", rule(most)))
		r.mustDo(sentBy("bob", rule(most)))
		remove := rule(0)
		remove.GetSetEncoding().Remove = true
		r.mustDo(sentBy("bob", remove))
		assert.Equal(t, most, r.ix.count("7/"))
		r.mustDo(sentBy("ann", rule(0)))
	}
}
