package simtest

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	rules "tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// This file checks that the requests to a directory with releases are linearizable: one order of them, which respects
// real time, explains all results by the reference model. It also checks the quota of shared files.

// releaseOp is one request of a history.
type releaseOp struct {
	what      string
	at        time.Duration
	call, ret int    // positions in the order of all calls and returns
	result    string // empty: it may take effect at any time after its call, or never
	ref       string // the release that it names, or everyRelease
	spec      func(*dirState) (results []string)
}

const everyRelease = "*"

// before returns the states in which the request may find the directory: keep_releases may have deleted due releases.
func (o *releaseOp) before(s dirState) []dirState {
	kept, r := s.clone(), s.find(o.ref)
	if o.ref == everyRelease {
		kept.releases = slices.DeleteFunc(kept.releases, func(r modelRelease) bool {
			return r.due && !strings.Contains(o.result, r.summary())
		})
		for i := range kept.releases {
			kept.releases[i].due = false
		}
	}
	if r == nil || !r.due {
		return []dirState{kept}
	}
	deleted := s.clone()
	kept.find(o.ref).due = false
	deleted.remove(o.ref)
	return []dirState{kept, deleted}
}

// releaseSearch is a depth-first search for an order of a history.
type releaseSearch struct {
	ops          []*releaseOp // in the order of their calls
	keepReleases int
	done         []byte // by operation: 1 if it is in the order
	visited      map[string]bool

	furthest int // the latest return that an order has reached
	problem  string
}

// checkReleaseOrder returns the first result that no order explains, or "".
func checkReleaseOrder(ops []*releaseOp, keepReleases int) string {
	s := &releaseSearch{ops: ops, keepReleases: keepReleases, done: make([]byte, len(ops)), visited: map[string]bool{}}
	if s.extend(dirState{}) {
		return ""
	}
	return s.problem
}

// extend reports whether the remaining requests have an order that starts from a state.
func (s *releaseSearch) extend(state dirState) bool {
	first := &releaseOp{ret: math.MaxInt} // of the remaining requests, the first that returned
	for i, o := range s.ops {
		if s.done[i] == 0 && o.result != "" && o.ret < first.ret {
			first = o
		}
	}
	if first.spec == nil {
		return true
	}
	key := string(s.done) + state.String()
	if s.visited[key] {
		return false
	}
	s.visited[key] = true
	for _, answered := range []bool{true, false} {
		for i, o := range s.ops {
			if s.done[i] == 0 && o.call < first.ret && answered == (o.result != "") && s.try(i, state) {
				return true
			}
		}
	}
	if first.ret > s.furthest {
		after := state.clone()
		s.furthest, s.problem = first.ret, fmt.Sprintf(
			"no order explains: %s -> %s\nsent at %v; the model allows %q\nin the state %v\nearlier requests:\n%s",
			first.what, first.result, first.at, first.spec(&after), state, s.recent(first))
	}
	return false
}

// try reports whether there is an order in which request i is the next one.
func (s *releaseSearch) try(i int, state dirState) bool {
	o := s.ops[i]
	s.done[i] = 1
	defer func() { s.done[i] = 0 }()
	for _, found := range o.before(state) {
		next := found.clone()
		possible := slices.Contains(o.spec(&next), o.result) || (o.result == "" && next.String() != found.String())
		next.markDue(s.keepReleases)
		if possible && s.extend(next) {
			return true
		}
	}
	return false
}

// recent formats the last requests that were sent before one returned.
func (s *releaseSearch) recent(last *releaseOp) string {
	var lines []string
	for _, o := range s.ops {
		if o.call < last.ret {
			lines = append(lines, fmt.Sprintf("%14v [%d, %d] %s -> %s", o.at, o.call, o.ret, o.what, o.result))
		}
	}
	return strings.Join(lines[max(0, len(lines)-20):], "\n")
}

// usageProblem compares the tenant's usage with its current files, or returns "". A content counts at least once. It
// counts at most once for each path and for each time that a client has stored it, however many releases have it.
func (w *releaseSeed) usageProblem(c *rules.Catalog) string {
	var least, most int64
	contents, paths := map[*payload]bool{}, map[string]bool{}
	for _, f := range storedRows(c) {
		p, key := w.model.payloads[payloadKey(f.Row)], fmt.Sprint(release.UserPath(f.Path), " ", payloadKey(f.Row))
		if p != nil && !contents[p] {
			least += int64(len(p.body))
		}
		if p != nil && !paths[key] {
			most += int64(len(p.body) * p.writes)
		}
		contents[p], paths[key] = true, true
	}
	if row, _ := c.Tenant(clientTenant); row.GetUsedBytes() < least || row.GetUsedBytes() > most {
		return fmt.Sprintf("the quota counts %d bytes, and the distinct files have %d to %d",
			row.GetUsedBytes(), least, most)
	}
	return ""
}

// storedRows returns the tenant's current file rows, including the hidden ones.
func storedRows(c *rules.Catalog) (all []*messages.ListedFile) {
	areas := c.Query(messages.NewQuery(clientTenant, &messages.StagingsQuery{})).Stagings.Areas
	for _, prefix := range append(areas, "/", model.ReleasesDir) {
		for after, more := "", true; more; more = after != "" {
			page := c.Page(&messages.List{Tenant: clientTenant, Prefix: prefix, After: after})
			all, after = append(all, page.Files...), page.Next
		}
	}
	return all
}
