package quota

import "tiercel/messages"

// ChargeBucket returns what a bucket is charged, or nothing for nil. Its settings count like the metadata of a file.
func ChargeBucket(row *messages.BucketRow) Usage {
	if row == nil {
		return Usage{}
	}
	return Usage{Bytes: int64(max(len(row.Tags), row.SettingsBytes()-freeSystemBytes)), Files: 1}
}
