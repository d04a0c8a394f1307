package backup

import (
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/node/config"
)

// addConfigFlag adds --config, which sets --data-dir from the configuration file of a node. The environment is not
// read, so that the command line always shows which directory is changed.
func addConfigFlag(cmd *cli.Command) {
	flags := cmd.Flags()
	file := flags.String("config", "", "take the data directory from this YAML `FILE` of 'tiercel server'")
	cmd.PreRunE = func(*cli.Command, []string) error {
		switch {
		case !flags.Changed("config"):
			return nil
		case flags.Changed("data-dir"):
			return cli.Usagef("--config and --data-dir cannot be used together; name each directory with --data-dir")
		}
		dir, err := config.DataDirOf(*file)
		if err != nil {
			return cli.Usage(err)
		}
		return flags.Set("data-dir", dir)
	}
}
