package catalog

import (
	"fmt"

	"tiercel/messages"
)

// RefuseProposal returns why the master must not log a command for another node, or "" if it may. Every voter applies
// what is in the log, so a command of an unknown kind would stop them all. Commands for the master's own decisions are
// accepted only from the master itself.
func RefuseProposal(cmd *messages.Command) string {
	switch cmd.GetKind().(type) {
	case *messages.Command_OpenSession, *messages.Command_PutFile, *messages.Command_DeleteFile,
		*messages.Command_MoveFile, *messages.Command_ComposeFile,
		*messages.Command_StageExtents, *messages.Command_CommitUpload, *messages.Command_AbortUpload,
		*messages.Command_SetVersioning, *messages.Command_ChangeVersion, *messages.Command_ChangeLink,
		*messages.Command_SetLifecycle, *messages.Command_ChangeRelease, *messages.Command_MoveDirectory:
	case nil:
		return "the master knows no command of this kind; upgrade its node, or ask with one that it knows"
	default:
		return fmt.Sprintf("a %T is the master's own to log; ask the master for what it is to do", cmd.GetKind())
	}
	// Catalogs of different program versions would treat unknown fields differently.
	if len(cmd.ProtoReflect().GetUnknown()) > 0 {
		return "the command has fields that the master does not know; upgrade its node"
	}
	return ""
}
