package main

import (
	"github.com/spf13/cobra"

	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/cmd/tiercel/internal/command/auth"
	"tiercel/cmd/tiercel/internal/command/files"
	"tiercel/cmd/tiercel/internal/command/manage"
	"tiercel/cmd/tiercel/internal/command/monitor"
	"tiercel/cmd/tiercel/internal/command/tools"
	"tiercel/internal/version"
)

// rootHelp begins the output of 'tiercel --help'.
const rootHelp = `Tiercel is a file and object store that serves S3 and the Hugging Face Hub protocol. Start a
node with 'tiercel server'. Its dashboard is at http://127.0.0.1:8880.

Point aws, boto3 and other S3 clients at it:

  export AWS_ENDPOINT_URL=http://127.0.0.1:8890
  export AWS_ACCESS_KEY_ID=tiercel-dev AWS_SECRET_ACCESS_KEY=tiercel-dev
  aws s3 cp weights.bin s3://models/

Point huggingface_hub, transformers and datasets at it, and use push_to_hub and
from_pretrained as usual:

  export HF_ENDPOINT=http://127.0.0.1:8880/hub HF_TOKEN=unused

Those credentials work only on a node without authentication. On other clusters, use https://
and get an S3 key from 'tiercel access key create', and a token for HF_TOKEN from
'tiercel access token create'. 'tiercel login' signs you in, if the cluster is set up for that.

The commands below find the server through --server or TIERCEL_SERVER, and authenticate with
--token or TIERCEL_TOKEN. They print tables, or JSON with --output json or TIERCEL_OUTPUT=json.
Nodes, backups and recovery need Linux or macOS.

Exit status: 0 done; 1 failed; 2 wrong usage or configuration. With --output json the reason
is the last line of standard error, in the API's format:
{"error":{"code":"not_found","message":"…"}}. Notes, for example about retries, come before
it as text; --quiet omits them.`

// rootCommand returns the tree of all commands.
//
// 'tiercel --help' lists the frequent commands in sections. To keep that list short, the rare ones are subcommands of a
// few group commands, such as 'tiercel cluster drain'. The packages of commands know nothing of those groups: they
// return their commands flat, and the table movedCommands (groups.go) says which go where.
func rootCommand() *cli.Command {
	root := &cli.Command{
		Use:     "tiercel",
		Short:   "A distributed file and object store that knows what data is worth",
		Long:    rootHelp,
		Version: version.String(),
		Example: `  tiercel server
  tiercel put ./model /models/
  tiercel ls -l /models/
  tiercel status --server http://127.0.0.1:8880`,
	}

	// The commands that use a data directory exist only on Linux and macOS. On Windows, both lists are empty.
	runCommands, backupCommands := dataDirCommands()

	// The help shows the sections in this order. The group commands, such as storageGroup, get their subcommands below.
	addSection(root, "Run", runCommands)
	addSection(root, "Work with files", append(files.Commands(), storageGroup()))
	addSection(root, "Watch the cluster", append(monitor.Commands(), inspectGroup()))
	addSection(root, "Change the cluster", append(manage.Commands(), clusterGroup()))
	addSection(root, "Control access", append(auth.Commands(), securityGroup()))
	addSection(root, "Back up and recover", backupCommands)
	// Commands without a section are listed last.
	root.AddCommand(append(tools.Commands(), toolsGroup())...)

	// This comes last, because a command and the group that it moves to must both exist. Its former name, such as
	// "drain" for "cluster drain", keeps working for scripts, but the help no longer shows it.
	for _, move := range movedCommands {
		cli.Move(root, move.former, move.to)
	}
	return root
}

// addSection adds commands to root, and lists them under a title in its help. Cobra calls such a section a group.
func addSection(root *cli.Command, title string, commands []*cli.Command) {
	if len(commands) == 0 {
		return // the help would show a title with nothing under it
	}
	root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
	for _, cmd := range commands {
		cmd.GroupID = title
	}
	root.AddCommand(commands...)
}
