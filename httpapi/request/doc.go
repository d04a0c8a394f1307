// Package request takes one request through the steps that all routes and protocols share:
//
//	check headers ─▶ check origin ─▶ authorize ─▶ admit ─▶ handler ─▶ wait for the standby ─▶ audit
//	call.go          origin.go       access.go    admit.go            barrier.go              audit.go
//
// A handler gets a Call, reads the body through it (body.go, json.go), and either answers or returns an error. Env
// holds what all requests share. Other protocols see a Call as a pipeline.Request (protocol.go).
package request
