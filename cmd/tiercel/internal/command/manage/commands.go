package manage

import "tiercel/cmd/tiercel/internal/cli"

// Commands returns the commands of this package.
func Commands() []*cli.Command {
	return []*cli.Command{
		rebalanceCommand(), drainCommand(), scrubCommand(), configCommand(), cli.Listing(tierCommand()),
		quotaCommand(), maintenanceCommand(), linkCommand(), licenseCommand(), upgradeCommand(),
		cli.Listing(webhookCommand()),
	}
}
