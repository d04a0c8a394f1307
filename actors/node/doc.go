// Package node is the root actor of a node. It starts and stops the other actors, and passes on a few messages. It
// decides nothing: the member actor decides when the node may take part in a cluster, and the log actor decides
// when the node is the master.
//
// # States
//
// The node first waits for its admission. Only the member actor and the tasks run. After Admitted, the catalog, log,
// worker, gateway and history run, too, until the node stops. An admitted node has two further, independent cycles.
//
// The master tree is the subtree of the master's actors for one Raft term:
//
//	none ──▶ running ──▶ stopping ──▶ none
//
// It starts when this node leads the log and has applied an entry of its own term. It is stopped when the node no
// longer leads in that term, or has lost contact with a quorum.
//
// A node that was removed from the voters and learners leaves the log while it keeps serving:
//
//	running ──▶ stopping log and catalog ──▶ moving their files ──▶ running
//
// The files are quarantined, and the two actors start again, empty and under a new Raft id.
//
// # Messages
//
//   - The member actor sends Admitted.
//   - The log sends LeadershipChanged, LogLeft, and a MasterReady with the reason why there is no leader.
//   - The member actor is sent that MasterReady, and a similar one when the log reports that it knows no leader, or
//     that this leader has lost contact with a quorum.
//   - Terminated, from the runtime, says that the master tree, the log or the catalog has stopped.
//   - CallNode runs a service of this node outside the actors, and is answered by CallNodeReply.
//   - DescribeActors is answered with the list of running actors. AddDisk is forwarded to the worker.
//
// # Invariants
//
//   - No actor except the member and the tasks runs before the admission.
//   - At most one master tree runs. The tree of a new term starts only after the old one has terminated.
//   - The files of the log and the catalog move only while both actors are stopped.
//
// # Restart
//
// The actor stores nothing. A restart stops all its children, and begins again with the wait for the admission. The
// children rebuild their state from disk. Calls in progress lose their replies. If the actor fails while the node is
// leaving the log, the whole process starts again, because new children must not open files that may still be moving.
// Too many failures halt the node.
//
// # Where to start
//
// Read node.go, then leave.go. actors/tree.go supplies the children.
package node
