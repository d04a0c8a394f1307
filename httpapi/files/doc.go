// Package files has the handlers for the files of a tenant: reading, writing, listing and moving, versions, releases,
// locks and lifecycle rules. Packages uploads, batch and hub reuse its conditions, receipts and lookups.
//
// A release is a named, immutable state of a directory, and a ref is its name, id, tag or branch. Its address, such as
// /models/llm@v2/, is a read-only path for it. A plain file is one outside of any release.
//
// Handlers decide access through request.Call. Authorize refuses the request. Permit does the same, and returns the
// proof that is needed to open content. May only chooses what a response shows. DecideEach declares that a handler
// decides for each item of its response instead of for the whole request.
package files
