package catalog

import (
	"encoding/binary"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/expiry"
	"tiercel/cluster/catalog/links"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/catalog/uploads"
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
		c.state.Hash.Add(key, value)
		return c.load(key, value)
	})
	return c.loaded()
}

// LargeTables are the key prefixes, in order, of the rows whose number grows with files or requests. The catalog caches
// nothing of them except its Summary.
var LargeTables = table.Large()

// Summary returns what Reopen cannot derive without reading LargeTables: the state hash, the sums by tier, and
// the newest removal and damage. It is valid between batches, and while End ends the batch of the index.
func (c *Catalog) Summary() []byte {
	out := append(make([]byte, 0, summaryBytes), c.state.Hash.Bytes()...)
	for i, use := range c.state.ByTier {
		for _, sum := range [...]int64{use.Files, use.Bytes, c.state.SystemUse[i].Files, c.state.SystemUse[i].Bytes} {
			out = binary.BigEndian.AppendUint64(out, uint64(sum))
		}
	}
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(out, c.state.LastRemoval), c.state.DamagedAt)
}

// summaryBytes counts the state hash, four 8-byte sums for each tier, and the two log indexes.
const summaryBytes = 16 + 32*len(namespace.TierUse{}) + 16

// Reopen is NewAs for an index whose Summary is known. It reads no row of LargeTables but the first.
func Reopen(ix kv.Index, knows uint32, summary []byte) *Catalog {
	c := empty(ix, knows)
	if len(summary) != summaryBytes {
		c.state.Halt(model.CodeCorrupt, "the summary of the index has %d bytes, not %d", len(summary), summaryBytes)
		return c
	}
	word := func(i int) uint64 { return binary.BigEndian.Uint64(summary[8*i:]) }
	c.state.Hash = table.Multiset{Hi: word(0), Lo: word(1)}
	for i := range c.state.ByTier {
		c.state.ByTier[i].Files = int64(word(2 + 4*i))
		c.state.ByTier[i].Bytes = int64(word(3 + 4*i))
		c.state.SystemUse[i].Files = int64(word(4 + 4*i))
		c.state.SystemUse[i].Bytes = int64(word(5 + 4*i))
	}
	kv.AscendOutside(ix, LargeTables, c.load)
	c.loaded()
	// This must follow loaded, which sets LastRemoval to the applied index.
	c.state.LastRemoval = word(summaryBytes/8 - 2)
	c.state.DamagedAt = word(summaryBytes/8 - 1)
	return c
}

func empty(ix kv.Index, knows uint32) *Catalog {
	c := &Catalog{state: expiry.New(ix)}
	s := &c.state
	c.Queries = s
	c.rules = c.newRules()
	s.Knows = knows
	// These are all the calls from a layer to a higher one.
	s.OnChange = c.derive
	s.OnWorkerGone = s.DropUploadsOf
	s.Planner = s
	s.ApplyLocal = c.dispatch
	s.Linker = s
	return c
}

// loaded derives what needs rows of several kinds.
func (c *Catalog) loaded() *Catalog {
	for _, u := range c.state.Uploads {
		c.state.DeriveUpload(u)
	}
	// The rows do not say when a file was last removed, or which volumes have changed lately. Assume a removal at the
	// newest entry, and begin the feed of volume changes there.
	c.state.LastRemoval = c.state.AppliedIndex
	c.state.Feed.Floor = c.state.AppliedIndex
	c.state.FeedsKnownSince = c.state.AppliedIndex
	return c
}

// load derives the cached data of one row.
func (c *Catalog) load(key, value string) bool {
	switch {
	case key == table.KeyApplied:
		applied, ok := table.ParseHex(value, 16)
		if !ok {
			c.state.Halt(model.CodeCorrupt, "row %q holds no index", key)
		}
		c.state.AppliedIndex = applied
	case key == table.KeyCluster:
		c.state.ClusterRow = &messages.ClusterRow{}
		if c.state.Decode(key, value, c.state.ClusterRow) {
			c.state.CheckVersion(c.state.ClusterRow.ClusterVersion)
		}
	case key == table.KeyExpiry:
		c.state.Decode(key, value, c.state.Clock)
	case table.Known(key):
		c.loadRow(key[:2], key[2:], value)
	default:
		c.state.Halt(model.CodeCorrupt, "row %q is of no known kind", key)
	}
	return c.state.Halted == nil
}

// loadRow derives the cached data of a row whose key has a prefix.
func (c *Catalog) loadRow(prefix, rest, value string) {
	switch prefix {
	case table.PrefixFile:
		c.state.Scratch = append(c.state.Scratch[:0], value...)
		tenant, _, _ := strings.Cut(rest, "\x00")
		if !c.state.UseOf(tenant).AddRow(c.state.Scratch) {
			c.state.Halt(model.CodeCorrupt, "row %q is damaged; restore this node from a snapshot", prefix+rest)
		}
	case table.PrefixIdempotency:
		c.state.LoadKeyRow(prefix+rest, value)
	// Scans and garbage rows are only counted, so that an entry knows without a lookup whether there are any.
	case table.PrefixScan:
		c.state.Scans++
	case table.PrefixLifecycle:
		tenant, _, _ := strings.Cut(rest, "\x00")
		row := &messages.LifecycleRule{}
		c.state.Decode(prefix+rest, value, row)
		c.state.Lifecycle[tenant] = append(c.state.Lifecycle[tenant], row)
	case table.Encodings.Prefix:
		row := &messages.EncodingRules{}
		c.state.Decode(prefix+rest, value, row)
		c.state.Encodings[rest] = row
	case table.Feeds.Prefix:
		tenant, _, _ := strings.Cut(rest, "\x00")
		row := &messages.FeedRow{}
		c.state.Decode(prefix+rest, value, row)
		c.state.CacheFeed(tenant, row)
	case table.PrefixLink:
		l := &links.End{Row: &messages.LinkRow{}}
		c.state.Decode(prefix+rest, value, l.Row)
		c.state.Links = append(c.state.Links, l)
	case table.PrefixRule:
		tenant, _, _ := strings.Cut(rest, "\x00")
		row := &messages.VersioningRow{}
		c.state.Decode(prefix+rest, value, row)
		c.state.CacheRule(tenant, row)
	case table.PrefixEvent: // the newest comes last
		c.state.LastEvent = &messages.EventRow{}
		c.loadNumbered(prefix, rest, value, c.state.LastEvent)
	case table.PrefixGarbage:
		c.state.Garbage++
	case table.PrefixWorker:
		row := &messages.WorkerRow{}
		c.state.Decode(prefix+rest, value, row)
		c.state.IndexWorker(rest, row)
	case table.PrefixJob:
		row := &messages.JobRow{}
		if id := c.loadNumbered(prefix, rest, value, row); id == row.Id {
			c.state.JobByID[id] = row
		} else {
			c.state.Halt(model.CodeCorrupt, "row %q is that of job %d", prefix+rest, row.Id)
		}
	case table.PrefixTenant:
		row := &messages.TenantRow{}
		c.state.Decode(prefix+rest, value, row)
		c.state.TenantByName[rest] = &namespace.Tenant{Name: rest, Row: row}
		c.state.KeysHeld += row.IdempotencyKeys
		if row.Limited || row.FileLimit != nil {
			c.state.LimitedTenants[rest] = true
		}
	case table.PrefixVolume:
		row := &messages.VolumeRow{}
		if id := c.loadNumbered(prefix, rest, value, row); id == row.Id {
			c.state.AddVolume(&storage.Volume{Row: row})
		} else {
			c.state.Halt(model.CodeCorrupt, "row %q is that of volume %d", prefix+rest, row.Id)
		}
	case table.PrefixSession:
		row := &messages.SessionRow{}
		id := c.loadNumbered(prefix, rest, value, row)
		c.state.Sessions[id] = c.state.SessionOf(id, row)
	case table.PrefixUpload:
		row := &messages.UploadRow{}
		id := c.loadNumbered(prefix, rest, value, row)
		c.state.Uploads[id] = &uploads.Upload{Id: id, Row: row}
	}
}

// loadNumbered decodes a row with a number as its name, and returns the number.
func (c *Catalog) loadNumbered(prefix, rest, value string, row proto.Message) uint64 {
	id, ok := table.ParseHex(rest, 16)
	if !ok {
		c.state.Halt(model.CodeCorrupt, "row %q is not named by a number", prefix+strings.ToValidUTF8(rest, "?"))
	}
	c.state.Decode(prefix+rest, value, row)
	return id
}

// Preload adds volumes without log entries, and gives them ids and replica generations. It exists for measurements at
// sizes that the log would take too long to reach, and must be called on all voters at the same applied index. Readers
// of the feed get the rows after the next entry.
func (c *Catalog) Preload(rows []*messages.VolumeRow) {
	c.Begin()
	defer c.End()
	cluster := c.state.NextCluster()
	for _, row := range rows {
		row.Id = cluster.NextVolume
		cluster.NextVolume++
		for _, m := range row.Members {
			m.ReplicaGen = cluster.NextReplicaGen
			cluster.NextReplicaGen++
		}
		v := &storage.Volume{Row: row}
		c.state.AddVolume(v)
		c.state.Touch(v)
	}
	c.state.SetCluster(cluster)
	// These rows are not in the feed of changes. A reader whose cursor is below the floor reloads all volumes.
	c.state.Feed.Floor = c.state.AppliedIndex + 1
}
