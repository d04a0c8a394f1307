package auth

import (
	"cmp"
	"fmt"

	"tiercel/cluster/keys"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/cmd/tiercel/internal/cli/jobview"
	"tiercel/httpapi/api"
	"tiercel/node/config"
)

func rewriteCommand() *cli.Command {
	var rate int64
	var limit string
	cmd := cli.Writes(cli.Client(&cli.Command{
		Use: "rewrite", Short: "Apply new keys and encoding rules to existing content, and retire unused keys",
		Long: `Re-encrypts all content that has an older version of its key, and gives older files the
encryption and compression of their rule. It covers all tenants, old and locked versions,
releases and the parts of uploads. Files keep their versions, ETags and times. It never
decrypts a file, and skips those with a customer's key (SSE-C).

At the end it retires the versions that nothing uses, and says which are safe to remove from
the keyring.

It starts a job and follows it. The job continues if this command is interrupted;
'tiercel jobs' shows, pauses and cancels it. It waits if clients need the remaining space.

The old records stay on disk until compaction. To remove them all, run
'tiercel config set compaction.purge=true' afterwards, and watch 'tiercel status'.

Exit status: 1 if a file was skipped, or a replaced version is still in use.`,
		Example: "  tiercel security keyring rewrite\n  tiercel security keyring rewrite --limit 100MiB",
	}, func(c *cli.Call) (err error) {
		if limit != "" {
			if rate, err = config.ParseRate(limit); err != nil {
				return cli.Usagef("--limit: %w", err)
			}
		}
		return rewrite(c, rate)
	}))
	cmd.Flags().StringVar(&limit, "limit", "", "at most this `RATE`, below the cluster's own limit")
	return cmd
}

func rewrite(c *cli.Call, rate int64) error {
	job, err := c.Conn.Rewrite(c.Context(), rate)
	if err != nil {
		return err
	}
	if job, err = jobview.Await(c, job); err != nil {
		return err
	}
	account, err := keyAccount(c)
	if err != nil {
		return err
	}
	result := struct {
		Job api.Job `json:"job"`
		*api.KeyAccount
	}{job, account}
	err = c.Show(result, nil, func() {
		done := job.Progress
		fmt.Fprintf(c, "read %s, and rewrote %s\n", cli.Bytes(done.DoneBytes), cli.Count(done.DoneItems, "record"))
		printKeyAccount(c, account)
		if done.DoneItems > 0 {
			fmt.Fprintln(c, "To remove the old records from the disks: tiercel config set compaction.purge=true")
		}
	})
	return cmp.Or((*jobview.Job)(&job).Outcome(), err)
}

// keyAccount returns which keys the cluster uses. It rejects a status that no master has confirmed, because an operator
// may destroy a key that it shows as retired.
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
		// Content still uses such a version. It is unknown if a recovered catalog lacks its name.
		case keys.StateReplaced, keys.StateUnknown:
			v.State += ": keep it, and run 'tiercel security keyring rewrite'"
		case keys.StateInBackups:
			if len(v.BackupIDs) > 0 {
				v.State += fmt.Sprintf(": keep it until the backups %v have ended", v.BackupIDs)
			}
			if v.SavedIn != "" {
				v.State += ": keep a copy until the backup " + v.SavedIn + " and all older ones are pruned"
			}
		case keys.StateRetired:
			v.State += ": safe to remove from the keyring"
		}
		row(v.Name, v.Version, v.Fingerprint, cli.Bytes(v.ContentBytes), v.State)
	}
	fmt.Fprintf(c, "not encrypted: %s; with customers' keys: %s\n", cli.Bytes(a.UnencryptedBytes),
		cli.Bytes(a.CustomerKeyBytes))
}
