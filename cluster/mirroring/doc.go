// Package mirroring decides which repositories are fetched from an upstream hub, and when main follows the upstream.
// It owns no state. internal/data/mirror applies the rules.
//
// Read first: rules.go. It imports cluster/model and messages.
package mirroring
