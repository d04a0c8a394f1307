// Command bench measures a Tiercel server from outside, over HTTP, as a client
// on the same machine meets it: closed loop, keep-alive, one connection per
// worker.
//
//	go run ./bench suite                                the standard set, side by side, on a dedicated server
//	go run ./bench compare --old A --new B              programs by turns in one run, as ratios with their spread
//	go run ./bench growth                               CPU, memory, disk and time to restart as the catalog grows
//	go run ./bench largefile --size 5GiB                one huge file in and out, server memory meanwhile
//	go run ./bench s3                                   the same work over REST and over S3, by turns
//	go run ./bench master                               what thousands of simulated workers cost the master
//
// main.go lists all commands. Most have a file of their name; fairness and access are in tenants.go.
//
// master needs no server: bench/master runs the master's own actors in simulation. The other commands know the server
// only by its HTTP interface, its `ready` line and what Linux tells about a process. They say how the measured writes
// were synced, and count an operation only when the answer was right. bench/README.md explains the method. To measure
// a cluster that is already running, use `tiercel tools bench`.
//
// A turn is a short time in which one program or variant works alone, and a round gives each of them one turn. Ratios
// are taken within a round, so that changes in the machine's speed cancel out. An aim is the result that the project
// wants to reach. A peer is another store, such as MinIO. A worker is one connection of the client.
//
// A loop runs one operation on several connections, and numbers the calls from loop.first. A write stores the file
// with that number, and a read picks a stored file at random. In newFileSet(prefix, size, 0, 64), 0 leaves the tier to
// the path, and 64 is the number of directories. In get(set, stored, 16), every 16th read is verified.
//
// Read first: workload.go (what one operation is, and how it is measured).
package main
