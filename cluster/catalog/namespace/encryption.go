package namespace

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/keys"
	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// CheckKeys rejects new content whose key is retired. The replay of a lost write is always accepted.
func (c *State) CheckKeys(file *messages.FileAttributes, extents []*messages.Extent) *messages.CommandResult {
	for _, e := range extents {
		if refused := c.CheckKey(e); refused != nil && file.ReplayOf == 0 {
			return refused
		}
	}
	return nil
}

// CheckPartEncryption rejects a new part that would make the completion of its upload fail for lack of encryption.
func (c *State) CheckPartEncryption(file *messages.FileAttributes, extents []*messages.Extent) *messages.CommandResult {
	// No rule encrypts before the cluster has a key. A replay may bring the only copy, and so is accepted as it is.
	if len(c.ClusterRow.Keys) == 0 || file.ReplayOf != 0 {
		return nil
	}
	return c.checkEncrypted(file.Tenant, c.Multipart(file.Tenant, file.Part).GetPath(), extents, nil)
}

// extentsFrom returns at most one chunk of a row's extents.
func (c *State) extentsFrom(row *messages.FileRow, first uint64) []*messages.Extent {
	if row.Manifest != 0 {
		return c.Manifest(row.Manifest, first, core.ManifestChunkExtents)
	}
	return row.Extents[min(first, uint64(len(row.Extents))):]
}

// Limits of a page of records. A rewrite works on one page at a time.
const (
	recordsPageRows    = 2048 // that it reads
	recordsPageExtents = 256
	recordsPageBytes   = 32 << 20  // of the content that is due
	recordsPageNames   = 128 << 10 // bytes of keys
)

// RecordsPage answers a RecordsQuery with the rows that a rewrite may have to change. A cursor is the key at which
// to continue, or within a row "position\nstamp\nkey". That row begins again if it or its rules have changed.
func (c *State) RecordsPage(m *messages.RecordsQuery) *messages.RecordsPage {
	reply := &messages.RecordsPage{}
	from := m.After
	first := uint64(0)
	stamp := ""
	// A position begins with a digit, and so sorts before the keys of all parts and files.
	if fields := strings.SplitN(from, "\n", 3); len(fields) == 3 && from < table.PrefixPart {
		first, _ = strconv.ParseUint(fields[0], 10, 64)
		stamp = fields[1]
		from = fields[2]
	}
	extents := 0
	names := 0
	bytes := uint64(0)
	next := ""
	for range recordsPageRows {
		key, value := c.seekContent(from)
		row := c.DecodeFile(key, value)
		if row == nil {
			return reply
		}
		f := c.describeRow(key, row)
		current := fmt.Sprint(row.Version, c.RulesVersion(f.Tenant))
		// The position within a row is valid only for the same version of that row and of the rules.
		if key == from && stamp == current {
			f.First = first
		}
		before := bytes
		for _, e := range c.extentsFrom(row, f.First) {
			if bytes >= recordsPageBytes {
				break
			}
			if _, due := keys.TargetOf(c.ClusterRow.GetKeys(), f.Rule, e); due {
				bytes += e.ContentBytes()
			}
			f.Extents = append(f.Extents, e)
		}
		end := f.First + uint64(len(f.Extents))
		f.More = end < max(row.ManifestExtents, uint64(len(row.Extents)))
		// List a row if it has records to rewrite, or at its last chunk if it only needs MarkEncrypted.
		listed := bytes > before || (f.Unmarked && !f.More)
		if listed {
			reply.Records = append(reply.Records, f)
			extents += max(1, len(f.Extents))
			names += len(key)
		}
		from = key + "\x00"
		stamp = ""
		next = key + "\x00"
		if f.More {
			from = key
			stamp = current
			first = end
			next = fmt.Sprintf("%d\n%s\n%s", end, current, key)
		}
		// The page ends within a listed row, so it never has two entries for one row.
		if (listed && f.More) || bytes >= recordsPageBytes || extents >= recordsPageExtents ||
			names >= recordsPageNames || c.Exhausted() {
			break
		}
	}
	reply.Next = next
	return reply
}

// seekContent returns the first part row or file row from a key on. Parts come first, so a walk does not miss an upload
// that is completed meanwhile.
func (c *State) seekContent(from string) (key, value string) {
	for _, prefix := range []string{table.PrefixPart, table.PrefixFile} {
		if from < prefix || strings.HasPrefix(from, prefix) {
			if key, value = c.Seek(max(from, prefix)); strings.HasPrefix(key, prefix) {
				return key, value
			}
		}
	}
	return "", ""
}

// describeRow describes a part row or file row, without its extents.
func (c *State) describeRow(key string, row *messages.FileRow) *messages.FileRecords {
	f := &messages.FileRecords{Row: key, Version: row.Version, Tier: row.Tier}
	if name, isPart := strings.CutPrefix(key, table.PrefixPart); isPart {
		tenant, ref := ParseMultipart(name)
		f.Tenant = tenant
		f.Path = ref.Label()
		f.Rule = c.EncodingFor(tenant, c.Multipart(tenant, ref).GetPath())
	} else {
		f.Tenant, f.Path = SplitFileKey(key[len(table.PrefixFile):])
		f.Rule = c.EncodingFor(f.Tenant, f.Path)
	}
	// The rule encrypts, but the row does not say yet that its content is encrypted. MarkEncrypted sets that.
	f.Unmarked = row.Encryption == nil && !row.DeleteMarker && f.Rule.GetEncrypt() &&
		keys.Active(c.ClusterRow.GetKeys(), f.Rule.KeyName) != nil
	return f
}

// ReplaceRecord points the references to a record at a copy in another encoding. It never removes encryption.
func (c *State) ReplaceRecord(m *messages.ReplaceRecord) *messages.CommandResult {
	from := storage.RecordAt(m.GetFrom())
	key, _ := c.First(from.Key(""))
	_, owner, live := storage.ParseReference(key)
	v := c.VolumeByID[from.Volume]
	if !live || v == nil {
		return refusal.New("record_moved")
	}
	_, refused := c.CheckExtents([]*messages.Extent{m.To}, v.Row.Tier)
	retiredKey := c.CheckKey(m.To)
	if refused = cmp.Or(refused, retiredKey); refused != nil {
		return refused
	}
	old := c.describe(from, owner).Extent
	target := c.VolumeByID[m.To.Volume].Row
	was := old.GetEncoding().Model()
	is := m.To.Encoding.Model()
	// This ignores the licence, because a downgrade must take no copy from existing content.
	wanted := tier.Wanted(c.ClusterRow.Tiers, model.Tier(target.Tier), int(c.ClusterRow.ReplicationFactor))
	switch {
	// The live record at this place is not the one that the sender has copied.
	case !table.SameRow(old, m.From):
		return refusal.New("record_moved")
	// The copy must be another record with the same content. It must stay encrypted, and neither may have a customer's
	// key, which the cluster does not have.
	case storage.RecordAt(m.To) == from || old.ContentBytes() != m.To.ContentBytes(),
		old.Encoding != nil && was.CRC != is.CRC,
		was.Key != 0 && is.Key == 0, slices.Contains([]model.KeyID{was.Key, is.Key}, model.CustomerKeyID):
		return refusal.BadField("to")
	// The new volume needs enough members to survive as many losses as the old one, up to what the tier wants.
	case len(target.Members) < min(wanted,
		1+v.Row.Tolerates(func(m *messages.VolumeMember) bool { return !m.Damaged })):
		return refusal.New("fewer_copies")
	}
	result := c.moveReferences(from, m.To, v.Row.Tier, true)
	// moveReferences also returns the id 1, for "repeat the command", if its last allowed row was the last reference.
	// Unlike MoveRecord, this command rejects a record without references.
	if !c.Has(from.Key("")) {
		result.Id = 0 // a repeat would be rejected
	}
	return result
}

// MarkEncrypted records that a rewrite has encrypted a file or a part. It checks only the first chunk of its extents.
// It succeeds without a change if the row was replaced, deleted or marked meanwhile.
func (c *State) MarkEncrypted(m *messages.MarkEncrypted) *messages.CommandResult {
	if (!strings.HasPrefix(m.GetRow(), table.PrefixFile) && !strings.HasPrefix(m.GetRow(), table.PrefixPart)) ||
		len(m.Encryption.GetKeyName()) > core.MaxNameBytes {
		return refusal.BadField("row")
	}
	row := c.FileAt(m.Row)
	if row == nil || row.Version != m.Version || row.Encryption != nil || row.DeleteMarker {
		return &messages.CommandResult{}
	}
	name := m.Encryption.GetKeyName()
	for _, e := range c.extentsFrom(row, 0) {
		if id := e.Encoding.Model().Key; id != 0 { // a shared record may have the key of another rule
			name = keys.Find(c.ClusterRow.Keys, id).GetName()
		} else if e.ContentBytes() > 0 {
			return refusal.New("record_moved")
		}
	}
	row.Encryption = keys.EncryptionWith(name)
	c.Amend(m.Row, row)
	return &messages.CommandResult{}
}
