// Package master supervises the actors that run only on the node that leads the log. The node actor starts a new tree
// of them for each epoch, which is the cluster generation together with the Raft term. Each child has a package below
// this one:
//
//   - coordinator admits writes, passes commands to the log, and keeps volumes open.
//   - membership receives heartbeats, admits nodes, and chooses the voters and the next master.
//   - placement scores the disks, for new volumes, for repair, and to explain its choices.
//   - repair plans the jobs that make, move and check copies.
//   - compaction empties volumes that hold mostly deleted content.
//   - quotas manages the limits of tenants.
//   - archive keeps checkpoints and a journal of the catalog in volumes, and prepares backups.
//   - link supervises the driver of each link to another cluster.
//
// The children do not import each other. They exchange messages, and actors/master.go configures them.
//
// # States
//
// The master actor spawns these children when it starts, and then runs until the node actor stops it. Its only state is
// that of repair.Supervisor, which runs inside it: the jobs that have an actor, and the jobs that have crashed. Each
// active job is a further child, named <kind>/<job>. The child named settle runs the steps that belong to no job.
//
// # Messages
//
// Other actors address the children directly. The master actor passes every message except Started to the Supervisor:
//
//   - RunJobs, from repair, lists the active jobs. The Supervisor starts missing actors, passes each its work, and
//     stops the actors of jobs that are not listed. It replies with JobCrashed for a job whose actor keeps failing.
//   - ChildFailed and Terminated, from the runtime, say that the actor of a job has ended.
//
// # Invariants
//
//   - A node runs at most one tree. A deposed master may still run on another node for a moment, but it cannot commit
//     anything, and workers refuse its orders once they know a later epoch.
//   - The tree starts only after the catalog has applied an entry of the leader's own term, and thus all earlier ones.
//   - No actor of the tree keeps state on its local disk. Decisions take effect through the log (package propose).
//   - A job that keeps crashing fails alone. If another child keeps crashing, the whole tree restarts.
//
// # Restart
//
// A restart of the tree is like a change of the master. It loses all that the children had in memory, such as
// heartbeats, reports, scores and waiting requests. They start again from the catalog, which also has the jobs and
// their progress. Workers repeat their reports, and gateways their requests. A child that fails restarts alone in the
// same way.
//
// # Where to start
//
// Read master.go and actors/master.go, then the package coordinator.
package master
