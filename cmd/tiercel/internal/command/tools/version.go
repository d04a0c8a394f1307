package tools

import (
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/internal/version"
)

func versionCommand() *cli.Command {
	return cli.Local(&cli.Command{
		Use:   "version",
		Short: "Show the version of this program",
		Long: `Shows the version of this program. It works offline; 'tiercel workers --output json'
shows the versions of the nodes.`,
		Example: "  tiercel version\n  tiercel version --output json",
	}, func(c *cli.Call) error {
		return c.Result(version.Get(), nil, "tiercel %s\n", version.String())
	})
}
