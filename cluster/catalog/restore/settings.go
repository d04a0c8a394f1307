package restore

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/access"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/encoding"
	"tiercel/cluster/model"
	"tiercel/cluster/settings"
	"tiercel/cluster/upgrade"
	"tiercel/messages"
)

// Rules and settings pass through the commands that set them, with all their checks.

// keeps returns the verdict on a row that the cluster has and keeps, or else needed. have may be a nil pointer.
func (s step) keeps(have, saved proto.Message) verdict {
	switch {
	case proto.Equal(have, saved):
		return unchanged
	case have.ProtoReflect().IsValid() && !s.m.Overwrite, s.frozen:
		return exists
	}
	return needed
}

func (s step) bucket(in *messages.BackupEntry) (verdict, *result) {
	name := strings.Trim(in.Path, "/")
	saved := proto.CloneOf(in.GetBucket())
	have := table.Buckets.Get(s, in.Tenant+"\x00"+name)
	// The version is a log index of each cluster, and must not count as a difference.
	saved.Version = have.GetVersion()
	bare := &messages.BucketRow{Version: have.GetVersion(), CreatedUnixMs: have.GetCreatedUnixMs()}
	// A bucket without any setting counts as missing: --buckets or an application may have created it, and its files
	// must not return without their policy. Before version 31, only a whole restore does that.
	if (s.m.Whole || s.Since(model.Version02)) && proto.Equal(have, bare) && !proto.Equal(have, saved) {
		have = nil
	}
	if v := s.keeps(have, saved); v != needed {
		return v, nil
	}
	v := done
	if s.protects(in) && blockPublicAccess(saved) {
		v = adapted
	}
	return v, s.ChangeBucket(s.e, &messages.ChangeBucket{Tenant: in.Tenant, Name: name, Row: saved})
}

func (s step) versioning(in *messages.BackupEntry) (verdict, *result) {
	have := s.Versioning[in.Tenant][in.Path]
	saved := proto.CloneOf(in.GetVersioning())
	// CompleteStamp says since when a cluster has kept every version. It is no setting, so the comparison ignores it.
	complete := saved.CompleteStamp
	saved.CompleteStamp = have.GetCompleteStamp()
	if v := s.keeps(have, saved); v != needed {
		return v, nil
	}
	if s.protects(in) && s.weakensVersioning(in) {
		return exists, nil
	}
	empty := !s.Has(namespace.FileKey(in.Tenant, in.Path))
	earlier, _ := s.earlierDefault(in.Tenant, in.Path)
	res := s.SetVersioning(s.e, &messages.SetVersioning{
		Tenant: in.Tenant, Prefix: in.Path, State: saved.State, Lock: saved.Lock, ByAdmin: saved.ByAdmin,
	})
	if res.Code == "" {
		s.noteDefault(in.Tenant, in.Path, saved.Lock, earlier)
	}
	// SetVersioning counts the history as complete only from now on. If a whole restore adds the rule to an empty
	// directory, all versions there will come from the backup, so the saved stamp applies.
	if rule := proto.CloneOf(s.Versioning[in.Tenant][in.Path]); rule != nil && have == nil && empty && s.m.Whole {
		rule.CompleteStamp = min(complete, s.NextStamp(s.e, in.Tenant)) // its history is the saved one
		s.CacheRule(in.Tenant, rule)
		table.VersioningRules.Put(s, in.Tenant+"\x00"+in.Path, rule)
	}
	return done, res
}

func (s step) encoding(in *messages.BackupEntry) (verdict, *result) {
	saved := proto.CloneOf(in.GetEncoding())
	saved.Prefix = in.Path
	if v := s.keeps(encoding.At(s.Encodings[in.Tenant].GetRules(), in.Path), saved); v != needed {
		return v, nil
	}
	if s.protects(in) && s.weakensEncoding(saved, encoding.For(s.Encodings[in.Tenant].GetRules(), in.Path)) {
		return exists, nil
	}
	return done, s.SetEncoding(s.e, &messages.SetEncoding{
		Tenant: in.Tenant, Rule: saved, OnlyEncryption: saved.Inherits, ByAdmin: saved.ByAdmin,
	})
}

func (s step) lifecycle(in *messages.BackupEntry) (verdict, *result) {
	have := s.Lifecycle[in.Tenant].At(in.Path)
	saved := proto.CloneOf(in.GetLifecycle())
	// The author is no difference. The catalog sets it when it stores the rule, so it is cleared below.
	saved.Author = have.GetAuthor()
	if v := s.keeps(have, saved); v != needed {
		return v, nil
	}
	saved.Author = nil
	return done, s.SetLifecycle(s.e, &messages.SetLifecycle{
		Tenant: in.Tenant, Prefix: in.Path, Rules: []*messages.LifecycleRule{saved},
	})
}

// history gives a tenant that never had versioning the saved clock, to which the stamps of its versions refer.
func (s step) history(tenant string, saved *messages.BackupHistory) (verdict, *result) {
	if row, _ := s.Tenant(tenant); row.GetVersionClock() != nil {
		return unchanged, nil
	}
	clock := proto.CloneOf(saved.Clock)
	eras := len(clock.GetEraStarts())
	unknownEra := func(span *messages.ClockSpan) bool { return namespace.EraOf(max(span.First, span.Last)) > eras }
	if clock.GetSpan() == nil || eras > namespace.MaxEras || namespace.EraOf(clock.NewestStamp) > eras ||
		unknownEra(clock.Span) || slices.ContainsFunc(saved.Expired.GetSpans(), unknownEra) {
		return 0, refusal.BadField("history")
	}
	// The saved value is an index of another log.
	clock.EditedAt = s.e.Index
	s.TenantOf(tenant).Row.VersionClock = clock
	if proto.Size(saved.Expired) > 0 {
		table.ExpiredVersions.Put(s, tenant, saved.Expired)
	}
	return done, nil
}

// access adds a row of the access table, and suspends it if it admits anybody: it may have been revoked since. It never
// replaces a row, because that could lock the operator out.
func (s step) access(saved *messages.AccessRow) (verdict, *result) {
	row := proto.CloneOf(saved)
	switch access.KindOf(row) {
	// A restore takes neither a certificate authority nor a join token from a backup.
	case messages.AccessKind_ACCESS_NONE, messages.AccessKind_ACCESS_AUTHORITY, messages.AccessKind_ACCESS_JOIN_TOKEN:
		return 0, refusal.BadField("access")
	// A sealing key encrypts stored secrets. The restored one is renamed so that its name has no number. It then only
	// decrypts the restored secrets, until they are encrypted again with the cluster's own key.
	case messages.AccessKind_ACCESS_SEALING_KEY:
		// The cluster may have wrapped the key anew, and retired the version that wraps the saved row.
		if s.Since(model.Version02) && s.Access().HasID(row.Id) {
			return unchanged, nil
		}
		row.Name = "restored-" + table.Hex(row.Id, 16)
	}
	switch have := table.Access.Get(s, access.RowKey(row)); {
	case have.GetRevocations() != nil:
		return s.mergeRevocations(have, row.GetRevocations())
	case have != nil && have.Id != row.Id:
		return exists, nil
	case have != nil:
		return unchanged, nil
	}
	// The version 0 creates a row.
	row.Version = 0
	row.RemoveAtMs = 0
	row.Suspended = access.Suspendable(access.KindOf(row))
	issuers := s.withoutMappingsTo(row)
	res := s.Access().Change(s.e, &messages.ChangeAccess{Put: append(issuers, row)})
	if len(issuers) > 0 {
		return adapted, res
	}
	// The cluster has this key already, under another name.
	if row.GetSealingKey() != nil && res.Details[model.DetailReason] == "access_not_unique" {
		return unchanged, nil
	}
	return done, res
}

// withoutMappingsTo returns the issuers in use that still map to a deleted principal, with those mappings unbound.
// Deleting the principal has ended them. A principal is restored with its id and cannot be suspended, so they would
// otherwise admit people again, although nobody has resumed anything. A suspended issuer waits for that anyway.
func (s step) withoutMappingsTo(principal *messages.AccessRow) (changed []*messages.AccessRow) {
	if principal.GetPrincipal() == nil || !s.Since(model.Version02) {
		return nil
	}
	suspendedBelow := s.Access().Totals().SuspendedBelow
	table.Access.Scan(s, access.KindPrefix(messages.AccessKind_ACCESS_ISSUER), "",
		func(_ string, issuer *messages.AccessRow) bool {
			if access.Effective(issuer, suspendedBelow).Suspended {
				return true
			}
			if unbound, found := access.Unbind(issuer, principal.Id); found {
				changed = append(changed, unbound)
			}
			return true
		})
	return changed
}

// mergeRevocations adds the revocations that the cluster's row lacks.
func (s step) mergeRevocations(row *messages.AccessRow, saved *messages.RevocationsRow) (verdict, *result) {
	list := row.GetRevocations()
	known := map[string]int64{}
	for _, r := range list.Entries {
		known[r.Person] = max(known[r.Person], r.IssuedBeforeUnixMs)
	}
	added := slices.DeleteFunc(saved.GetEntries(), func(r *messages.Revocation) bool {
		return r.IssuedBeforeUnixMs <= known[r.Person]
	})
	if len(added) == 0 {
		return unchanged, nil
	}
	list.Entries = append(list.Entries, added...)
	return done, s.Access().Change(s.e, &messages.ChangeAccess{Put: []*messages.AccessRow{row}})
}

// settings restores the settings and tiers that the operator of this cluster has not changed. It returns exists if
// it has left out some that protect less.
func (s step) settings(saved *messages.BackupSettings) verdict {
	v := done
	now := s.ClusterRow.Settings
	if now == nil || saved.Settings == nil || len(saved.Tiers) > len(model.Tiers) {
		return adapted
	}
	next := proto.CloneOf(now)
	defaults := settings.Defaults().ProtoReflect()
	for i := range defaults.Descriptor().Fields().Len() {
		field := defaults.Descriptor().Fields().Get(i)
		if !upgrade.Added.Has(field, s.m.ClusterVersion) { // the zero in an older backup is no choice of its operator
			continue
		}
		if s.m.Overwrite || now.ProtoReflect().Get(field).Equal(defaults.Get(field)) {
			next.ProtoReflect().Set(field, saved.Settings.ProtoReflect().Get(field))
		}
	}
	// These two are never restored. Version is an index of this cluster's log, and Purge is a request to clear deleted
	// content from this cluster's disks.
	next.Version = now.Version
	next.Purge = now.Purge
	weaker := s.keepProtection(next, now)
	if !proto.Equal(next, now) && s.SetSettings(s.e, &messages.SetSettings{Settings: next}).Code != "" {
		v = adapted
	}
	hosts := map[string]bool{}
	for node, w := range s.WorkerByNode { // a set: the order does not matter
		if w.State != messages.WorkerState_LEFT {
			hosts[w.HostID(node)] = true
		}
	}
	left := proto.CloneOf(saved).Tiers
	// A MinCopies of 0 selects the default.
	for _, row := range left {
		if int(row.MinCopies) > len(hosts) { // it would reject all writes, including those of the restore
			row.MinCopies = 0
			v = adapted
		}
	}
	if slices.ContainsFunc(left, s.weakensTier) {
		left = slices.DeleteFunc(left, s.weakensTier)
		weaker = true
	}
	// s.tier restores a row, and DeleteFunc keeps those that were refused for another round.
	for range model.Tiers { // a pattern is free only after its former tier was restored
		left = slices.DeleteFunc(left, s.tier)
	}
	if len(left) > 0 {
		return adapted
	}
	if weaker && v == done {
		return exists
	}
	return v
}

// tier restores the row of a tier, unless that is not wanted. It reports false if the row was refused.
func (s step) tier(saved *messages.TierRow) bool {
	// A row with a time of change was set by a command, and stays unless the restore overwrites.
	kept := slices.ContainsFunc(s.ClusterRow.Tiers, func(have *messages.TierRow) bool {
		return have.Tier == saved.Tier && ((have.ChangedUnixMs != 0 && !s.m.Overwrite) || proto.Equal(have, saved))
	})
	return kept || s.SetTier(s.e, &messages.SetTier{Tier: saved}).Code == ""
}
