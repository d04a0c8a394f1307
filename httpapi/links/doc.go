// Package links has the handlers for links between clusters: the requests of operators (links.go) and the calls of the
// other cluster (calls.go). The calls of backups use the same frames and limits (backups.go).
package links
