package tools

import (
	"strings"

	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/internal/version"
)

func versionCommand() *cli.Command {
	return cli.Local(&cli.Command{
		Use:   "version",
		Short: "Show the version of this program",
		Long: `Shows the version of this program, and the versions of each format that it reads. It works
offline; 'tiercel upgrade' shows the versions of the nodes.`,
		Example: "  tiercel version\n  tiercel version --output json",
	}, func(c *cli.Call) error {
		result := struct {
			version.Info
			Formats []model.Format `json:"formats"`
		}{version.Get(), model.Formats}
		var formats []string
		for _, f := range model.Formats {
			formats = append(formats, f.Name+" "+f.Range())
		}
		return c.Result(result, nil, "tiercel %s\nformats: %s\n", version.String(), strings.Join(formats, ", "))
	})
}
