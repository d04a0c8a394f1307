package tidy

import (
	"go/ast"
	"slices"
	"strings"
)

// confined reports whether a package holds rules or actors: code that the
// simulation runs and must be able to repeat.
func confined(dir string) bool {
	return under(dir, "cluster") || under(dir, "actors") ||
		under(dir, "internal/data/edge") || under(dir, "internal/data/links") || under(dir, "internal/data/recovery")
}

func (f *file) confined() bool { return !f.test && confined(f.dir) }

// serverLogic reports whether a file has blocking code of the server, which must use an env.Env.
func (f *file) serverLogic() bool {
	return !f.test && (under(f.dir, "internal") || under(f.dir, "node"))
}

// readsForeignBytes reports whether a file is part of the server, or reads backup targets. The server is node and all
// directories after it in order (imports.go).
func (f *file) readsForeignBytes() bool {
	return !f.test && (rank(f.dir) >= rank("node") || under(f.dir, "cmd/tiercel/internal/repository") ||
		under(f.dir, "cmd/tiercel/internal/target") || under(f.dir, "cmd/tiercel/internal/command/backup"))
}

// obeys reports whether a rule of bans applies to a file. httpapi may use the real clock, which socket deadlines need.
func (f *file) obeys(rule string) bool {
	switch rule {
	case "clock":
		return f.confined() || f.serverLogic()
	case "decoder":
		return f.readsForeignBytes()
	case "goroutine":
		return f.confined() || f.serverLogic() || (!f.test && under(f.dir, "httpapi"))
	case "callback": // of code that works for requests
		return !f.test && (under(f.dir, "httpapi") || under(f.dir, "internal/data"))
	}
	// The rules random, lock, file and network bind only the code that the simulator must repeat exactly.
	return f.confined()
}

const insteadOfGoroutine = "an actor uses Offload; blocking code uses env.Each, the Go of its Env, or a task " +
	"(docs/howto/task.md)"

const (
	insteadOfProtobuf = "it limits neither recursion nor count; use messages.Limits, or DecodeStored for our own data"
	insteadOfText     = "it limits neither depth nor count; use messages/decode"
)

// ban refuses some names of one import path.
type ban struct {
	rule    string
	pkg     string
	names   string // space-separated; "*": all but those in except
	except  string
	instead string
}

// bans lists what may not be called, by rule.
var bans = []ban{
	{"clock", "time", "Now Since Until After Sleep Tick NewTimer NewTicker AfterFunc", "",
		"take the time and timers from the actor's context, or from an env.Env"},
	{"clock", "context", "WithTimeout WithTimeoutCause WithDeadline WithDeadlineCause", "",
		"a deadline on the wall clock cannot be simulated; use the actor's After, or the Timeout of an env.Env"},
	{"goroutine", "sync", "WaitGroup", "", insteadOfGoroutine},
	{"goroutine", "golang.org/x/sync/errgroup", "*", "", insteadOfGoroutine},
	{"goroutine", "golang.org/x/sync/singleflight", "*", "", insteadOfGoroutine},
	{"callback", "time", "AfterFunc", "", "a panic in its function would end the process; use the After of an env.Env"},
	{"callback", "context", "AfterFunc", "",
		"a panic in its function would end the process; wait for the context in the Go of an env.Env"},
	{"random", "math/rand", "*", "New NewSource NewZipf Rand Source Source64 Zipf",
		"draw from the runtime's random source"},
	{"random", "math/rand/v2", "*", "New NewPCG NewChaCha8 NewZipf Rand Source PCG ChaCha8 Zipf",
		"draw from the runtime's random source"},
	{"random", "crypto/rand", "*", "", "draw from the runtime's random source"},
	{"lock", "sync", "Mutex RWMutex Cond NewCond Locker Map", "",
		"state belongs to one actor; send it a message"},
	{"file", "os", "Open OpenFile OpenRoot OpenInRoot Create CreateTemp ReadFile WriteFile Remove RemoveAll Rename " +
		"Mkdir MkdirAll MkdirTemp ReadDir Stat Lstat Truncate Chmod Chown Chtimes Link Symlink Readlink DirFS " +
		"NewFile Pipe CopyFS Exit", "", "go through the runtime: FS for files, Halt to end the node"},
	{"file", "os/exec", "*", "", "actors start no processes"},
	{"network", "net", "Dial DialTimeout DialTCP DialUDP Dialer Listen ListenTCP ListenUDP ListenPacket ListenConfig",
		"", "send a message; the runtime is the network"},
	{"network", "net/http", "*", "", "send a message; HTTP ends in httpapi"},
	{"decoder", "google.golang.org/protobuf/proto", "Unmarshal UnmarshalOptions", "", insteadOfProtobuf},
	{"decoder", "google.golang.org/protobuf/encoding/protodelim", "UnmarshalFrom UnmarshalOptions", "",
		insteadOfProtobuf},
	{"decoder", "google.golang.org/protobuf/encoding/protojson", "Unmarshal UnmarshalOptions", "", insteadOfText},
	{"decoder", "google.golang.org/protobuf/encoding/prototext", "Unmarshal UnmarshalOptions", "", insteadOfText},
	{"decoder", "encoding/json", "Unmarshal NewDecoder", "", insteadOfText},
	{"decoder", "encoding/xml", "Unmarshal NewDecoder NewTokenDecoder", "", insteadOfText},
	{"decoder", "encoding/gob", "NewDecoder", "", insteadOfText},
	{"decoder", "encoding/json/v2", "Unmarshal UnmarshalRead UnmarshalDecode", "", insteadOfText},
	{"decoder", "encoding/json/jsontext", "NewDecoder", "", insteadOfText},
	{"decoder", "go.yaml.in/yaml/v3", "Unmarshal NewDecoder", "",
		"aliases can expand without limit; httpapi/hub/card/yaml.go reads the YAML of users"},
}

// bansName reports whether b refuses name.
func (b ban) bansName(name string) bool {
	if b.names == "*" {
		return !hasWord(b.except, name)
	}
	return hasWord(b.names, name)
}

func hasWord(list, word string) bool { return slices.Contains(strings.Fields(list), word) }

// forbid makes the check of one rule of bans. A dot import of a banned package hides what is used and is refused whole.
func forbid(rule string) func(*Tree) []Violation {
	return func(t *Tree) []Violation {
		return inspect(t, func(f *file) bool { return f.obeys(rule) }, func(f *file, n ast.Node) string {
			_, whole := n.(*ast.File)
			pkg, name, selected := f.selected(n)
			for _, b := range bans {
				switch {
				case b.rule != rule:
				case whole && f.imports["."] == b.pkg:
					return "dot import of " + b.pkg + " hides its uses; " + b.instead
				case selected && pkg == b.pkg && b.bansName(name):
					return pkg + "." + name + " is forbidden here; " + b.instead
				}
			}
			return ""
		})
	}
}

// checkGoroutines refuses goroutines that neither a runtime nor an Env starts. It also refuses the methods of an
// env.Live literal, which would evade this rule and that of the clock.
func checkGoroutines(t *Tree) []Violation {
	obeys := func(f *file) bool { return f.obeys("goroutine") }
	return append(forbid("goroutine")(t), inspect(t, obeys, func(f *file, n ast.Node) string {
		switch n := n.(type) {
		case *ast.GoStmt:
			return "no bare goroutines here; " + insteadOfGoroutine
		case *ast.SelectorExpr:
			if literal, ok := ast.Unparen(n.X).(*ast.CompositeLit); ok {
				if pkg, name, _ := f.selected(literal.Type); pkg == module+"/internal/env" && name == "Live" {
					return "env.Live is the real clock and bare goroutines; take the Env from the caller"
				}
			}
		}
		return ""
	})...)
}

// rawBodies lists the methods of fasthttp that bypass the rules of httpapi/request, with what to use instead.
var rawBodies = map[string]string{
	"BodyStream": "OpenBody", "RequestBodyStream": "OpenBody", "PostBody": "OpenBody", "PostArgs": "OpenBody",
	"MultipartForm": "OpenBody", "FormValue": "OpenBody", "FormFile": "OpenBody", "BodyWriteTo": "OpenBody",
	"SetBodyStream": "Stream", "SetBodyStreamWriter": "StreamWritten", "SendFile": "Stream", "Hijack": "Stream",
	"TimeoutHandler": "Within",
}

// checkBodies refuses handlers that read or stream a body themselves. Only httpapi/request knows whether a request's
// body is complete, and survives a panic in a response's.
func checkBodies(t *Tree) []Violation {
	obeys := func(f *file) bool { return !f.test && under(f.dir, "httpapi") && f.dir != "httpapi/request" }
	return inspect(t, obeys, func(_ *file, n *ast.SelectorExpr) string {
		instead := rawBodies[n.Sel.Name]
		// Body is too common a name for rawBodies, so it counts only in the form x.Request.Body.
		if of, ok := n.X.(*ast.SelectorExpr); ok && of.Sel.Name == "Request" && n.Sel.Name == "Body" {
			instead = "OpenBody"
		}
		if instead == "" {
			return ""
		}
		return n.Sel.Name + " bypasses httpapi/request; use its Call." + instead
	})
}

// checkFutures refuses protoactor's futures, which block the caller.
func checkFutures(t *Tree) []Violation {
	const instead = "an actor never waits; request, keep the request id in a map, and handle the reply"
	return inspect(t, (*file).confined, func(f *file, n ast.Node) string {
		switch n := n.(type) {
		case *ast.CallExpr:
			// There is no type information, so any method Result without arguments counts as that of a future.
			if sel, ok := n.Fun.(*ast.SelectorExpr); ok && sel.Sel.Name == "Result" && len(n.Args) == 0 {
				return ".Result() blocks; " + instead
			}
		case *ast.SelectorExpr:
			if n.Sel.Name == "RequestFuture" {
				return "RequestFuture is forbidden; " + instead
			}
			if pkg, name, ok := f.selected(n); ok && strings.HasPrefix(pkg, "github.com/asynkron/protoactor-go") &&
				(name == "Future" || name == "NewFuture") {
				return "actor." + name + " is forbidden; " + instead
			}
		}
		return ""
	})
}

// checkProposals refuses a second way into the log, which could bypass cluster/proposal.
func checkProposals(t *Tree) []Violation {
	return inspect(t, func(f *file) bool { return !f.test }, func(f *file, n *ast.CompositeLit) string {
		if pkg, name, _ := f.selected(n.Type); pkg == module+"/messages" && name == "Propose" {
			return "only the coordinator passes commands to the log; send it a Commit"
		}
		return ""
	})
}
