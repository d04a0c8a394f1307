package main

import "tiercel/cmd/tiercel/internal/transfer"

func (a *app) rmCommand() *command {
	var o transfer.RemoveOptions
	cmd := a.tenantCommand(&command{
		Use:   "rm PATH…",
		Short: "Delete files",
		Long: `Deletes files; with -r everything below each PATH too. A path that is not there is
a failure unless --force is given; the others are deleted all the same.`,
		Example: `  tiercel rm /tmp/a /tmp/b
  tiercel rm -r /datasets/v1/`,
		Args: wantArgs(1, -1, "at least one PATH"),
	}, func(c *command, r *remote, args []string) error {
		o.Jobs = r.jobs
		sum, err := transfer.Remove(c.Context(), r.conn, args, o)
		if err != nil {
			return err
		}
		return a.report(r, "deleted", false, sum)
	})
	addJobs(cmd.Flags())
	cmd.Flags().BoolVarP(&o.Recursive, "recursive", "r", false, "everything below each PATH too")
	cmd.Flags().BoolVarP(&o.Force, "force", "f", false, "ignore paths that do not exist")
	cmd.Flags().BoolVar(&o.All, "all", false, "allow -r /, which deletes every file of the tenant")
	return cmd
}
