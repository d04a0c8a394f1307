// Package founding decides whether 'tiercel init' may found a cluster, and on which node (decision 28).
//
// It refuses whenever a cluster might exist already. It is pure; it imports cluster/license, cluster/model and
// messages. Read founding.go; mistake.go recognises a cluster that was founded by mistake.
package founding
