// Package login signs a user in with an OpenID Connect issuer, saves the login, and keeps its ID token fresh.
// It never offers a login to a server for which it was not made, and sends the refresh token only to the issuer.
//
// The ID token is what commands send to a server as their credential. A server is identified by its origin: scheme,
// host and port. The server names the issuer and the client to sign in with, so the user must confirm those first
// (trust.go).
//
// Read first: issuer.go for the sign-in, then session.go for the refresh.
package login
