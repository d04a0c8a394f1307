package principals

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/access"
	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/keys"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// MaxCredentials limits the credentials of a principal, so that one entry can delete them all.
const MaxCredentials = 1000

// limits bound the table, which every node keeps in memory. Tenants cannot use the room of the cluster's own rows.
var limits = map[string]struct {
	usage
	scope string
}{
	ofPrincipal: {usage{MaxCredentials, 1 << 20}, "principal"},
	ofTenant:    {usage{50_000, 16 << 20}, "tenant"},
	ofTenants:   {usage{200_000, 64 << 20}, "tenants"},
	ofCluster:   {usage{50_000, 16 << 20}, "cluster"},
}

// KeepExpiredMs is how long an expired credential stays, so that its user is told why it fails.
const KeepExpiredMs = 24 * 3600 * 1000

type result = messages.CommandResult

// plan is a change that has not been written yet. A replaced row is in both maps.
type plan struct {
	Table
	totals         *messages.AccessTotals
	dropped, added map[string]*messages.AccessRow // by RowKey
	charges        charges
}

func (t Table) newPlan() *plan {
	return &plan{t, t.Totals(), map[string]*messages.AccessRow{}, map[string]*messages.AccessRow{}, charges{}}
}

// Change applies a ChangeAccess. No limit and no full disk rejects a deletion.
func (t Table) Change(e core.Entry, m *messages.ChangeAccess) *result {
	switch rows := len(m.GetPut()) + len(m.GetDelete()) + len(m.GetRequire()); {
	// A command either suspends all credentials or has rows, never both or neither.
	case m.GetSuspendAll() == (rows > 0):
		return refusal.BadField("rows")
	case rows > access.MaxChangeRows || proto.Size(m) > access.MaxChangeBytes:
		return refusal.New("access_change_large")
	case m.SuspendAll:
		t.SuspendAll()
		return &result{Version: e.Index}
	}
	p := t.newPlan()
	for _, step := range []struct {
		rows []*messages.AccessRow
		do   func(*messages.AccessRow) *result
	}{
		{m.Require, p.require}, {m.Delete, p.delete},
		{m.Put, func(row *messages.AccessRow) *result { return p.put(e, row) }},
	} {
		for _, row := range step.rows {
			if access.CheckName(row.GetName()) != nil {
				return refusal.BadField("name")
			}
			// The target of a webhook comes and goes together with its subscriptions. Other commands only reseal it.
			if row.GetWebhook() != nil && e.Cmd.GetChangeWebhooks() == nil &&
				(row.Version == 0 || slices.Contains(m.Delete, row)) {
				return refusal.BadField("webhook")
			}
			if refused := step.do(row); refused != nil {
				return refused
			}
			// The deletion of a principal also drops its credentials, so a short command can be a large change. The
			// limit has room for one principal with all of them.
			if t.c.Exhausted() || len(p.dropped) > MaxCredentials+access.MaxChangeRows {
				return refusal.New("access_change_large")
			}
		}
	}
	p.dropImplicit()
	if refused := p.check(); refused != nil {
		return refused
	}
	// RestrictedAt tells a recovery that lost entries may have taken access away. A replaced row counts, too.
	for _, row := range p.dropped {
		if row.GetPrincipal() != nil || access.Suspendable(access.KindOf(row)) {
			p.totals.RestrictedAt = e.Index
		}
	}
	// A row of revocations takes access away when it is added, not when it is dropped.
	if slices.ContainsFunc(m.Put, func(row *messages.AccessRow) bool { return row.GetRevocations() != nil }) {
		p.totals.RestrictedAt = e.Index
	}
	p.commit()
	return &result{Version: e.Index}
}

func refuse(why refusal.Reason, row *messages.AccessRow) *result {
	return refusal.New(why, "kind", access.KindName(row), "name", row.Name)
}

// kept returns a stored row that the plan does not drop, or nil.
func (p *plan) kept(key string) *messages.AccessRow {
	if p.dropped[key] != nil {
		return nil
	}
	return table.Access.Get(p.c, key)
}

// unchanged reports whether a stored row is still the one that the proposer has read. SuspendAll counts as a change, so
// a command that was prepared before it cannot resume a credential by accident.
func (p *plan) unchanged(stored, read *messages.AccessRow) bool {
	return stored != nil && stored.Id == read.Id &&
		access.Effective(stored, p.totals.SuspendedBelow).Version == read.Version
}

func (p *plan) require(row *messages.AccessRow) *result {
	if !p.unchanged(p.kept(access.RowKey(row)), row) {
		return refuse("access_changed", row)
	}
	return nil
}

func (p *plan) drop(key string, stored *messages.AccessRow) {
	if stored != nil && p.dropped[key] == nil {
		p.dropped[key] = stored
		p.charges.add(stored, -1)
	}
}

func (p *plan) delete(row *messages.AccessRow) *result {
	key := access.RowKey(row)
	stored := table.Access.Get(p.c, key)
	// Another id means that the row was deleted and its name used again. Unlike put, this ignores the version.
	if stored == nil || stored.Id != row.Id {
		return refuse("access_missing", row)
	}
	p.drop(key, stored)
	var owned []string
	p.c.Ascend(byOwner+key+"\x00", func(_, credential string) bool {
		owned = append(owned, credential)
		return true
	})
	for _, credential := range owned {
		p.drop(credential, p.kept(credential))
	}
	return nil
}

func (p *plan) put(e core.Entry, given *messages.AccessRow) *result {
	if field := access.BadField(given); field != "" {
		return refusal.BadField(field)
	}
	// A sealing key is stored encrypted by a version of a keyring key, which must not be retired. Other rows name none.
	if v := keys.Find(p.c.ClusterRow.Keys, model.KeyID(given.GetSealingKey().GetKeyringKey())); v.GetRetiredAt() != 0 {
		return refusal.New("key_retired", "key", v.Name, "version", refusal.Decimal(uint64(v.Version)))
	}
	key := access.RowKey(given)
	row := proto.CloneOf(given)
	old := p.kept(key)
	// commit sets the real version. This placeholder makes the field count toward the row's charged size, as it will
	// when the stored row is dropped.
	row.Version = 1
	row.CreatedUnixMs = e.Cmd.ProposedUnixMs
	row.RemoveAtMs = 0
	if e.Cmd.GetRestore() != nil {
		row.CreatedUnixMs = given.CreatedUnixMs
	}
	switch {
	// Version 0 creates a row. Any other must be the version that the proposer has read.
	case p.added[key] != nil, given.Version == 0 && old != nil:
		return refuse("access_exists", row)
	case given.Version != 0 && !p.unchanged(old, given):
		return refuse("access_changed", row)
	case old != nil:
		row.CreatedUnixMs = old.CreatedUnixMs
		p.drop(key, old)
	}
	switch {
	// Only tokens, keys and join tokens are removed after their expiry. That time is on the expiry clock, so a wall
	// clock that jumps ahead later removes nothing.
	case row.ExpiresUnixMs == 0 || (access.OwnerKey(row) == "" && row.GetJoinToken() == nil):
	// The expiry is unchanged, so it is not converted again with a wall clock that may be wrong now.
	case row.ExpiresUnixMs == old.GetExpiresUnixMs():
		row.RemoveAtMs = old.RemoveAtMs
	default:
		left := max(0, row.ExpiresUnixMs-max(0, e.Cmd.ProposedUnixMs))
		row.RemoveAtMs = p.c.Clock.RunningMs + uint64(left) + KeepExpiredMs
	}
	p.added[key] = row
	p.charges.add(row, 1)
	return nil
}

// dropImplicit drops the implicit principals that lose their last credential. It may stop when the budget is exhausted,
// but not before the first.
func (p *plan) dropImplicit() {
	for _, account := range slices.Sorted(maps.Keys(p.charges)) {
		if account[:1] != ofPrincipal || p.usedWith(account, p.charges[account]).rows > 0 {
			continue
		}
		if owner := p.kept(account[1:]); owner.GetPrincipal().GetImplicit() {
			p.drop(account[1:], owner)
		}
		if p.c.Exhausted() {
			return
		}
	}
}

// check rejects a plan after which the table would be inconsistent or too large.
func (p *plan) check() *result {
	taken := map[string]bool{}
	// owners has the principals that were checked. "" is the owner of rows that need none.
	owners := map[string]bool{"": true}
	for _, key := range slices.Sorted(maps.Keys(p.added)) {
		row := p.added[key]
		for _, unique := range uniqueKeys(row) {
			// An id, a token hash or an access key is free if the plan drops or replaces the row that has it.
			if holder, found := p.c.Value(unique); taken[unique] || (found && p.dropped[holder] == nil) {
				return refuse("access_not_unique", row)
			}
			taken[unique] = true
		}
		owner := access.OwnerKey(row)
		if !owners[owner] && p.added[owner] == nil && !p.c.Exhausted() && p.kept(owner) == nil {
			return refuse("no_principal", row)
		}
		owners[owner] = true
	}
	if p.c.Exhausted() { // the plan or its checks may be incomplete
		return refusal.New("access_change_large")
	}
	// Full disks reject only more rows of tenants. An operator may need a credential of the cluster to add capacity.
	if p.c.NoRoom && p.charges[ofTenants].rows > 0 {
		return refusal.New("no_room")
	}
	for _, account := range slices.Sorted(maps.Keys(p.charges)) {
		more := p.charges[account]
		limit := limits[account[:1]]
		if account[:1] == ofTenant {
			limit.usage = p.shareOf(account)
		}
		// Only growth is rejected, so an account above its limit can still shrink.
		if used := p.usedWith(account, more); (more.rows > 0 && used.rows > limit.rows) ||
			(more.bytes > 0 && used.bytes > limit.bytes) {
			return refusal.New("access_full", "scope", limit.scope, "rows", refusal.Signed(limit.rows),
				"bytes", refusal.Signed(limit.bytes))
		}
	}
	return nil
}

// shareOf returns the limit of a tenant. It falls with the square of the room that the other tenants leave, so n
// tenants at their limits still leave about 4/(n+5) of the table free.
func (p *plan) shareOf(account string) usage {
	share := func(most, total, others int64) int64 {
		free := max(total-others, 0)
		return most * free / total * free / total
	}
	most := limits[ofTenant]
	total := limits[ofTenants]
	own := p.usedWith(account, usage{})
	all := p.usedWith(ofTenants, usage{})
	return usage{share(most.rows, total.rows, all.rows-own.rows), share(most.bytes, total.bytes, all.bytes-own.bytes)}
}

func (p *plan) commit() {
	for _, key := range slices.Sorted(maps.Keys(p.dropped)) {
		row := p.dropped[key]
		table.Access.Delete(p.c, key)
		for _, index := range indexKeys(row) {
			p.c.Remove(index)
		}
		p.totals.Digest -= access.RowDigest(row)
		// Nodes learn of a deletion from a tombstone. A row that keeps its id is replaced by its new version instead.
		if p.added[key].GetId() != row.Id {
			p.c.Set(table.IDKey(byVersion, p.nextVersion(p.totals)), table.IDKey(tombstone, row.Id))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(p.added)) {
		row := p.added[key]
		row.Version = p.nextVersion(p.totals)
		table.Access.Put(p.c, key, row)
		for _, index := range indexKeys(row) {
			p.c.Set(index, key)
		}
		p.totals.Digest += access.RowDigest(row)
	}
	for _, account := range slices.Sorted(maps.Keys(p.charges)) {
		if used := p.usedWith(account, p.charges[account]); used.rows == 0 {
			table.AccessUsage.Delete(p.c, account)
		} else {
			table.AccessUsage.Put(p.c, account, &messages.AccessUsage{Rows: used.rows, Bytes: used.bytes})
		}
	}
	table.AccessTotals.Put(p.c, totalsName, p.totals)
}
