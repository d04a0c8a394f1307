package auth

import (
	"fmt"
	"slices"
	"time"

	"tiercel/cluster/keys"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
	"tiercel/node/config"
)

const (
	maxRewritePasses = 3 // a pass misses files that are renamed or completed behind its cursor
	progressEvery    = 10 * time.Second
)

// rewriteRun is the state and the result of 'tiercel keyring rewrite'.
type rewriteRun struct {
	Records      int64 `json:"records"`
	ContentBytes int64 `json:"content_bytes"`
	SkippedFiles int   `json:"skipped_files"`
	*api.KeyAccount

	cursor string
	rate   int64
}

func rewriteCommand() *cli.Command {
	var r rewriteRun
	var limit string
	cmd := cli.Writes(cli.Client(&cli.Command{
		Use: "rewrite", Short: "Apply new keys and encoding rules to existing content, and retire unused keys",
		Long: `Re-encrypts all content that has an older version of its key, and gives older files the
encryption and compression of their rule. It covers all tenants, old and locked versions,
releases and the parts of uploads. Files keep their versions, ETags and times. It never
decrypts a file, and skips those with a customer's key (SSE-C).

At the end it retires the versions that nothing uses, and says which are safe to remove from
the keyring. It can be interrupted and run again; finished content is not rewritten.

The old records stay on disk until compaction. To remove them all, run
'tiercel config set compaction.purge=true' afterwards, and watch 'tiercel status'.

Exit status: 1 if a file was skipped, or a replaced version is still in use.`,
		Example: "  tiercel keyring rewrite\n  tiercel keyring rewrite --limit 100MiB",
	}, func(c *cli.Call) (err error) {
		if limit != "" {
			if r.rate, err = config.ParseRate(limit); err != nil {
				return cli.Usagef("--limit: %w", err)
			}
		}
		return r.run(c)
	}))
	cmd.Flags().StringVar(&limit, "limit", "", "read at most this `RATE` of bytes per second (default: no limit)")
	cmd.Flags().StringVar(&r.cursor, "cursor", "", "continue at the `CURSOR` that an interrupted run has printed")
	return cmd
}

func (r *rewriteRun) run(c *cli.Call) (err error) {
	inUse := true
	for pass := 0; pass < maxRewritePasses && inUse && r.SkippedFiles == 0; pass++ {
		if err := r.pass(c); err != nil {
			if r.cursor != "" {
				c.Notef("to continue here, add --cursor %s", r.cursor)
			}
			return err
		}
		if r.KeyAccount, err = keyAccount(c); err != nil {
			return err
		}
		inUse = slices.ContainsFunc(r.Keys,
			func(v api.KeyVersion) bool { return keys.State(v.State) == keys.StateReplaced })
	}
	err = c.Show(r, nil, func() {
		fmt.Fprintf(c, "rewrote %s, %s\n", cli.Count(r.Records, "record"), cli.Bytes(r.ContentBytes))
		printKeyAccount(c, r.KeyAccount)
		if r.Records > 0 {
			fmt.Fprintln(c, "To remove the old records from the disks: tiercel config set compaction.purge=true")
		}
	})
	switch {
	case r.SkippedFiles > 0:
		return model.Errorf(model.CodeUnavailable, "", "%s could not be read; restore access or delete them, and "+
			"run this again", cli.Count(r.SkippedFiles, "file"))
	case inUse:
		return model.Errorf(model.CodeConflict, "", "a replaced version is still in use, perhaps by a write in "+
			"flight; run this again later")
	}
	return err
}

func (r *rewriteRun) pass(c *cli.Call) error {
	for noted := time.Now(); ; {
		began := time.Now()
		step, err := c.Conn.Rewrite(c.Context(), r.cursor)
		if err != nil {
			return err
		}
		r.Records, r.ContentBytes, r.cursor = r.Records+step.Records, r.ContentBytes+step.ContentBytes, step.NextCursor
		for _, f := range step.Skipped {
			r.SkippedFiles++
			c.Notef("skipped %s of tenant %s: %s", f.Path, f.Tenant, f.Reason)
		}
		if r.cursor == "" {
			return nil
		}
		if time.Since(noted) >= progressEvery {
			noted = time.Now()
			c.Notef("rewrote %s so far", cli.Bytes(r.ContentBytes))
		}
		if r.rate > 0 {
			due := began.Add(time.Duration(step.ReadBytes * int64(time.Second) / r.rate))
			if err := cli.Sleep(c.Context(), time.Until(due)); err != nil {
				return err
			}
		}
	}
}

// keyAccount rejects a stale answer, because an operator may destroy a key on the strength of it.
func keyAccount(c *cli.Call) (*api.KeyAccount, error) {
	status, err := c.Conn.Status(c.Context())
	if err == nil && (status.Unchecked || status.Encryption == nil) {
		err = model.Errorf(model.CodeNoMaster, "", "there is no master to confirm which keys are in use")
	}
	return status.Encryption, err
}

func printKeyAccount(c *cli.Call, a *api.KeyAccount) {
	for row, v := range cli.Table(c, "KEY\tVERSION\tFINGERPRINT\tCONTENT\tSTATE", a.Keys) {
		switch keys.State(v.State) {
		case keys.StateReplaced, keys.StateUnknown:
			v.State += ": keep it, and run 'tiercel keyring rewrite'"
		case keys.StateInBackups:
			v.State += fmt.Sprintf(": keep it until the backups %v have ended", v.BackupIDs)
		case keys.StateRetired:
			v.State += ": safe to remove from the keyring"
		}
		row(v.Name, v.Version, v.Fingerprint, cli.Bytes(v.ContentBytes), v.State)
	}
	fmt.Fprintf(c, "not encrypted: %s; with customers' keys: %s\n", cli.Bytes(a.UnencryptedBytes),
		cli.Bytes(a.CustomerKeyBytes))
}
