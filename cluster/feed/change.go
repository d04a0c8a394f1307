package feed

import (
	"maps"

	"google.golang.org/protobuf/proto"

	"tiercel/messages"
)

// TypeOf returns the type of a change from the current file of a path before and after a log entry. Either may be nil.
// It returns TYPE_UNSPECIFIED if clients see no difference, as after compaction or a rewrite with another key.
func TypeOf(before, after *messages.FileRow) messages.ChangeRow_Type {
	switch {
	case before == nil && after == nil:
		return messages.ChangeRow_TYPE_UNSPECIFIED
	case after == nil:
		return messages.ChangeRow_DELETE
	// A restore keeps the versions of another cluster, so an equal id alone does not prove equal content.
	case messages.Differ(before, after) || before.VersionID() != after.VersionID() ||
		before.ModifiedUnixMs != after.ModifiedUnixMs || before.Digests.ETag() != after.Digests.ETag():
		return messages.ChangeRow_PUT
	// Version grows if the same content is stored again, as in another tier. Listings show it.
	case before.Version != after.Version || before.Tier != after.Tier || before.ContentType != after.ContentType ||
		!maps.Equal(before.Meta, after.Meta) || before.Public != after.Public || !proto.Equal(before.Lock, after.Lock):
		return messages.ChangeRow_ATTRIBUTES
	}
	return messages.ChangeRow_TYPE_UNSPECIFIED
}

// Listed returns the fields of a row that listings show, and from which the ETags of REST and S3 are derived. A change
// has no others, because the right to list is enough to read it.
func Listed(row *messages.FileRow) *messages.FileRow {
	listed := &messages.FileRow{
		Version: row.Version, FirstVersion: row.FirstVersion, Versioned: row.Versioned, DeleteMarker: row.DeleteMarker,
		SizeBytes: row.SizeBytes, Crc32C: row.VisibleCRC(), Tier: row.Tier,
	}
	if md5 := row.Digests.GetMd5(); len(md5) > 0 {
		listed.Digests = &messages.Digests{Md5: md5, Parts: row.Digests.Parts}
	}
	return listed
}

// CauseOf returns the cause of the changes that a command makes. Other commands can continue an activation, whose
// changes keep the result of CauseOfActivation.
func CauseOf(cmd *messages.Command) messages.ChangeRow_Cause {
	switch k := cmd.Kind.(type) {
	case *messages.Command_PutFile:
		switch {
		case k.PutFile != nil && k.PutFile.FoundFor != nil:
			return messages.ChangeRow_RECOVERY
		case k.PutFile.GetShares() != nil:
			return causeOfWrite(k.PutFile.File, messages.ChangeRow_COPY)
		}
		return causeOfWrite(k.PutFile.GetFile(), messages.ChangeRow_WRITE)
	case *messages.Command_CommitUpload:
		return causeOfWrite(k.CommitUpload.GetFile(), messages.ChangeRow_WRITE)
	case *messages.Command_ComposeFile:
		if k.ComposeFile.GetOwnVersion() != 0 { // a file is copied onto itself with other attributes
			return causeOfWrite(k.ComposeFile.File, messages.ChangeRow_COPY)
		}
		return causeOfWrite(k.ComposeFile.GetFile(), messages.ChangeRow_MULTIPART)
	case *messages.Command_DeleteFile:
		return messages.ChangeRow_REMOVE
	case *messages.Command_MoveFile, *messages.Command_MoveDirectory:
		return messages.ChangeRow_MOVE
	case *messages.Command_ChangeVersion:
		return versionCauses[k.ChangeVersion.GetAction()]
	case *messages.Command_ChangeRelease:
		return causeOfRelease(k.ChangeRelease)
	case *messages.Command_Expire:
		return messages.ChangeRow_EXPIRY
	case *messages.Command_Evict:
		return messages.ChangeRow_EVICTION
	case *messages.Command_ChangeLink:
		return messages.ChangeRow_LINK
	case *messages.Command_Restore:
		return messages.ChangeRow_RESTORE
	}
	return messages.ChangeRow_OTHER
}

var versionCauses = map[messages.ChangeVersion_Action]messages.ChangeRow_Cause{
	messages.ChangeVersion_DELETE:    messages.ChangeRow_REMOVE,
	messages.ChangeVersion_RESTORE:   messages.ChangeRow_ROLLBACK,
	messages.ChangeVersion_ROLL_BACK: messages.ChangeRow_ROLLBACK,
	messages.ChangeVersion_SET_META:  messages.ChangeRow_METADATA,
	messages.ChangeVersion_SET_LOCK:  messages.ChangeRow_LOCK,
	messages.ChangeVersion_SET_ACL:   messages.ChangeRow_ACL,
}

func causeOfWrite(file *messages.FileAttributes, otherwise messages.ChangeRow_Cause) messages.ChangeRow_Cause {
	switch {
	case file.GetLinkStamp() != nil:
		return messages.ChangeRow_LINK
	case file.GetReplayOf() != 0:
		return messages.ChangeRow_RECOVERY
	// A change of tier is a copy of the file onto itself, so it must be recognized first.
	case file.GetConditions().GetSameContent():
		return messages.ChangeRow_TIER
	case file.GetConditions().GetSource() != "":
		return messages.ChangeRow_COPY
	}
	return otherwise
}

func causeOfRelease(m *messages.ChangeRelease) messages.ChangeRow_Cause {
	switch {
	case m.GetRestored() != nil:
		return messages.ChangeRow_RESTORE
	case m.GetByMirror():
		return messages.ChangeRow_MIRROR
	}
	return releaseCauses[m.GetAction()]
}

var releaseCauses = map[messages.ChangeRelease_Action]messages.ChangeRow_Cause{
	messages.ChangeRelease_PUBLISH:  messages.ChangeRow_PUBLISH,
	messages.ChangeRelease_ACTIVATE: messages.ChangeRow_ACTIVATE,
	messages.ChangeRelease_DELETE:   messages.ChangeRow_REMOVE,
	messages.ChangeRelease_TAG:      messages.ChangeRow_TAG,
	messages.ChangeRelease_UNTAG:    messages.ChangeRow_TAG,
}

// CauseOfActivation returns the cause of the changes of an activation, in all of its log entries.
func CauseOfActivation(a *messages.ActivationRow) messages.ChangeRow_Cause {
	if a.Kind == messages.ActivationRow_RECEIVED || a.Kind == messages.ActivationRow_FOUND {
		return messages.ChangeRow_LINK
	}
	return causeOfRelease(a.Request)
}
