// Package config turns the flags of `tiercel server`, the TIERCEL_*
// environment and a YAML file into one checked Server. A flag wins over the
// environment, the environment over the file, the file over the default.
//
// It rejects unknown settings, so that a typo is never silently ignored. It reports all problems together, each with
// the source of the value and, for an unknown name, the nearest known one.
//
// Read first: settings.go (the one table of settings), load.go (layers),
// effective.go (what is in force and why), example.go (a commented file).
package config
