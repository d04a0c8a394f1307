// Package refusal lists the reasons for which the catalog rejects a command, with their codes and messages.
//
// The catalog is the cluster's metadata. Every node derives it by applying the commands of the replicated log, and each
// command has a result. A refusal is a result that says why the command was not carried out. It consists of a reason,
// an error code, and facts: named strings such as the version of a file. New builds one from the table in refusal.go.
//
// The catalog stores results in order to answer a repeated command in the same way. So the reason, the code and the
// facts are part of the replicated state, and must be equal on all nodes. The message is left out of that state, and
// Explain derives it again, so it may be reworded.
package refusal
