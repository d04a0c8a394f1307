// Package tiercel is the Go client of Tiercel. It stores and reads files over the HTTP API (docs/api.md), and inspects
// and manages the cluster. The command line is built on it.
//
// The module path, tiercel, is not a URL, so "go get" cannot fetch it. Point your module at a clone of the repository:
//
//	go mod edit -require=tiercel@v0.0.0 -replace=tiercel=/path/to/tiercel
//
// Then import the package, and run "go mod tidy":
//
//	import tiercel "tiercel/clients/go"
//
//	c, err := tiercel.New(tiercel.Options{Server: "http://127.0.0.1:8880"})
//	if err != nil {
//		return err
//	}
//	defer c.Close()
//	receipt, err := c.Put(ctx, "/models/a.bin", tiercel.BytesSource(weights), tiercel.PutOptions{})
//
// A Writer stores many small files quickly, and Gather reads them. UploadFile and BeginUpload store a large file in
// parts, and resume after a crash.
//
// Stage and Publish replace a directory atomically with a named release. HoldRelease and InRelease read one release,
// whatever is published or deleted meanwhile.
//
// SetFeed makes the cluster record the changes of a directory. Watch yields them in order, resumes after failures, and
// lists the files whenever the feed cannot continue, so that an index stays equal to the directory. Changes returns a
// single page.
//
// Answers are types of tiercel/httpapi/api; KeepRaw gives their JSON, too. Errors are a
// *model.Error of tiercel/cluster/model, and model.CodeOf returns their code, such as
// model.CodeNotFound.
//
// Options.Timeout limits the time that a call may go without progress, retries included. An upload or download fails if
// its checksum cannot be confirmed.
//
// Large transfers are spread over the nodes in the server's datacenter, and downloads read from the nodes that hold
// the content, with at most 64 MiB of buffers. Options.NoSpread turns that off. See "Large transfers" in docs/api.md.
//
// The client retries 429, 502, 503, 504 and broken connections, with back-off and Retry-After, and only where a second
// attempt cannot apply twice. Uploads carry an Idempotency-Key; deletes and reads repeat harmlessly; moves, copies and
// requests that manage the cluster are repeated only if the first attempt certainly did nothing. The first contact with
// a server is not retried if nobody listens there: the address is wrong more often than the server restarts.
//
// There is a limit to that: the cluster remembers only the last 10,000 keys of a tenant, and
// deletes and a Writer's batches have none. A repeat after a lost answer can therefore undo what
// another client has done to the same path in between.
//
// A node without a master serves reads from its own catalog, which may be out of date. The client treats such a
// response as no_master, unless Options.AllowStale is set. Status, Workers, Jobs and Events always return it, with the
// field Unchecked set.
//
// With several servers, the client retries immediately on another one and backs off only
// when all have failed. All calls then stay with the server that answers. With Options.Learn
// a client that is in use for a while learns the other nodes of the cluster from the first.
// The token goes only to servers that Options.Server names, or that one of them named, over
// the same scheme and after the connection has shown the node's id. An overloaded server
// causes a pause instead, and a transfer that stands still waits while its node is ready.
//
// A server that refuses an upload may close the connection before it has read the body. The
// client looks for its answer before it reports the failure to write (conn.go).
//
// In the source, the server in use is the node that gets all calls until it fails. A peer is a discovered node over
// which transfers are spread, the entry node is the one that first listed the peers, and a holder is a node that stores
// a range of a file. A download is split into pieces, and an upload into parts. A call is repeatable if carrying it out
// twice is harmless.
//
// A call (k) is a request that may be sent several times, and an order is a call with a small JSON response. A watch
// cancels an attempt in which no byte moves. Client.repeat makes the attempts: its boolean argument says whether the
// call is repeatable, and the boolean result of an attempt says whether it made progress, which restarts the timeout. A
// failure is retryable if a later attempt may succeed, has failover if another server may, and is ambiguous if the
// request may have taken effect.
//
// Read first: client.go (one attempt), errors.go (what its failure allows), retry.go (the decision to retry), then
// servers.go, put.go, get.go, order.go, peers.go, route.go.
package tiercel
