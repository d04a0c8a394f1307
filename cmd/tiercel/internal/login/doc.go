// Package login signs a user in with an OpenID Connect issuer, saves the login, and keeps its ID token fresh.
// It never offers a login to a server for which it was not made, and sends the refresh token only to the issuer.
//
// Read first: issuer.go for the sign-in, then session.go for the refresh.
package login
