package release

import (
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// Deletions are the sorted relative paths that a commit deletes. Those of folders end with "/".
type Deletions []string

// Cover reports whether a file, or one of its folders, is deleted.
func (d Deletions) Cover(path string) bool {
	for end := len(path); end > 0; end = strings.LastIndexByte(path[:end-1], '/') + 1 {
		if _, found := slices.BinarySearch(d, path[:end]); found {
			return true
		}
	}
	return false
}

// checkCommit checks the fields of a PUBLISH that concern commits.
func checkCommit(m *messages.ChangeRelease) error {
	switch {
	case !m.Commit && len(m.Delete) == 0:
		return nil
	case !m.Commit || (m.Inactive && m.Branch == "") || !slices.IsSorted(m.Delete):
		return invalid("only a commit has deletions, which must be sorted, and only one on a branch is inactive")
	case model.StagingOf(m.From) != m.From || model.Destination(m.From) != m.Directory:
		return invalid("a commit takes its files from a staging area of the same directory")
	}
	size := 0
	for i, path := range m.Delete {
		size += len(path)
		if i == model.MaxCommitDeletions || size > model.MaxCommitDeletionBytes {
			return invalid("a commit deletes at most %d paths with %d KiB in total; delete whole folders, "+
				"or make several commits", model.MaxCommitDeletions, model.MaxCommitDeletionBytes>>10)
		}
		if err := model.CheckPath(m.Directory + strings.TrimSuffix(path, "/")); err != nil {
			return err
		}
	}
	return nil
}
