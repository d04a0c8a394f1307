package tools

import (
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/internal/version"
)

func versionCommand() *cli.Command {
	return cli.Local(&cli.Command{
		Use:   "version",
		Short: "Show the version of this program",
		Long: `Shows the version of this program, and the format of its data. It works offline;
'tiercel workers --output json' shows the versions of the nodes.`,
		Example: "  tiercel version\n  tiercel version --output json",
	}, func(c *cli.Call) error {
		result := struct {
			version.Info
			Format int `json:"format"`
		}{version.Get(), model.Format}
		return c.Result(result, nil, "tiercel %s, format %d\n", version.String(), model.Format)
	})
}
