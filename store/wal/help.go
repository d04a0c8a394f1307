package wal

// LostHelp is the advice for an operator whose node has lost its log.
const LostHelp = "If log/ and snapshots/ are available exactly as the node left them, restore both (an older copy is " +
	"not enough). " +
	rejoinAdvice + ". If all voters lost theirs, `tiercel recover` rebuilds the catalog from their volumes; " +
	"`tiercel doctor --data-dir DIR` says which applies"

// DamagedHelp is the advice for a damaged or incomplete log. The node must use neither its remains nor an older copy,
// because both lack entries that it has acknowledged.
const DamagedHelp = "Do not move log/ away yourself, and do not put an older copy in its place: " +
	"the node would have forgotten what it confirmed. " + rejoinAdvice +
	"; if a piece is missing and the rest is readable, add --discard-log. " +
	"If no majority of the voters is left, `tiercel doctor --data-dir DIR` lists the options"

// rejoinAdvice explains how a node with an unusable log rejoins a cluster that still has a quorum: with its volumes, or
// as a new, empty node.
const rejoinAdvice = "If the cluster is running without this node, or was recovered or restored elsewhere, " +
	"run `tiercel recover --worker --data-dir DIR --yes` here and start the node with --join: " +
	"its volumes stay in use, and it rejoins the log with a new Raft id. " +
	"(Or start with an empty data directory, as a new node, and remove this one there with `tiercel workers rm`; " +
	"data that only its volumes hold is then lost)"
