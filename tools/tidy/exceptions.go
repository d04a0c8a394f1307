package tidy

import (
	"slices"
	"strings"
)

// exception lets the files under a path break some rules, for a reason.
type exception struct {
	path   string // a file, or a directory and all below it
	rules  []string
	reason string
}

const operatorsYAML = "it reads a YAML file of the operator, who controls the process anyway"

// exceptions is the only place where a rule is relaxed.
var exceptions = []exception{
	{"tools/tidy/references_test.go", []string{"reference"}, "its cases are broken references"},
	{"tools/tidy/rules_test.go", []string{"reference"}, "its cases name invented documents"},
	{".ci/docs", []string{"reference"}, "it names the documents that it generates"},
	{"node/localnode/socket.go", []string{"clock"}, "the command line sets the deadline of a real socket"},
	{"cmd/tiercel/internal/repository/scratch_test.go", []string{"sleep"}, "its time is virtual"},
	{"cmd/tiercel/internal/sweep", []string{"sleep"}, "its time is virtual"},
	{"cmd/tiercel/internal/trips", []string{"sleep"}, "its time is virtual"},
	{"internal/data/webhooks", []string{"sleep"}, "its time is virtual"},
	{"internal/data/changes", []string{"sleep"}, "its time is virtual"},
	{
		"actors/runtime/live", []string{"clock", "random", "lock", "file", "network", "goroutine", "future"},
		"the production runtime: it gives actors the real clock, threads, disk and network",
	},
	{
		"actors/runtime/spans", []string{"clock", "lock"},
		"it measures the messages of all actors of a live node, and never runs in a simulation",
	},
	{
		"actors/runtime/sim", []string{"random", "lock"},
		"the simulated runtime: it replaces the process's random source and guards what protoactor reads from " +
			"outside",
	},
	{
		"actors/runtime/root.go", []string{"lock"},
		"supervision at the root is told of failures on the goroutines of the actors that failed",
	},
	{
		"actors/runtime/directory.go", []string{"lock"},
		"all actors of a node share its cluster, and update it from their goroutines",
	},
	{
		"actors/runtime/tree.go", []string{"lock"},
		"actors register on their own goroutines when they start and stop",
	},
	{
		"actors/runtime/internal/conformance", []string{"lock"},
		"test code that runs on both runtimes, on real threads on the live one",
	},
	{"actors/task/runner.go", []string{"lock"}, "the actors of tasks share it with the goroutines that they start"},
	{
		"actors/catalog/direct.go", []string{"lock"},
		"lookups read the catalog between two messages, where the simulator's clients make them too",
	},
	{
		"httpapi/hub/metadata.go", []string{"content"},
		"all callers share the parsed model cards; each is authorized and recorded for the files that it is shown",
	},
	{
		"httpapi/uploads/complete.go", []string{"content"},
		"it verifies the hash of the parts that the caller has uploaded, and returns no content",
	},
	{"httpapi/use_test.go", []string{"imports"}, "it observes the handlers in front of a real node"},
	{"internal/env/env.go", []string{"clock", "goroutine"}, "the production Env gives all other code the real ones"},
	{"internal/loadgen", []string{"clock", "goroutine"}, "a client that measures real time, and no part of a node"},
	{"node/serve/listen.go", []string{"goroutine"}, "a listener cannot restart, so its failure ends the node"},
	{
		"internal/data/links", []string{"lock"},
		"blocking code above the edge, on goroutines that its Env starts; it holds no lock while it waits",
	},
	{
		"internal/data/edge", []string{"lock"},
		"the blocking facade through which code that is no actor talks to actors; no actor may import it",
	},
	{"actors/master/coordinator/commands.go", []string{"proposal"}, "it sends only what cluster/proposal has admitted"},
	{"messages/commandlog", []string{"decoder"}, "only tests use it, to read what they have recorded"},
	{"messages/decode", []string{"decoder"}, "the limited decoders of JSON and XML"},
	{"messages/decode.go", []string{"decoder"}, "the limited decoder of protobuf"},
	{"messages/shared.go", []string{"decoder"}, "it calls Measure first, and then decodes without copying content"},
	{"messages/link_frames.go", []string{"decoder"}, "it calls Measure first, and charges the memory before decoding"},
	{"httpapi/hub/card/yaml.go", []string{"decoder"}, "the limited decoder of YAML, which only model cards need"},
	{"httpapi/hub/card/config.go", []string{"decoder"}, "it walks over the fields of large files, and builds no value"},
	{"httpapi/hub/strict.go", []string{"decoder"}, "it first checks each token against a type, and limits each list"},
	{"httpapi/parse/decoder.go", []string{"decoder"}, "it reads token by token, up to a fixed depth"},
	{"internal/trust/keyring/ring.go", []string{"decoder"}, operatorsYAML},
	{"internal/trust/tokens", []string{"decoder"}, operatorsYAML},
	{"node/config/load.go", []string{"decoder"}, operatorsYAML},
	{"node/peer/secrets.go", []string{"decoder"}, operatorsYAML},
	{"node/localnode/find.go", []string{"decoder"}, "it reads a small YAML file that a node of this user has written"},
	{"store/datadir/checksum.go", []string{"decoder"}, "it reads the YAML files that identify this node and its disks"},
}

// excepted reports whether the table allows v.
func excepted(table []exception, v Violation) bool {
	for _, e := range table {
		if under(v.Path, e.path) && slices.Contains(e.rules, v.Rule) {
			return true
		}
	}
	return false
}

// staleExceptions reports entries for paths that are gone, without a reason, or
// for rules that do not exist.
func staleExceptions(t *Tree, table []exception) []Violation {
	var found []Violation
	for _, e := range table {
		_, isFile := t.texts[e.path]
		if !isFile && !slices.ContainsFunc(t.files, func(f *file) bool { return under(f.path, e.path) }) {
			found = append(found, Violation{
				e.path, 1, "exception", "no such path; remove it from tools/tidy/exceptions.go",
			})
		}
		// Fewer than four words count as no reason.
		if len(strings.Fields(e.reason)) < 4 {
			found = append(found, Violation{e.path, 1, "exception", "give the reason in a sentence"})
		}
		for _, name := range e.rules {
			if !slices.ContainsFunc(rules, func(r rule) bool { return r.name == name }) {
				found = append(found, Violation{e.path, 1, "exception", "there is no rule " + name})
			}
		}
	}
	return found
}
