package main

import "tiercel/internal/version"

func (a *app) versionCommand() *command {
	var output string
	cmd := &command{
		Use:   "version",
		Short: "Show the version of this program",
		Long: `Shows the version of this program. It works offline; 'tiercel workers --output json'
shows the versions of the nodes.`,
		Example: "  tiercel version\n  tiercel version --output json",
		Args:    wantArgs(0, 0, ""),
		RunE: func(*command, []string) error {
			return a.printResult(output, version.Get(), "tiercel %s\n", version.String())
		},
	}
	addOutput(cmd.Flags(), &output)
	return cmd
}
