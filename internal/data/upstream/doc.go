// Package upstream reads repositories from a hub with the protocol of Hugging Face, for imports and for the mirror.
//
// It does not trust the hub: it limits responses, checks paths, sizes and hashes, and follows no redirect to an
// internal address. Errors are model.Error: not_found, permission_denied, too_large, corrupt for an invalid response,
// and unavailable if a retry may succeed.
//
// Read first: repo.go, then download.go.
package upstream
