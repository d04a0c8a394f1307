package catalog_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"tiercel/cluster/feed"
	"tiercel/messages"
)

// recordChanges lets any accepted command append to the feeds. feedViolations checks what it has appended.
func (f *frame) recordChanges() {
	f.mayBelow("2/", "trimmed last bytes trimmed_entry oldest_ms newest_unix_ms")
	f.mayBelow("3/", "+ -")
	if f.cmd.GetExpire() != nil {
		f.mayBelow("1/", "*")
	}
}

func (f *frame) setFeed(m *messages.SetFeed) {
	key := "2/" + m.Tenant + "\x00" + m.Prefix
	f.mayIf(!m.Remove, key, "+ keep_seconds max_bytes")
	f.mayIf(m.Remove, key, "-")
	for name, row := range rowsBefore[*messages.SubscriptionRow](f, "0/"+m.Tenant+"\x00") {
		f.mayIf(m.Remove && row.EndsAfter != 0, "0/"+m.Tenant+"\x00"+name, "-")
	}
	f.mayIf(m.Remove, "1/"+hex16(rowBefore[*messages.FeedRow](f, key).GetId()), "+")
}

// asListed returns what a listing shows of a file, or "" for none.
func asListed(row *messages.FileRow) string {
	if row == nil {
		return ""
	}
	return fmt.Sprint(row.Version, row.Tier, row.SizeBytes, string(row.AppendETag(nil)), row.Digests.ETag())
}

// feedViolations checks invariant 28 for one command: each feed has got exactly one change for each of its paths whose
// listing differs now, and that change has the new state. It compares the stored rows, without the catalog's rules.
func (f *frame) feedViolations() (found []string) {
	for _, key := range f.ix.keysBelow("2/") {
		now := decodeRow(key, f.ix.rows[key]).(*messages.FeedRow)
		first := rowBefore[*messages.FeedRow](f, key).GetLast() + 1
		if now.Trimmed >= first { // the command has overflowed the feed
			continue
		}
		tenant, _, _ := strings.Cut(key[len("2/"):], "\x00")
		root := "f/" + tenant + "\x00"
		missing := map[string]bool{}
		for key := range f.ix.undo {
			if strings.HasPrefix(key, root+now.Prefix) &&
				asListed(rowBefore[*messages.FileRow](f, key)) != asListed(f.fileAfter(key)) {
				missing[key[len(root):]] = true
			}
		}
		for number := first; number <= now.Last; number++ {
			change := &messages.ChangeRow{}
			decodeInto(f.ix.rows["3/"+hex16(now.Id)+hex16(number)], change)
			if problem := f.wrongChange(root, now.Prefix, change, missing[change.Path]); problem != "" {
				found = append(found, fmt.Sprintf("feed %q: %s: %v", key, problem, change))
			}
			if change.Type != messages.ChangeRow_RELEASE { // an S3 marker has the path of its directory
				delete(missing, change.Path)
			}
		}
		for _, path := range slices.Sorted(maps.Keys(missing)) {
			found = append(found, fmt.Sprintf("feed %q lacks the change of %q", key, path))
		}
	}
	return found
}

func (f *frame) wrongChange(root, prefix string, change *messages.ChangeRow, listedDiffers bool) string {
	before := rowBefore[*messages.FileRow](f, root+change.Path)
	after := f.fileAfter(root + change.Path)
	switch {
	case !strings.HasPrefix(change.Path, prefix):
		return "a path of another directory"
	case change.Cause == messages.ChangeRow_OTHER:
		return "a change without a cause"
	case change.Type == messages.ChangeRow_RELEASE:
		return ""
	case change.Type == messages.ChangeRow_DELETE:
		if after != nil || !listedDiffers {
			return "a delete that has not happened"
		}
	case asListed(change.File) != asListed(after):
		return "not the stored file"
	case change.Type == messages.ChangeRow_ATTRIBUTES && before.VersionID() != after.VersionID():
		return "another version as a change of attributes"
	// Compaction and new deadlines change a row, too.
	case !listedDiffers && len(fieldsOutside(changedFields(before, after), unlistedFields)) == 0:
		return "a change that no client can see"
	}
	return ""
}

var unlistedFields = []string{
	"extents", "manifest", "manifest_extents", "ages_from_ms", "shared_charge", "charged_bytes", "charged_meta_bytes",
	"link_stamp", "origin", "encryption",
}

func (f *frame) fileAfter(key string) *messages.FileRow {
	if value, exists := f.ix.rows[key]; exists {
		return decodeRow(key, value).(*messages.FileRow)
	}
	return nil
}

// changeFeeds creates, shrinks and removes feeds. Those of "/" stay, so that all other commands are checked.
func (s *randomSite) changeFeeds() {
	for _, tenant := range siteTenants {
		s.send(&messages.SetFeed{Tenant: tenant, Prefix: "/"})
	}
	s.send(&messages.SetFeed{
		Tenant: s.tenant, Prefix: oneOf(s, "/m/", "/m/d/"), KeepSeconds: 10 * s.some(3),
		MaxBytes: feed.MinBytes * s.some(3), Remove: s.oneIn(4),
	})
}
