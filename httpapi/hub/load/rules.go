package load

import (
	"regexp"
	"slices"
	"strings"
)

// rule says that each letter in steps can be the next step of a load whose steps so far match after. step.go defines
// the letters.
type rule struct {
	steps   string
	after   *regexp.Regexp
	version int // 4 for transformers 4, 5 for all other clients, 0 for both
}

func follows(steps, after string, version int) rule {
	return rule{steps, regexp.MustCompile(after), version}
}

// continuations lists the steps that continue a load. Any other step begins one.
var continuations = []rule{
	// Steps with which no load begins.
	follows("fxev", `^[^fxevgG](.*[^gx])?x*$`, 0),
	follows("x", `g$`, 0),
	follows("l", `^[^r]+$`, 0),
	follows("l", `^[pq].*rf*$`, 0),
	follows("r", `l$`, 0),

	// A model. Without generation_config.json, version 5 reads config.json again.
	follows("a", `^[cCk][cax]*$`, 0),
	follows("g", `^([ck]|C[afx])[ckafx]*$`, 0),
	follows("k", `^ca?$`, 4),
	follows("cCk", `.G$`, 5),

	// A tokenizer reads config.json to find its class. See also tokenizerOfModel.
	follows("t", `^C$|[cC]t$`, 5),
	follows("cC", `^[^cC]*t$`, 4),

	// A processor, with its tokenizer.
	follows("pqcCt", `^(p?q?l)?pf[^ru]*$`, 5),
	follows("p", `^p?q?l$`, 5),
	follows("q", `^p$`, 5),
	follows("p", `^q$|^q.*l$`, 4),
	follows("t", `^qp?$`, 4),
	follows("pq", `^c[ca]*([fgG][cfgGx]*t?)?lrf*[pq]{0,5}v?$`, 5), // in a pipeline without telemetry

	// An adapter.
	follows("a", `A$`, 0),
	follows("T", `^a$`, 0),
	follows("AcCt", `^aT[^Au]*$`, 0),
	follows("W", `.a$`, 0),

	// sentence-transformers reads modules.json twice. Each transformer among its modules reads config.json up to three
	// times; the limit ends a load that has failed.
	follows("m", `^(mn*e){1,2}$`, 0),
	follows("n", `^m`, 0),
	follows("aC", `^m(.*n)?$`, 0),
	follows("cCk", `^m(.*n)?[aC][^cCkin]*([cCk][^cCkin]*){0,2}$`, 0),
	follows("agtpqlAW", `^m(.*n)?[aC][^in]*$`, 0),
}

// tokenizerOfModel continues a pipeline. It does not apply to a client that loads its tokenizer by itself. That
// client's request for tokenizer_config.json begins a new load (State.ownTokenizer).
var tokenizerOfModel = []rule{follows("t", `^(c|C[af])[cCkafxgG]*$`, 0)}

// resumptions lists the steps which show that the last request for config.json has not begun a load after all. The
// patterns match the steps of the previous load, a dash, and that request.
var resumptions = []rule{
	follows("a", `^[cC]x*a[ax]*-c$`, 5), // if peft is installed, a model looks for an adapter twice
	follows("t", `^C[ac]*[af]+-C$`, 5),  // CrossEncoder
}

func (r Request) matches(rules []rule, steps string) bool {
	step := r.step()
	version := 5
	if r.has("transformers/4.") {
		version = 4
	}
	return slices.ContainsFunc(rules, func(u rule) bool {
		return strings.Contains(u.steps, step) && (u.version == 0 || u.version == version) && u.after.MatchString(steps)
	})
}

// Next returns the id of the release that a request must get, or "" for the current one. Pass the outcome of the
// request to Served of the returned state.
func (s State) Next(r Request) (id string, next State) {
	step := r.step()
	steps := s.last.steps
	switch {
	case step == "":
		return "", s
	case step == info, step == push:
		// These steps get the current release, and only mark the end of a load. info ends one of sentence-transformers,
		// which begins with "m". A push ends any other, because a process expects to load what it has pushed. The
		// letter is appended at most once in a row.
		ends := strings.HasPrefix(steps, "m") == (step == info)
		if ends && steps != "" && !strings.HasSuffix(steps, step) {
			s.last.steps += step
		}
		return "", s
	case r.matches(resumptions, s.previous.steps+"-"+steps):
		// The request for config.json belonged to the previous load. Join the two, with the release of that load.
		s.last = load{s.previous.release, s.previous.steps + steps + step}
		s.previous = load{}
	case r.matches(continuations, steps), !s.ownTokenizer && r.matches(tokenizerOfModel, steps):
		s.last.steps += step
	case step == rootListing, step == "T", step == "W": // a plain call of huggingface_hub
		return "", s
	case s.last.release == "": // a rollback has ended the last load, so nothing can resume it
		s.last = load{steps: step}
	default:
		// A new load. Its release is empty until Served sets it. The last load is kept for resumptions and Mixed.
		s.previous = s.last
		s.last = load{steps: step}
	}
	return s.last.release, s
}

// Served returns the state after a request has got a release. missing is true if that has no such file.
func (s State) Served(r Request, id string, missing bool) State {
	// The first response of a load, or the first after a rollback, fixes its release.
	if s.last.release == "" && s.last.steps != "" {
		s.last.release = id
		// A load that begins with tokenizer_config.json shows that the client loads its tokenizer by itself. That is
		// remembered for as long as the following loads get the same release.
		s.ownTokenizer = s.last.steps == "t" || (s.ownTokenizer && id == s.previous.release)
	}
	// G tells the rules that generation_config.json is missing, after which transformers 5 reads config.json again.
	if missing && r.step() == "g" {
		s.last.steps = strings.TrimSuffix(s.last.steps, "g") + "G"
	}
	return s
}

// MustRepeat reports whether a client that continues a load must not cache that the file is missing. Without this
// request, one load of a cached model would look like two.
func (r Request) MustRepeat() bool { return r.step() == "a" && !r.has("transformers/4.") }

// Mixed reports whether a CrossEncoder has just finished with the model of one release and the tokenizer of another.
// Only its last request tells it from two loads, and it ignores an error in that one.
func (s State) Mixed() bool {
	return s.previous.release != "" && s.previous.release != s.last.release && crossEncoderEnd.MatchString(s.last.steps)
}

var crossEncoderEnd = regexp.MustCompile(`^[cC]t.*e$`)
