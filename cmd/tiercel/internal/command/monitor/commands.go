package monitor

import "tiercel/cmd/tiercel/internal/cli"

// Commands returns the commands of this package.
func Commands() []*cli.Command {
	return []*cli.Command{
		statusCommand(), cli.Listing(workersCommand()), masterCommand(), cli.Listing(jobsCommand()), eventsCommand(),
		replicationCommand(), explainCommand(), actorsCommand(), cli.Listing(disksCommand()), whatIfCommand(),
		readyCommand(),
	}
}
