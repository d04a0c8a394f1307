// Package files has the handlers for the files of a tenant: reading, writing, listing and moving, versions, releases,
// locks and lifecycle rules. Packages uploads, batch and hub reuse its conditions, receipts and lookups.
//
// A release is a named, immutable state of a directory, and a ref is its name, id, tag or branch. Its address, such as
// /models/llm@v2/, is a read-only path for it. A plain file is one outside of any release.
//
// A staging area is a directory that collects the files of a release until it is published. A lease keeps a release
// readable during a download. A row is the catalog's record of one version of a file. A reply is unchecked if the node
// has answered from its own catalog, because there was no master.
//
// An access.Operation is the rights that a request needs, and the S3 actions by which a bucket policy can deny it.
// Inspect is the right to see that something exists, and Destroy the right to delete versions or releases. The
// scope File means the path itself, Tree all paths that begin with it, and Somewhere at least one of those.
//
// Handlers decide access through request.Call. Authorize refuses the request. Permit does the same, and returns the
// proof that is needed to open content. May only chooses what a response shows. DecideEach declares that a handler
// decides for each item of its response instead of for the whole request.
package files
