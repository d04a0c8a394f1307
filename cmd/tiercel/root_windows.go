package main

import "tiercel/cmd/tiercel/internal/cli"

// dataDirCommands returns no commands, because data directories need Linux or macOS.
func dataDirCommands() (running, recovering []*cli.Command) { return nil, nil }
