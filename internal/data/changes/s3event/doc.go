// Package s3event turns the changes of feeds into the event notifications of S3, in MinIO's dialect. It is pure, and is
// shared by webhooks and by the streams of ListenBucketNotification. Read first: event.go.
//
// A change says what a listing shows afterwards, and not which request has made it. So an event has no client, content
// type or metadata, and some requests that MinIO tells apart have the same name. docs/operations/s3-events.md lists the
// differences.
package s3event
