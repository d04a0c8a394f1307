// Package files has the handlers for the files of a tenant: reading, writing, listing and moving, versions, releases,
// locks and lifecycle rules. Packages uploads and batch reuse its conditions, receipts and content reader (source.go).
package files
