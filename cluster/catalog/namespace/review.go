package namespace

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"

	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/encoding"
	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// This file finds the records whose scheme differs from their rule (docs/design.md "Conversion"). A change of a row or
// a rule only queues records and manifests for a review. Expire reviews them, and marks the records.
//
// A record can belong to several files. The encoding rule of each one's path casts a vote for a scheme. A row's final
// path is that of the file, or for a part the path that its upload will get, if that is known yet.

const (
	// reviewsPerEntry limits the records and manifest rows that one Expire reviews.
	reviewsPerEntry = 256
	// maxPolled limits the rows that are read to decide on one record. Further references have no say.
	maxPolled = 1024
	// maxSized limits those of them that are decoded for their size.
	maxSized = 16

	fieldFileManifest = 7
	recordReviews     = table.PrefixReview + table.PrefixReference
)

// OwnerKey returns the key of the row which says that a file row or a part row has a manifest.
func OwnerKey(manifest uint64, owner string) string {
	return table.IDKey(table.PrefixOwner, manifest) + owner
}

// manifestIn returns the manifest of an encoded file or part row that has these records inline, or 0.
func (c *State) manifestIn(value string, inline []storage.LiveRecord) (manifest uint64) {
	// A row has inline extents or a manifest, never both.
	if len(inline) == 0 {
		c.Scratch = append(c.Scratch[:0], value...)
		table.EachField(c.Scratch, func(number protowire.Number, varint uint64, _ []byte) {
			if number == fieldFileManifest {
				manifest = varint
			}
		})
	}
	return manifest
}

// changeOwner updates the owner rows after a file row or a part row has changed. A manifest is 0 if there is none.
func (c *State) changeOwner(key string, was, is uint64) {
	if was != is && was != 0 {
		c.Remove(OwnerKey(was, key))
		c.queueManifest(was)
	}
	if was != is && is != 0 {
		c.Set(OwnerKey(is, key), "")
		c.queueManifest(is)
	}
}

// queueAdded queues the records to which a row has begun to refer. A growing manifest waits until it has an owner.
func (c *State) queueAdded(key string, was, is []storage.LiveRecord) {
	if strings.HasPrefix(key, table.PrefixManifest) && len(is) > len(was) {
		return
	}
	for _, r := range is {
		if !hasRecord(was, r) {
			c.queueFor(key, r.Record, len(is))
		}
	}
}

// codable reports whether a record is coded, or may be large enough for that. Its row has this key, and so many
// records.
func (c *State) codable(key string, r storage.Record, records int) bool {
	// A piece of a larger file may be coded however small it is (encoding.LargeEnough).
	piece := records > 1 || strings.HasPrefix(key, table.PrefixManifest)
	return c.ClusterRow.GetErasureUsed() && c.Halted == nil &&
		(piece || c.schemeOf(r).Coded() || r.Bytes >= c.ClusterRow.GetSettings().GetErasureMinBytes())
}

// queueFor queues a record of a row, unless that is a file row whose rule the record follows.
func (c *State) queueFor(key string, r storage.Record, records int) {
	if !c.codable(key, r, records) {
		return
	}
	if strings.HasPrefix(key, table.PrefixFile) {
		asked, _ := c.askedBy(key)
		// If the volume has marked records, this may be one, and the new reference may change its vote.
		if c.allowed(r, asked) == c.schemeOf(r) && len(c.VolumeByID[r.Volume].Row.ConvertBytes) == 0 {
			return
		}
	}
	c.queue(r)
}

func (c *State) schemeOf(r storage.Record) model.Scheme { return c.VolumeByID[r.Volume].Row.Scheme() }

// marked reports whether a record is waiting for the conversion to another scheme.
func (c *State) marked(r storage.Record) bool { return c.Wanted(r) != c.schemeOf(r) }

func (c *State) queue(r storage.Record) { c.Set(r.KeyIn(recordReviews), "") }

func (c *State) queueManifest(id uint64) {
	if c.ClusterRow.GetErasureUsed() && id != 0 {
		c.Set(table.PrefixReview+table.IDKey(table.PrefixManifest, id), table.Hex(0, 8))
	}
}

// QueueRow queues the content of a row that a scan has reached, if it is a file row or a part row.
func (c *State) QueueRow(key, value string) {
	if !c.ClusterRow.GetErasureUsed() || !HoldsExtents(key) {
		return
	}
	records := c.recordsIn(key, value, nil)
	for _, r := range records {
		if c.marked(r.Record) { // it may have become too small
			c.queue(r.Record)
		} else {
			c.queueFor(key, r.Record, len(records))
		}
	}
	c.queueManifest(c.manifestIn(value, records))
}

// reviewPrefix starts scans over all rows whose final path may have a prefix, after the scheme for it has changed.
func (c *State) reviewPrefix(tenant, prefix string) {
	// ErasureUsed stays set from now on. Until it is set, no write does any work for reviews.
	if !c.ClusterRow.ErasureUsed {
		row := c.NextCluster()
		row.ErasureUsed = true
		c.SetCluster(row)
	}
	// The keys of staged files, releases and parts do not begin with their final paths, so all of them are scanned.
	for _, begin := range []string{prefix, OldBegin + prefix, stagedBegin, releasedBegin} {
		c.Reschedule(FileKey(tenant, "") + begin)
	}
	c.Reschedule(table.PrefixPart + tenant + "\x00")
}

// ReviewAll starts scans over all files and parts, after a change of which records may be coded.
func (c *State) ReviewAll() {
	if c.ClusterRow.ErasureUsed {
		c.Reschedule(table.PrefixFile)
		c.Reschedule(table.PrefixPart)
	}
}

// ReviewsQueued reports whether Review has work to do.
func (c *State) ReviewsQueued() bool {
	return c.ClusterRow.GetErasureUsed() && c.Has(table.PrefixReview)
}

// Reviewing reports whether a scan may still find records to convert.
func (c *State) Reviewing() bool { return c.ClusterRow.GetErasureUsed() && c.Scans > 0 }

// Review works off a bounded part of the queue. Records come first, because manifests add more of them.
func (c *State) Review() {
	for n := 0; n < reviewsPerEntry && (n == 0 || !c.Exhausted()) && c.ReviewsQueued(); n++ {
		key, _ := c.First(recordReviews)
		if key == "" {
			c.reviewChunk(c.First(table.PrefixReview))
			continue
		}
		c.Remove(key)
		if r, ok := storage.ParseKeyIn(recordReviews, key); ok {
			c.reviewRecord(r)
		}
	}
}

// reviewChunk queues the records in the next row of a manifest, except those that follow the rules of its owners.
func (c *State) reviewChunk(key, next string) {
	id, _ := table.ParseHex(strings.TrimPrefix(key, table.PrefixReview+table.PrefixManifest), 16)
	n, _ := table.ParseHex(next, 8)
	var v vote
	c.poll(&v, OwnerKey(id, ""))
	extents := c.Chunk(id, uint32(n))
	// The review ends after the last row, or if no owner has a final path. A new owner queues the manifest again.
	if !v.cast() || extents == nil {
		c.Remove(key)
		return
	}
	c.Set(key, table.Hex(n+1, 8))
	for _, e := range extents {
		if r := storage.RecordAt(e); c.marked(r) || c.schemeFor(e, v) != c.schemeOf(r) {
			c.queue(r)
		}
	}
}

// reviewRecord marks a record for the scheme that results from the vote of its references.
func (c *State) reviewRecord(r storage.Record) {
	var v vote
	switch owners := c.poll(&v, r.Key("")); {
	case v.cast():
		if e := c.describe(r, owners[0]).Extent; e != nil {
			c.SetWanted(r, c.schemeFor(e, v))
		}
	// No reference has a final path yet, so no rule applies. Remove any mark.
	case len(owners) > 0:
		c.SetWanted(r, c.schemeOf(r))
	}
}

// vote has the schemes that the rules of some rows ask for.
type vote struct {
	rows    int
	schemes []model.Scheme // distinct; empty unless some row has a final path
	// fileBytes is the size of the largest file among the sized ones.
	fileBytes uint64
	sized     int
}

func (v *vote) cast() bool { return len(v.schemes) > 0 }

// poll adds the rows whose keys follow a prefix to a vote, and returns those keys. A manifest stands for its owners.
func (c *State) poll(v *vote, prefix string) (keys []string) {
	if v.rows >= maxPolled {
		return nil
	}
	c.Ascend(prefix, func(key, _ string) bool {
		keys = append(keys, key)
		v.rows++
		return v.rows < maxPolled
	})
	for _, key := range keys {
		if name, isManifest := strings.CutPrefix(key, table.PrefixManifest); isManifest {
			id, _, _ := strings.Cut(name, "/")
			c.poll(v, table.PrefixOwner+id)
		} else if asked, known := c.askedBy(key); known {
			// In release 0.1, rules that disagree result in replicas. So a copy could weaken its coded source.
			if !c.Since(model.Version02) && v.cast() && asked != v.schemes[0] {
				asked = model.Replicated
				v.schemes = nil
			}
			// The size tells whether a small record is a piece of a large file. A file above MaxExtentBytes is larger
			// than any record, so no further rows are decoded after one.
			if asked.Coded() && v.fileBytes <= model.MaxExtentBytes && v.sized < maxSized {
				v.sized++
				v.fileBytes = max(v.fileBytes, c.FileAt(key).GetSizeBytes())
			}
			if !slices.Contains(v.schemes, asked) {
				v.schemes = append(v.schemes, asked)
			}
		}
	}
	return keys
}

// askedBy returns the scheme in the rule of a file row or a part row. known is false for a part without a final path.
func (c *State) askedBy(key string) (scheme model.Scheme, known bool) {
	tenant, path := SplitFileKey(key[len(table.PrefixFile):])
	if name, isPart := strings.CutPrefix(key, table.PrefixPart); isPart {
		path = c.Multipart(ParseMultipart(name)).GetPath()
	}
	return model.Scheme(c.EncodingFor(tenant, path).GetErasure()), path != ""
}

// allowed returns a scheme if the tier of a record allows it, and else Replicated.
func (c *State) allowed(r storage.Record, asked model.Scheme) model.Scheme {
	t := model.Tier(c.VolumeByID[r.Volume].Row.Tier)
	if tier.AllowsScheme(c.ClusterRow.Tiers, t, int(c.ClusterRow.ReplicationFactor), asked) {
		return asked
	}
	return model.Replicated
}

// schemeFor returns the scheme that a record should have after a vote. A record that is too small for erasure coding
// stays coded if it has the requested scheme already, and otherwise gets replicas.
func (c *State) schemeFor(e *messages.Extent, v vote) model.Scheme {
	r := storage.RecordAt(e)
	asked := v.schemes[0]
	if len(v.schemes) > 1 {
		var allowed []model.Scheme
		for _, s := range v.schemes {
			allowed = append(allowed, c.allowed(r, s))
		}
		t := model.Tier(c.VolumeByID[r.Volume].Row.Tier)
		asked = encoding.Safest(allowed, tier.Wanted(c.ClusterRow.Tiers, t, int(c.ClusterRow.ReplicationFactor)))
	}
	if asked != c.schemeOf(r) &&
		!encoding.LargeEnough(c.ClusterRow.GetSettings(), e.BodyBytes, e.ContentBytes(), v.fileBytes) {
		return model.Replicated
	}
	return c.allowed(r, asked)
}
