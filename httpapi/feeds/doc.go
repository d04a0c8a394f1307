// Package feeds has the REST handlers of change feeds: /feeds and /changes (docs/operations/changes.md), and
// /webhooks (docs/operations/webhooks.md).
//
// A consumer gets only the changes of files that it may list, by the rights that it has when the response is sent. Read
// first: changes.go.
package feeds
