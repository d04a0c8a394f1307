// Package refusal lists the reasons for which the catalog rejects a command, with their codes and messages.
//
// A reason and its facts are part of the replicated state. The message is not, and may be reworded.
package refusal
