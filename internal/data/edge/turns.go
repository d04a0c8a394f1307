package edge

import (
	"context"

	"tiercel/internal/data/credit"
	"tiercel/messages"
)

// awaitQueryTurn takes the listing turn of a request before a query that can return a page of rows. That is the
// default, so a new kind of query cannot let one caller occupy the catalog.
func awaitQueryTurn(ctx context.Context, q *messages.Query) error {
	if traits := q.Traits(); traits.GetSmall() || traits.GetUrgent() {
		return nil
	}
	var limit uint32 // 0 is a full page
	switch kind := q.Kind.(type) {
	case *messages.Query_Buckets, *messages.Query_Encoding, *messages.Query_Lifecycle:
		// Downloads need these settings, and share their lookups. They must not wait behind listings.
		return nil
	case *messages.Query_Releases:
		// The first page has taken the turn. A download from a mirror polls beyond the last page, for a long time.
		if kind.Releases.GetAfter() != "" {
			return nil
		}
	case *messages.Query_ReleaseDirectories:
		limit = kind.ReleaseDirectories.GetLimit()
	case *messages.Query_Uploads:
		limit = kind.Uploads.GetLimit()
	case *messages.Query_Parts:
		limit = kind.Parts.GetLimit()
	}
	return credit.AwaitListingTurn(ctx, q.Tenant, limit)
}
