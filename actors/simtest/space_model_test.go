package simtest

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// This file is the reference model: which files and versions exist, with which bytes, and what rules may do to them.

// directory is a prefix with its rules. A duration of 0 means never.
type directory struct {
	prefix    string
	tier      model.Tier // the default of its paths
	versioned bool
	keep      time.Duration // of old versions
	newest    int           // old versions and delete markers that stay beyond keep
	retain    time.Duration // default retention, in compliance mode
	expire    time.Duration
	moveTo    model.Tier
	moveAfter time.Duration
	evict     bool

	raw bool // no rule compresses its files
}

func (d *directory) setVersioning(n *siteNode) error {
	if !d.versioned {
		return nil
	}
	var lock *messages.LockRule
	if d.retain != 0 {
		lock = &messages.LockRule{Mode: uint32(model.Compliance), Seconds: wholeSeconds(d.retain)}
	}
	return n.edge.SetVersioning(n.ctx, &messages.SetVersioning{
		Tenant: clientTenant, Prefix: d.prefix, State: messages.VersioningState_VERSIONING_ENABLED,
		SetKeep: true, KeepSeconds: wholeSeconds(d.keep), Lock: lock,
	})
}

func (d *directory) setLifecycle(n *siteNode) error {
	if d.expire == 0 && d.moveTo == 0 && !d.evict && d.newest == 0 {
		return nil
	}
	rule := &messages.LifecycleRule{
		Prefix: d.prefix, ExpireAfterSeconds: wholeSeconds(d.expire), MoveToTier: uint32(d.moveTo),
		MoveAfterSeconds: wholeSeconds(d.moveAfter), Evict: d.evict, KeepVersionsSeconds: new(wholeSeconds(d.keep)),
		KeepNewestVersions: uint32(d.newest),
	}
	_, err := n.edge.SetLifecycle(n.ctx, &messages.SetLifecycle{
		Tenant: clientTenant, Prefix: d.prefix, Rules: []*messages.LifecycleRule{rule},
	})
	return err
}

// payload is the bytes of one write of a client. Copies, moves and rollbacks pass it on.
type payload struct {
	body   []byte
	crc    uint32 // of a chunk: before it got its trailer
	writes int    // how often it may be stored: copies and changes of tier can write it again
}

// chunkBytes is the size of the payloads that all have the same CRC. Their rows name them in a digest.
const chunkBytes = 4321

// request returns the request that stores a payload. It gives a chunk its trailer.
func (p *payload) request(path string) model.PutRequest {
	req := model.PutRequest{Path: path}
	if len(p.body) == chunkBytes {
		p.body, req.Digests.Checksum = selfChecked(p.body), fmt.Sprint(p.crc)
	}
	return req
}

// payloadKey returns the crc of the payload of a row.
func payloadKey(row *messages.FileRow) uint32 {
	if key, err := strconv.ParseUint(row.Digests.GetChecksum(), 10, 32); err == nil {
		return uint32(key)
	}
	return row.Crc32C
}

const (
	forever = time.Duration(math.MaxInt64 / 2)
	// clockGrain allows for the catalog's clock, which counts whole milliseconds.
	clockGrain = 2 * time.Millisecond
)

// modelVersion is a version of a file. Its times are those at which the requests began, so they are lower bounds.
type modelVersion struct {
	*payload
	id       uint64     // 0: the outcome of its request is unknown
	tier     model.Tier // when it was stored; 0: unknown
	born     time.Duration
	replaced time.Duration // forever: it is the current version
	entry    int           // its number among modelFile.entries
}

// lineage has the versions of a path, oldest first, without delete markers. It keeps those that a rule has removed.
type lineage []modelVersion

// modelFile is a path. One request at a time changes it, and none after one whose outcome is unknown.
type modelFile struct {
	path      string
	dir       *directory
	versions  lineage
	unsure    bool
	otherwise lineage       // if unsure: the versions if the last request has taken effect
	changedAt time.Duration // when its last request ended; forever while one is in flight
	entries   int           // how many versions and delete markers requests have tried to add
}

type reference struct {
	dirs     []*directory
	files    map[string]*modelFile // nil after a restore
	payloads map[uint32]*payload   // by checksum
}

func newReference(dirs []*directory) reference {
	return reference{dirs: dirs, files: map[string]*modelFile{}, payloads: map[uint32]*payload{}}
}

func (r *reference) dirOf(path string) *directory {
	return r.dirs[slices.IndexFunc(r.dirs, func(d *directory) bool { return strings.HasPrefix(path, d.prefix) })]
}

func (r *reference) file(path string) *modelFile {
	if r.files[path] == nil {
		r.files[path] = &modelFile{path: path, dir: r.dirOf(path)}
	}
	return r.files[path]
}

// current returns the current version, or nil.
func (f *modelFile) current() *modelVersion {
	if n := len(f.versions); n > 0 && f.versions[n-1].replaced == forever {
		return &f.versions[n-1]
	}
	return nil
}

// deleted returns the versions after the current one was deleted.
func (f *modelFile) deleted(now time.Duration) lineage {
	if !f.dir.versioned {
		return nil
	}
	f.entries++
	next := slices.Clone(f.versions)
	if f.current() != nil {
		next[len(next)-1].replaced = now
	}
	return next
}

// stored returns the versions after a write.
func (f *modelFile) stored(p *payload, born, now time.Duration) lineage {
	if f.dir.moveTo != 0 {
		p.writes++
	}
	older := f.deleted(now)
	return append(older, modelVersion{payload: p, born: born, replaced: forever, entry: f.entries})
}

// currentUntil returns the earliest time at which a version may stop being the current one.
func (d *directory) currentUntil(v *modelVersion) time.Duration {
	switch {
	case d.evict && !d.versioned && (v.tier == 0 || v.tier == model.TierRebuildable):
		return v.born
	case d.evict && !d.versioned && d.moveTo == model.TierRebuildable:
		return v.born + min(d.moveAfter, orForever(d.expire)) - clockGrain
	}
	return min(v.replaced, v.born+orForever(d.expire)-clockGrain)
}

// keptUntil returns the earliest time at which a rule may remove a version.
func (d *directory) keptUntil(v *modelVersion) time.Duration {
	if d.versioned {
		return max(d.currentUntil(v)+orForever(d.keep), v.born+d.retain) - clockGrain
	}
	return d.currentUntil(v)
}

func orForever(d time.Duration) time.Duration {
	if d == 0 {
		return forever
	}
	return d
}

// difference returns why the rows of a path, oldest first, cannot follow from a lineage and the rules, or "".
func (f *modelFile) difference(want lineage, rows []*messages.FileRow, now time.Duration) string {
	d := f.dir
	for _, v := range want {
		if len(rows) == 0 || payloadKey(rows[0]) != v.crc || (d.versioned && v.id != 0 && v.id != rows[0].VersionID()) {
			if now < d.keptUntil(&v) {
				return fmt.Sprintf("version %d of %v is gone, and no rule allows that yet", v.id, v.born)
			}
			// The newest entry is not old, so it takes one more to push a version out.
			if newer := f.entries - v.entry; d.newest > 0 && newer <= d.newest {
				return fmt.Sprintf("version %d is gone, but has at most %d newer entries", v.id, newer)
			}
			continue
		}
		row, tier := rows[0], model.Tier(rows[0].Tier)
		switch rows = rows[1:]; {
		case row.Old() && now < d.currentUntil(&v):
			return fmt.Sprintf("version %d of %v was deleted, and no rule allows that yet", v.id, v.born)
		case !row.Old() && v.replaced != forever:
			return fmt.Sprintf("version %d is current again", v.id)
		case v.tier != 0 && tier != v.tier && (tier != d.moveTo || now < v.born+d.moveAfter-clockGrain):
			return fmt.Sprintf("version %d of %v is in tier %d, and no rule allows that yet", v.id, v.born, tier)
		case v.tier != 0 && tier > v.tier && now < v.born+d.retain-clockGrain:
			return fmt.Sprintf("the locked version %d of %v has moved to tier %d", v.id, v.born, tier)
		}
	}
	if len(rows) > 0 {
		return fmt.Sprintf("version %d should not exist", rows[0].VersionID())
	}
	return ""
}

// compare checks a listing of all versions, which was requested at began. It skips the paths that changed since.
func (w *spaceWorld) compare(what string, page *messages.ListReply, began time.Duration) {
	if w.model.files == nil {
		return
	}
	if page.Next != "" {
		w.a.violate("%s has more versions than one page holds", what)
	}
	rows := map[string][]*messages.FileRow{}
	for _, f := range slices.Backward(page.Files) {
		if !f.Row.DeleteMarker {
			rows[w.model.file(f.Path).path] = append(rows[f.Path], f.Row)
		}
	}
	for _, path := range slices.Sorted(maps.Keys(w.model.files)) {
		f := w.model.files[path]
		if f.changedAt >= began {
			continue
		}
		why := f.difference(f.versions, rows[path], w.now())
		if why != "" && (!f.unsure || f.difference(f.otherwise, rows[path], w.now()) != "") {
			w.a.violate("%s differs from the reference model at %s: %s; the rules are %+v", what, path, why, *f.dir)
		}
	}
}

// overdue returns a row that the rules have yet to remove or move, or "". The entries of a path begin with the newest.
func (r *reference) overdue(files []*messages.ListedFile) string {
	seen := map[string]int{}
	for _, f := range files {
		newer := seen[f.Path]
		seen[f.Path]++
		switch d := r.dirOf(f.Path); {
		case f.Row.DeleteMarker:
		case f.Row.Old() && d.newest > 0 && newer <= d.newest:
		case f.Row.Old() && d.keep != 0, !f.Row.Old() && d.expire != 0:
			return fmt.Sprintf("version %d of %s has not expired", f.Row.VersionID(), f.Path)
		case !f.Row.Old() && d.moveTo != 0 && model.Tier(f.Row.Tier) != d.moveTo:
			return fmt.Sprintf("%s has not moved to tier %d", f.Path, d.moveTo)
		}
	}
	return ""
}
