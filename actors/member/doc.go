// Package member is the actor by which a node takes part in a cluster. It greets the nodes that it knows before the
// node's data is used, joins the cluster, sends the worker's heartbeats, and tells the other actors of its node who the
// master is and where each node is.
//
// A process is identified by its node id, its incarnation (the number of starts of its data directory) and a random
// boot id. A master is identified by its epoch: the cluster generation, which grows when an operator takes over,
// recovers or restores the cluster, and the Raft term. The roster is the list of all nodes with their addresses. The
// contacts are the addresses of --join and those remembered in node.yaml, the file with the node's identity.
//
// # States
//
//	greeting ──▶ joining ──▶ serving
//	    └──────────────────────▲
//
// The code calls these states phases:
//
//   - greeting: the contacts get a short time to refuse this process. A node that belongs to a cluster then serves.
//   - joining: the node belongs to no cluster. It greets until a master admits it, or until 'tiercel cluster init'
//     chooses it to bootstrap one.
//   - serving: the other actors run. The member sends heartbeats, probes peers, and searches for a master if it hears
//     none.
//
// The actor halts the node if another process has its identity, if the node was removed, if the cluster has a higher
// generation than the node's log or a version that this program does not know, or if the node has created a second
// cluster by mistake.
//
// # Messages
//
//   - Other member actors, in both directions: Greet and GreetReply, which also carry the roster; AreYouThere and
//     IAmHere, which check an identity or measure latency; Padding, which measures bandwidth.
//   - The master's membership actor is sent Greet and Heartbeat, and replies with GreetReply and HeartbeatAck.
//   - The master's coordinator sends its announcement, MasterReady, and is sent NetworkReport. Its placement actor
//     sends TestLink.
//   - The local node actor is sent Admitted. It sends a MasterReady with only a reason if the log has no leader.
//   - The local gateway is sent each announcement. An empty MasterReady requests the newest one.
//   - The local worker sends WorkerReport, and is sent MasterReady, SettingsChanged and DisksChanged.
//   - The local log is sent CandidateRanks, MasterTerm, and a HeartbeatAck which says that it was removed.
//   - 'tiercel cluster init' sends AskFounding.
//
// # Invariants
//
//   - The log, the catalog, the worker and the gateway start only after Admitted, and by then the cluster's id is
//     durable.
//   - A node that was started to join bootstraps a cluster only if 'tiercel cluster init' has chosen it.
//   - An announcement of an older epoch changes nothing. A node that belongs to a cluster follows one of a higher
//     cluster generation only after that generation is durable.
//   - A refusal counts only if it has the boot id of this process.
//
// # Restart
//
// node.yaml keeps the cluster's id and generation, the addresses of some peers, and the refusals that forbid another
// start (checkMayStart). A node's removal is not among them: only the master reports it. A restart loses the roster,
// the newest announcement, the latencies, and what was known about the processes of other nodes. The actor begins again
// with greetings, and the replies and the next announcement rebuild that state. If only this actor restarts, the other
// actors keep running.
//
// # Where to start
//
// Read member.go (state and messages), greet.go (joining) and serve.go (announcements and heartbeats). roster.go keeps
// the roster up to date, and probe.go watches the network. stale.go, generation.go and address.go halt the node.
package member
