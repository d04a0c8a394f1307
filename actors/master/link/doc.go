// Package link runs the drivers of the links between clusters. A link keeps directories of one tenant equal in two
// clusters. Its driver sends and fetches the changes; it is blocking code in package internal/data/links.
//
// The actor runs on the master, at master/link. It starts one child, link/<name>, for each link that the catalog lists.
// The child is a task (package actors/task), which runs the driver on a goroutine and restarts it if it fails.
//
// # States
//
// The actor's only state is the set of its children. Once a second it compares that set with the names of the links.
// For each name, it is in one of three states:
//
//   - There is no child. One is started when the catalog lists the name.
//   - The child runs. It is told to stop when the catalog no longer lists the name.
//   - The child is stopping. It stays in the set until it has terminated, so a link that is added again under the same
//     name gets its new child only then.
//
// # Messages
//
// It sends ReadLink to the gateway of its node, to ask for the names of the links. The request fails unless this node
// is still the master.
//
// It receives:
//
//   - tick, its own timer, which causes the next request.
//   - ReadLinkReply from the gateway. A reply with an error changes nothing, and the next tick asks again.
//   - Terminated from the runtime, when a child has stopped.
//
// It exchanges no messages with the drivers.
//
// # Invariants
//
//   - The actor has at most one child for each name.
//   - It starts and stops children only after a successful read. A failed read stops no link.
//   - All children stop with the master's tree. The drivers of an old and a new master may still overlap for a moment.
//     That is safe, because each step of a driver can be repeated, or done by two nodes concurrently.
//
// # Restart
//
// The actor owns nothing durable. A new master starts with no children, and its first successful read starts them. A
// driver keeps its progress in the catalogs of the two clusters, so it can restart at any time, and only repeats the
// steps that it had not recorded.
//
// Read first: link.go.
package link
