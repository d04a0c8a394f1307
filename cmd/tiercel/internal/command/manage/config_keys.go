package manage

import (
	"github.com/spf13/cobra"

	"tiercel/cluster/settings"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/node/config"
)

func configKeysCommand() *cli.Command {
	return cli.Local(&cli.Command{
		Use:   "keys",
		Short: "List what can be set in the cluster's configuration, and what it means",
		Long: `Lists the keys of the cluster's configuration with their types, defaults and meanings. It
works offline. 'tiercel config show' prints the values, 'tiercel config set' changes
them. They are stored in the log and apply to all nodes.

The settings of one node (addresses, directories, labels) come from the flags of
'tiercel server', the environment, and a file such as 'tiercel config example' prints.`,
		Example: "  tiercel config keys\n  tiercel config keys --output json | jq -r '.[].key'",
	}, func(c *cli.Call) error {
		return c.Show(settings.All(), nil, func() {
			for row, f := range cli.Table(c, "KEY\tVALUE\tDEFAULT\tMEANING", settings.All()) {
				row(f.Key, f.Kind, defaultOf(f), f.About)
			}
		})
	})
}

func configExampleCommand() *cli.Command {
	return cli.Plain(&cli.Command{
		Use:   "example",
		Short: "Print a commented configuration file for 'tiercel server'",
		Long: `Prints a YAML file for 'tiercel server --config FILE' with every setting of a node, what it
means, its environment variable and its default, all of it in comments. Uncomment the lines
that you want to change. It works offline.`,
		Example: "  tiercel config example > tiercel.yaml\n  tiercel server --config tiercel.yaml --check",
	}, func(c *cli.Call) error {
		return c.Printf("%s", config.Example())
	})
}

// completeConfigKeys offers the keys of the cluster's configuration with a suffix.
func completeConfigKeys(suffix string) cobra.CompletionFunc {
	return func(*cli.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		var out []string
		for _, f := range settings.All() {
			out = append(out, cobra.CompletionWithDesc(f.Key+suffix, f.About))
		}
		return out, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
	}
}
