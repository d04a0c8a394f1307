package raftlog

import (
	"bytes"

	"tiercel/messages"
)

// encodedPuts holds the PutFile commands that this leader has proposed and not yet committed, oldest first. The catalog
// gets each with its entry, and need not decode it again.
// Other commands are rare, and apply may keep parts of them.
type encodedPuts []encodedPut

type encodedPut struct {
	data    []byte
	command *messages.Command
}

// add remembers a command that Raft has accepted.
func (q *encodedPuts) add(command *messages.Command, data []byte) {
	if command.GetPutFile() != nil {
		*q = append(*q, encodedPut{data, command})
	}
}

// take removes and returns the oldest command if data is its encoding. Otherwise it returns nil.
func (q *encodedPuts) take(data []byte) *messages.Command {
	puts := *q
	if len(puts) == 0 || !bytes.Equal(puts[0].data, data) {
		return nil
	}
	command := puts[0].command
	puts[0] = encodedPut{}
	*q = puts[1:]
	return command
}
