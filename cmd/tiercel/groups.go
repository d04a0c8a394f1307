package main

import "tiercel/cmd/tiercel/internal/cli"

// movedCommands lists the commands that are in a group, and not in the list of 'tiercel --help'. Their former names
// keep working permanently, so never delete a row. A group that is itself moved comes before its members.
var movedCommands = []struct{ former, to string }{
	{"rollback", "versioning rollback"},
	{"lock", "versioning lock"},

	{"tier", "storage tier"},
	{"encoding", "storage encoding"},
	{"lifecycle", "storage lifecycle"},
	{"quota", "storage quota"},
	{"uploads", "storage uploads"},
	{"webhook", "storage webhook"},

	{"events", "inspect events"},
	{"explain", "inspect explain"},
	{"what-if", "inspect what-if"},
	{"actors", "inspect actors"},
	{"ready", "inspect ready"},
	{"fsck", "inspect fsck"},

	{"init", "cluster init"},
	{"maintenance", "cluster maintenance"},
	{"drain", "cluster drain"},
	{"rebalance", "cluster rebalance"},
	{"scrub", "cluster scrub"},
	{"replication", "cluster replication"},
	{"master", "cluster master"},

	{"audit", "security audit"},
	{"certs", "security certs"},
	{"keyring", "security keyring"},
	{"token", "security token-file"},
	{"key", "security token-file key"},

	{"restore", "backup restore-catalog"},

	{"bench", "tools bench"},
	{"sim", "tools sim"},
}

func storageGroup() *cli.Command {
	return cli.Group(&cli.Command{
		Use:   "storage",
		Short: "Manage tiers, encoding and lifecycle rules, quotas and unfinished uploads",
		Long:  "These commands control how files are stored, for how long, and how much space a tenant may use.",
		Example: `  tiercel storage tier
  tiercel storage lifecycle ls
  tiercel storage quota set research 10GiB`,
	})
}

func inspectGroup() *cli.Command {
	return cli.Group(&cli.Command{
		Use:   "inspect",
		Short: "Show events, where a file is, and the effect of a loss; check a node",
		Long:  "These commands show the details behind 'tiercel status'.",
		Example: `  tiercel inspect events
  tiercel inspect explain /models/weights.bin
  tiercel inspect what-if --lose host:store-2`,
	})
}

func clusterGroup() *cli.Command {
	return cli.Group(&cli.Command{
		Use:   "cluster",
		Short: "Bootstrap, drain, rebalance and scrub; maintenance, replication and the master",
		Long:  "These commands operate a cluster. 'tiercel status' shows its state, and says when one is needed.",
		Example: `  tiercel cluster maintenance start store-2 --for 30m
  tiercel cluster drain store-2 --dry-run
  tiercel cluster replication files`,
	})
}

func securityGroup() *cli.Command {
	return cli.Group(&cli.Command{
		Use:   "security",
		Short: "Read the audit log; manage certificates, encryption keys and a node's token file",
		Long:  "These commands are for the operator of a cluster. For tokens and S3 keys, see 'tiercel access'.",
		Example: `  tiercel security audit
  tiercel security keyring create keyring.yaml`,
	})
}

func toolsGroup() *cli.Command {
	return cli.Group(&cli.Command{
		Use:   "tools",
		Short: "Run a benchmark or a simulation",
		Long:  "These commands measure a cluster, or test this program without one.",
		Example: `  tiercel tools bench put
  tiercel tools sim --nodes 5 --seed 7`,
	})
}
