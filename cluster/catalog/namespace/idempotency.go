package namespace

import (
	"strings"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// Repeated returns the result of an earlier write with the same idempotency key, or a conflict if its path, size or
// checksum differs. It returns nil if there is no key, or a new one.
func (c *State) Repeated(e core.Entry, file *messages.FileAttributes) *messages.CommandResult {
	if e.Cmd.IdempotencyKey == "" {
		return nil
	}
	key := idempotencyKey(file.Tenant, e.Cmd.IdempotencyKey)
	value, ok := c.Value(key)
	if !ok {
		return nil
	}
	row := &messages.IdempotencyRow{}
	if !c.Decode(key, value, row) {
		return nil
	}
	if row.Path != file.Path || row.SizeBytes != file.SizeBytes || row.Crc32C != file.Crc32C {
		return refusal.New("key_reused")
	}
	return row.Result
}

// remember stores the result of a write under its idempotency key, and removes the tenant's oldest keys if there are
// too many. Keys of batch items have a separate limit, so that a few batches cannot evict the keys of all PUTs.
func (c *State) remember(e core.Entry, file *messages.FileAttributes, res *messages.CommandResult) {
	key, most := e.Cmd.IdempotencyKey, uint64(c.ClusterRow.IdempotencyKeysPerTenant)
	if key == "" || most == 0 {
		return
	}
	t := c.TenantOf(file.Tenant).Row
	batch := strings.HasPrefix(key, model.BatchKeyMark)
	held := t.IdempotencyKeys - t.BatchKeys
	if batch {
		held, t.BatchKeys = t.BatchKeys, min(t.BatchKeys+1, most)
	}
	for ; held >= most && c.Halted == nil; held-- {
		c.evictKey(file.Tenant, batch)
		t.IdempotencyKeys--
	}
	t.IdempotencyKeys++
	row := &messages.IdempotencyRow{
		Path: file.Path, SizeBytes: file.SizeBytes, Crc32C: file.Crc32C, Result: res, Index: e.Index, Batch: batch,
	}
	c.Set(AgeKey(file.Tenant, row), key)
	c.SetRow(idempotencyKey(file.Tenant, key), row)
}

// evictKey removes a tenant's oldest batch key, or its oldest other idempotency key.
func (c *State) evictKey(tenant string, batch bool) {
	prefix, age, key := agePrefix(tenant, batch), "", ""
	c.Ascend(prefix, func(rest, value string) bool {
		age, key = rest, value
		return false
	})
	if age == "" {
		c.Halt(model.CodeCorrupt, "tenant %q counts idempotency keys that are not there", tenant)
		return
	}
	c.Remove(prefix + age)
	c.Remove(idempotencyKey(tenant, key))
}
func idempotencyKey(tenant, key string) string {
	return table.PrefixIdempotency + tenant + "\x00" + key
}

// BatchAges puts the ages of batch keys after those of the tenant's other idempotency keys.
const BatchAges = "~"

func AgeKey(tenant string, row *messages.IdempotencyRow) string {
	return agePrefix(tenant, row.Batch) + table.Hex(row.Index, 16)
}

func agePrefix(tenant string, batch bool) string {
	if batch {
		return table.PrefixAge + tenant + "\x00" + BatchAges
	}
	return table.PrefixAge + tenant + "\x00"
}
