// Package links has the catalog's rules for links between clusters. It stamps and queues local changes, and applies
// those of the other cluster. Read first: feed.go, receive.go.
package links
