package hubimport

import (
	"context"
	"io"
	"regexp"
	"slices"
	"strings"

	"tiercel/cluster/mirroring"
	"tiercel/cluster/model"
	"tiercel/internal/data/upstream"
)

// Snapshot has files of one commit.
type Snapshot struct {
	Repo   mirroring.Repo
	Commit string

	refs   []string        // the revisions that mean the commit
	files  []upstream.File // without an algorithm if the hash is unknown
	total  int             // files of the whole commit; 0: unknown
	origin string
	open   func(ctx context.Context, f upstream.File, offset int64) (io.ReadCloser, error)
	err    error // why it cannot be imported
}

// FromUpstream returns a revision of a hub's repository.
func FromUpstream(ctx context.Context, cfg upstream.Config, repo mirroring.Repo, revision string) ([]Snapshot, error) {
	hub := upstream.New(cfg)
	commit, err := hub.Resolve(ctx, repo, revision)
	if err != nil {
		return nil, err
	}
	files, err := hub.Files(ctx, repo, commit, model.MaxReleaseFiles)
	return []Snapshot{{
		Repo: repo, Commit: commit, refs: []string{revision}, files: files, total: len(files), origin: cfg.URL.String(),
		open: func(ctx context.Context, f upstream.File, offset int64) (io.ReadCloser, error) {
			return hub.Open(ctx, repo, commit, f, offset), nil
		},
	}}, err
}

// selected returns the files that the patterns choose.
func selected(files []upstream.File, include, exclude []string) []upstream.File {
	included := compile(include)
	excluded := compile(exclude)
	return slices.DeleteFunc(slices.Clone(files), func(f upstream.File) bool {
		return (len(include) > 0 && !included.MatchString(f.Path)) || excluded.MatchString(f.Path)
	})
}

// compile joins patterns. As in `hf download`, "*" also matches "/", and "dir/" means "dir/*".
func compile(patterns []string) *regexp.Regexp {
	var all []string
	for _, p := range patterns {
		if strings.HasSuffix(p, "/") {
			p += "*"
		}
		all = append(all, strings.NewReplacer(`\*`, ".*", `\?`, ".").Replace(regexp.QuoteMeta(p)))
	}
	// A pattern that is not valid UTF-8 would make MustCompile panic. Without patterns, no path matches.
	return regexp.MustCompile(strings.ToValidUTF8("^("+strings.Join(all, "|")+")$", "."))
}
