package catalog_test

import (
	"cmp"
	"encoding/xml"
	"fmt"
	"maps"
	"slices"
	"strings"

	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/encoding"
	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// After every command, the rig checks each file that has become visible against the guards of its place. The check
// reads only the stored rows. It uses neither package guard nor the catalog's caches.

// The guards that a visible file can break.
const (
	noACL       = "acl"       // it is public in a bucket that forbids that
	noPlaintext = "plaintext" // it is not encrypted under a rule that encrypts
	noUnlocked  = "unlocked"  // it has no retention in a directory with a default one
	noReserved  = "reserved"  // it is in a reserved tenant or directory, or in a staging area that is not open
	noRelease   = "release"   // it was added to a release
	noTarget    = "target"    // it is in the target of a one-way link
	noExcess    = "excess"    // it has raised the tenant's usage above a limit
)

// arrivals has the kinds of command that can make a file visible, and returns the guards that a command may break. Any
// other kind fails the test that sees it store a file. TestGuards_OnEveryRoute needs a scenario for each.
var arrivals = map[string]func(*frame) []string{
	"put_file":      (*frame).exemptionsOfWrite,
	"commit_upload": (*frame).exemptionsOfWrite,
	"compose_file":  (*frame).exemptionsOfWrite,

	"move_file":                exempt(noPlaintext),
	"move_directory":           exempt(noPlaintext),
	"change_version/DELETE":    exempt(noPlaintext),
	"change_version/RESTORE":   exempt(noPlaintext),
	"change_version/ROLL_BACK": exempt(noPlaintext),
	"change_version/SET_ACL":   exempt(),

	"change_release/PUBLISH":  exempt(noPlaintext, noRelease),
	"change_release/ACTIVATE": exempt(noPlaintext),
	"expire":                  exempt(noPlaintext, noRelease), // it continues activations
	"change_link/offer":       exempt(noPlaintext, noRelease, noTarget),

	"restore/INSTALL": func(f *frame) (all []string) {
		m := f.cmd.GetRestore()
		notes := tree{f, messages.RestoreTenant}.partKey(partOf(m.Name, ""), "retention-")
		if (m.Whole && !m.Overwrite) || len(rowsBefore[*messages.FileRow](f, notes)) > 0 { // it has set a default
			all = append(all, noUnlocked)
		}
		if slices.ContainsFunc(m.Entries, func(in *messages.BackupEntry) bool { return in.GetRelease() != nil }) {
			all = append(all, noPlaintext, noRelease) // it publishes staged files
		}
		return all
	},
}

func exempt(guards ...string) func(*frame) []string { return func(*frame) []string { return guards } }

func writtenFile(cmd *messages.Command) *messages.FileAttributes {
	return cmp.Or(cmd.GetPutFile().GetFile(), cmd.GetCommitUpload().GetFile(), cmd.GetComposeFile().GetFile())
}

func (f *frame) exemptionsOfWrite() (all []string) {
	file := writtenFile(f.cmd)
	if f.cmd.GetPutFile() != nil && f.cmd.GetPutFile().FoundFor != nil {
		all = append(all, noPlaintext, noExcess)
	}
	if file.ReplayOf != 0 || (file.LinkStamp != nil && f.cmd.GetComposeFile() != nil) {
		all = append(all, noPlaintext)
	}
	if file.LinkStamp != nil {
		all = append(all, noRelease, noTarget)
	}
	return all
}

// guardViolations describes how a command has broken guards from which it is not exempt.
func (f *frame) guardViolations() (found []string) {
	arrived, broken := f.arrivedFiles()
	exemptions := arrivals[kindOf(f.cmd)]
	switch {
	case len(arrived) == 0:
		return nil
	case exemptions == nil:
		return []string{fmt.Sprintf("it has made %q visible, and is not listed in arrivals", arrived[0])}
	case f.cluster().ClusterVersion < model.Version02:
		return nil
	}
	allowed := exemptions(f)
	if f.continuesActivation() { // its first step has checked these, and it cannot fail any more
		allowed = append([]string{noExcess, noTarget}, allowed...)
	}
	for _, guard := range slices.Sorted(maps.Keys(broken)) {
		if !slices.Contains(allowed, guard) {
			found = append(found, fmt.Sprintf("%q has passed the guard %q", broken[guard], guard))
		}
	}
	return found
}

func (f *frame) continuesActivation() bool {
	for name, change := range f.changes {
		if strings.HasPrefix(name, "Q/") && change.before != nil {
			return true
		}
	}
	return false
}

// arrivedFiles returns the paths at which a version has become visible, and one of them for each guard that is broken.
func (f *frame) arrivedFiles() (arrived []string, broken map[string]string) {
	broken = map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(f.changes)) {
		before, _ := f.changes[name].before.(*messages.FileRow)
		after, _ := f.changes[name].after.(*messages.FileRow)
		if !strings.HasPrefix(name, "f/") || after == nil || after.DeleteMarker {
			continue
		}
		key, _, _ := strings.Cut(name[len("f/"):], "\x01")
		tenant, path := namespace.SplitFileKey(key)
		stored := before == nil || before.Version != after.Version
		exposed := after.Public && (!before.GetPublic() || (before.Old() && !after.Old()))
		if !stored && !exposed {
			continue
		}
		arrived = append(arrived, path)
		t := tree{f, tenant}
		for guard, breaks := range map[string]bool{
			noACL:       exposed && t.forbidsACL(path),
			noPlaintext: stored && t.lacksEncryption(path, after),
			noUnlocked:  before == nil && t.lacksRetention(path, after),
			noReserved:  stored && t.isReserved(path),
			noRelease:   before == nil && model.InReleasesDir(path),
			noTarget:    stored && t.inLinkTarget(path),
			noExcess:    stored && t.exceedsLimit(),
		} {
			if breaks {
				broken[guard] = path
			}
		}
	}
	return arrived, broken
}

// changesBelow reports whether the command has changed a setting, as a restore may do before it installs a file.
func (t tree) changesBelow(prefix string) bool {
	for name := range t.changes {
		if strings.HasPrefix(name, prefix) {
			return true
		}
	}
	return false
}

// forbidsACL reports whether the bucket of a path forbids public ACLs.
func (t tree) forbidsACL(path string) bool {
	segments := strings.Split(model.Destination(release.UserPath(path)), "/")
	if len(segments) < 3 || t.changesBelow("B/") {
		return false
	}
	var block struct{ BlockPublicAcls bool }
	row := rowBefore[*messages.BucketRow](t.frame, t.key("B/", segments[1]))
	return row.GetOwnership() == "BucketOwnerEnforced" ||
		(xml.Unmarshal([]byte(row.GetPublicAccessBlock()), &block) == nil && block.BlockPublicAcls)
}

// dropsACL reports whether a file that comes back to a path must lose a public ACL.
func (t tree) dropsACL(path string) bool {
	return t.cluster().ClusterVersion >= model.Version02 && t.forbidsACL(path)
}

func (t tree) lacksEncryption(path string, row *messages.FileRow) bool {
	rules := rowBefore[*messages.EncodingRules](t.frame, "C/"+t.tenant).GetRules()
	return encoding.For(rules, path).GetEncrypt() && !t.changesBelow("C/") &&
		slices.ContainsFunc(withContent(row, t.ix.Get).Extents, func(e *messages.Extent) bool {
			return e.Encoding.GetKey() == 0 && e.ContentBytes() > 0
		})
}

func (t tree) lacksRetention(path string, row *messages.FileRow) bool {
	_, locks := t.rules(path)
	return locks.GetMode() != 0 && !t.changesBelow("p/") && row.Lock.GetEndsMs() <= t.runningMs()
}

func (t tree) isReserved(path string) bool {
	if area := model.StagingOf(path); area != "" {
		row := rowBefore[*messages.StagingRow](t.frame, t.key("S/", area))
		if (row == nil && t.changes[t.key("S/", area)] == nil) ||
			(row != nil && row.State != messages.StagingRow_OPEN) {
			return true
		}
	}
	recovers := writtenFile(t.cmd).GetReplayOf() != 0 ||
		(t.cmd.GetPutFile() != nil && t.cmd.GetPutFile().FoundFor != nil)
	return (t.tenant == messages.RestoreTenant && !recovers) || (model.InRecordsDir(path) && !model.InReleasesDir(path))
}

func (t tree) inLinkTarget(path string) bool {
	for _, l := range rowsBefore[*messages.LinkRow](t.frame, "l/") {
		if link.Covers(l.Scope, t.tenant, path) && !link.Writable(l) {
			return true
		}
	}
	return false
}

// exceedsLimit allows the delete markers of existing files, which are never rejected.
func (t tree) exceedsLimit() bool {
	change := t.changes["t/"+t.tenant]
	if change == nil {
		return false
	}
	before, after := change.before.(*messages.TenantRow), change.after.(*messages.TenantRow)
	files := after.Files
	for name, c := range t.changes {
		if row, _ := c.after.(*messages.FileRow); row.GetDeleteMarker() && c.before == nil {
			if path, _, _ := strings.Cut(name, "\x01"); rowBefore[*messages.FileRow](t.frame, path) != nil {
				files--
			}
		}
	}
	return (after.Limited && after.UsedBytes > max(after.LimitBytes, before.UsedBytes)) ||
		(after.FileLimit != nil && files > max(after.FileLimit.Files, before.Files))
}
