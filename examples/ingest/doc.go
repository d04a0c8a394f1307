// Command ingest is an embedding service that stores vectors at a high rate with the Go client. By default each vector
// is sent in a separate request, over many connections. With -batch 500 a writer sends up to 500 of them in one
// request. The client retries after broken connections and temporary errors. Start a node with `make run`, then: go run
// ./examples/ingest
package main
