// Package master supervises the actors that run only on the node that leads the log, one tree of them for each
// epoch. Each has a package below this one:
//
//   - coordinator admits writes, passes commands to the log, keeps volumes open
//   - membership receives heartbeats, admits nodes, chooses voters and the next master
//   - placement owns the workers' scores, and serves volume creation, repair and explain
//   - repair plans the jobs that make, move and check copies; each active job is another child, <kind>/<job>
//   - compaction empties volumes that are mostly deleted content
//   - quotas manages the limits of tenants
//   - archive keeps checkpoints and a journal of the catalog in volumes, and prepares backups
//   - link supervises the driver of each link to another cluster
//
// They do not import each other: they exchange messages, and actors/master.go puts them together. None of them owns
// anything durable. Their decisions go through the log (propose), and a new master starts from the catalog.
package master
