package auth

import "tiercel/cmd/tiercel/internal/cli"

func rotateSealingCommand() *cli.Command {
	return cli.Client(&cli.Command{
		Use:   "rotate-sealing-key",
		Short: "Replace the key that encrypts the cluster's secrets",
		Long: `The sealing key encrypts S3 secret keys, STS sessions and the key of the cluster's CA.
This command creates a new one, and encrypts the stored secrets with it. All STS sessions end.

The secrets themselves do not change. If a node was compromised, replace them afterwards.`,
		Example: `  tiercel access rotate-sealing-key`,
	}, func(c *cli.Call) error {
		done, err := c.Conn.RotateSealingKey(c.Context())
		rest := ""
		if done.Unreadable > 0 {
			rest = "; " + cli.Count(done.Unreadable, "secret") + " cannot be decrypted, see 'tiercel status'"
		}
		return c.Result(done, err, "the sealing key %s encrypts %s%s\n", done.Key, cli.Count(done.Sealed, "secret"),
			rest)
	})
}
