package namespace

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/cespare/xxhash/v2"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// Each tenant has two queues of idempotency keys, so that batches cannot evict the keys of PUTs. The rows are in
// memory, and are found by the index over their values.
//
// Writes carry no principal, so a key names its owner: the text before its last space. The cluster's limit on keys
// applies to each owner in a queue. All keys without an owner count as those of one.

const (
	// sharesPerQueue bounds a queue, and sharesPerCluster all of them, in multiples of the limit of one owner.
	sharesPerQueue, sharesPerCluster = 2, 25
	// trimmedRows is how many rows the longest queue loses at that bound. Finding that queue reads all tenants.
	trimmedRows = 256
)

// keyRow caches the newest lookup, because the items of a batch arrive together and share rows.
type keyRow struct {
	table.Marks
	name string // "" until the row is stored
	row  messages.IdempotencyRow
}

func (k *keyRow) Key() string                   { return k.name }
func (k *keyRow) Encoded(c *table.State) string { return c.Encode(&k.row) }

// keyOwner identifies an owner within a queue.
type keyOwner struct{ queue, name string }

// keyShare is what an owner has in a queue. It is derived from the rows, so it costs a write no further row.
type keyShare struct {
	keys uint64
	rows []string // their names, the oldest first; never empty
}

// ownerOfRow returns the owner of the row with a name and an idempotency key.
func ownerOfRow(name, key string) keyOwner {
	// A row's name is its queue, followed by the log index that created it.
	const indexDigits = 16
	return keyOwner{name[:max(0, len(name)-indexDigits)], key[:max(0, strings.LastIndexByte(key, ' '))]}
}

// addToShare counts more keys of a row against its owner, and returns that owner's share.
func (c *State) addToShare(name, key string, keys int) *keyShare {
	owner := ownerOfRow(name, key)
	share := c.KeyShares[owner]
	if share == nil {
		share = new(keyShare)
		c.KeyShares[owner] = share
	}
	if at, found := slices.BinarySearch(share.rows, name); !found {
		share.rows = slices.Insert(share.rows, at, name)
	}
	share.keys += uint64(keys)
	return share
}

// LoadKeyRow derives the cached data of a row of idempotency keys.
func (c *State) LoadKeyRow(name, value string) {
	key, writes := c.skimKeyRow(value)
	c.addToShare(name, key, writes)
}

// splitKey returns the part of an idempotency key that names its row, and the item within that row. The last byte of a
// batch's key is its item. It must be ASCII, so that the rest is still valid UTF-8.
func splitKey(key string) (shared string, item uint32, batch bool) {
	if last := len(key) - 1; last > 0 && key[last] < 0x80 && strings.HasPrefix(key, model.BatchKeyMark) {
		return key[:last], uint32(key[last]), true
	}
	return key, 0, false
}

// KeyQueue returns how the names of the rows of one queue begin.
func KeyQueue(tenant string, batch bool) string {
	if batch {
		return tenant + "\x00b"
	}
	return tenant + "\x00p"
}

// keyRowOf returns the row for the shared part of a key, or a new one that is not stored.
func (c *State) keyRowOf(tenant, shared string) *keyRow {
	if k := c.lastKey; k != nil && k.row.Key == shared && k.row.Tenant == tenant {
		return k
	}
	c.closeKeyRow()
	k := &keyRow{row: messages.IdempotencyRow{Key: shared, Tenant: tenant}}
	// Rows are named by age, so they are found by value. The encoding of key and tenant begins the stored row.
	if name, value, found := c.Index.FindByValue(table.PrefixIdempotency, c.Encode(&k.row)); found {
		k.name = name
		c.Decode(name, value, &k.row)
	}
	c.lastKey = k
	return k
}

func (c *State) closeKeyRow() {
	if c.lastKey != nil {
		c.Uncache(c.lastKey)
		c.lastKey = nil
	}
}

// Repeated returns the result of an earlier write with the same idempotency key, or a conflict if its path, size or
// content differs. It returns nil if there is no key, or a new one.
func (c *State) Repeated(e core.Entry, file *messages.FileAttributes) *messages.CommandResult {
	if e.Cmd.IdempotencyKey == "" {
		return nil
	}
	shared, item, _ := splitKey(e.Cmd.IdempotencyKey)
	for _, w := range c.keyRowOf(file.Tenant, shared).row.Writes {
		if w.Item != item {
			continue
		}
		if w.PathHash != xxhash.Sum64String(file.Path) || w.SizeBytes != file.SizeBytes || w.Crc32C != file.Crc32C ||
			w.Fingerprint != file.Fingerprint {
			return refusal.New("key_reused")
		}
		res := &messages.CommandResult{}
		c.Decode(c.lastKey.name, string(w.Result), res)
		return res
	}
	return nil
}

// remember stores the result of a write under its idempotency key, and forgets the oldest keys if there are too many.
func (c *State) remember(e core.Entry, file *messages.FileAttributes, res *messages.CommandResult) {
	most := uint64(c.ClusterRow.IdempotencyKeysPerTenant)
	if e.Cmd.IdempotencyKey == "" || most == 0 {
		return
	}
	shared, item, batch := splitKey(e.Cmd.IdempotencyKey)
	k := c.keyRowOf(file.Tenant, shared)
	t := c.TenantOf(file.Tenant)
	k.row.Writes = append(k.row.Writes, &messages.IdempotencyRow_Write{
		Item: item, PathHash: xxhash.Sum64String(file.Path), SizeBytes: file.SizeBytes, Crc32C: file.Crc32C,
		Fingerprint: file.Fingerprint, Result: bytes.Clone(c.EncodeBuf(res)),
	})
	c.countKeys(t, batch, 1)
	// Another item of the same batch has stored the row already. It is written back with the cached rows.
	if k.name != "" {
		c.addToShare(k.name, shared, 1)
		c.Touch(k)
		return
	}
	k.name = table.IDKey(table.PrefixIdempotency+KeyQueue(file.Tenant, batch), e.Index)
	c.SetRow(k.name, &k.row)
	share := c.addToShare(k.name, shared, 1)
	// Enforce the limit of the owner, then of the queue, then of the cluster. Only a new row triggers this.
	for rows := 0; rows < trimmedRows && share.keys > most; rows++ {
		value, _ := c.Value(share.rows[0])
		c.forgetKeyRow(t, batch, share.rows[0], value)
	}
	c.trimKeys(t, batch, sharesPerQueue*most)
	// The longest queue loses keys, which need not be that of this write.
	if c.KeysHeld > sharesPerCluster*most {
		t, batch = c.longestQueue()
		c.trimKeys(t, batch, t.keys(batch)/2)
		c.forgetEmpty(t)
	}
}

func (t *Tenant) keys(batch bool) uint64 {
	if batch {
		return t.Row.BatchKeys
	}
	return t.Row.IdempotencyKeys - t.Row.BatchKeys
}

func (c *State) countKeys(t *Tenant, batch bool, added int) {
	c.Touch(t)
	c.KeysHeld += uint64(added)
	t.Row.IdempotencyKeys += uint64(added)
	if batch {
		t.Row.BatchKeys += uint64(added)
	}
}

// trimKeys removes the oldest rows of a queue until it has at most `keep` keys, but no more than trimmedRows.
func (c *State) trimKeys(t *Tenant, batch bool, keep uint64) {
	prefix := table.PrefixIdempotency + KeyQueue(t.Name, batch)
	for rows := 0; rows < trimmedRows && t.keys(batch) > keep; rows++ {
		name, value := c.First(prefix)
		c.forgetKeyRow(t, batch, name, value)
	}
}

// forgetKeyRow removes a row that is the oldest of its owner.
func (c *State) forgetKeyRow(t *Tenant, batch bool, name, value string) {
	key, writes := c.skimKeyRow(value)
	owner := ownerOfRow(name, key)
	share := c.KeyShares[owner]
	if value == "" || share == nil {
		c.Halt(model.CodeCorrupt, "tenant %q counts idempotency keys that are not there", t.Name)
		return
	}
	if c.lastKey != nil && c.lastKey.name == name {
		c.lastKey = nil // it was just stored, so it has no unwritten change
	}
	share.rows[0] = "" // frees the name
	share.keys -= uint64(writes)
	share.rows = share.rows[1:]
	if len(share.rows) == 0 {
		delete(c.KeyShares, owner)
	}
	c.countKeys(t, batch, -writes)
	c.Remove(name)
}

// skimKeyRow returns the key of an encoded row, and counts its writes without decoding them.
func (c *State) skimKeyRow(value string) (key string, writes int) {
	const fieldKey, fieldWrites = 1, 3
	c.Scratch = append(c.Scratch[:0], value...)
	table.EachField(c.Scratch, func(number protowire.Number, _ uint64, field []byte) {
		switch number {
		case fieldKey:
			key = string(field)
		case fieldWrites:
			writes++
		}
	})
	return key, writes
}

// longestQueue returns the queue with the most keys. Among equal ones it returns the first by name.
func (c *State) longestQueue() (longest *Tenant, batch bool) {
	for _, t := range c.TenantByName { // a maximum: the order does not matter
		b := t.keys(true) > t.keys(false)
		if longest == nil ||
			cmp.Or(cmp.Compare(t.keys(b), longest.keys(batch)), cmp.Compare(longest.Name, t.Name)) > 0 {
			longest = t
			batch = b
		}
	}
	return longest, batch
}
