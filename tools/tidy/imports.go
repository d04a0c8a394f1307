package tidy

import (
	"path"
	"slices"
	"strings"
)

// layer is one row of the import table of ARCHITECTURE.md. The first row whose
// dir matches a package judges it.
type layer struct {
	dir     string   // a directory and all below it; "/*" at the end: its children only
	may     []string // module directories it may import, same notation; its own directory always
	tests   []string // what its tests may import besides
	outside []string // third-party prefixes: nil for none, {"*"} for any
	never   []string // third-party prefixes refused although outside is {"*"}
}

var (
	anyModule = []string{"*"}
	// allActors may be seen only by the composition, its simulation and its facade.
	allActors = []string{"cluster", "messages", "store", "actors", "internal/data/recovery"}
	protoOnly = []string{"google.golang.org/protobuf", "github.com/cespare/xxhash"}
	frameless = []string{"github.com/asynkron/protoactor-go"}
	// belowNode lists the directories from which a node is assembled.
	belowNode = []string{"cluster", "messages", "store", "actors", "internal", "httpapi"}
	// belowStore lists the imports allowed to every package that writes files.
	belowStore = []string{"cluster/model", "store/vfs", "store/internal/files"}
)

// layers is the table. Nobody may import cmd, bench or the internal tests; see importable.
var layers = []layer{
	{dir: "cluster/model"},
	{dir: "cluster/catalog", may: []string{"cluster/model", "cluster/catalog", "messages", "store/kv/."},
		outside: protoOnly},
	{dir: "cluster/access", may: []string{"cluster/model", "cluster/access", "messages"},
		outside: []string{"google.golang.org/protobuf", "github.com/tidwall/btree"}},
	{dir: "cluster/logconf", may: []string{"cluster/model"},
		outside: []string{"google.golang.org/protobuf", "go.etcd.io/raft"}},
	{dir: "cluster/restored", may: []string{"cluster/model", "cluster/logconf", "messages"},
		outside: []string{"go.etcd.io/raft"}},
	{dir: "cluster/voters", may: []string{"cluster/model", "cluster/election", "messages"}, outside: protoOnly},
	{dir: "cluster/volumes", may: []string{"cluster/model", "cluster/placement", "cluster/tier", "messages"},
		outside: protoOnly},
	{dir: "cluster", may: []string{"cluster/model", "messages"}, outside: protoOnly},
	{dir: "messages", may: []string{"cluster/model"}, outside: protoOnly},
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
		dir: "actors/runtime", may: []string{"cluster/model", "cluster/pace",
			"messages", "store", "actors/runtime", "internal/traces"},
		outside: anyModule,
	},
	{
		dir: "actors/simtest", outside: anyModule,
		may: append([]string{"internal"}, allActors...),
	},
	{dir: "internal/data/edge", may: append([]string{"internal/data/credit", "internal/data/edge"},
		allActors...), outside: anyModule},
	{dir: "actors/master/mastertest", may: []string{"cluster/model", "messages", "actors/runtime"}, outside: anyModule},
	{
		dir: "actors/master/*", may: []string{
			"cluster", "messages", "store", "actors/runtime/.", "actors/master/propose",
			"actors/master/coordinator/volumes",
		},
		tests: []string{"actors/runtime", "actors/master/mastertest", "actors/master/placement"}, outside: anyModule,
	},
	{dir: "internal/data/recovery", may: []string{"cluster", "messages", "store", "internal/data/multipart"},
		outside: anyModule},
	{dir: "internal/data/mover", may: []string{"cluster", "messages", "internal/data/edge"}, outside: anyModule},
	{dir: "internal/data/links", may: []string{"cluster", "messages", "internal/data/multipart"}, outside: anyModule},
	{
		dir: "actors/*", may: []string{"cluster", "messages", "store", "actors/runtime/."},
		tests: []string{"actors/runtime"}, outside: anyModule,
	},
	{dir: "actors", may: append([]string{"internal/data/edge"}, allActors...), outside: anyModule},
	{dir: "httpapi/api"}, // clients of any kind import it
	{dir: "clients", may: []string{"cluster/model", "httpapi/api", "clients"}},
	{dir: "httpapi/s3", may: []string{
		"httpapi/api",
		"messages", "cluster/model", "cluster/lifecycle", "httpapi/pipeline", "httpapi/s3", "internal/data/multipart",
		"cluster/encoding", "cluster/access", "internal/data/releases",
	}, outside: anyModule, never: frameless},
	{dir: "httpapi", may: []string{
		"cluster/release", "httpapi/audit",
		"messages", "cluster/model", "cluster/settings", "cluster/events", "cluster/history", "cluster/warning",
		"cluster/lifecycle", "httpapi/admission", "httpapi/api", "httpapi/pipeline", "httpapi/s3",
		"internal/data/credit",
		"internal/metrics", "internal/traces", "internal/data/multipart", "httpapi/backend", "httpapi/meters",
		"httpapi/credentials", "cluster/mirroring", "internal/data/mirror", "internal/data/upstream",
		"httpapi/connection", "httpapi/parse", "httpapi/render", "httpapi/request", "httpapi/files", "httpapi/uploads",
		"httpapi/batch", "httpapi/links", "httpapi/admin", "httpapi/scrape", "cluster/names", "internal/data/releases",
		"httpapi/hub", "cluster/access", "cluster/pace", "cluster/encoding", "cluster/keys",
		"internal/data/pending", "internal/data/commit", "internal/data/xet",
	}, tests: []string{"httpapi/fixtures"}, outside: anyModule, never: frameless},
	{dir: "node", may: append([]string{"node"}, belowNode...), tests: []string{"tools/procs"}, outside: anyModule},
	{
		dir: "cmd", may: append([]string{"cmd", "node", "clients"}, belowNode...),
		tests: []string{"tools/procs"}, outside: anyModule,
	},
	{
		dir: "tools/drill", may: append([]string{"node", "clients", "tools/procs"}, belowNode...),
		outside: anyModule,
	},
	{dir: "deploy/packages", outside: anyModule},
	{dir: "deploy/helm/test", outside: anyModule},
	{dir: "bench/master", may: allActors, outside: anyModule}, // it runs the master's actors in simulation
	{dir: "bench", may: []string{"bench", "internal/version", "internal/loadgen", "tools/procs"}, outside: anyModule,
		never: frameless},
	{dir: "examples", may: []string{"cluster", "messages", "store", "actors", "httpapi", "clients"},
		outside: anyModule},
	{dir: "internal/services", may: []string{"cluster/model", "messages"},
		outside: []string{"google.golang.org/protobuf", "go.etcd.io/raft"}},
	{dir: "internal/trust/sealing", may: []string{"cluster", "messages", "internal/services"}, outside: protoOnly},
	{dir: "internal/trust/issuers", may: []string{"cluster", "messages", "httpapi/api"},
		outside: []string{"github.com/coreos/go-oidc", "github.com/go-jose/go-jose"}},
	{dir: "internal/trust/identity", may: []string{"cluster", "messages"}, tests: []string{"store/kv"}},
	{dir: "internal/version"},
	{dir: "internal/data/upstream", may: []string{"cluster/model", "cluster/mirroring", "internal/data/upstream"}},
	{dir: "internal/data/pending", may: []string{
		"cluster/model", "messages", "internal/data/multipart", "internal/data/releases",
	}},
	{dir: "internal/data/commit", may: []string{
		"cluster/model", "messages", "internal/data/pending", "internal/data/releases",
	}},
	{dir: "internal/data/xet", may: []string{
		"cluster/model", "messages", "internal/data/commit", "internal/data/credit", "internal/data/multipart",
		"internal/data/pending", "internal/data/releases", "internal/data/xet",
	}, tests: []string{"actors", "internal/data/edge", "store/vfs"}, outside: anyModule, never: frameless},
	{dir: "internal/data/mirror", may: []string{
		"cluster", "messages", "httpapi/api", "internal/data/multipart", "internal/data/releases",
		"internal/data/upstream",
	}},
	{dir: "internal/trust/keyring", may: []string{"cluster", "messages"}, outside: anyModule},
	{dir: "internal/data/releases", may: []string{"cluster/model", "cluster/release", "messages"},
		tests: []string{"cluster/catalog", "cluster/upgrade", "store/kv"}},
	{dir: "internal/data/multipart", may: []string{"cluster/model", "messages", "internal/data/multipart"}},
	{dir: "tools/apidoc", may: []string{"cluster/settings", "messages"}, outside: protoOnly},
	{dir: "internal/trust", outside: anyModule, never: frameless, may: []string{
		"cluster", "messages", "store", "internal/trust", "internal/atomicfile", "internal/services",
		"httpapi", "node/config",
	}},
	{dir: "tools", outside: anyModule, never: frameless},
	{dir: "internal", may: []string{"cluster/model"}, outside: anyModule, never: frameless},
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
	inner, ours := strings.CutPrefix(target, module+"/")
	if !ours {
		return externalImportProblem(f, l, target)
	}
	switch {
	case inner == f.dir: // the package's external test
		return ""
	case inner == "internal/env" && (under(f.dir, "internal") || under(f.dir, "httpapi") || under(f.dir, "actors")):
		return ""
	case under(inner, "cmd") && !under(f.dir, "cmd"), under(inner, "bench") && !under(f.dir, "bench"):
		return "nobody imports " + inner + "; it wires or measures, move what is shared below it"
	case under(inner, "cmd/tiercel/internal/command") && f.dir != "cmd/tiercel":
		return "only the root command imports " + inner + "; move what is shared to cmd/tiercel/internal/cli"
	case under(inner, "internal/data/edge") && under(f.dir, "actors") && !isComposition(f.dir):
		return "no actor imports internal/data/edge: it blocks; send a message and handle the reply"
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
		if f.dir != "cluster/model" && strings.Contains(t.packageComment(top), inner) {
			return ""
		}
		return f.dir + " may import a sibling only if its doc.go mentions it: explain there why it needs " + inner
	}
	return f.dir + " may not import " + inner +
		" (ARCHITECTURE.md); pass what it needs as a value or a message, or declare a small interface here"
}

// isComposition names the packages that may see every actor.
func isComposition(dir string) bool {
	return dir == "actors" || under(dir, "actors/simtest")
}

// externalImportProblem says what is wrong with an import from outside the module. Tests may use any library, but not
// one in their layer's never list.
func externalImportProblem(f *file, l layer, target string) string {
	if !strings.Contains(strings.SplitN(target, "/", 2)[0], ".") {
		return "" // standard library
	}
	for _, prefix := range l.never {
		if under(target, prefix) {
			return l.dir + " may not import " + target + ": actors are behind its own small interface"
		}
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
