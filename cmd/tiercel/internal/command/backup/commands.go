package backup

import "tiercel/cmd/tiercel/internal/cli"

// Commands returns the commands of this package.
func Commands() []*cli.Command {
	return []*cli.Command{
		doctorCommand(), backupCommand(), restoreCommand(), recoverCommand(), takeoverCommand(), fsckCommand(),
	}
}
