package files

import (
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/cmd/tiercel/internal/transfer"
)

func rmCommand() *cli.Command {
	var o transfer.RemoveOptions
	cmd := cli.Tenant(&cli.Command{
		Use:   "rm PATH…",
		Short: "Delete files",
		Long: `Deletes files; with -r everything below each PATH too. A path that is not there is
a failure unless --force is given; the others are deleted all the same.`,
		Example: `  tiercel rm /tmp/a /tmp/b
  tiercel rm -r /datasets/v1/`,
	}, func(c *cli.Call) error {
		o.Jobs = c.Jobs
		sum, err := transfer.Remove(c.Context(), c.Conn, c.Args, o)
		return report(c, "deleted", false, sum, err)
	})
	cli.AddJobs(cmd.Flags())
	cmd.Flags().BoolVarP(&o.Recursive, "recursive", "r", false, "everything below each PATH too")
	cmd.Flags().BoolVarP(&o.Force, "force", "f", false, "ignore paths that do not exist")
	cmd.Flags().BoolVar(&o.All, "all", false, "allow -r /, which deletes every file of the tenant")
	return cli.Writes(cmd)
}
