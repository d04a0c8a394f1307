package archive

import (
	"tiercel/cluster/model"
	"tiercel/messages"
)

// UserVisible reports whether users would notice if a recovery lacked the command. Writes of the archive's own files do
// not matter; otherwise each segment would cause another one. Neither do progress reports and state that only the
// running cluster needs.
func UserVisible(cmd *messages.Command) bool {
	switch k := cmd.GetKind().(type) {
	case nil:
		return false
	case *messages.Command_PutFile:
		return k.PutFile.GetFile().GetTenant() != model.SystemTenant
	case *messages.Command_DeleteFile:
		return k.DeleteFile.GetTenant() != model.SystemTenant
	case *messages.Command_CheckStateHash, *messages.Command_MasterStarted, *messages.Command_UpdateJob,
		*messages.Command_ChangeWorkerState, *messages.Command_SetStormBrake, *messages.Command_KeepMaster,
		*messages.Command_SetMaintenance:
		return false
	}
	return true
}
