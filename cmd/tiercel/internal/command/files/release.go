package files

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
)

func releaseCommand() *cli.Command {
	return cli.Group(&cli.Command{
		Use:   "release",
		Short: "Publish a directory atomically, and manage its releases",
		Long: `A release is a named, immutable state of a directory, such as a model or a checkpoint. Its
readers never see a mix of old and new files. The release that was published or activated last
is the current one; "latest" stands for it. Releases share the bytes of unchanged files.

'tiercel put --release' uploads and publishes a local directory. 'tiercel get' and 'tiercel ls'
read a release with --release. 'tiercel storage lifecycle set --keep-releases' deletes old releases.`,
		Example: `  tiercel put ./checkpoint /models/llm --release step-900
  tiercel get /models/llm ./llm --release latest
  tiercel release ls /models/llm
  tiercel release activate /models/llm step-800`,
	}, publishCommand(), listReleasesCommand(), showReleaseCommand(), diffCommand(), activateCommand(),
		keepCommand(), tagCommand(), untagCommand(), branchCommand(), unbranchCommand(),
		cli.Writes(removeReleaseCommand()))
}

func publishCommand() *cli.Command {
	var request api.PublishRequest
	var files int64
	cmd := cli.Tenant(&cli.Command{
		Use:   "publish PATH NAME",
		Short: "Publish files that are already stored",
		Long: `Publishes the present content of the directory PATH as the release NAME. With --from, the files
of that staging directory replace the content of PATH, and no bytes are copied.

A name has letters, digits and the characters "._-=+,". Repeating the command changes nothing.`,
		Example: `  tiercel release publish /models/llm v1
  tiercel release publish /models/llm step-900 --from /models/incoming --expect-files 9`,
	}, func(c *cli.Call) error {
		request.Directory = c.Args[0]
		request.Name = c.Args[1]
		request.IfCurrent = ifCurrent(c)
		request.From = cli.RemotePath(request.From)
		// An empty value, as from an unset shell variable, must not count as an omitted flag: the command would publish
		// other files, replace the current release, or skip the check.
		if c.Changed("from") && request.From == "" {
			return cli.Usagef("--from is empty; name the staging directory, or omit the flag")
		}
		if c.Changed("branch") && request.Branch == "" {
			return cli.Usagef("--branch is empty; name the branch, or omit the flag")
		}
		if c.Changed("expect-digest") && request.ExpectDigest == "" {
			return cli.Usagef("--expect-digest is empty; give the digest, or omit the flag")
		}
		if c.Changed("expect-files") {
			request.ExpectFiles = &files
		}
		release, err := c.Conn.PublishReporting(c.Context(), request, func(p api.HashProgress) {
			noteHashing(c, p)
		})
		// publishedText would take this for a repeated publish of a release that has been replaced since.
		if request.Inactive && !release.Current {
			return c.Result(release, err, "published %s, which is not current\nid: %s\n", releaseText(release),
				release.ID)
		}
		return c.Result(release, err, "%s\n", publishedText(release))
	})
	flags := cmd.Flags()
	flags.StringVar(&request.From, "from", "", "staging `PATH` on the server whose files become the release")
	flags.Int64Var(&files, "expect-files", 0, "fail unless the release has exactly `N` files")
	flags.StringVar(&request.ExpectDigest, "expect-digest", "", "fail unless the files have this `DIGEST` (sha256:…)")
	flags.BoolVar(&request.Keep, "keep", false, "exempt the release from lifecycle rules")
	flags.StringVarP(&request.Message, "message", "m", "", "`TEXT` that describes the release")
	flags.StringVar(&request.Branch, "branch", "", "publish on the branch `NAME`, and keep the current release")
	flags.BoolVar(&request.Inactive, "inactive", false, "keep the current release and the plain files")
	addIfCurrent(cmd)
	cli.CompletePathFlag(cmd, "from")
	return cmd
}

func addIfCurrent(cmd *cli.Command) {
	cmd.Flags().String("if-current", "", "fail unless the release `NAME` is current; '' requires that none is")
}

// ifCurrent returns the value of --if-current, or nil without the flag. An empty value is a condition, too: that no
// release is current.
func ifCurrent(c *cli.Call) *string {
	if !c.Changed("if-current") {
		return nil
	}
	return new(c.Flags().Lookup("if-current").Value.String())
}

// releaseText describes a release: "step-900 of /models/llm/ (9 files, 1.5 GiB)".
func releaseText(r api.Release) string {
	return fmt.Sprintf("%s of %s (%s, %s)",
		cmp.Or(r.Label, r.Name), r.Directory, cli.Count(r.Files, "file"), cli.Bytes(r.SizeBytes))
}

// publishedText describes the result of a publish, with the id that a deployment pins.
func publishedText(r api.Release) string {
	text := "published " + releaseText(r)
	switch {
	case r.Current:
	case len(r.Branches) > 0:
		text += " on the branch " + strings.Join(r.Branches, ", ")
	default:
		text = releaseText(r) + " was published earlier and is not current; see 'tiercel release activate --help'"
	}
	text += "\nid: " + r.ID
	if r.Warning != "" {
		text += "\nwarning: " + r.Warning
	}
	return text
}

func listReleasesCommand() *cli.Command {
	return cli.Tenant(&cli.Command{
		Use:   "ls PATH",
		Short: "List the releases of a directory",
		Long: `Lists the releases of the directory PATH, newest first. 'tiercel ls --release' lists their files.
If PATH has none, it lists the directories below PATH that have releases.`,
		Example: "  tiercel release ls /models/llm",
	}, func(c *cli.Call) error {
		list, err := c.Conn.Releases(c.Context(), c.Args[0])
		if len(list.Directories) > 0 {
			return c.Result(list, err, "%s has no releases, but these directories do:\n%s\n", c.Args[0],
				strings.Join(list.Directories, "\n"))
		}
		if err != nil || c.JSON || len(list.Releases) == 0 {
			return c.Result(list, err, "%s has no releases; see 'tiercel release --help'.\n", c.Args[0])
		}
		const header = "NAME\tCOMMIT\tCREATED (UTC)\tFILES\tSIZE\tSTATE\tTAGS\tAUTHOR\tMESSAGE"
		for row, r := range cli.Table(c, header, list.Releases) {
			var state []string
			if r.Current {
				state = append(state, "current")
			}
			if r.UpstreamFiles > 0 {
				// A mirrored release fetches its files on demand. Files also counts the stored listing of the commit.
				state = append(state, fmt.Sprintf("%d of %d fetched", r.Files-1, r.UpstreamFiles))
			}
			if r.Keep {
				state = append(state, "keep")
			}
			for _, branch := range r.Branches {
				state = append(state, "head of "+branch)
			}
			title, _, _ := strings.Cut(r.Message, "\n")
			commit := r.ID // as the hub shows it
			// An imported or mirrored release is named by its upstream commit.
			if model.IsReleaseID(r.Name) {
				commit = r.Name
			}
			row(cmp.Or(r.Label, r.Name), fmt.Sprintf("%.8s", commit),
				r.CreatedAt.Time().UTC().Format(time.DateTime), r.Files, cli.Bytes(r.SizeBytes),
				cmp.Or(strings.Join(state, ", "), "-"), cmp.Or(strings.Join(r.Tags, " "), "-"), cmp.Or(r.Author, "-"),
				fmt.Sprintf("%.72s", cmp.Or(strings.Join(strings.Fields(title), " "), "-")))
		}
		return nil
	})
}

func diffCommand() *cli.Command {
	return cli.Tenant(&cli.Command{
		Use:   "diff PATH RELEASE [RELEASE]",
		Short: "Show the files that differ between two releases",
		Long: `Lists the files that were added, removed or changed from the first release of the directory PATH
to the second. Without a second release, it compares with the current one.`,
		Example: "  tiercel release diff /models/llm step-800 step-900\n  tiercel release diff /models/llm step-800",
	}, func(c *cli.Call) error {
		to := api.LatestRelease
		if len(c.Args) > 2 {
			to = c.Args[2]
		}
		diff, err := c.Conn.DiffReleases(c.Context(), c.Args[0], c.Args[1], to)
		if err != nil || c.JSON || len(diff.Changes) == 0 {
			return c.Result(diff, err, "%s and %s have the same files.\n", c.Args[1], to)
		}
		for row, change := range cli.Table(c, "CHANGE\tSIZE\tPATH", diff.Changes) {
			row(change.Change, cli.Bytes(change.SizeBytes), change.Path)
		}
		return nil
	})
}

func activateCommand() *cli.Command {
	cmd := cli.Tenant(&cli.Command{
		Use:   "activate PATH RELEASE",
		Short: "Make an existing release the current one",
		Long: `Makes RELEASE the current release of the directory PATH. The plain files of PATH become those of
the release; files that are not in the release are deleted. No bytes are copied. Use it to roll
back, or to promote the head of a branch.`,
		Example: `  tiercel release activate /models/llm step-800
  tiercel release activate /models/llm step-800 --if-current step-900`,
	}, func(c *cli.Call) error {
		release, err := c.Conn.Activate(c.Context(),
			api.ActivateRequest{Directory: c.Args[0], Name: c.Args[1], IfCurrent: ifCurrent(c)})
		return c.Result(release, err, "activated %s\n", releaseText(release))
	})
	addIfCurrent(cmd)
	return cmd
}

func keepCommand() *cli.Command {
	var off bool
	cmd := cli.Tenant(&cli.Command{
		Use:   "keep PATH RELEASE",
		Short: "Exempt a release from lifecycle rules",
		Long: `Marks a release of the directory PATH so that --keep-releases of a lifecycle rule does not delete
it. 'tiercel release rm' still does.`,
		Example: "  tiercel release keep /models/llm step-900\n  tiercel release keep /models/llm step-900 --off",
	}, func(c *cli.Call) error {
		release, err := c.Conn.KeepRelease(c.Context(), c.Args[0], c.Args[1], !off)
		if off {
			return c.Result(release, err, "lifecycle rules may delete %s\n", releaseText(release))
		}
		return c.Result(release, err, "lifecycle rules will not delete %s\n", releaseText(release))
	})
	cmd.Flags().BoolVar(&off, "off", false, "remove the mark")
	return cmd
}

func tagCommand() *cli.Command {
	var move bool
	cmd := cli.Tenant(&cli.Command{
		Use:   "tag PATH RELEASE TAG",
		Short: "Give a release a further name",
		Long: `Adds a tag to a release of the directory PATH. Readers can use the tag like its name, and
--keep-releases of a lifecycle rule does not delete a tagged release.`,
		Example: "  tiercel release tag /models/llm latest v1.0\n  tiercel release tag /models/llm v2 best --move",
	}, func(c *cli.Call) error {
		release, err := c.Conn.TagRelease(c.Context(),
			api.TagRequest{Directory: c.Args[0], Name: c.Args[1], Tag: c.Args[2], Move: move, IfCurrent: ifCurrent(c)})
		return c.Result(release, err, "tagged %s as %s\n", releaseText(release), c.Args[2])
	})
	cmd.Flags().BoolVar(&move, "move", false, "take the tag from the release that has it")
	cmd.Flags().String("if-current", "", "with --move, fail unless the release `NAME` has the tag")
	return cmd
}

func untagCommand() *cli.Command {
	return cli.Tenant(&cli.Command{
		Use:     "untag PATH TAG",
		Short:   "Remove a tag",
		Long:    "Removes a tag from a release of the directory PATH. A lifecycle rule may then delete the release.",
		Example: "  tiercel release untag /models/llm best",
	}, func(c *cli.Call) error {
		err := c.Conn.UntagRelease(c.Context(), c.Args[0], c.Args[1])
		return c.Result(map[string]string{"tag": c.Args[1]}, err, "removed the tag %s\n", c.Args[1])
	})
}

func branchCommand() *cli.Command {
	var from string
	cmd := cli.Tenant(&cli.Command{
		Use:   "branch PATH RELEASE BRANCH",
		Short: "Create or move a branch",
		Long: `Makes RELEASE the head of a branch of the directory PATH. A release that is published on a branch
changes neither the current release nor the plain files. Readers use the branch like a name, and
'tiercel release activate PATH BRANCH' promotes it. Moving a branch needs --if-current.`,
		Example: `  tiercel release branch /models/llm latest dev
  tiercel release branch /models/llm v2 dev --if-current v3`,
	}, func(c *cli.Call) error {
		release, err := c.Conn.SetBranch(c.Context(),
			api.BranchRequest{Directory: c.Args[0], Name: c.Args[1], Branch: c.Args[2], IfCurrent: from})
		return c.Result(release, err, "the branch %s is at %s\n", c.Args[2], releaseText(release))
	})
	cmd.Flags().StringVar(&from, "if-current", "", "move the branch if the release `NAME` is its head")
	return cmd
}

func unbranchCommand() *cli.Command {
	return cli.Tenant(&cli.Command{
		Use:     "unbranch PATH BRANCH",
		Short:   "Remove a branch",
		Long:    "Removes a branch of the directory PATH. Its releases stay, but a lifecycle rule may delete them.",
		Example: "  tiercel release unbranch /models/llm dev",
	}, func(c *cli.Call) error {
		err := c.Conn.DeleteBranch(c.Context(), c.Args[0], c.Args[1])
		return c.Result(map[string]string{"branch": c.Args[1]}, err, "removed the branch %s\n", c.Args[1])
	})
}

func removeReleaseCommand() *cli.Command {
	return cli.Tenant(&cli.Command{
		Use:   "rm PATH RELEASE",
		Short: "Delete a release",
		Long: `Deletes a release of the directory PATH, and frees the bytes that only it holds. Downloads in
progress complete. The plain files of PATH stay, even if it is the current release. RELEASE is a name
as 'tiercel release ls' shows it, or a full id.`,
		Example: "  tiercel release rm /models/llm step-800",
	}, func(c *cli.Call) error {
		list, err := c.Conn.Releases(c.Context(), c.Args[0])
		if model.CodeOf(err) == model.CodePermissionDenied { // the right to delete does not include that to list
			err = c.Conn.DeleteRelease(c.Context(), c.Args[0], c.Args[1])
			return c.Result(map[string]string{"name": c.Args[1]}, err, "deleted %s\n", c.Args[1])
		}
		if err != nil {
			return err
		}
		r, err := releaseToRemove(list.Releases, c.Args[0], c.Args[1])
		if err != nil {
			return err
		}
		// Deleting by id removes the release that was listed, even if its name has a new meaning by now. The server
		// refuses an id that several releases share; the name is then used, if the user has given it.
		err = c.Conn.DeleteRelease(c.Context(), r.Directory, r.ID)
		if model.ReasonOf(err) == "shared_id" && r.Name == c.Args[1] {
			err = c.Conn.DeleteRelease(c.Context(), r.Directory, r.Name)
		}
		if err == nil && r.Current && len(list.Releases) > 1 && !c.JSON && !c.Quiet {
			defer c.Notef("no release is current now; 'tiercel release activate %s NAME' chooses one", r.Directory)
		}
		return c.Result(r, err, "deleted %s\n", releaseText(r))
	})
}

// releaseToRemove returns the release with a name or a full id, or else the only one with that label. The label is what
// 'tiercel release ls' shows in place of the name, and need not be unique.
func releaseToRemove(all []api.Release, dir, ref string) (found api.Release, _ error) {
	var labelled []string
	for _, r := range all {
		if r.Name == ref || r.ID == ref {
			return r, nil
		}
		if r.Label == ref && ref != "" {
			found = r
			labelled = append(labelled, r.Name)
		}
	}
	switch len(labelled) {
	case 0:
		return found, model.Errorf(model.CodeNotFound, "release rm",
			"%s has no release named %q; see 'tiercel release ls %[1]s'", dir, ref)
	case 1:
		return found, nil
	}
	return found, model.Errorf(model.CodeConflict, "release rm",
		"several releases are shown as %s; name one of these, newest first: %s", ref, strings.Join(labelled, ", "))
}

// releaseFlag returns the value of --release. An empty value, as from an unset variable, must not mean the plain files.
func releaseFlag(c *cli.Call) (string, error) {
	name := c.Flags().Lookup("release").Value.String()
	if name == "" && c.Changed("release") {
		return "", cli.Usagef("--release is empty; give the name of a release")
	}
	return name, nil
}
