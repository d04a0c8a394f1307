package auth

import "tiercel/cmd/tiercel/internal/cli"

// Commands returns the commands of this package.
func Commands() []*cli.Command {
	return []*cli.Command{
		accessCommand(), tokenCommand(), keyCommand(), keyringCommand(), certsCommand(), auditCommand(),
		whoamiCommand(), loginCommand(), logoutCommand(),
	}
}
