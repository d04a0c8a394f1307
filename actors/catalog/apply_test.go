package catalog

import (
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"tiercel/messages"
)

// Release 0.1.0 logged such a command for a link call, and then stopped at it.
func TestCatalog_AppliesALoggedCommandThatIsTooDeepForTheLibrary(t *testing.T) {
	r, file := newRig(t, 1, 0), &messages.FileAttributes{Tenant: "t", Path: "/a"}
	for range protowire.DefaultRecursionLimit {
		file.LinkStamp = &messages.LinkStamp{Activation: file.LinkStamp}
	}
	r.log(&messages.Command{Kind: &messages.Command_ComposeFile{ComposeFile: &messages.ComposeFile{File: file}}})
	r.sessions(1)
	r.members[0].catchUp()
}
