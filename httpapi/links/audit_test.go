package links

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/httpapi/backend"
	"tiercel/messages"
)

func TestAudit_RecordsLocksAndWatchedPathsThatArrive(t *testing.T) {
	var got []string
	locked := &messages.FileRow{Lock: &messages.ObjectLock{}}
	offer := &messages.ChangeLink{Kind: &messages.ChangeLink_Offer{Offer: &messages.LinkEntries{
		Entries: []*messages.LinkEntry{
			{Path: "/unsent", Row: locked}, {Path: "/locked", Row: locked}, {Path: "/plain", Row: &messages.FileRow{}},
			{Path: release.NamePath("/m/", "v1")}, {Path: "/watched"},
			{Path: "/renamed", Row: &messages.FileRow{}, Pending: &messages.LinkPending{MovedFrom: "/secret"}},
		},
	}}}
	Audit{
		Write: func(a backend.Action) { got = append(got, a.Affected+a.Subject+" "+a.Kind) },
		Watched: func(_, path string, _ bool) model.Actions {
			return map[string]model.Actions{"/watched": model.ActionDelete, "/secret": model.ActionRead}[path]
		},
	}.Call(&messages.LinkCall{Ref: &messages.LinkRef{Tenant: "acme"}, Kind: &messages.LinkCall_Change{Change: offer}},
		&messages.LinkAnswer{Verdicts: []byte{byte(messages.LinkVerdict_LINK_SEND), 0, 0, 0, 0, 0}}, nil)
	assert.Equal(t, []string{"acme/locked routine", "acme/watched data", "acme/secret data"}, got)
}
