// Package feeds has the catalog's rules for change feeds: their settings, the recording of changes, their retention,
// and the queries of consumers (decision 120). Read first: record.go, read.go.
//
// A feed is a journal of the changes below one directory. No rule reports its changes. The catalog passes every change
// of a file row to Observe, and RecordChanges compares each path before and after the entry. A new command therefore
// cannot forget the feed, and a refused one, which changes no row, leaves no trace.
//
// Feeds exist only from cluster version 31. Their rows are outside of the work budget, so a feed does not lower the
// limit of a rename or a rollback, and never makes a write fail.
//
// It also has the subscriptions of webhooks, which are durable positions in feeds (webhooks.go, progress.go).
//
// It imports cluster/feed, and cluster/access for the keys of the targets of webhooks.
package feeds
