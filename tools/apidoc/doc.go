// Command apidoc writes the parts of the API that follow from declarations in messages/*.proto:
//
//   - the settings of a cluster: the schema Config and its Go types
//   - what the API shows of a worker's heartbeat: the schema WorkerReport, its Go type, and the function that fills it
//   - the kinds and states of jobs: the schemas JobKind and JobState
//
// The schemas are in httpapi/openapi.json, whose other parts are written by hand.
//
//	go run ./tools/apidoc    rewrites all of them (part of `make proto`)
//
// The package's test fails when one is out of date.
package main
