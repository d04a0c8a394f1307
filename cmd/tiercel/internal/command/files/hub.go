package files

import (
	"cmp"
	"errors"
	"fmt"
	"os"

	"tiercel/cluster/mirroring"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/cmd/tiercel/internal/hubimport"
	"tiercel/internal/data/upstream"
)

func hubCommand() *cli.Command {
	return cli.Group(&cli.Command{
		Use:   "hub",
		Short: "Import models and datasets from Hugging Face",
		Long: `Every node serves releases to the Hugging Face libraries at /hub. 'tiercel hub import' copies
models there. To fetch them on demand, see --hub-upstream in 'tiercel server --help'.`,
		Example: "  tiercel hub import ~/.cache/huggingface",
	}, importCommand())
}

type importFlags struct {
	hubimport.Options
	hub            upstream.Config
	from, revision string
	noVerify       bool
}

func importCommand() *cli.Command {
	var f importFlags
	cmd := cli.Tenant(&cli.Command{
		Use:   "import SRC",
		Short: "Import a Hugging Face cache, or a repository of another hub",
		Long: `Publishes commits as releases of /models/ORG/NAME or /datasets/ORG/NAME. Each release is named by
its commit, so pinned revisions keep working. main becomes the current release, and other
revisions become tags.

SRC is a cache directory, one repository in it, or one snapshot. With --from, it is ORG/NAME or
datasets/ORG/NAME on that hub, and nothing is written to the local disk.

Files are verified by their hashes. Files that a recent release has are not sent again. After
Ctrl-C or a failure, run the same command again: it resumes, also within a large file.

A commit keeps the files of its first import, even if its release is deleted. A cache has
only the files that were downloaded. An import needs the right to delete releases.`,
		Example: `  tiercel hub import ~/.cache/huggingface
  tiercel hub import Qwen/Qwen3-8B --from https://huggingface.co --exclude onnx/
  tiercel hub import datasets/acme/words --from https://other:8880/hub --revision v2`,
	}, f.run)
	flags := cmd.Flags()
	cli.AddJobs(flags)
	flags.StringVar(&f.from, "from", "", "`URL` of the hub that has the repository SRC")
	flags.StringVar(&f.revision, "revision", "", "`REVISION`: a branch, tag or commit (default: main; all of a cache)")
	flags.StringArrayVar(&f.Include, "include", nil, "import only paths that match `PATTERN`; may be repeated")
	flags.StringArrayVar(&f.Exclude, "exclude", nil, "skip paths that match `PATTERN`, with * and ?; may be repeated")
	flags.BoolVar(&f.noVerify, "no-verify", false, "accept a cache whose blobs are not named by their hashes")
	flags.StringVar(&f.hub.TokenFile, "hub-token", "", "`FILE` with the token for --from; HF_TOKEN is not used")
	flags.StringSliceVar(&f.hub.RedirectHosts, "hub-redirect-hosts", nil,
		"`HOST,…` to which --from may redirect although they are internal or behind a proxy")
	return cli.Writes(cmd)
}

func (f *importFlags) snapshots(c *cli.Call) (_ []hubimport.Snapshot, err error) {
	if f.from == "" {
		if _, err := os.Stat(c.Arg()); err != nil {
			return nil, cli.Usagef("%v; for a repository of a hub, add --from https://huggingface.co", err)
		}
		return hubimport.FromCache(c.Arg(), f.revision, !f.noVerify)
	}
	if f.hub.URL, err = upstream.ParseURL(f.from); err != nil {
		return nil, cli.Usagef("--from %v", err)
	}
	if f.noVerify {
		return nil, cli.Usagef("--no-verify applies only to a cache")
	}
	repo, valid := mirroring.ParseRepo(c.Arg())
	if !valid {
		return nil, cli.Usagef("%q is not a repository such as ORG/NAME or datasets/ORG/NAME", c.Arg())
	}
	return hubimport.FromUpstream(c.Context(), f.hub, repo, cmp.Or(f.revision, mirroring.Main))
}

func (f *importFlags) run(c *cli.Call) error {
	snapshots, err := f.snapshots(c)
	if err != nil {
		return err
	}
	failed := 0
	empty := 0
	for _, s := range snapshots {
		err := f.importOne(c, s)
		switch {
		case err == nil:
			continue
		case len(snapshots) == 1 || c.Context().Err() != nil:
			return err
		case errors.Is(err, hubimport.ErrEmpty):
			empty++
		default:
			failed++
		}
		c.Notef("%s@%.7s was not imported: %v", s.Repo, s.Commit, err)
	}
	// The patterns need not match in every snapshot of a cache, so empty ones fail the command only if all are empty.
	if failed > 0 || empty == len(snapshots) {
		return fmt.Errorf("%d of %d snapshots were not imported", failed+empty, len(snapshots))
	}
	return nil
}

func (f *importFlags) importOne(c *cli.Call, s hubimport.Snapshot) error {
	progress, stop := c.WatchProgress("importing " + s.Repo.String())
	f.Jobs = c.Jobs
	f.Progress = progress
	res, err := hubimport.Import(c.Context(), c.Conn, s, f.Options)
	stop()
	// A file does not match its hash. The advice applies only to a local cache.
	if f.from == "" && model.ReasonOf(err) == upstream.ReasonMismatch {
		return fmt.Errorf("%s; download the file again, or accept it with --no-verify", cli.Reason(err))
	}
	r := res.Release
	text := fmt.Sprintf("imported %s@%s (%s, %s; %s sent)",
		s.Repo, s.Commit, cli.Count(r.Files, "file"), cli.Bytes(r.SizeBytes), cli.Bytes(res.SentBytes))
	if res.Existed {
		text = fmt.Sprintf("%s@%s is already imported", s.Repo, s.Commit)
	}
	// CommitFiles is the number of files that the commit has upstream. It is 0 if the cache does not record that.
	if res.CommitFiles == 0 {
		text += "\n  may be partial: a cache has only the files that were downloaded"
	} else if r.Files < int64(res.CommitFiles) {
		text += fmt.Sprintf("\n  partial: %d of %d files", r.Files, res.CommitFiles)
	}
	if !r.Current {
		text += fmt.Sprintf("\n  to serve it as main: tiercel release activate %s %.12s", r.Directory, s.Commit)
	}
	return c.Result(res, err, "%s\n", text)
}
