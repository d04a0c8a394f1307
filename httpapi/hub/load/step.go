package load

import (
	"cmp"
	"path"
	"strings"
)

// Request is a request for the revision "main".
type Request struct {
	UserAgent string
	Resource  string // such as "resolve", "tree", "revision" or "commit"
	Path      string
}

// Each request of a load is a step, written as one letter.
var (
	transformersSteps = map[string]string{
		"config.json":                    "c", // with telemetry, C for AutoConfig and k for a named class
		"adapter_config.json":            "a",
		"generation_config.json":         "g", // recorded as G if the file is missing
		"tokenizer_config.json":          "t",
		"processor_config.json":          "p",
		"preprocessor_config.json":       "q",
		"video_preprocessor_config.json": "v",
		"additional_chat_templates":      "l",
	}
	sentenceSteps = map[string]string{"modules.json": "m", "README.md": "e"}
	// peft and transformers 4 make these requests without naming themselves.
	anonymousSteps = map[string]string{
		"adapter_config.json":       "A",
		"tokenizer_config.json":     "T",
		"adapter_model.safetensors": "W",
		"additional_chat_templates": "l",
	}
)

const (
	// The steps that the tables above do not list. code is a Python file of a model, and rootListing a listing of the
	// repository's root.
	otherFile    = "f" // of transformers or diffusers: weights, a vocabulary, the list of shards
	sentenceFile = "n" // any other file of sentence-transformers
	code         = "x"
	rootListing  = "r"
	info         = "i" // the last request of sentence-transformers
	push         = "u"
)

// has reports whether a field of the User-Agent begins with prefix.
func (r Request) has(prefix string) bool { return strings.Contains(" "+r.UserAgent, " "+prefix) }

// IsStep reports whether a request can be part of a load.
func (r Request) IsStep() bool { return r.step() != "" }

// step returns the letter of a request, or "" if it is not part of a load.
func (r Request) step() string {
	switch {
	case r.Resource == "commit":
		return push
	case r.Resource == "tree" && r.Path == "":
		return rootListing
	case r.has("sentence-transformers/"):
		return cmp.Or(sentenceSteps[r.Path], sentenceFile)
	case r.has("transformers/"), r.has("diffusers/"):
		return r.transformersStep()
	case r.Resource == "revision":
		return info
	}
	return anonymousSteps[path.Base(r.Path)]
}

func (r Request) transformersStep() string {
	step := cmp.Or(transformersSteps[path.Base(r.Path)], otherFile)
	switch {
	case r.Resource == "revision" && r.has("transformers/") && !r.has("session_id/"): // downloads nothing
		return ""
	case step == "c" && r.has("from_auto_class/True"):
		return "C"
	case step == "c" && r.has("file_type/config"):
		return "k"
	case (step == "p" || step == "q") && (r.has("using_pipeline/") || r.has("file_type/video")):
		return otherFile // never the first request of a load
	case path.Ext(r.Path) == ".py":
		return code
	}
	return step
}
