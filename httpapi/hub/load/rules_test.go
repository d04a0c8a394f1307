package load

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// trace is one load, as clients/python/tests/ml/hub_loads.py has recorded it.
type trace struct {
	setup    string // the libraries, "quiet" with HF_HUB_DISABLE_TELEMETRY, and the repository
	call     string
	cache    string
	requests []recorded
}

type recorded struct {
	Request
	missing bool
}

func (tr trace) String() string { return tr.setup + " " + tr.call + " " + tr.cache }

func readTraces(t *testing.T) (all []trace) {
	files, _ := filepath.Glob("testdata/*.txt")
	require.Len(t, files, 4)
	telemetry := regexp.MustCompile(` (file_type|from_auto_class|using_pipeline)/.*`)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		for mode, text := range map[string][]byte{" default ": text, " quiet ": telemetry.ReplaceAll(text, nil)} {
			for line := range strings.Lines(string(text)) {
				f := strings.Fields(line)
				if f[0] == "#" {
					setup := strings.TrimSuffix(filepath.Base(file), ".txt") + mode + f[1]
					all = append(all, trace{setup: setup, call: f[2], cache: f[3]})
					continue
				}
				resource, path, _ := strings.Cut(f[1], ":")
				r := recorded{Request{strings.Join(f[2:], "; "), resource, path}, f[0] == "404"}
				all[len(all)-1].requests = append(all[len(all)-1].requests, r)
			}
		}
	}
	return all
}

var older, newer = strings.Repeat("1", 40), strings.Repeat("2", 40)

const never = 1000

// replay publishes newer before request number publishAt, and returns the releases from which the result is built.
func (tr trace) replay(s *State, publishAt int) (used []string) {
	for i, r := range tr.requests {
		id, next := s.Next(r.Request)
		if id == "" && i < publishAt {
			id = older
		} else if id == "" {
			id = newer
		}
		*s = Parse(next.Served(r.Request, id, r.missing).String())
		if tr.uses(i) && !slices.Contains(used, id) {
			used = append(used, id)
		}
	}
	return used
}

// uses reports whether the response to a request is part of the result. Libraries also request files to choose a
// class, and then request them again. test_hub_loads.py checks the results of the real libraries.
func (tr trace) uses(i int) bool {
	r := tr.requests[i]
	same := func(o recorded) bool { return o.Path == r.Path && o.Resource == r.Resource }
	switch {
	case r.missing, r.Resource == "tree":
		return false
	case tr.call == "DiffusionPipeline", tr.call == "snapshot_download": // loads the directory of one snapshot
		return i == len(tr.requests)-1
	case r.Resource == "revision":
		return r.UserAgent != ""
	case r.Path == "config.json" && tr.call == "Model": // version 4 finds cached weights by the first response
		return r.has("transformers/4.") || !slices.ContainsFunc(tr.requests[i+1:], same)
	case r.Path == "config.json":
		return !slices.ContainsFunc(tr.requests[:i], same)
	}
	return !slices.ContainsFunc(tr.requests[i+1:], same)
}

// assertOnly requires that each failure matches a known limit, and that each limit still exists.
// docs/operations/hub.md lists the limits.
func assertOnly(t *testing.T, failures []string, limits ...string) {
	for _, limit := range limits {
		before := len(failures)
		failures = slices.DeleteFunc(failures, regexp.MustCompile(limit).MatchString)
		assert.Less(t, len(failures), before, "no longer a limit: %s", limit)
	}
	slices.Sort(failures)
	for _, failure := range slices.Compact(failures) {
		t.Error(failure)
	}
}

func TestNext_APublishBeforeAnyRequestYieldsNoMix(t *testing.T) {
	var mixed []string
	for _, tr := range readTraces(t) {
		var before State
		for range 3 { // a process repeats the load
			for at := range tr.requests {
				if s := before; len(tr.replay(&s, at)) != 1 {
					mixed = append(mixed, fmt.Sprintf("%s warned=%t", tr, s.Mixed()))
				}
			}
			tr.replay(&before, never)
		}
	}
	assertOnly(t, mixed,
		`5.* (quiet bert CrossEncoder cold|CrossEncoder warm) warned=true`,
		`4.* default bert CrossEncoder warm`,
		`4.* quiet (llm Model|vision pipeline)`)
}

func TestNext_TheNextLoadSeesAPublish(t *testing.T) {
	var stale []string
	all := readTraces(t)
	for _, first := range all {
		var loaded State
		first.replay(&loaded, never)
		_, pushed := loaded.Next(Request{Resource: "commit"})
		for _, second := range all {
			if first.setup != second.setup {
				continue
			}
			name := fmt.Sprintf("%s: %s then %s", first.setup, first.call, second.call)
			for how, s := range map[string]State{"": loaded, " after a push": pushed} {
				if used := second.replay(&s, 0); len(used) > 1 {
					stale = append(stale, name+how+" is a mix")
				} else if used[0] != newer {
					stale = append(stale, name+how)
				}
			}
			var s State
			second.replay(&s, never)
			first.replay(&s, never)
			if first.cache == "cold" && slices.Contains(second.replay(&s, 0), older) {
				stale = append(stale, name+" again")
			}
		}
	}
	assertOnly(t, stale, // a pipeline or a model makes the same requests
		`4.*: (AutoConfig|(Auto)?Model\S*) then AutoTokenizer\S*$`,
		`: (AutoConfig|(Auto)?Model) then Tokenizer$`,
		`5.*: AutoConfig then Tokenizer again$`,
		`quiet llm: AutoConfig then GenerationConfig( again)?$`)
}

func TestNext_ARetrySeesAPublishAfterAFailureAtAnyRequest(t *testing.T) {
	var stale []string
	for _, tr := range readTraces(t) {
		for at, r := range tr.requests {
			var s State
			failed := tr
			failed.requests = tr.requests[:at+1]
			failed.replay(&s, never)
			if used := tr.replay(&s, 0); len(used) > 1 {
				stale = append(stale, fmt.Sprintf("%s %s after %s is a mix", tr.setup, tr.call, r.Path))
			} else if used[0] != newer {
				stale = append(stale, fmt.Sprintf("%s %s after %s", tr.setup, tr.call, r.Path))
			}
			assert.Equal(t, []string{newer}, tr.replay(&s, 0), "the second retry of %s after %s", tr, r.Path)
		}
	}
	assertOnly(t, stale,
		`SentenceTransformer after README.md$`,
		`5.* (Auto)?Processor after \S+$`,
		`4.* CrossEncoder after tokenizer_config.json`,
		`5.* pipeline-old after generation_config.json`)
}

func TestSince_NoRequestGetsAWithdrawnRelease(t *testing.T) {
	for _, tr := range readTraces(t) {
		for at := range tr.requests {
			var s State
			trace{requests: tr.requests[:at+1]}.replay(&s, never)
			for _, r := range tr.requests {
				id, next := s.Since(1).Next(r.Request)
				require.NotContains(t, id+next.String(), older, "%s after request %d", tr, at)
				if next = next.Served(r.Request, newer, r.missing); next.last.steps != "" {
					require.Equal(t, next, Parse(next.String()), "the cookie must hold the new load")
				}
			}
		}
	}
}

func TestParse_IgnoresMalformedCookies(t *testing.T) {
	assert.NotZero(t, Parse(older+".c...false.1"))
	for _, text := range []string{"", "v1.c...false.1", older + "." + strings.Repeat("f", 201) + "...false.1"} {
		assert.Zero(t, Parse(text), text)
	}
}
