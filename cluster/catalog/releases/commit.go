package releases

import (
	"cmp"
	"slices"
	"strings"

	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// A commit is a publish whose source is a staging area on top of a base: the current release or the branch's head
// when it begins (decision 77). Until it ends, that ref cannot move, and no release of the directory can be deleted.

func baseOf(a *activation) string { return release.FilesDir(a.Request.Directory, a.Base) }

// beginCommit chooses the base of a commit, and stores its deletions. The activation must start if it returns nil.
func (c *State) beginCommit(a *activation, deleted release.Deletions) *messages.CommandResult {
	m := a.Request
	cannotStart := c.checkCanStart(a)
	notCurrent := c.checkCurrent(m)
	if refused := cmp.Or(cannotStart, notCurrent); refused != nil {
		return refused
	}
	own := DirKey(m.Tenant, m.Directory)
	// This finds an inner directory with releases. A commit would replace its plain files, too.
	if next, _ := c.Seek(own + "\x00"); strings.HasPrefix(next, own) {
		return refusal.New(model.ReasonNestedReleases, "directory", m.Directory)
	}
	a.Base = c.head(m).GetKey()
	// The first commit of a directory needs no base, but a commit cannot create a branch.
	if a.Base == "" && m.Branch != "" {
		return noRelease(m.Directory, "on the branch "+m.Branch)
	}
	for _, path := range deleted {
		// A deletion names one file, or with a final slash all files of a folder. Has searches for a prefix.
		exists := c.Exists
		if strings.HasSuffix(path, "/") {
			exists = c.Has
		}
		if !exists(namespace.FileKey(m.Tenant, baseOf(a)+path)) {
			return refusal.New(model.ReasonNoEntry, "path", path)
		}
		if c.Work().Bytes > 2*table.BudgetBytes {
			return refusal.New("too_many_deletions")
		}
	}
	if len(deleted) > 0 {
		table.CommitDeletions.Put(c, rowName(m.Tenant, m.Directory), &messages.CommitDeletionsRow{Paths: deleted})
	}
	return nil
}

// deletionsOf returns the deletions of a commit whose passes still need them.
func (c *State) deletionsOf(a *activation) release.Deletions {
	if !a.Request.Commit || Committed(a) {
		return nil
	}
	return table.CommitDeletions.Get(c, rowName(a.Request.Tenant, a.Request.Directory)).GetPaths()
}

// commitPage is Page for the files that the release of a commit will have.
func (c *State) commitPage(a *activation, deleted release.Deletions) (files []*messages.ListedFile, next string) {
	files, next = c.Page(a.Request.Tenant, a.Request.From, a.Cursor)
	if grows(a) {
		files = slices.DeleteFunc(files, func(f *messages.ListedFile) bool { return f.Row.Version > a.Began })
	}
	base, baseNext := c.Page(a.Request.Tenant, baseOf(a), a.Cursor)
	// The two pages end at different paths. The merged one ends at the earlier, and the rest is read again.
	if next == "" || (baseNext != "" && baseNext < next) {
		next = baseNext
	}
	base = slices.DeleteFunc(base, func(f *messages.ListedFile) bool { return deleted.Cover(f.Path) })
	files = slices.DeleteFunc(append(files, base...), func(f *messages.ListedFile) bool {
		return next != "" && f.Path >= next
	})
	// The staged files come first and the sort is stable, so a staged file wins over the base's file of the same path.
	slices.SortStableFunc(files, func(x, y *messages.ListedFile) int { return strings.Compare(x.Path, y.Path) })
	return slices.CompactFunc(files, func(x, y *messages.ListedFile) bool { return x.Path == y.Path }), next
}

// inSource reports whether the source has a file for the release. The staging area of a growing mirror stays open, so
// files that have arrived there since the activation began do not count.
func (c *State) inSource(a *activation, path string) bool {
	key := namespace.FileKey(a.Request.Tenant, sourceOf(a)+path)
	return c.Exists(key) && (!grows(a) || c.FileAt(key).GetVersion() <= a.Began)
}

// inherited reports whether a file of the new release comes from the base of a commit.
func (c *State) inherited(a *activation, f *messages.ListedFile) bool {
	return a.Base != "" && !c.inSource(a, f.Path)
}

// checkFolders rejects a file of a commit if one of its folders is a file, too. It accepts conflicts within the base.
func (c *State) checkFolders(a *activation, f *messages.ListedFile, deleted release.Deletions) *messages.CommandResult {
	if !a.Request.Commit {
		return nil
	}
	for end := strings.LastIndexByte(f.Path, '/'); end > 0; end = strings.LastIndexByte(f.Path[:end], '/') {
		folder := f.Path[:end]
		inBase := c.Exists(namespace.FileKey(a.Request.Tenant, baseOf(a)+folder)) && !deleted.Cover(folder)
		// A staged file at the folder's path always conflicts. A file of the base conflicts only with a staged file
		// below.
		if c.inSource(a, folder) || (inBase && !c.inherited(a, f)) {
			return refusal.New(model.ReasonPathConflict, "path", folder)
		}
	}
	return nil
}

// checkPublished rejects a plain file that a commit would delete or revert although it does not name it. The refusal
// has the path only as a detail, because the client may lack the right to list the directory.
func (c *State) checkPublished(a *activation, f *messages.ListedFile) *messages.CommandResult {
	// The commit names a file that it has staged. It leaves alone one that was written after it began.
	if c.inSource(a, f.Path) || f.Row.VersionID() > a.Began {
		return nil
	}
	base := c.fileIn(a, baseOf(a), f)
	// A change of tier stores the content again, so only its checksum can be compared.
	if !messages.Differ(base, f.Row) && (sameRecords(base, f.Row) || messages.EqualContent(base, f.Row) ||
		base.Tier != f.Row.Tier) {
		return nil
	}
	return refusal.New(model.ReasonUnpublishedFiles, "directory", a.Request.Directory, "path", f.Path)
}
