// Package issuers verifies the tokens of the OpenID Connect providers that the cluster trusts. It fetches their keys,
// and caches verified tokens. The rules that map claims to principals are in cluster/access.
//
// No token can choose a URL to fetch, and no error repeats any part of a token before its signature is verified.
//
// Read first: verifier.go, provider.go.
package issuers
