// Package uploads has the catalog's rules for the sessions of gateways, which make retries safe, and for content that
// arrives in several commands. Read first: session.go, upload.go.
package uploads
