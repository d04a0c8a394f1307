// Package notificationxml translates between the notification configuration of an S3 bucket and the catalog's
// subscriptions, of which the bucket has one for each webhook. It rejects every other kind of target, and rules that
// could never select an event.
package notificationxml
