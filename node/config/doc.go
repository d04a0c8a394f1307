// Package config turns the flags of `tiercel server`, the TIERCEL_* environment variables and a YAML file into one
// validated Server. A flag wins over the environment, the environment over the file, and the file over the default.
// These are the settings of one node. Those of the whole cluster are in its log.
//
// The package rejects unknown settings, so that a typo is never silently ignored. It reports all problems together,
// each with the source of the value and, for an unknown name, the nearest known one.
//
// Two facts come from the data directory as well, so that removing a setting cannot weaken a node. A node is *managed*
// if the cluster issues its TLS certificate (--secure), and it stays managed (managed.go). A node that has had
// credentials keeps requiring them (closed.go).
//
// Read first: settings.go (the table of all settings), load.go (how the sources are merged), effective.go (which values
// are in force, and why) and example.go (a commented file).
package config
