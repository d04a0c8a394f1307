package backup

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/cmd/tiercel/internal/repository"
)

func createCommand() *cli.Command {
	var f targetFlags
	var o repository.CreateOptions
	cmd := cli.Writes(cli.Tenant(&cli.Command{
		Use:   "create --to TARGET",
		Short: "Back up files, releases and settings, with their content",
		Long: `Saves the cluster at one point in time, while clients write. It stores only content that TARGET
does not have yet, so it also continues an interrupted backup. It never changes or deletes an
earlier one. A file that cannot be read is named, the rest is saved, and the exit status is 1.

Encrypted files stay encrypted, so keep a copy of the keyring. With --recipient, everything is
encrypted, including names; restoring then also needs the private age key. With --signing-key,
the other commands can reject backups that another writer of TARGET has forged.

` + targetHelp,
		Example: `  tiercel backup create --to /mnt/backups/tiercel
  tiercel backup create --to s3://backups/tiercel --prefix /models --limit 100MB/s`,
	}, func(c *cli.Call) (err error) {
		if o.Scope, err = f.scope(c); err != nil {
			return err
		}
		made, err := use(c, &f, "saving", func(r *repository.Repository) (repository.Created, error) {
			return r.Create(c.Context(), c.Conn, o)
		})
		if err != nil {
			return err
		}
		err = c.Show(show(made.BackupManifest), nil, func() { printCreated(c, made) })
		if made.UnreadableFiles > 0 {
			return model.Errorf(model.CodeUnavailable, "", "the backup %s is incomplete: %s could not be read",
				made.Id, cli.Count(made.UnreadableFiles, "file"))
		}
		return err
	}))
	cmd.Flags().Lookup("tenant").Usage = "only this `TENANT` (default: all)"
	cmd.Flags().BoolVar(&o.Tier3, "include-tier3", false, "also save rebuildable files")
	cmd.Flags().StringArrayVar(&o.Recipients, "recipient", nil, "encrypt to this public `AGE_KEY`; can be repeated")
	return f.addTo(cmd, "to", "limit", "prefix")
}

func printCreated(c *cli.Call, made repository.Created) {
	fmt.Fprintf(c, "backup %s: %s with %s; uploaded %s\n", made.Id, cli.Count(made.Files, "file"),
		cli.Bytes(made.ContentBytes), cli.Bytes(made.UploadedBytes))
	if others := made.Files - made.CurrentFiles; others > 0 {
		fmt.Fprintf(c, "That is %s, which 'tiercel backup extract' writes, and %d in releases or version histories.\n",
			cli.Count(made.CurrentFiles, "current file"), others)
	}
	if made.LeftOutFiles > 0 {
		fmt.Fprintf(c, "It leaves out %s of tier 3 with %s; --include-tier3 saves them.\n",
			cli.Count(made.LeftOutFiles, "file"), cli.Bytes(made.LeftOutBytes))
	}
	for _, v := range made.Keys {
		fmt.Fprintf(c, "A restore needs version %d of the key %q from the keyring.\n", v.Version, v.Name)
	}
	if made.NeedsSealingFile {
		fmt.Fprintln(c, "Restored S3 keys need sealing.keys from a node's data directory; keep a copy as a secret.")
	}
	if made.Links > 0 {
		fmt.Fprintln(c, "Links to other clusters are not saved; add them again after a restore.")
	}
}

func verifyCommand() *cli.Command {
	var f targetFlags
	var share string
	cmd := cli.Local(&cli.Command{
		Use:   "verify --from TARGET [SHARE]",
		Short: "Check the backups in a target",
		Long: `Checks the lists of files of all backups, and that their content exists. With --read-data it also
reads and checks the content: all of it, or a random SHARE such as 10%. It needs no cluster.

It names each lost file, and exits with 1. It also reports the damage in TARGET. The next backup
then stores that content again, if the cluster still has it, which also repairs older backups.

` + targetHelp,
		Example: `  tiercel backup verify --from /mnt/backups/tiercel
  tiercel backup verify --from s3://backups/tiercel --read-data 10%`,
	}, func(c *cli.Call) error {
		// The value of --read-data is optional, so pflag takes it only after "=". In "--read-data 10%" the share
		// arrives as an argument, and overrides the flag's 100%.
		text, percent := strings.CutSuffix(cmp.Or(c.Arg(), share, "0"), "%")
		read, err := strconv.ParseFloat(text, 64)
		if percent {
			read /= 100
		}
		// The negation also rejects NaN, which ParseFloat accepts.
		if valid := read >= 0 && read <= 1; err != nil || !valid {
			return cli.Usagef("the share of --read-data must be from 0%% to 100%%, such as 10%% or 0.1")
		}
		var rejection string
		v, err := use(c, &f, "verifying", func(r *repository.Repository) (repository.Verified, error) {
			// It is "damaged", with an addition if a signing key may be what has rejected a manifest.
			rejection = r.Rejection()
			return r.Verify(c.Context(), f.at, read)
		})
		damaged := slices.Concat(v.DamagedPacks, v.DamagedManifests)
		// After an error, Result returns it and prints nothing.
		if err != nil || (len(damaged) == 0 && v.LostFiles == 0) {
			return c.Result(v, err, "no damage in %s; read %s: the lists of files, and %.4g%% of the packs\n",
				cli.Count(v.Backups, "backup"), cli.Bytes(v.ReadBytes), 100*read)
		}
		if err := c.Result(v, nil, "missing or %s:\n  %s\n", rejection, strings.Join(damaged, "\n  ")); err != nil {
			return err
		}
		return model.Errorf(model.CodeCorrupt, "", "%s is damaged, with %s lost; 'tiercel backup create' stores again "+
			"what the cluster still has", f.location, cli.Count(v.LostFiles, "file"))
	})
	cmd.Flags().StringVar(&share, "read-data", "", "read the content, or this `SHARE` of it")
	cmd.Flags().Lookup("read-data").NoOptDefVal = "100%"
	return f.addTo(cmd, "from", "limit", "identity", "at")
}

func pruneCommand() *cli.Command {
	var f targetFlags
	var policy repository.Policy
	var within string
	var dryRun bool
	cmd := cli.Local(&cli.Command{
		Use:   "prune --from TARGET",
		Short: "Remove old backups from a target",
		Long: `Removes the backups that neither --keep-last nor --keep-within keeps, and then the content that
only they need. Backups of different prefixes or tenants are counted separately. Empty, incomplete
and damaged backups are not counted, and the newest complete one always stays. It needs no cluster
and no age key. With --signing-key, it removes nothing while TARGET has a forged backup.

` + targetHelp,
		Example: "  tiercel backup prune --from /mnt/backups/tiercel --keep-last 7 --keep-within 30d --dry-run",
	}, func(c *cli.Call) error {
		if cli.MayMeanMonths(within) {
			return cli.Usagef("--keep-within %s could mean minutes or months; give days or hours, such as 180d", within)
		}
		var valid bool
		policy.Within, valid = cli.ParseSpan(cmp.Or(within, "0s"))
		if !valid || policy.Within < 0 || policy.Last < 0 || (policy.Last == 0 && policy.Within == 0) {
			return cli.Usagef("say what to keep: --keep-last N, from 1, or --keep-within AGE, such as 30d")
		}
		p, err := use(c, &f, "deleting", func(r *repository.Repository) (repository.Pruned, error) {
			return r.Prune(c.Context(), policy, dryRun)
		})
		return c.Show(p, err, func() {
			removes := map[bool]string{false: "removed", true: "would remove"}[dryRun]
			for _, id := range p.Removed {
				fmt.Fprintln(c, removes, id)
			}
			fmt.Fprintf(c, "%s %s and %s of content, keeping %d\n", removes, cli.Count(len(p.Removed), "backup"),
				cli.Bytes(p.FreedBytes), len(p.Kept))
		})
	})
	cmd.Flags().IntVar(&policy.Last, "keep-last", 0, "keep the newest `N` complete backups")
	cmd.Flags().StringVar(&within, "keep-within", "", "keep all backups up to this `AGE`, such as 30d")
	cmd.Flags().BoolVar(&policy.Exclusive, "exclusive", false, "no backup to TARGET is running; needed if it is full")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show what would be removed")
	return f.addTo(cmd, "from")
}
