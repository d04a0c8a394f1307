package catalog

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/lifecycle"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// setLifecycle replaces lifecycle rules of a tenant.
func (c *Catalog) setLifecycle(e entry, set *messages.SetLifecycle) *messages.CommandResult {
	if model.CheckTenant(set.GetTenant()) != nil {
		return refuse("bad_tenant")
	}
	if field, _ := lifecycle.BadField(set); field != "" {
		return badField(field)
	}
	old := c.lifecycle[set.Tenant]
	rules, removed := old.After(set)
	if len(rules) > max(len(old), model.MaxLifecycleRules) {
		return refuse("lifecycle_full", "rules", strconv.Itoa(model.MaxLifecycleRules))
	}
	if c.storeRules(set.Tenant, set.Prefix, rules) {
		c.noteEdit(e, set.Tenant)
		c.record(e, messages.EventRow_LIFECYCLE_CHANGED, &event{Subject: set.Tenant})
	}
	return &messages.CommandResult{Version: e.index, Id: uint64(removed)}
}

// storeRules replaces the rules of a tenant by others that differ only below a prefix, and reports whether they differ.
func (c *Catalog) storeRules(tenant, prefix string, rules lifecycle.Rules) bool {
	old := c.lifecycle[tenant]
	if slices.EqualFunc(old, rules, sameRow) {
		return false
	}
	for _, rule := range old {
		if strings.HasPrefix(rule.Prefix, prefix) {
			c.remove(lifecycleKey(tenant, rule.Prefix))
		}
	}
	for _, rule := range rules {
		if strings.HasPrefix(rule.Prefix, prefix) {
			c.setRow(lifecycleKey(tenant, rule.Prefix), rule)
		}
	}
	if c.lifecycle[tenant] = rules; len(rules) == 0 {
		delete(c.lifecycle, tenant)
	}
	for _, paths := range []string{
		prefix, oldBegin + prefix, model.UploadsDir, model.StagingRecordsDir, release.Below(prefix),
	} {
		c.scan(fileKey(tenant, paths))
	}
	return true
}

// setKeep sets for how long the old versions of a directory are kept. With nil they are kept as in the directory above.
func (c *Catalog) setKeep(tenant, prefix string, seconds *uint64) {
	set := &messages.SetLifecycle{Prefix: prefix}
	rule := proto.CloneOf(cmp.Or(c.lifecycle[tenant].At(prefix), &messages.LifecycleRule{Prefix: prefix}))
	if seconds == nil && len(rule.Source) > 0 {
		return // the rule was not made by a change of versioning
	}
	if rule.KeepVersionsSeconds = seconds; lifecycle.Acts(rule) {
		set.Rules = append(set.Rules, rule)
	}
	rules, _ := c.lifecycle[tenant].After(set)
	c.storeRules(tenant, prefix, rules)
}

// rulesPerPage keeps a page of rules with their sources within one message.
const rulesPerPage = 100

// lifecyclePage answers a List of lifecycle rules, of their effect, or of due moves.
func (c *Catalog) lifecyclePage(m *messages.List) *messages.ListReply {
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
		for _, rule := range c.lifecycle[m.Tenant] {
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
func (c *Catalog) effect(m *messages.List) (sum *messages.LifecycleEffect, next string) {
	rules, _ := c.lifecycle[m.Tenant].After(m.Lifecycle)
	sum, rows := &messages.LifecycleEffect{}, 0
	count := func(to **messages.FileCount, row *messages.FileRow, counts bool) {
		if counts {
			*to = (*to).Plus(1, row.SizeBytes)
		}
	}
	prefixes := []string{fileKey(m.Tenant, m.Prefix), fileKey(m.Tenant, oldBegin+m.Prefix)}
	if stores := fileKey(m.Tenant, release.Below(m.Prefix)); !strings.HasPrefix(stores, prefixes[0]) {
		prefixes = append(prefixes, stores)
		slices.Sort(prefixes)
	}
	for _, prefix := range prefixes {
		for key, _ := c.seek(max(prefix, m.After)); strings.HasPrefix(key, prefix); key, _ = c.seek(key + "\x00") {
			if rows++; rows > maxRowsPerPage {
				return sum, key
			}
			_, path := SplitFileKey(key[len(prefixFile):])
			if place, _ := release.Parse(path); place.Kind == release.KindCurrent {
				all := c.Releases(m.Tenant, place.Directory)
				for _, r := range release.AllSurplus(all, rules.For(place.Directory).KeepReleases) {
					sum.Versions = sum.Versions.Plus(r.Files, r.SizeBytes)
				}
				// The other rows of the store follow this one, and count for nothing.
				key, rows = fileKey(m.Tenant, release.Store(place.Directory))+"\xff", rows+len(all)
				continue
			}
			row := c.fileAt(key)
			if row == nil || row.DeleteMarker || model.InRecordsDir(path) {
				continue
			}
			p := c.planBy(rules, m.Tenant, path, row)
			expired := c.due(p.RemoveAt)
			count(&sum.Versions, row, row.Old() && expired)
			count(&sum.Covered, row, !row.Old() && p != lifecycle.Plan{})
			count(&sum.Expired, row, !row.Old() && expired)
			count(&sum.Moved, row, !expired && c.due(p.MoveAt))
			count(&sum.Evictable, row, p.EvictRank != 0)
		}
	}
	return sum, ""
}

// dueMoves returns one page of the files that are due to change their tier, those due longest first.
func (c *Catalog) dueMoves(after string) (moves []*messages.DueMove, next string) {
	next = max(after, dueMove)
	for range rulesPerPage {
		key, _ := c.seek(next)
		at, owner, ok := parseDeadline(key, dueMove)
		if !ok || !c.due(at) {
			return moves, ""
		}
		tenant, path := SplitFileKey(owner[len(prefixFile):])
		if p := c.plan(tenant, path, c.fileAt(owner)); c.due(p.MoveAt) {
			moves = append(moves, &messages.DueMove{Tenant: tenant, Path: path, Tier: p.Tier})
		}
		next = key + "\x00"
	}
	return moves, next
}

// checkDueMove refuses a change of tier by a rule if no rule asks for it now.
func (c *Catalog) checkDueMove(file *messages.FileAttributes, old *messages.FileRow) *messages.CommandResult {
	if !file.Conditions.GetByRule() {
		return nil
	}
	if p := c.plan(file.Tenant, file.Path, old); !c.due(p.MoveAt) || p.Tier != file.Tier || !sameContent(file, old) {
		return refuse("not_due")
	}
	return nil
}
