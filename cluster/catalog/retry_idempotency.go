package catalog

import (
	"strings"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// repeated returns the result of an earlier write with the same idempotency key, or a conflict if its path, size or
// checksum differs. It returns nil if there is no key, or a new one.
func (c *Catalog) repeated(e entry, file *messages.FileAttributes) *messages.CommandResult {
	if e.cmd.IdempotencyKey == "" {
		return nil
	}
	key := idempotencyKey(file.Tenant, e.cmd.IdempotencyKey)
	value, ok := c.ix.Get(key)
	if !ok {
		return nil
	}
	row := &messages.IdempotencyRow{}
	if !c.decode(key, value, row) {
		return nil
	}
	if row.Path != file.Path || row.SizeBytes != file.SizeBytes || row.Crc32C != file.Crc32C {
		return refuse("key_reused")
	}
	return row.Result
}

// remember stores the result of a write under its idempotency key, and removes the tenant's oldest keys if there are
// too many. Keys of batch items have a separate limit, so that a few batches cannot evict the keys of all PUTs.
func (c *Catalog) remember(e entry, file *messages.FileAttributes, res *messages.CommandResult) {
	key, most := e.cmd.IdempotencyKey, uint64(c.cluster.IdempotencyKeysPerTenant)
	if key == "" || most == 0 {
		return
	}
	t := c.tenantOf(file.Tenant).row
	batch := strings.HasPrefix(key, model.BatchKeyMark)
	held := t.IdempotencyKeys - t.BatchKeys
	if batch {
		held, t.BatchKeys = t.BatchKeys, min(t.BatchKeys+1, most)
	}
	for ; held >= most && c.halted == nil; held-- {
		c.evictKey(file.Tenant, batch)
		t.IdempotencyKeys--
	}
	t.IdempotencyKeys++
	row := &messages.IdempotencyRow{
		Path: file.Path, SizeBytes: file.SizeBytes, Crc32C: file.Crc32C, Result: res, Index: e.index, Batch: batch,
	}
	c.set(ageKey(file.Tenant, row), key)
	c.setRow(idempotencyKey(file.Tenant, key), row)
}

// evictKey removes a tenant's oldest batch key, or its oldest other idempotency key.
func (c *Catalog) evictKey(tenant string, batch bool) {
	prefix, age, key := agePrefix(tenant, batch), "", ""
	c.ascend(prefix, func(rest, value string) bool {
		age, key = rest, value
		return false
	})
	if age == "" {
		c.halt(model.CodeCorrupt, "tenant %q counts idempotency keys that are not there", tenant)
		return
	}
	c.remove(prefix + age)
	c.remove(idempotencyKey(tenant, key))
}
