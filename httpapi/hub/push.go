package hub

import (
	"context"
	"crypto/sha1" //nolint:gosec // clients compare small files by Git's hash
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path"
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/httpapi/hub/card"
	"tiercel/httpapi/hub/gitignore"
	"tiercel/httpapi/parse"
	"tiercel/internal/data/commit"
	"tiercel/internal/data/download"
	"tiercel/internal/data/releases"
	"tiercel/internal/data/xet"
	"tiercel/internal/env"
)

// A push has three steps: preupload, the transfer of large files by LFS or Xet, and the commit with the small files.

// minLargeBytes is the size from which a file is transferred before its commit.
const minLargeBytes = 1 << 20

// isLargeType reports whether files with an extension are transferred before their commit at any size, as on the public
// hub. Clients rely on that: datasets deletes each shard before the commit.
var isLargeType = oneOf(".parquet", ".arrow", ".safetensors", ".gguf", ".bin")

// offeredFile is a file in the request of preupload.
type offeredFile struct {
	Path   string `json:"path"`
	Size   uint64 `json:"size"`
	Sample []byte `json:"sample,omitempty"` // its first bytes
}

// inline reports whether a file travels in the body of its commit.
func (f offeredFile) inline() bool {
	return f.Size == 0 || (f.Size < minLargeBytes && !isLargeType(path.Ext(f.Path)))
}

// plannedFile is a file in the response of preupload.
type plannedFile struct {
	offeredFile
	Mode   string `json:"uploadMode"`
	Ignore bool   `json:"shouldIgnore"`
	OID    string `json:"oid,omitempty"` // of the current file; a client leaves out an equal one
}

// preupload tells a client how to send each file.
func (c call) preupload() error {
	repo, err := c.beginPush(c.revision)
	if err != nil {
		return err
	}
	var req struct {
		Files         []offeredFile
		GitIgnore     *string
		GitAttributes string // proposes modes, which do not affect what is stored; the commit has the file
	}
	if err := c.readJSON(&req); err != nil {
		return err
	}
	ignore, err := c.gitIgnore(repo, req.GitIgnore)
	if err != nil {
		return err
	}
	planned := []plannedFile{}
	// buffer is the most memory that compareAll needs for one file: to hash an inline one, or for Index.Note.
	buffer := uint64(0)
	for _, offered := range req.Files {
		f := plannedFile{offeredFile: offered, Mode: "lfs"}
		buffer = max(buffer, xet.NoteBytes)
		if f.inline() {
			f.Mode = "regular"
			buffer = max(buffer, f.Size)
		}
		if err := repo.CheckPath(f.Path); err != nil {
			return err
		}
		if f.Ignore, err = ignore.Matches(f.Path); err != nil {
			return err
		}
		planned = append(planned, f)
	}
	if err := c.memory.Take(int64(buffer) * int64(min(len(planned), commit.Parallel))); err != nil {
		return err
	}
	if err := c.compareAll(repo, planned); err != nil {
		return err
	}
	// A client that finds all files unchanged sends no commit, and some clients then fail. Withhold the OID of one
	// file, so that it counts as changed. A commit that changes nothing makes no release.
	if i := slices.IndexFunc(planned, func(f plannedFile) bool { return !f.Ignore }); i >= 0 && c.mustCommit() {
		planned[i].OID = ""
	}
	return c.AnswerValue(map[string]any{"files": planned})
}

// mustCommit reports whether the client fails if it finds no changed file: it then makes a URL that it cannot parse.
// That happens with a name without an organization, and with versions 0.x of huggingface_hub.
func (c call) mustCommit() bool {
	return !strings.Contains(c.spelling(), "/") || strings.Contains(string(c.HTTP.UserAgent()), "hf_hub/0.")
}

// compareAll compares files with those of the current release. A client uploads a large file before it looks at its
// OID, so the index must let Xet recognize an unchanged one. After an error of the index, it is sent again.
func (c call) compareAll(repo commit.Repo, planned []plannedFile) error {
	index := xet.IndexOf(repo.Pending)
	// A path is compared once, however often a request repeats it. Its repeats get no OID, so a client sends them.
	first := map[string]*plannedFile{}
	for i := range slices.Backward(planned) {
		first[planned[i].Path] = &planned[i]
	}
	compare := func(ctx context.Context, f *plannedFile) error {
		if first[f.Path] != f {
			f.Sample = nil
			return nil
		}
		old, err := repo.Stat(ctx, f.Path)
		if err != nil {
			return err
		}
		f.compare(ctx, c.Env.Gateway, old)
		if f.Size >= minLargeBytes {
			_ = index.Note(ctx, f.Path, old, f.Sample)
		}
		// The response has the fields of the request, but should not repeat the sample.
		f.Sample = nil
		return nil
	}
	if err := commit.Each(c.BaseContext(), env.Live{}, c.timeout(), planned, compare); err != nil {
		return err
	}
	// compare has corrected Ignore only in the first entry of each path.
	for i := range planned {
		planned[i].Ignore = first[planned[i].Path].Ignore
	}
	return nil
}

// copyContent writes a file of the repository to w.
func copyContent(ctx context.Context, gw download.Gateway, f commit.File, w io.Writer) error {
	source, err := f.Permit.Source(gw, f.Path, f.Row)
	if err != nil {
		return err
	}
	return source.CopyTo(ctx, w)
}

// compare sets the fields that depend on the current file.
func (f *plannedFile) compare(ctx context.Context, gw download.Gateway, old commit.File) {
	f.Ignore = f.Ignore && old.Row == nil && f.Path != ".gitignore" // as in Git, a tracked file is not ignored
	switch {
	// The file is new or has another size. It gets no OID, so the client sends it.
	case old.Row == nil || old.Row.SizeBytes != f.Size:
	case !f.inline():
		f.OID = sha256Of(old.Row)
	default:
		// For an inline file, the client compares the hash that Git gives a blob.
		sum := sha1.New()
		sum.Write(fmt.Appendf(nil, "blob %d\x00", f.Size))
		if copyContent(ctx, gw, old, sum) == nil { // an unreadable file is sent again
			f.OID = hex.EncodeToString(sum.Sum(nil))
		}
	}
}

// gitIgnore returns the .gitignore of the push, or else that of the repository.
func (c call) gitIgnore(repo commit.Repo, pushed *string) (*gitignore.Ignore, error) {
	if pushed != nil {
		if len(*pushed) > gitignore.MaxBytes {
			return nil, gitignore.ErrTooLarge
		}
		return gitignore.Parse(*pushed), nil
	}
	var text strings.Builder
	stored, err := repo.Stat(c.Context(), ".gitignore")
	if stored.Row.GetSizeBytes() > gitignore.MaxBytes {
		return nil, gitignore.ErrTooLarge
	}
	if stored.Row != nil {
		err = copyContent(c.Context(), c.Env.Gateway, stored, &text)
	}
	return gitignore.Parse(text.String()), err
}

// commit publishes a change of the current release.
func (c call) commit() error {
	repo, err := c.beginPush(c.revision)
	if err != nil {
		return err
	}
	body, err := c.openBody()
	if err != nil {
		return err
	}
	defer body.Close()
	read := func(ctx context.Context, draft *commit.Draft) (string, error) { return readCommit(ctx, body, draft) }
	r, err := commit.Apply(c.BaseContext(),
		commit.Request{Repo: repo, Author: c.Who.Name, Read: read, Reserve: c.reserve})
	switch model.ReasonOf(err) {
	// The commit deletes a path that the current release lacks.
	case model.ReasonNoEntry:
		return notFound(c.Call, entryNotFound, "%s", parse.MessageOf(err))
	case model.ReasonIfCurrent:
		return model.Errorf(model.CodePreconditionFailed, "commit",
			"parent_commit is not the head of the branch; read the repository again, and repeat the change")
	}
	if err != nil {
		if err := body.Failure(); err != nil {
			return err
		}
		return c.nameUnpublished(err)
	}
	// A push ends the client's load, because a process expects to load what it has pushed.
	c.recordStep(c.cookieStep(), r, nil)
	if warning := releases.Warning(r); warning != "" {
		c.HTTP.Response.Header.Set("X-HF-Warning", c.apiURL()+"; "+headerText(warning))
	}
	id := releases.CommitID(r)
	c.AuditDetail = fmt.Sprintf("release %s (%s)", releases.Label(r), id)
	return c.AnswerValue(map[string]any{"success": true, "commitOid": id, "commitUrl": c.repoURL() + "/commit/" + id})
}

// validateCard checks the metadata of a README.md, before a client uploads anything.
func (c call) validateCard() error {
	var req struct{ Content, RepoType string } // all types have the same rules
	err := c.readJSON(&req)
	// A body that is too large leaves Content empty, and so passes without a check.
	if err != nil && model.CodeOf(err) != model.CodeTooLarge {
		return err
	}
	problems := map[string][]map[string]string{"errors": {}, "warnings": {}}
	status := http.StatusOK
	switch err = c.hub.cards.Validate(c.Context(), c.Owner(), []byte(req.Content)); {
	// The card could not be checked, and may be valid. An error would stop the push.
	case errors.Is(err, card.ErrTooLarge), errors.Is(err, card.ErrBusy):
		problems["warnings"] = []map[string]string{{"message": err.Error()}}
	case err != nil:
		problems["errors"] = []map[string]string{{"message": err.Error()}}
		status = http.StatusBadRequest
	}
	return c.AnswerValueAs(status, problems)
}
