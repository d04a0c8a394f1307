// Package serve assembles one node from its settings, and runs it until its context ends or it fails. It is the body of
// 'tiercel server'. Package config has validated the settings before.
//
// A running node is one value of the type serving. Its parts are, from the bottom up:
//
//   - the data directory and the disks;
//   - the actor runtime, with the network between nodes, and the actors on it;
//   - the edge (package edge): the blocking interface through which ordinary goroutines call the actors;
//   - the HTTP server, with one port for the REST API and the hub, and one for S3;
//   - tasks: background functions that an actor supervises, and restarts if they return an error (tasks.go).
//
// A node *halts* when it cannot continue, for example because its disk has failed, or when it must restart with other
// settings. Unlike a stop, a halt closes nothing: the process exits, or replaces itself (restart.go).
//
// A node is *managed* if the cluster issues its TLS certificate (--secure). Otherwise its certificate, if it has one,
// comes from files. A node is *open* if it requires no credentials and treats every client as an admin (closed.go).
// Credentials come from the cluster's catalog, and from the node's own token file (--auth-tokens) and root key.
//
// Read first: serve.go (start and stop), then secrets.go (credentials and certificates) and tasks.go.
package serve
