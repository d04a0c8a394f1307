// Package load decides which release "main" means in a request of a Hugging Face library.
//
// One call such as SentenceTransformer(name) resolves "main" again for each file, and does not say where it begins or
// ends. This package infers that from the order of the requests: a request gets the release of the client's last load
// if it can be the next step of that load, and the current release otherwise. The functions are pure, and the client
// keeps the state in a cookie. testdata holds the recorded requests from which the rules are derived.
//
// A load is all the requests of one such call. A step is one of them, written as a letter (step.go), so the history of
// a load is a short string that regular expressions can match. Telemetry means the fields that a library adds to its
// User-Agent, unless the user turns them off.
//
// Read first: step.go, then rules.go.
package load
