package simtest

import (
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"tiercel/cluster/model"
)

// This file is the reference model of one directory with releases. Each request is a method that changes the state and
// returns the results that the cluster may give.

// releasePaths are the relative paths of all files, in byte order.
var releasePaths = [...]string{"config", "shard-0", "shard-1", renamedDir + "merges", renamedDir + "vocab"}

// renamedDir is the subdirectory that clients rename.
const renamedDir = "tokenizer/"

// dirContent is the content of a directory: for each of releasePaths, its content or nil.
type dirContent [len(releasePaths)]*payload

func (c dirContent) String() string {
	var files []string
	for i, p := range c {
		if p != nil {
			files = append(files, fmt.Sprintf("%s=%08x", releasePaths[i], p.crc))
		}
	}
	return fmt.Sprint(files)
}

func (c dirContent) totals() (files, bytes uint64) {
	for _, p := range c {
		if p != nil {
			files, bytes = files+1, bytes+uint64(len(p.body))
		}
	}
	return files, bytes
}

// staged is a directory that one client has filled. Only a publish or a rename of the whole changes it afterwards.
type staged struct {
	path  string
	files dirContent
}

type modelRelease struct {
	name, from string
	files      dirContent
	keep       bool
	due        bool // keep_releases has allowed its deletion since a request last found it
}

func summarize(name string, files, bytes uint64) string {
	return fmt.Sprintf("<%s: %d files, %d bytes>", name, files, bytes)
}

func (r modelRelease) summary() string {
	files, bytes := r.files.totals()
	return summarize(r.name, files, bytes)
}

func (r modelRelease) String() string {
	return fmt.Sprintf("%s%v from %q keep=%v due=%v", r.name, r.files, r.from, r.keep, r.due)
}

type dirState struct {
	plain    dirContent
	releases []modelRelease // newest first
	current  string
	consumed []string // staged directories, sorted
}

func (s dirState) String() string {
	return fmt.Sprintf("plain %v, current %q, releases %v, consumed %v", s.plain, s.current, s.releases, s.consumed)
}

func (s dirState) clone() dirState {
	s.releases, s.consumed = slices.Clone(s.releases), slices.Clone(s.consumed)
	return s
}

// resultOK is the result of a successful request that returns nothing.
const resultOK = "ok"

func (s *dirState) find(ref string) *modelRelease {
	for i, r := range s.releases {
		if r.name == ref || (ref == model.LatestRelease && r.name == s.current) {
			return &s.releases[i]
		}
	}
	return nil
}

// remaining returns what a staged directory holds now.
func (s *dirState) remaining(from staged) dirContent {
	if slices.Contains(s.consumed, from.path) {
		return dirContent{}
	}
	return from.files
}

func (s *dirState) consume(from staged) {
	if from.path != "" && !slices.Contains(s.consumed, from.path) {
		s.consumed = append(s.consumed, from.path)
		slices.Sort(s.consumed)
	}
}

// publish names the plain files if from has no path.
func (s *dirState) publish(name string, from staged, ifCurrent *string, keep bool) (results []string) {
	files, existing := s.plain, s.find(name)
	if from.path != "" {
		files = s.remaining(from)
	}
	empty := files == dirContent{}
	switch {
	case existing == nil:
	case from.path != "" && empty && existing.from == from.path:
		return []string{existing.summary()}
	case from.path == "" && existing.files == files:
		return []string{existing.summary()}
	case existing.files == files:
		existing.from = from.path
		s.consume(from)
		return []string{existing.summary()}
	}
	if existing != nil {
		results = append(results, model.ReasonReleaseExists)
	}
	if empty {
		results = append(results, model.ReasonEmptyDirectory, model.ReasonNoStaging)
	}
	if ifCurrent != nil && *ifCurrent != s.current {
		results = append(results, model.ReasonIfCurrent)
	}
	if results != nil {
		return results
	}
	s.releases = slices.Insert(s.releases, 0, modelRelease{name: name, from: from.path, files: files, keep: keep})
	s.plain, s.current = files, name
	s.consume(from)
	return []string{s.releases[0].summary()}
}

// with applies f to a release, if it exists.
func (s *dirState) with(ref string, f func(*modelRelease) []string) []string {
	if r := s.find(ref); r != nil {
		return f(r)
	}
	return []string{model.ReasonNoRelease}
}

// read allows the summary, and the summary with the files for a client that has listed them.
func (s *dirState) read(ref string) []string {
	return s.with(ref, func(r *modelRelease) []string { return []string{r.summary(), r.summary() + r.files.String()} })
}

// get reads one file of a release.
func (s *dirState) get(ref string, file int) []string {
	return s.with(ref, func(r *modelRelease) []string {
		if r.files[file] == nil {
			return []string{string(model.CodeNotFound)}
		}
		return []string{fmt.Sprintf("%s %08x", r.summary(), crc32.ChecksumIEEE(r.files[file].body))}
	})
}

func (s *dirState) activate(ref string, ifCurrent *string) []string {
	r := s.find(ref)
	switch holds := ifCurrent == nil || *ifCurrent == s.current; {
	case r == nil && holds:
		return []string{model.ReasonNoRelease}
	case r == nil:
		return []string{model.ReasonNoRelease, model.ReasonIfCurrent}
	case !holds && r.name != s.current:
		return []string{model.ReasonIfCurrent}
	}
	s.plain, s.current = r.files, r.name
	return []string{r.summary()}
}

func (s *dirState) remove(ref string) []string {
	return s.with(ref, func(r *modelRelease) []string {
		name := r.name
		if name == s.current {
			s.current = ""
		}
		s.releases = slices.DeleteFunc(s.releases, func(r modelRelease) bool { return r.name == name })
		return []string{resultOK}
	})
}

func (s *dirState) setKeep(ref string, keep bool) []string {
	return s.with(ref, func(r *modelRelease) []string { r.keep = keep; return []string{r.summary()} })
}

func listed(summary string, current, keep bool) string {
	return fmt.Sprintf("%s current=%v keep=%v", summary, current, keep)
}

func (s *dirState) list() []string {
	var all []string
	for _, r := range s.releases {
		all = append(all, listed(r.summary(), r.name == s.current, r.keep))
	}
	return []string{fmt.Sprint(all)}
}

// write stores a plain file, or deletes it if p is nil.
func (s *dirState) write(file int, p *payload) []string {
	if p == nil && s.plain[file] == nil {
		return []string{"no_file"}
	}
	s.plain[file] = p
	return []string{resultOK}
}

// moveIn renames a staged directory onto the plain one, with overwrite.
func (s *dirState) moveIn(from staged) []string {
	if s.remaining(from) == (dirContent{}) {
		return []string{model.ReasonEmptyDirectory}
	}
	for i, p := range from.files {
		if p != nil {
			s.plain[i] = p
		}
	}
	s.consume(from)
	return []string{resultOK}
}

// moveOut renames renamedDir away. It also allows the moved files, for a client that has listed them.
func (s *dirState) moveOut() []string {
	var moved dirContent
	for i, path := range releasePaths {
		if strings.HasPrefix(path, renamedDir) {
			moved[i], s.plain[i] = s.plain[i], nil
		}
	}
	if moved == (dirContent{}) {
		return []string{model.ReasonEmptyDirectory}
	}
	return []string{resultOK, moved.String()}
}

// markDue marks the releases that keep_releases may delete now.
func (s *dirState) markDue(keepReleases int) {
	for i := keepReleases; keepReleases > 0 && i < len(s.releases); i++ {
		r := &s.releases[i]
		r.due = r.due || (!r.keep && r.name != s.current)
	}
}
