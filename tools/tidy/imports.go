package tidy

import (
	"path"
	"slices"
	"strings"
)

// order lists the top-level directories. Each may import only from those after it.
var order = []string{
	"bench", "examples", "deploy", "tools",
	"cmd", "clients", "node", "httpapi", "internal", "actors", "cluster", "messages", "store",
}

// upward lists the imports against the order, in the notation of matches. ARCHITECTURE.md repeats it.
var upward = []struct{ from, to, reason string }{
	{"messages", "cluster/model", "ids and error codes; it imports only the standard library"},
	{"store", "cluster/model", "ids and error codes; it imports only the standard library"},
	{"internal", "httpapi/api", "the JSON types of audit records and replies; it imports only the standard library"},
	{"actors", "internal/env", "tasks run on an Env; it imports only the standard library"},
	{"actors/runtime/spans", "internal/traces", "the context key under which a request has its span"},
	{"actors/runtime/live", "internal/tlsbatch", "buffers below TLS; it imports only the standard library"},
	{"actors/.", "internal/data/recovery", "a log is given up or taken over before any actor starts"},
	{"actors/simtest", "internal", "the simulator also runs the code above the actors"},
}

// layer narrows what the order allows. The first row whose dir matches a package judges it.
type layer struct {
	dir     string   // a directory and all below it; "/*" at the end: its children only
	may     []string // module directories it may import, same notation; its own directory always
	tests   []string // what its tests may import besides
	outside []string // third-party prefixes: nil for none, {"*"} for any
	never   []string // prefixes of import paths that are refused although may or outside allows them
}

// anyModule and protoOnly are values of layer.outside. frameless and actorless are values of layer.never, and list what
// is forbidden: the actor framework, and for actorless also the edge.
var (
	anyModule = []string{"*"}
	// belowActors lists the directories that have neither actors nor blocking server code.
	belowActors = []string{"cluster", "messages", "store"}
	protoOnly   = []string{"google.golang.org/protobuf", "github.com/cespare/xxhash"}
	frameless   = []string{"github.com/asynkron/protoactor-go"}
	// actorless packages reach the cluster through a separate interface.
	actorless = append([]string{module + "/internal/data/edge"}, frameless...)
	// belowStore lists the imports allowed to every package that writes files.
	belowStore = []string{"cluster/model", "store/vfs", "store/checksum", "store/internal/files"}
)

// layers has a row that matches each package. The first match applies, so a directory must precede its parent.
var layers = []layer{
	{dir: "cluster/model"},
	{dir: "cluster/catalog", may: []string{"cluster/model", "cluster/catalog", "messages", "store/kv/."},
		outside: protoOnly},
	{dir: "cluster/access", may: []string{"cluster/model", "cluster/access", "messages"},
		outside: []string{"google.golang.org/protobuf", "github.com/tidwall/btree"}},
	{dir: "cluster/image", may: []string{"cluster/model", "messages"}, outside: []string{"github.com/opencontainers"}},
	{dir: "cluster/logconf", may: []string{"cluster/model", "messages"},
		outside: []string{"google.golang.org/protobuf", "go.etcd.io/raft"}},
	{dir: "cluster/restored", may: []string{"cluster/model", "cluster/logconf", "messages"},
		outside: []string{"go.etcd.io/raft"}},
	{dir: "cluster/voters", may: []string{"cluster/model", "cluster/election", "messages"}, outside: protoOnly},
	{dir: "cluster/volumes", may: []string{"cluster/model", "cluster/placement", "cluster/tier", "messages"},
		outside: protoOnly},
	{dir: "cluster", may: []string{"cluster/model", "messages"}, outside: protoOnly},
	{dir: "messages", may: []string{"cluster/model"}, tests: []string{"messages/messagetest"}, outside: protoOnly},
	{
		dir: "store/vfs", may: []string{"cluster/model"},
		tests: []string{"store/internal/storetest"}, outside: anyModule, never: frameless,
	},
	{dir: "store/internal", may: []string{"cluster/model", "store/vfs"}, outside: anyModule, never: frameless},
	{dir: "store/kv", may: []string{"store/kv"}, outside: anyModule, never: frameless},
	{
		dir: "store/snapshot", may: append([]string{"store/kv"}, belowStore...),
		tests: []string{"store/internal/storetest"}, outside: anyModule, never: frameless,
	},
	{
		dir: "store/datadir", may: append([]string{"store/wal", "store/snapshot"}, belowStore...),
		tests: []string{"store/internal/storetest", "store/kv"}, outside: anyModule, never: frameless,
	},
	{
		dir: "store/volume", may: append([]string{"store/erasure"}, belowStore...),
		tests: []string{"store/internal/storetest"}, outside: anyModule, never: frameless,
	},
	{dir: "store", may: belowStore, tests: []string{"store/internal/storetest"}, outside: anyModule, never: frameless},
	{
		dir: "actors/runtime", may: []string{"cluster/model", "cluster/pace", "messages", "store", "actors/runtime"},
		outside: anyModule,
	},
	{dir: "actors/.", may: order, outside: anyModule},
	{dir: "actors/simtest", may: order, outside: anyModule},
	{dir: "actors/master/mastertest", may: []string{"cluster/model", "messages", "actors/runtime"}, outside: anyModule},
	{
		dir: "actors/master/*", may: append([]string{
			"actors/runtime/.", "actors/master/propose", "actors/master/coordinator/volumes",
		}, belowActors...),
		tests: []string{"actors/runtime", "actors/master/mastertest", "actors/master/placement"}, outside: anyModule,
	},
	{
		dir: "actors", may: append([]string{"actors/runtime/."}, belowActors...),
		tests: []string{"actors/runtime"}, outside: anyModule,
	},
	{dir: "internal/env"},
	{dir: "internal/tlsbatch"},
	{dir: "internal/data/edge", may: order, outside: anyModule},
	{dir: "internal/data/mover", may: append([]string{"internal"}, belowActors...), outside: anyModule},
	{
		dir: "internal/data/xet", may: []string{"internal", "cluster", "messages"}, outside: anyModule,
		never: frameless, tests: order, // they start a node
	},
	{
		dir: "internal/data/mirror", outside: anyModule, never: frameless, tests: order, // they start a node
		may: []string{
			"internal/data/multipart", "internal/data/releases", "internal/data/upstream", "internal/env",
			"internal/data/credit", "cluster", "messages",
		},
	},
	{dir: "internal", may: append([]string{"internal"}, belowActors...), outside: anyModule, never: actorless},
	{dir: "httpapi/api"}, // clients of any kind import it
	{
		dir: "httpapi/s3", outside: anyModule, never: actorless, // it is independent of the REST API's handlers
		may: []string{"httpapi/api", "httpapi/pipeline", "httpapi/s3", "internal", "cluster", "messages"},
	},
	{dir: "httpapi", may: []string{"httpapi", "internal", "cluster", "messages"}, outside: anyModule, never: actorless},
	{dir: "node", may: order, outside: anyModule},
	{dir: "clients", may: []string{"cluster/model", "httpapi/api", "clients"}},
	{dir: "cmd", may: order, outside: anyModule},
	{dir: "tools", may: order, outside: anyModule},
	{dir: "deploy", outside: anyModule},
	{dir: "examples", may: append([]string{"actors", "httpapi", "clients"}, belowActors...), outside: anyModule},
	{dir: "bench/master", may: order, outside: anyModule}, // it runs the master's actors in simulation
	{
		dir: "bench", may: []string{"bench", "internal/version", "internal/loadgen", "tools/procs"},
		outside: anyModule, never: frameless,
	},
}

// rank returns the position of a package's top-level directory in the order.
func rank(dir string) int {
	top, _, _ := strings.Cut(dir, "/")
	return slices.Index(order, top)
}

// layerOf finds the row of a package directory.
func layerOf(dir string) (layer, bool) {
	for _, l := range layers {
		if matches(dir, l.dir) {
			return l, true
		}
	}
	return layer{}, false
}

// matches reads the notation of the table: "d" is d and all below it, "d/*" what
// is below it, "d/." only d itself.
func matches(dir, pattern string) bool {
	if parent, ok := strings.CutSuffix(pattern, "/*"); ok {
		return dir != parent && under(dir, parent)
	}
	if only, ok := strings.CutSuffix(pattern, "/."); ok {
		return dir == only
	}
	return under(dir, pattern)
}

// checkImports checks every import against the table.
func checkImports(t *Tree) []Violation {
	var found []Violation
	for _, f := range t.files {
		l, known := layerOf(f.dir)
		if !known {
			if t.files[t.packages[f.dir][0]] != f {
				continue // report each package once
			}
			found = append(found, Violation{
				Path: f.path, Line: 1,
				Text: "the package has no row in the import table; put the code into a layer of ARCHITECTURE.md, " +
					"or add a row to tools/tidy/imports.go",
			})
			continue
		}
		for _, spec := range f.ast.Imports {
			target := strings.Trim(spec.Path.Value, `"`)
			if text := t.importProblem(f, l, target); text != "" {
				found = append(found, Violation{Path: f.path, Line: t.line(spec.Pos()), Text: text})
			}
		}
	}
	return found
}

// importProblem returns why an import is not allowed, or "".
func (t *Tree) importProblem(f *file, l layer, target string) string {
	for _, prefix := range l.never {
		if under(target, prefix) {
			return l.dir + " may not import " + target + ": actors are behind its own small interface"
		}
	}
	inner, ours := strings.CutPrefix(target, module+"/")
	if !ours {
		return externalImportProblem(f, l, target)
	}
	switch {
	case inner == f.dir: // the package's external test
		return ""
	// An import against the order is decided by upward alone, even if the row's may lists it.
	case rank(inner) < rank(f.dir):
		return upwardProblem(f.dir, inner)
	case under(inner, "cmd/tiercel/internal/command") && f.dir != "cmd/tiercel":
		return "only the root command imports " + inner + "; move what is shared to cmd/tiercel/internal/cli"
	}
	allowed := l.may
	if f.test {
		allowed = append(append([]string(nil), l.may...), l.tests...)
	}
	if slices.ContainsFunc(allowed, func(pattern string) bool { return matches(inner, pattern) }) {
		return ""
	}
	if under(f.dir, "cluster") && under(inner, "cluster") {
		top := path.Join(strings.Split(f.dir+"/", "/")[:2]...) // its doc.go also covers its subpackages
		// cluster/model must stay a leaf, because messages and store import it against the order.
		if f.dir != "cluster/model" && strings.Contains(t.packageComment(top), inner) {
			return ""
		}
		return f.dir + " may import a sibling only if its doc.go mentions it: explain there why it needs " + inner
	}
	return f.dir + " may not import " + inner +
		" (ARCHITECTURE.md); pass what it needs as a value or a message, or declare a small interface here"
}

// upwardProblem returns "" if upward lists an import.
func upwardProblem(from, to string) string {
	for _, u := range upward {
		if matches(from, u.from) && matches(to, u.to) {
			return ""
		}
	}
	return from + " may not import " + to + ": imports run one way (" + strings.Join(order, " > ") +
		"); move what is shared down, or declare a small interface here"
}

// externalImportProblem says what is wrong with an import from outside the module. Tests may use any library.
func externalImportProblem(f *file, l layer, target string) string {
	// Only paths outside the standard library have a dot in their first element.
	if !strings.Contains(strings.SplitN(target, "/", 2)[0], ".") {
		return "" // standard library
	}
	if f.test {
		return ""
	}
	for _, prefix := range l.outside {
		if prefix == "*" || under(target, prefix) {
			return ""
		}
	}
	return l.dir + " may not import " + target +
		": this layer stands on the standard library and what tools/tidy/imports.go lists"
}
