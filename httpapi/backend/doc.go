// Package backend declares what a node provides to the HTTP server: the Gateway to its data, the Config with its
// limits, and small interfaces for tokens, links and probes. It imports no actor.
package backend
