package catalog_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/link"
	"tiercel/messages"
)

func (r *rig) missing() (paths []string) {
	for q := (&messages.LinkQuery{Of: messages.LinkQuery_MISSING}); ; {
		page, err := r.c.ReadLink(linkRef, q, 0)
		require.NoError(r.t, err)
		for _, e := range page.Entries {
			paths = append(paths, e.Path)
		}
		if q.After = page.Next; q.After == "" {
			return paths
		}
	}
}

func report(peer *messages.LinkSite) *messages.Command {
	return changeLink(&messages.ChangeLink{Kind: &messages.ChangeLink_Report{Report: &messages.LinkReport{Peer: peer}}})
}

func TestLink_AnOfferedFileIsMissingUntilThatChangeOrANewerOneArrives(t *testing.T) {
	a, b := linkedRigs(t, false)
	idle := a.fresh(0).Site
	for _, path := range []string{"/m/arrives", "/m/deleted", "/m/rewritten"} {
		a.mustDo(a.put(path, 10))
	}
	first := a.fresh(0).Entries
	a.mustDo(a.put("/m/rewritten", 20))
	b.mustDo(offer(a.fresh(0).Entries...))
	b.mustDo(report(idle))
	assert.Equal(t, []string{"/m/arrives", "/m/deleted", "/m/rewritten"}, b.missing(), "the report is older")

	b.mustDo(b.incoming(first[0]))
	b.mustDo(b.incoming(first[2]))
	a.mustDo(deleteFile("/m/deleted", nil))
	b.mustDo(offer(&messages.LinkEntry{Path: "/m/deleted", Stamp: link.Next(a.fresh(0).Link, first[1].Stamp, 1, 0)}))
	assert.Equal(t, []string{"/m/rewritten"}, b.missing())

	b.mustDo(report(&messages.LinkSite{Changes: 100}))
	assert.Empty(t, b.missing(), "the source has nothing left to send")
}

func TestLink_AnOfferIsWithdrawnAlthoughARestoreHasResetTheSendersCounter(t *testing.T) {
	a, b := linkedRigs(t, false)
	a.mustDo(a.put("/m/f", 20))
	b.mustDo(offer(a.fresh(0).Entries...))
	b.receivePart("/m/f")
	for _, at := range []int64{2, 2, 1} {
		b.mustDo(report(&messages.LinkSite{NowUnixMs: at}))
		require.Equal(t, []string{"/m/f"}, b.missing(), "each of these reports may be older than the offer")
	}
	b.mustDo(report(&messages.LinkSite{NowUnixMs: 3}))
	assert.Empty(t, b.missing())
	assert.Empty(t, b.multiparts())
}

func TestLink_MissingPathsAreLimited(t *testing.T) {
	a, b := linkedRigs(t, false)
	a.mustDo(a.put("/m/f", 10))
	in := a.fresh(0).Entries[0]
	for page := range link.MaxMissing/link.MaxEntries + 1 {
		var entries []*messages.LinkEntry
		for i := range link.MaxEntries {
			path := fmt.Sprint("/m/", page, "/", i)
			entries = append(entries, &messages.LinkEntry{Path: path, Row: in.Row, Stamp: in.Stamp})
		}
		b.mustDo(offer(entries...))
	}
	assert.Len(t, b.missing(), link.MaxMissing)

	// A path that the list has no room for keeps its parts when an older offer arrives late.
	deliver(a.fresh(0), a, b)
	a.mustDo(a.put("/m/f", 20))
	assert.Equal(t, messages.LinkVerdict_LINK_SEND, b.verdictOn(a.fresh(0).Entries[0]))
	b.receivePart("/m/f")
	assert.Equal(t, messages.LinkVerdict_LINK_DONE, b.verdictOn(in))
	assert.Equal(t, []string{link.UploadID("/m/f") + "=1"}, b.multiparts())
}
