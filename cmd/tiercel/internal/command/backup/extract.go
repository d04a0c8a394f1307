package backup

import (
	"cmp"
	"fmt"
	"os"
	"strings"

	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/cmd/tiercel/internal/repository"
	"tiercel/internal/trust/keyring"
)

func restoreContentCommand() *cli.Command {
	var f targetFlags
	var o repository.RestoreOptions
	cmd := cli.Writes(cli.Tenant(&cli.Command{
		Use:   "restore --from TARGET",
		Short: "Restore a backup into a running cluster",
		Long: `Restores everything into an empty cluster of any shape, or one tenant or prefix into a cluster in
use. Files keep their versions, ETags, metadata and locks, and releases their ids. A new cluster
needs the licence and the keyring of the old one. Run the command again after an interruption.

Files and rules that differ are named and kept, unless you give --overwrite. A directory that now
has another release gets no files of the saved one. With --overwrite the saved release is activated
there, unless that would lose files that were written since. Nothing else is deleted.

Restored credentials are suspended until 'tiercel access resume', and lifecycle rules are paused
until 'tiercel storage lifecycle resume'.

If a directory already has a default retention, restored versions get it unless their own is still
running. In compliance mode that cannot be undone. A default that this restore brings from the
backup locks nothing, and neither does a restore of everything without --overwrite.

` + targetHelp,
		Example: `  tiercel backup restore --from s3://backups/tiercel
  tiercel backup restore --from /mnt/backups/tiercel --prefix /models/llm --into /restored/llm`,
	}, func(c *cli.Call) (err error) {
		if o.Scope, err = f.scope(c); err != nil {
			return err
		}
		if c.Changed("into") && !c.Changed("prefix") {
			return cli.Usagef("--into needs --prefix, which it replaces")
		}
		if o.KeepExisting && o.Overwrite {
			return cli.Usagef("--keep-existing and --overwrite exclude each other")
		}
		// cleanPath drops the trailing slash, and returns "" for the root. But an empty Into means the original place,
		// so the root is restored to "/" below.
		o.IntoDirectory = strings.HasSuffix(o.Into, "/")
		if o.Into, err = cleanPath(c, "into", o.Into); err != nil {
			return err
		}
		if o.Into == o.Prefix {
			o.Into = ""
		} else if c.Changed("into") {
			o.Into = cmp.Or(o.Into, "/")
		}
		done, err := use(c, &f, "restoring", func(r *repository.Repository) (repository.Restored, error) {
			// A prefix lies within one tenant, so open chooses one if none was given. Without a prefix, all are
			// restored.
			b, err := f.open(c, r, &o.Scope, c.Changed("prefix"))
			if err != nil {
				return repository.Restored{}, err
			}
			return b.Restore(c.Context(), c.Conn, o)
		})
		err = c.Show(done, err, func() { printRestored(c, done) })
		// Old versions and locks that the destination could not take fail a restore to the original place.
		if o.Into == "" { // a copy elsewhere is not expected to have them
			done.Failed += done.Unversioned + done.Unlocked
		}
		if err != nil {
			return err
		}
		return incomplete(done.Tally, o.Overwrite)
	}))
	cmd.Flags().Lookup("tenant").Usage = "only this `TENANT` (default: all, or with --prefix the default tenant)"
	cmd.Flags().StringVar(&o.Into, "into", "", "put the files of --prefix at this `PATH`, without its rules")
	cmd.Flags().BoolVar(&o.Overwrite, "overwrite", false, "replace files, refs, rules and settings that differ")
	cmd.Flags().BoolVar(&o.KeepExisting, "keep-existing", false,
		"restore everything into a cluster that has files, and keep those")
	return f.addTo(cmd, "from", "limit", "identity", "at", "prefix")
}

func printTally(c *cli.Call, action string, t repository.Tally) {
	fmt.Fprintf(c, "%s %s (%s) from the backup %s\n", action, cli.Count(t.Files, "file"), cli.Bytes(t.Bytes), t.Backup)
	if t.Unchanged > 0 {
		fmt.Fprintf(c, "found %s unchanged\n", cli.Count(t.Unchanged, "file"))
	}
}

func printRestored(c *cli.Call, r repository.Restored) {
	printTally(c, "restored", r.Tally)
	line := func(n int64, noun, format string) {
		if n > 0 {
			fmt.Fprintf(c, format+"\n", cli.Count(n, noun))
		}
	}
	line(r.Releases, "release", "restored %s")
	line(r.Activated, "release", "activated %s in place of the current one")
	line(r.Credentials, "credential", "suspended %s; review them, and see 'tiercel access resume --help'")
	line(r.Unversioned, "old version", "skipped %s; to get them, enable versioning in the destination first")
	line(r.Unlocked, "lock", "dropped %s, because the destination has no object lock")
	line(r.Retained, "version", "locked %s with the default retention that the destination already had")
	line(r.Private, "public ACL", "dropped %s, because the settings of the bucket forbid that")
	if r.Paused {
		fmt.Fprintln(c, "lifecycle rules are paused for restored data until you run 'tiercel storage lifecycle resume'")
	}
}

// incomplete returns an error unless the destination has all that was asked for.
func incomplete(t repository.Tally, overwrite bool) error {
	switch {
	case t.Failed > 0:
		return model.Errorf(model.CodeUnavailable, "", "%s failed; see above", cli.Count(t.Failed, "item"))
	// Some items are kept even with --overwrite, so the advice below would not help.
	case t.Kept > 0 && overwrite:
		return model.Errorf(model.CodeConflict, "", "kept %s in place of the saved ones; see above",
			cli.Count(t.Kept, "existing item"))
	case t.Kept > 0:
		return model.Errorf(model.CodeConflict, "", "kept %s in place of the saved ones; --overwrite replaces "+
			"files and moves refs", cli.Count(t.Kept, "existing item"))
	}
	return nil
}

func extractCommand() *cli.Command {
	var f targetFlags
	var o repository.ExtractOptions
	var ring string
	cmd := cli.Local(&cli.Command{
		Use:   "extract --from TARGET DIR",
		Short: "Write the files of a backup into a local directory, without a cluster",
		Long: `Writes the plain files below --prefix into DIR: the current version of each, and so the current
release of a model. Encrypted files need the cluster's keyring. Files that are in DIR already are
skipped, so the command continues after an interruption.

` + targetHelp,
		Example: "  tiercel backup extract --from s3://backups/tiercel --prefix /models/llm ./llm",
	}, func(c *cli.Call) (err error) {
		if o.Scope, err = f.scope(c); err != nil {
			return err
		}
		if ring != "" {
			text, err := os.ReadFile(ring)
			if err == nil {
				o.Keyring, err = keyring.Parse(text)
			}
			if err != nil {
				return cli.Usagef("--keyring: %s", cli.Reason(err))
			}
		}
		done, err := use(c, &f, "extracting", func(r *repository.Repository) (repository.Tally, error) {
			// A directory takes the files of only one tenant, so open always chooses one.
			b, err := f.open(c, r, &o.Scope, true)
			if err != nil {
				return repository.Tally{}, err
			}
			return b.Extract(c.Context(), c.Arg(), o)
		})
		if err := c.Show(done, err, func() { printTally(c, "extracted", done) }); err != nil {
			return err
		}
		return incomplete(done, o.Overwrite)
	})
	cmd.Flags().String("tenant", "", "`TENANT` whose files to extract (default: the default tenant, or the only one)")
	cmd.Flags().StringVar(&ring, "keyring", "", "`FILE` with the cluster's keys, for encrypted files")
	cmd.Flags().BoolVar(&o.Overwrite, "overwrite", false, "replace files that differ")
	return f.addTo(cmd, "from", "limit", "identity", "at", "prefix")
}
