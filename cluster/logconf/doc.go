// Package logconf folds configuration changes of the replicated log into the set of voters and learners
// (raftpb.ConfState), the same way on every node and after every restart. A restarting node reads the set from its
// newest snapshot and folds the entries that follow. It also plans the change from one set to another, and has
// the rules for the standbys of a sole voter (standby.go).
// A standby is a learner that confirms the writes of such a voter, so that an operator can take over on it.
//
// It refuses entries that do not fit the set, which mean a damaged log, and messages that would crash Raft
// (message.go, reads.go). It imports Raft's own rules (confchange). Read fold.go.
package logconf
