// Package roster holds the addresses of all nodes in log order, so that a node can be sent only the changes it missed.
// With ten thousand nodes the full list is a megabyte, too large to broadcast twice a second.
//
// It ignores outdated changes. It is pure. Its invariant: After(x, n) names every peer whose newest change came after
// x, up to the index it returns. Versions are log indexes, unique to one change, so they mean the same to every master
// of one generation. It imports messages. Read roster.go.
package roster
