package main

import "tiercel/cmd/tiercel/internal/cli"

// storageCommands returns no commands, because data directories need Linux or macOS.
func storageCommands() (running, recovering []*cli.Command) { return nil, nil }
