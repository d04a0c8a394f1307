package files

import "tiercel/cmd/tiercel/internal/cli"

// Commands returns the commands of this package.
func Commands() []*cli.Command {
	return []*cli.Command{
		putCommand(), getCommand(), lsCommand(), rmCommand(), relocateCommand(false), relocateCommand(true),
		releaseCommand(), versioningCommand(), rollbackCommand(), lockCommand(), lifecycleCommand(), encodingCommand(),
		cli.Listing(uploadsCommand()), hubCommand(), feedCommand(), watchCommand(),
	}
}
