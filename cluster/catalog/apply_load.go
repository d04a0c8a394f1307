package catalog

import (
	"encoding/binary"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/lifecycle"
	"tiercel/cluster/model"
	"tiercel/cluster/upgrade"
	"tiercel/messages"
	"tiercel/store/kv"
)

// New returns a catalog over an index, which is empty or has the rows of a snapshot. It derives everything that is
// cached from the rows, in one walk. If a row is damaged or from a newer version, Err returns that.
func New(ix kv.Index) *Catalog { return NewAs(ix, upgrade.Newest) }

// NewAs returns the catalog of a program that knows cluster versions up to knows. Tests of upgrades use it.
func NewAs(ix kv.Index, knows uint32) *Catalog {
	c := empty(ix, knows)
	ix.Ascend("", func(key, value string) bool {
		c.hash.add(key, value)
		return c.load(key, value)
	})
	return c.loaded()
}

// LargeTables are the key prefixes, in order, of the rows whose number grows with files or requests. The catalog caches
// nothing of them except its Summary.
var LargeTables = []string{
	prefixCharge, prefixShare, prefixDeadline, prefixLinked, prefixFile, prefixIdempotency, prefixAge, prefixSchedule,
	prefixManifest, prefixNull, prefixReference,
}

// Summary returns what Reopen cannot derive without reading LargeTables: the state hash, the sums by tier, and
// the newest removal and damage. It is valid between batches, and while End ends the batch of the index.
func (c *Catalog) Summary() []byte {
	out := append(make([]byte, 0, summaryBytes), c.hash.bytes()...)
	for _, use := range c.byTier {
		out = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(out, uint64(use.files)), uint64(use.bytes))
	}
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(out, c.removedAt), c.damagedAt)
}

const summaryBytes = 16 + 16*len(tierUse{}) + 16

// Reopen is NewAs for an index whose Summary is known. It reads no row of LargeTables but the first.
func Reopen(ix kv.Index, knows uint32, summary []byte) *Catalog {
	c := empty(ix, knows)
	if len(summary) != summaryBytes {
		c.halt(model.CodeCorrupt, "the summary of the index has %d bytes, not %d", len(summary), summaryBytes)
		return c
	}
	word := func(i int) uint64 { return binary.BigEndian.Uint64(summary[8*i:]) }
	c.hash = multiset{hi: word(0), lo: word(1)}
	for i := range c.byTier {
		c.byTier[i].files, c.byTier[i].bytes = int64(word(2+2*i)), int64(word(3+2*i))
	}
	kv.AscendOutside(ix, LargeTables, c.load)
	c.loaded()
	c.removedAt, c.damagedAt = word(summaryBytes/8-2), word(summaryBytes/8-1)
	return c
}

func empty(ix kv.Index, knows uint32) *Catalog {
	return &Catalog{
		reader:    reader{rows: ix},
		knows:     knows,
		ix:        ix,
		workers:   map[string]*messages.WorkerRow{},
		raftIDs:   map[uint64]string{},
		labels:    map[string]int{},
		volumes:   map[uint64]*volume{},
		tenants:   map[string]*tenant{},
		sessions:  map[uint64]*session{},
		uploads:   map[uint64]*upload{},
		jobs:      map[uint64]*messages.JobRow{},
		limited:   map[string]bool{},
		rules:     map[string]map[string]*messages.VersioningRow{},
		lifecycle: map[string]lifecycle.Rules{},
		expiry:    &messages.ExpiryRow{},

		volumeIndex: newVolumeIndex(),
	}
}

// loaded derives what needs rows of several kinds.
func (c *Catalog) loaded() *Catalog {
	for _, u := range c.uploads {
		c.deriveUpload(u)
	}
	c.removedAt, c.feed.floor = c.applied, c.applied
	return c
}

// load derives the cached data of one row.
func (c *Catalog) load(key, value string) bool {
	switch {
	case key == keyApplied:
		applied, ok := parseHex(value, 16)
		if !ok {
			c.halt(model.CodeCorrupt, "row %q holds no index", key)
		}
		c.applied = applied
	case key == keyCluster:
		c.cluster = &messages.ClusterRow{}
		if c.decode(key, value, c.cluster) {
			c.checkVersion(c.cluster.ClusterVersion)
		}
	case key == keyExpiry:
		c.decode(key, value, c.expiry)
	case len(key) > 2 && key[1] == '/':
		c.loadRow(key[:2], key[2:], value)
	default:
		c.halt(model.CodeCorrupt, "row %q is of no known kind", key)
	}
	return c.halted == nil
}

// loadRow derives the cached data of a row whose key has a prefix.
func (c *Catalog) loadRow(prefix, rest, value string) {
	switch prefix {
	case prefixFile:
		c.scratch = append(c.scratch[:0], value...)
		tenant, _, _ := strings.Cut(rest, "\x00")
		if !c.useOf(tenant).addRow(c.scratch) {
			c.halt(model.CodeCorrupt, "row %q is damaged; restore this node from a snapshot", prefix+rest)
		}
	case prefixManifest, prefixIdempotency, prefixAge, prefixNull, prefixLinked:
	case prefixCharge, prefixShare, prefixReference, prefixDeadline, prefixSchedule:
	case prefixScan:
		c.scans++
	case prefixLifecycle:
		tenant, _, _ := strings.Cut(rest, "\x00")
		row := &messages.LifecycleRule{}
		c.decode(prefix+rest, value, row)
		c.lifecycle[tenant] = append(c.lifecycle[tenant], row)
	case prefixLink:
		l := &linkEnd{row: &messages.LinkRow{}}
		c.decode(prefix+rest, value, l.row)
		c.links = append(c.links, l)
	case prefixRule:
		tenant, _, _ := strings.Cut(rest, "\x00")
		row := &messages.VersioningRow{}
		c.decode(prefix+rest, value, row)
		c.cacheRule(tenant, row)
	case prefixExpired, prefixRecovered: // read when it is needed
	case prefixEvent: // the newest comes last
		c.event = &messages.EventRow{}
		c.loadNumbered(prefix, rest, value, c.event)
	case prefixGarbage:
		c.garbage++
	case prefixWorker:
		row := &messages.WorkerRow{}
		c.decode(prefix+rest, value, row)
		c.indexWorker(rest, row)
	case prefixJob:
		row := &messages.JobRow{}
		if id := c.loadNumbered(prefix, rest, value, row); id == row.Id {
			c.jobs[id] = row
		} else {
			c.halt(model.CodeCorrupt, "row %q is that of job %d", prefix+rest, row.Id)
		}
	case prefixTenant:
		row := &messages.TenantRow{}
		c.decode(prefix+rest, value, row)
		c.tenants[rest] = &tenant{name: rest, row: row}
		if row.Limited || row.FileLimit != nil {
			c.limited[rest] = true
		}
	case prefixVolume:
		row := &messages.VolumeRow{}
		if id := c.loadNumbered(prefix, rest, value, row); id == row.Id {
			c.addVolume(&volume{row: row})
		} else {
			c.halt(model.CodeCorrupt, "row %q is that of volume %d", prefix+rest, row.Id)
		}
	case prefixSession:
		row := &messages.SessionRow{}
		id := c.loadNumbered(prefix, rest, value, row)
		c.sessions[id] = c.sessionOf(id, row)
	case prefixUpload:
		row := &messages.UploadRow{}
		id := c.loadNumbered(prefix, rest, value, row)
		c.uploads[id] = &upload{id: id, row: row}
	default:
		c.halt(model.CodeCorrupt, "row %q is of no known kind", prefix+rest)
	}
}

// loadNumbered decodes a row with a number as its name, and returns the number.
func (c *Catalog) loadNumbered(prefix, rest, value string, row proto.Message) uint64 {
	id, ok := parseHex(rest, 16)
	if !ok {
		c.halt(model.CodeCorrupt, "row %q is not named by a number", prefix+strings.ToValidUTF8(rest, "?"))
	}
	c.decode(prefix+rest, value, row)
	return id
}

// deriveUpload adds to a cached upload what rows of other kinds say about it.
func (c *Catalog) deriveUpload(u *upload) {
	if s := c.sessions[u.row.Session]; s != nil {
		s.uploads++
	}
	first := c.Manifest(u.id, 0, 1)
	if len(first) == 0 {
		return
	}
	if v := c.volumes[first[0].Volume]; v != nil {
		u.tier = v.row.Tier
	}
}

// checkVersion halts the catalog if the log is for a newer version than this program knows.
func (c *Catalog) checkVersion(version uint32) {
	if version > c.knows {
		c.halt(model.CodeInternal,
			"the cluster is at version %d and this node knows up to %d; upgrade this node", version, c.knows)
	}
}

// since reports whether the cluster has at least this version. A rule that changes with a version asks it, so that the
// rule changes at the same entry on all nodes.
func (c *Catalog) since(version uint32) bool { return c.cluster.GetClusterVersion() >= version }
