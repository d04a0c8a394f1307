// Package keys has the rules for the versions of encryption keys: which one is active, and when one may leave the
// keyrings. It knows names, versions and fingerprints, and never a secret.
//
// It imports cluster/model and messages. Read first: keys.go.
package keys
