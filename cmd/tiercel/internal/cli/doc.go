// Package cli holds what all commands share: streams and environment, the client and its flags, output, errors, exit
// statuses and shell completion. It defines no command.
//
// Read first: command.go, which builds commands, and output.go.
package cli
