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
	"tiercel/cluster/release"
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
	if len(rules) > max(len(old), model.MaxLifecycleRules) {
		return refusal.New("lifecycle_full", "rules", strconv.Itoa(model.MaxLifecycleRules))
	}
	if c.StoreRules(set.Tenant, set.Prefix, rules) {
		c.NoteEdit(e, set.Tenant)
		c.RecordEvent(e, messages.EventRow_LIFECYCLE_CHANGED, &core.Event{Subject: set.Tenant})
	}
	return &messages.CommandResult{Version: e.Index, Id: uint64(removed)}
}

// rulesPerPage keeps a page of rules with their sources within one message.
const rulesPerPage = 100

// LifecyclePage answers a List of lifecycle rules, of their effect, or of due moves.
func (c *State) LifecyclePage(m *messages.List) *messages.ListReply {
	reply := &messages.ListReply{}
	switch m.Of {
	case messages.List_EFFECT:
		if field, mustBe := lifecycle.BadField(m.Lifecycle); field != "" {
			reply.Error = messages.FromError(lifecycle.Invalid(field, mustBe))
			break
		}
		reply.Effect, reply.Next = c.effect(m)
	case messages.List_DUE_MOVES:
		reply.Moves, reply.Next = c.dueMoves(m.After)
	default:
		for _, rule := range c.Lifecycle[m.Tenant] {
			if len(reply.Lifecycle) == rulesPerPage {
				reply.Next = reply.Lifecycle[rulesPerPage-1].Prefix
				break
			}
			if strings.HasPrefix(rule.Prefix, m.Prefix) && rule.Prefix > m.After {
				reply.Lifecycle = append(reply.Lifecycle, rule)
			}
		}
	}
	return reply
}

// effect counts what the rules would do to one page of the current and old versions with a prefix. The files
// of the releases that they would delete count as old versions.
func (c *State) effect(m *messages.List) (sum *messages.LifecycleEffect, next string) {
	rules, _ := c.Lifecycle[m.Tenant].After(m.Lifecycle)
	sum = &messages.LifecycleEffect{}
	count := func(to **messages.FileCount, row *messages.FileRow, counts bool) {
		if counts {
			*to = (*to).Plus(1, row.SizeBytes)
		}
	}
	for _, prefix := range []string{ // in key order
		releases.DirKey(m.Tenant, m.Prefix), namespace.FileKey(m.Tenant, m.Prefix),
		namespace.FileKey(m.Tenant, namespace.OldBegin+m.Prefix),
	} {
		for key, _ := c.Seek(max(prefix, m.After)); strings.HasPrefix(key, prefix); key, _ = c.Seek(key + "\x00") {
			if c.Exhausted() {
				return sum, key
			}
			if dir, ok := strings.CutPrefix(key, releases.DirKey(m.Tenant, "")); ok {
				for _, r := range release.AllSurplus(c.Releases(m.Tenant, dir), rules.For(dir).KeepReleases) {
					sum.Versions = sum.Versions.Plus(r.Files, r.SizeBytes)
				}
				continue
			}
			row := c.FileAt(key)
			if row == nil || row.DeleteMarker {
				continue
			}
			_, path := namespace.SplitFileKey(key[len(table.PrefixFile):])
			p := c.planBy(rules, m.Tenant, path, row)
			expired := c.Due(p.RemoveAt)
			count(&sum.Versions, row, row.Old() && expired)
			count(&sum.Covered, row, !row.Old() && p != lifecycle.Plan{})
			count(&sum.Expired, row, !row.Old() && expired)
			count(&sum.Moved, row, !expired && c.Due(p.MoveAt))
			count(&sum.Evictable, row, p.EvictRank != 0)
		}
	}
	return sum, ""
}

// dueMoves returns one page of the files that are due to change their tier, those due longest first.
func (c *State) dueMoves(after string) (moves []*messages.DueMove, next string) {
	next = max(after, dueMove)
	for range rulesPerPage {
		key, _ := c.Seek(next)
		at, owner, ok := parseDeadline(key, dueMove)
		if !ok || !c.Due(at) {
			return moves, ""
		}
		tenant, path := namespace.SplitFileKey(owner[len(table.PrefixFile):])
		// A query has no date. The commit checks that of a retention.
		row, now := c.FileAt(owner), lock.Now{UnixMs: model.MaxRetainUntilUnixMs, RunningMs: c.Clock.RunningMs}
		if p := c.Plan(tenant, path, row); c.Due(p.MoveAt) && !c.WeakensLocked(row, p.Tier, now) {
			moves = append(moves, &messages.DueMove{Tenant: tenant, Path: path, Tier: p.Tier})
		}
		next = key + "\x00"
	}
	return moves, next
}

// CheckDueMove refuses a change of tier by a rule if no rule asks for it now.
func (c *State) CheckDueMove(file *messages.FileAttributes, old *messages.FileRow) *messages.CommandResult {
	if !file.Conditions.GetByRule() {
		return nil
	}
	if p := c.Plan(file.Tenant, file.Path, old); !c.Due(p.MoveAt) || p.Tier != file.Tier ||
		!namespace.SameContent(file, old) {
		return refusal.New("not_due")
	}
	return nil
}
