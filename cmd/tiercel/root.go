package main

import (
	"github.com/spf13/cobra"

	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/cmd/tiercel/internal/command/auth"
	"tiercel/cmd/tiercel/internal/command/files"
	"tiercel/cmd/tiercel/internal/command/manage"
	"tiercel/cmd/tiercel/internal/command/monitor"
	"tiercel/cmd/tiercel/internal/command/tools"
)

func rootCommand() *cli.Command {
	root := &cli.Command{
		Use:   "tiercel",
		Short: "A distributed file and object store that knows what data is worth",
		Long: `Tiercel stores files in tiers: critical data is durable on every replica before a write is
acknowledged, important data a moment later, rebuildable data has one copy on cheap disk.

Start a node with 'tiercel server', or a local test cluster with 'tiercel dev'. Then put,
get, ls, rm, mv and cp files. 'tiercel status' and 'tiercel workers' show the cluster's
state, 'tiercel explain' shows where files go and why, and 'tiercel config' and
'tiercel tier' change its settings. Commands find the server through --server or
TIERCEL_SERVER, and authenticate with --token or TIERCEL_TOKEN. They print tables, or JSON
with --output json or TIERCEL_OUTPUT=json. Nodes, backups and recovery need Linux or macOS.

Exit status: 0 done; 1 failed; 2 wrong usage or configuration. With --output json the reason
is the last line of standard error, in the API's format:
{"error":{"code":"not_found","message":"…"}}. Notes, for example about retries, come before
it as text; --quiet omits them.`,
		Example: `  tiercel dev --nodes 3
  tiercel put ./model /models/
  tiercel status --server http://127.0.0.1:8880
  tiercel config keys`,
	}
	group := func(title string, commands []*cli.Command) {
		if len(commands) == 0 {
			return
		}
		root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
		for _, cmd := range commands {
			cmd.GroupID = title
		}
		root.AddCommand(commands...)
	}
	running, recovering := storageCommands()
	group("Run", running)
	group("Work with files", files.Commands())
	group("Watch the cluster", monitor.Commands())
	group("Change the cluster", manage.Commands())
	group("Control access", auth.Commands())
	group("Back up and recover", recovering)
	root.AddCommand(tools.Commands()...)
	return root
}
