// Package whatif says what would happen if parts of a cluster were lost now (docs/design.md "Durability"). The answer
// to an operator, and the checks of maintenance, drain and removal, come from one Scenario.
//
// It is pure. It imports cluster/durability, cluster/license and cluster/tier (what writes need), cluster/model,
// cluster/names, cluster/placement (free space) and messages. Read scenario.go, then answer.go.
package whatif
