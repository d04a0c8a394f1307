// Package backups answers the calls of a program that makes or restores a backup with content. That program does the
// work (cmd/tiercel/internal/repository), so no node knows the target or its credentials.
//
// A restore first stores content as the parts of an upload of messages.RestoreTenant, a tenant that no client can
// access. It then installs entries, such as files, which share the records of those parts. The body of a record is its
// content as stored, possibly compressed or encrypted.
package backups
