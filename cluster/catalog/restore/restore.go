package restore

import (
	"crypto/sha256"
	"strings"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/expiry"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/messages"
)

type (
	result  = messages.CommandResult
	verdict = messages.RestoreVerdict
)

const (
	unchanged   = messages.RestoreVerdict_RESTORE_UNCHANGED
	needed      = messages.RestoreVerdict_RESTORE_NEEDED
	done        = messages.RestoreVerdict_RESTORE_DONE
	exists      = messages.RestoreVerdict_RESTORE_EXISTS
	unversioned = messages.RestoreVerdict_RESTORE_UNVERSIONED
	adapted     = messages.RestoreVerdict_RESTORE_ADAPTED
	unhashed    = messages.RestoreVerdict_RESTORE_UNHASHED
	// later is no verdict: the entry must be sent again.
	later verdict = -1
)

const (
	maxItems = 1024 // entries or parts of one command
	// maxVersion keeps versions exact in JSON, whose numbers have 53 bits.
	maxVersion = 1 << 52
)

// State adds restores to all other layers.
type State struct {
	*expiry.State
	SetSettings func(core.Entry, *messages.SetSettings) *result
	SetTier     func(core.Entry, *messages.SetTier) *result
}

// step is one command.
type step struct {
	State
	e      core.Entry
	m      *messages.Restore
	res    *result // of COMPARE and INSTALL, with the verdicts so far
	upload string  // its name
	parts  string  // the prefix of the names of the upload's part rows
	frozen bool    // a missing setting stays missing
}

// Apply carries out one step of a restore.
func (c State) Apply(e core.Entry, m *messages.Restore) *result {
	c.Principal = "" // restored rows count against no principal
	ref := &messages.MultipartRef{Name: m.GetName(), Part: m.GetPart()}
	upload := c.Multipart(messages.RestoreTenant, ref)
	name := namespace.MultipartName(messages.RestoreTenant, ref)
	s := step{c, e, m, &result{}, ref.Name, namespace.PartsOf(name, upload.GetFile().GetVersion()), false}
	switch action := m.GetAction(); {
	case action == messages.Restore_RESUME_RULES:
		return &result{Id: uint64(c.ResumeRules())}
	case action == messages.Restore_END:
		c.EndMultipart(messages.RestoreTenant, ref)
		return &result{}
	case action == messages.Restore_BEGIN:
		return s.begin(upload != nil)
	case upload == nil:
		return refusal.New("restore_ended")
	case len(m.Entries)+len(m.Parts) > maxItems || model.CheckPrefix(m.Prefix) != nil:
		return refusal.BadField("restore")
	case action == messages.Restore_FIND:
		return s.find()
	case action == messages.Restore_APPEND:
		return c.AppendParts(e, messages.RestoreTenant, ref, m.First, m.Parts)
	case action == messages.Restore_HASH:
		return s.recordHash()
	case action == messages.Restore_COMPARE:
		return s.each(s.compare)
	case action == messages.Restore_INSTALL:
		return s.each(s.install)
	}
	return refusal.BadField("action")
}

// begin opens the upload unless an interrupted restore has left it. It raises the versions of new files beyond those of
// the backup, and beyond those that the lost cluster may have assigned after it.
func (s step) begin(open bool) *result {
	m := s.m
	row := s.NextCluster()
	switch {
	case !s.Since(m.ClusterVersion):
		return refusal.New("newer_backup", "version", refusal.Decimal(uint64(m.ClusterVersion)))
	case m.NewestVersion > maxVersion:
		return refusal.TooLarge("newest_version", maxVersion)
	// If Restored has this name, an earlier run of the same restore began on the empty cluster, and this one continues
	// it.
	case m.Whole && !m.Overwrite && row.Restored != m.Name && s.hasFiles():
		return refusal.New("not_empty")
	case !open:
		res := s.ChangeMultipart(s.e, &messages.ChangeMultipart{
			Tenant: messages.RestoreTenant, Upload: &messages.MultipartRef{Name: m.Name},
			Action: messages.ChangeMultipart_BEGIN, File: &messages.FileAttributes{Tier: uint32(model.TierCritical)},
		})
		if res.Code != "" {
			return res
		}
	}
	// A version is the log index plus this offset. Recoveries skip whole multiples of RecoveryGap, so half of one leads
	// to versions that neither the saved cluster nor a recovery of it has reached.
	// Even if this cluster's versions are above the saved ones, a whole restore skips those that the lost cluster may
	// have assigned later. It does not if an offset is set already, for example by its own earlier run.
	if m.NewestVersion >= s.VersionAt(s.e.Index) || (m.Whole && row.VersionOffset == 0) {
		row.VersionOffset = m.NewestVersion + storage.RecoveryGap/2 // a recovery skips to other versions
	}
	if m.Whole {
		row.Restored = m.Name
	}
	s.SetCluster(row)
	return &result{}
}

func (s step) find() *result {
	res := &result{Verdicts: make([]byte, len(s.m.Parts))}
	for i, name := range s.m.Parts {
		// The verdict on a part that exists is unchanged, which is the zero value.
		if !s.Exists(table.Parts.Prefix + s.parts + name) {
			res.Verdicts[i] = byte(needed)
		}
	}
	return res
}

func (s step) recordHash() *result {
	name := s.parts + s.m.Hash.GetPath()
	part := table.Parts.Get(s, name)
	if part == nil || part.Version != s.m.Hash.GetVersion() || len(s.m.Hash.Sha256) != sha256.Size {
		return refusal.New("restored_content")
	}
	part.Digests = part.Digests.WithSHA256(s.m.Hash.Sha256)
	table.Parts.Put(s, name, part)
	return &result{}
}

// each returns the verdicts on as many entries as the budget allows. Later entries may depend on earlier ones, so it
// stops at one that must be sent again. The result's id is the number of pauses of lifecycle rules.
func (s step) each(decide func(*messages.BackupEntry) (verdict, *result)) *result {
	res := s.res
	for _, in := range s.m.Entries {
		v := later
		refused := s.check(in)
		if refused == nil {
			v, refused = decide(in)
		}
		if refused.GetCode() != "" {
			v = messages.RestoreVerdict_RESTORE_REFUSED
			res.Refusal = &messages.CommandResult_Refusal{Code: refused.Code, Details: refused.Details}
		}
		if v != later {
			res.Verdicts = append(res.Verdicts, byte(v))
		}
		// The result has room for one refusal. After unhashed, the entry is sent again once its part has a hash.
		if v == later || v == unhashed || res.Refusal != nil || s.Exhausted() {
			break
		}
	}
	res.Id = uint64(len(s.ClusterRow.Paused))
	return res
}

// check rejects an entry without a valid tenant, or outside of the command's prefix.
func (s step) check(in *messages.BackupEntry) *result {
	switch {
	// These belong to the cluster, and have neither a tenant nor a path to check.
	case in.GetSettings() != nil, in.GetAccess() != nil:
	case model.CheckTenant(in.GetTenant()) != nil:
		return refusal.New("bad_tenant")
	case !strings.HasPrefix(in.Path, s.m.Prefix) && !s.isAbove(in), len(in.Path) > model.MaxStoredPathBytes:
		return refusal.New("bad_path")
	}
	return nil
}

// isAbove reports whether an entry is a setting that the prefix inherits.
func (s step) isAbove(in *messages.BackupEntry) bool {
	return in.Protects() && in.Path != s.m.Prefix && strings.HasPrefix(s.m.Prefix, in.Path)
}

// install applies one entry. A result without a code is no refusal.
func (s step) install(in *messages.BackupEntry) (v verdict, refused *result) {
	if s.isAbove(in) { // it must not change what applies to other files
		// s is a copy, so this drops Overwrite and Whole for this entry only.
		s.m = &messages.Restore{Prefix: s.m.Prefix}
		// If that outer directory has files, even a missing setting is not added.
		s.frozen = s.hasContent(in)
	}
	switch k := in.Kind.(type) {
	case *messages.BackupEntry_Settings:
		return s.settings(k.Settings), nil
	case *messages.BackupEntry_Access:
		return s.access(k.Access)
	case *messages.BackupEntry_History:
		return s.history(in.Tenant, k.History)
	case *messages.BackupEntry_Bucket:
		return s.bucket(in)
	case *messages.BackupEntry_Versioning:
		return s.versioning(in)
	case *messages.BackupEntry_Encoding:
		return s.encoding(in)
	case *messages.BackupEntry_Binding:
		return s.binding(in)
	case *messages.BackupEntry_Lifecycle:
		v, refused = s.lifecycle(in)
	case *messages.BackupEntry_File:
		v, refused = s.file(in)
	case *messages.BackupEntry_Release:
		v, refused = s.release(in)
	default:
		return 0, refusal.BadField("entry")
	}
	// Lifecycle rules could expire what was just restored. They stay paused until RESUME_RULES.
	// A release can be installed and still get the verdict exists, for example if it lacks only a ref.
	if v == done || v == adapted || (v != unchanged && in.GetRelease() != nil) {
		s.PauseRules(in.Tenant, s.m.Prefix)
	}
	return v, refused
}
