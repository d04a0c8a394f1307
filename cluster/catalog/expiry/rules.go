package expiry

import (
	"strconv"
	"strings"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/releases"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/lifecycle"
	"tiercel/cluster/lock"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// SetLifecycle replaces lifecycle rules of a tenant.
func (c *State) SetLifecycle(e core.Entry, set *messages.SetLifecycle) *messages.CommandResult {
	if model.CheckTenant(set.GetTenant()) != nil {
		return refusal.New("bad_tenant")
	}
	if field, _ := lifecycle.BadField(set); field != "" {
		return refusal.BadField(field)
	}
	old := c.Lifecycle[set.Tenant]
	rules, removed := old.After(set)
	// CheckHolding limits the rules that the command's principal, and all principals together, have created.
	if refused := c.CheckHolding(set.Tenant, table.LifecycleRules.Prefix, len(rules)-len(old)); refused != nil {
		return refused
	}
	// A tenant that is above the limit already can still change or remove rules.
	if len(rules) > max(len(old), model.MaxLifecycleRules) {
		return refusal.New("lifecycle_full", "rules", strconv.Itoa(model.MaxLifecycleRules))
	}
	if c.StoreRules(e, set.Tenant, set.Prefix, rules) {
		c.NoteRuleEdit(e, set.Tenant)
		c.RecordEvent(e, messages.EventRow_LIFECYCLE_CHANGED, &core.Event{Subject: set.Tenant})
	}
	return &messages.CommandResult{Version: e.Index, Id: uint64(removed)}
}

// rulesPerPage keeps a page of rules with their sources within one message.
const rulesPerPage = 100

// LifecyclePage answers a LifecycleQuery.
func (c *State) LifecyclePage(tenant string, m *messages.LifecycleQuery) *messages.LifecyclePage {
	page := &messages.LifecyclePage{}
	for _, rule := range c.Lifecycle[tenant] {
		if len(page.Rules) == rulesPerPage {
			page.Next = page.Rules[rulesPerPage-1].Prefix
			break
		}
		if strings.HasPrefix(rule.Prefix, m.Prefix) && rule.Prefix > m.After {
			page.Rules = append(page.Rules, rule)
		}
	}
	return page
}

// EffectPage counts what the rules would do to one page of the current and old versions with a prefix. The files
// of the releases that they would delete count as old versions.
func (c *State) EffectPage(tenant string, m *messages.EffectQuery) (*messages.EffectPage, error) {
	if field, mustBe := lifecycle.BadField(m.Change); field != "" {
		return nil, lifecycle.Invalid(field, mustBe)
	}
	rules, _ := c.Lifecycle[tenant].After(m.Change)
	sum := &messages.LifecycleEffect{}
	count := func(to **messages.FileCount, row *messages.FileRow, counts bool) {
		if counts {
			*to = (*to).Plus(1, row.SizeBytes)
		}
	}
	for _, prefix := range []string{ // in key order
		releases.DirKey(tenant, m.Prefix), namespace.FileKey(tenant, m.Prefix),
		namespace.FileKey(tenant, namespace.OldBegin+m.Prefix),
	} {
		for key, _ := c.Seek(max(prefix, m.After)); strings.HasPrefix(key, prefix); key, _ = c.Seek(key + "\x00") {
			if c.Exhausted() {
				return &messages.EffectPage{Effect: sum, Next: key}, nil
			}
			if dir, ok := strings.CutPrefix(key, releases.DirKey(tenant, "")); ok {
				for _, r := range c.Surplus(tenant, dir, rules.For(dir).KeepReleases, model.MaxReleases) {
					sum.Versions = sum.Versions.Plus(r.Files, r.SizeBytes)
				}
				continue
			}
			row := c.FileAt(key)
			if row == nil || row.DeleteMarker {
				continue
			}
			_, path := namespace.SplitFileKey(key[len(table.PrefixFile):])
			p := c.planBy(rules, tenant, path, row, c.amongNewest(rules, tenant, path, row))
			expired := c.Due(p.RemoveAt)
			count(&sum.Versions, row, row.Old() && expired)
			count(&sum.Covered, row, !row.Old() && p != lifecycle.Plan{})
			count(&sum.Expired, row, !row.Old() && expired)
			count(&sum.Moved, row, !expired && c.Due(p.MoveAt))
			count(&sum.Evictable, row, p.EvictRank != 0)
		}
	}
	return &messages.EffectPage{Effect: sum}, nil
}

// DueMovesPage returns one page of the files that are due to change their tier, those due longest first.
func (c *State) DueMovesPage(m *messages.DueMovesQuery) *messages.DueMovesPage {
	var moves []*messages.DueMove
	next := max(m.After, dueMove)
	for range rulesPerPage {
		key, _ := c.Seek(next)
		at, owner, ok := parseDeadline(key, dueMove)
		if !ok || !c.Due(at) {
			return &messages.DueMovesPage{Moves: moves}
		}
		tenant, path := namespace.SplitFileKey(owner[len(table.PrefixFile):])
		row := c.FileAt(owner)
		// A query has no wall clock, so it treats the date of each retention as passed. The commit checks the date.
		now := lock.Now{UnixMs: model.MaxRetainUntilUnixMs, RunningMs: c.Clock.RunningMs}
		if p := c.Plan(tenant, path, row); c.Due(p.MoveAt) && !c.WeakensLocked(row, p.Tier, now) {
			moves = append(moves, &messages.DueMove{Tenant: tenant, Path: path, Tier: p.Tier, SizeBytes: row.SizeBytes})
		}
		next = key + "\x00"
	}
	return &messages.DueMovesPage{Moves: moves, Next: next}
}

// MovesDue reports whether a deadline for a change of tier has passed. Its file may have to wait for a lock.
func (c *State) MovesDue() bool {
	key, _ := c.First(dueMove)
	at, _, ok := parseDeadline(key, dueMove)
	return ok && c.Due(at)
}

// CheckDueMove refuses a change of tier by a rule if no rule asks for it now.
func (c *State) CheckDueMove(file *messages.FileAttributes, old *messages.FileRow) *messages.CommandResult {
	if !file.Conditions.GetByRule() {
		return nil
	}
	// The mover chose this file some time ago. The rule or the file may have changed while its content was copied.
	if p := c.Plan(file.Tenant, file.Path, old); !c.Due(p.MoveAt) || p.Tier != file.Tier ||
		!namespace.SameContent(file, old) {
		return refusal.New("not_due")
	}
	return nil
}
