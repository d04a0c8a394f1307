// Package trips has only tests. They enforce the budgets for serial round trips between nodes, and for the work of
// small requests (decision 127). It is below cmd because it uses the Go client and the hub's protocol.
//
// The actors of four nodes run in the simulator, where a message between two nodes takes half a round trip and
// everything else takes microseconds. Each node has the real edge and the real servers for REST, the hub and S3. Those
// use goroutines, so they run in a bubble of testing/synctest, whose virtual clock also drives the simulator. The
// duration of a request, divided by the round-trip time, is therefore its number of serial round trips, however slow or
// busy the machine is. A timer that a request waits for counts, too.
//
// The entry nodes are the master, a follower, and a node that does not vote and has no catalog.
//
// Read first: budget_test.go, then cluster_test.go and bridge_test.go.
package trips
