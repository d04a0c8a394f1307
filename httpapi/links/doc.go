// Package links has the handlers for links between clusters: the requests of operators (links.go) and the calls of the
// other cluster (calls.go). The calls of backups use the same frames and limits (backups.go).
//
// A link keeps directories of one tenant equal in two clusters. A call is one request of the other cluster, or of a
// backup program: a protobuf message in the body of a POST. A turn is one of the few slots in request.Env.LinkTurns. A
// call that holds much content takes a turn instead of reserving memory by its size.
package links
