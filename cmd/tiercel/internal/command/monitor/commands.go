package monitor

import "tiercel/cmd/tiercel/internal/cli"

// Commands returns the commands of this package.
func Commands() []*cli.Command {
	return []*cli.Command{
		statusCommand(), workersCommand(), masterCommand(), jobsCommand(), eventsCommand(), replicationCommand(),
		explainCommand(), actorsCommand(), disksCommand(), whatIfCommand(), readyCommand(),
	}
}
