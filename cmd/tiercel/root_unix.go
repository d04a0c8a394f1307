//go:build unix

package main

import (
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/cmd/tiercel/internal/command/backup"
	"tiercel/cmd/tiercel/internal/command/run"
)

// dataDirCommands returns the groups of commands that use data directories.
func dataDirCommands() (running, recovering []*cli.Command) { return run.Commands(), backup.Commands() }
