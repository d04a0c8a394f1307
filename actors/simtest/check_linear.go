package simtest

import (
	"fmt"
	"slices"
	"sort"
	"strings"
	"time"

	"tiercel/cluster/model"
)

// register is the state of one path; version 0 while present means that the write
// which made it was never answered, so its version is not known yet.
type register struct {
	present bool
	value   string
	version uint64
}

// pair is the state of a group.
type pair [2]register

// checkLinear checks invariants 2, 3 and 9. For each group, the history is that of two registers, writes take effect in
// the order of their versions, and the writes of a burst in the order in which they were sent. Refused operations are
// left out: if one takes effect anyway, a read shows a value that no state explains.
func checkLinear(history []operation) []string {
	var bad []string
	for g := range groups {
		ops := slices.DeleteFunc(slices.Clone(history), func(o operation) bool {
			// A read without a result constrains nothing. A write without one stays, because it may have taken effect.
			return o.in.group != g || refusedForGood(o.out) || (o.in.kind == opGet && o.out.unknown)
		})
		sort.SliceStable(ops, func(i, j int) bool { return ops[i].call < ops[j].call })
		if !newOrderSearch(ops).run() {
			bad = append(bad, fmt.Sprintf("linearizability of %s and %s: no order explains\n%s",
				pathOf(g, 0), pathOf(g, 1), formatHistory(ops)))
		}
	}
	return bad
}

// formatHistory formats a history for display.
func formatHistory(ops []operation) string {
	var b strings.Builder
	for _, o := range ops {
		ret := time.Duration(o.ret).String()
		if o.out.unknown {
			ret = "?"
		}
		fmt.Fprintf(&b, "  %12v - %12s client %d %s\n", time.Duration(o.call), ret, o.client, describe(o.in, o.out))
	}
	return b.String()
}

func describe(in input, out output) string {
	what := [...]string{opPut: "put", opGet: "get", opDelete: "delete", opMove: "move"}[in.kind]
	s := fmt.Sprintf("%s %d", what, in.path)
	switch {
	case in.kind == opMove:
		s += fmt.Sprintf(" to %d", in.to)
	case in.mustNotExist:
		s += " if absent"
	case in.ifMatch:
		s += fmt.Sprintf(" if %d", in.version)
	}
	if in.value != "" {
		s += " " + in.value
	}
	if in.burst.number != 0 {
		s += fmt.Sprintf(" (%d of burst %d)", in.burst.place+1, in.burst.number)
	}
	switch {
	case out.unknown:
		return s + " -> unknown"
	case out.code != "":
		return s + " -> " + out.code
	case in.kind == opGet && !out.present:
		return s + " -> absent"
	case in.kind == opGet:
		return fmt.Sprintf("%s -> %s at %d", s, out.value, out.version)
	}
	return fmt.Sprintf("%s -> %d (created %v)", s, out.version, out.created)
}

// refusedForGood reports whether the answer promises that nothing happened and says nothing about the state. The three
// listed errors do reveal the state of the path, so the search must explain them like a read.
func refusedForGood(o output) bool {
	switch model.Code(o.code) {
	case "", model.CodePreconditionFailed, model.CodeNotFound, model.CodeConflict:
		return false
	}
	return true
}

// step1 returns the states that can follow s if the operation in had the result out.
func step1(s pair, in input, out output) []pair {
	r := s[in.path]
	switch in.kind {
	case opGet:
		if out.present != r.present || (out.present && out.value != r.value) ||
			(out.present && r.version != 0 && out.version != r.version) {
			return nil
		}
		// If the write got no response, this read reveals its version, and later reads must agree with it.
		s[in.path].version = out.version
		return []pair{s}
	case opMove:
		return stepMove(s, in, out)
	}
	var next []pair
	for _, met := range conditionMet(r, in) {
		if n, ok := stepWrite(s, in, out, met); ok {
			next = append(next, n)
		}
	}
	return next
}

// conditionMet returns the possible results of the operation's condition: both, if the version is unknown.
func conditionMet(r register, in input) []bool {
	switch {
	case in.mustNotExist:
		return []bool{!r.present}
	case in.ifMatch && !r.present:
		return []bool{false}
	case in.ifMatch && r.version == 0:
		return []bool{true, false}
	case in.ifMatch:
		return []bool{r.version == in.version}
	case in.kind == opDelete && !r.present:
		return []bool{false}
	}
	return []bool{true}
}

// stepWrite applies a put or delete whose condition was met or not. It returns false if the response contradicts that.
// An unknown outcome contradicts nothing.
func stepWrite(s pair, in input, out output, met bool) (pair, bool) {
	r := s[in.path]
	if !met {
		// An unconditional delete can fail only because the path is absent.
		want := model.CodePreconditionFailed
		if in.kind == opDelete && !in.ifMatch {
			want = model.CodeNotFound
		}
		return s, out.unknown || out.code == string(want)
	}
	if out.code != "" {
		return s, false
	}
	// Versions are log indexes, so each write gets a higher one than the write that it replaces.
	if !out.unknown && out.version <= r.version {
		return s, false
	}
	if in.kind == opDelete {
		s[in.path] = register{}
		return s, true
	}
	// A put must report that it has created the file exactly if the path was absent.
	if !out.unknown && out.created == r.present {
		return s, false
	}
	s[in.path] = register{present: true, value: in.value, version: out.version}
	return s, true
}

// stepMove returns the states that can follow a move. Clients always allow it to overwrite, so only a missing source
// can refuse it. A move is a write, and gets a version above those of both paths.
func stepMove(s pair, in input, out output) []pair {
	from := s[in.path]
	if !from.present {
		if out.unknown || out.code == string(model.CodeNotFound) {
			return []pair{s}
		}
		return nil
	}
	if out.code != "" || (!out.unknown && out.version <= max(from.version, s[in.to].version)) {
		return nil
	}
	s[in.path] = register{}
	s[in.to] = register{present: true, value: from.value, version: out.version}
	return []pair{s}
}
