package main

import (
	"fmt"

	"tiercel/cluster/settings"
	"tiercel/cmd/tiercel/internal/config"
)

func (a *app) showConfigCommand() *command {
	return a.clientCommand(&command{
		Use:   "show",
		Short: "Show the configuration of the cluster",
		Long: `Shows every key of the cluster's configuration with its value, and its version: the log
index of the last change. 'tiercel config keys' explains the keys.`,
		Example: "  tiercel config show\n  tiercel config show --output json | jq .placement",
		Args:    wantArgs(0, 0, ""),
	}, func(c *command, r *remote, _ []string) error { return a.showConfig(c, r, "") })
}

func (a *app) configKeysCommand() *command {
	var output string
	cmd := &command{
		Use:   "keys",
		Short: "List what can be set in the cluster's configuration, and what it means",
		Long: `Lists the keys of the cluster's configuration with their types, defaults and meanings. It
works offline. 'tiercel config show' prints the values, 'tiercel config set' changes
them. They are stored in the log and apply to all nodes.

The settings of one node (addresses, directories, labels) come from the flags of
'tiercel server', the environment, and a file such as 'tiercel config example' prints.`,
		Example: "  tiercel config keys\n  tiercel config keys --output json | jq -r '.[].key'",
		Args:    wantArgs(0, 0, ""),
		RunE: func(*command, []string) error {
			if output == "json" {
				return a.printJSON(settings.All())
			}
			t := newTable(a.stdout, "KEY\tVALUE\tDEFAULT\tMEANING")
			for _, f := range settings.All() {
				fmt.Fprintf(t, "%s\t%s\t%s\t%s\n", f.Key, f.Kind, defaultOf(f), f.About)
			}
			return t.Flush()
		},
	}
	addOutput(cmd.Flags(), &output)
	return cmd
}

func (a *app) configExampleCommand() *command {
	return &command{
		Use:   "example",
		Short: "Print a commented configuration file for 'tiercel server'",
		Long: `Prints a YAML file for 'tiercel server --config FILE' with every setting of a node, what it
means, its environment variable and its default, all of it in comments. Uncomment the lines
that you want to change. It works offline.`,
		Example: "  tiercel config example > tiercel.yaml\n  tiercel server --config tiercel.yaml --check",
		Args:    wantArgs(0, 0, ""),
		RunE: func(*command, []string) error {
			_, err := fmt.Fprint(a.stdout, config.Example())
			return err
		},
	}
}

// explainServer prints a node's effective settings without starting it.
func (a *app) explainServer(c *command, output string) error {
	list, err := config.Explain(c.Flags(), a.environ)
	if err != nil {
		return &usageError{err: err}
	}
	if output == "json" {
		return a.printJSON(list)
	}
	t := newTable(a.stdout, "SETTING\tVALUE\tFROM")
	for _, e := range list {
		fmt.Fprintf(t, "%s\t%s\t%s\n", e.Name, orDash(e.Value), e.Source)
	}
	return t.Flush()
}
