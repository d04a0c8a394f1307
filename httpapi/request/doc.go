// Package request takes one request through the steps that all routes and protocols share:
//
//	check headers ─▶ check origin ─▶ authorize ─▶ admit ─▶ handler ─▶ wait for the standby ─▶ audit
//	call.go          origin.go       access.go    admit.go            barrier.go              audit.go
//
// A handler gets a Call, reads the body through it (body.go, json.go), and either answers or returns an error. Env
// holds what all requests share. Other protocols see a Call as a pipeline.Request (protocol.go).
//
// A slot is the right to have one request in flight; package admission shares the slots fairly. A turn is a slot for
// one kind of expensive work, such as a listing. A request's slot and memory count against its owner, which is usually
// its tenant. An operator is a principal that is bound to the cluster and not to a tenant. A permit proves that a use
// of content was authorized and audited. A path is watched if an audit rule covers it. The standby is the second node
// of a two-node cluster (package internal/data/barrier).
package request
